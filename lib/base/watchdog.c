#include "base/watchdog.h"

#include <stdlib.h>
#include <unistd.h>

#include "base/proc.h"

enum { FEEDS_PER_LIMIT = 10, INTERVAL_MAX_MS = 60 * 1000 };

/* Returns 0 unless the variable is a number from 1 to max. */
static int64_t read_number(const char *variable, int64_t max)
{
    const char *text = getenv(variable);
    char *end = NULL;
    int64_t number = text != NULL ? strtoll(text, &end, 10) : 0;

    return number > 0 && number <= max && *end == '\0' ? number : 0;
}

cx_watchdog cx_watchdog_start(void)
{
    int64_t pid = read_number("WATCHDOG_PID", INT32_MAX);
    int64_t limit_ms = read_number("WATCHDOG_USEC", INT64_MAX - 1) / 1000; /* not an overflow */

    if (limit_ms < FEEDS_PER_LIMIT || (pid != 0 && pid != getpid()))
        return (cx_watchdog){.interval_ms = -1};

    int64_t interval_ms = limit_ms / FEEDS_PER_LIMIT;

    return (cx_watchdog){.interval_ms =
                             interval_ms < INTERVAL_MAX_MS ? (int)interval_ms : INTERVAL_MAX_MS};
}

void cx_watchdog_feed(cx_watchdog *watchdog, int64_t now_ms)
{
    /* Half the interval, since a timer may fire a moment early. */
    if (watchdog->interval_ms < 0 || now_ms - watchdog->fed_ms < watchdog->interval_ms / 2)
        return;
    watchdog->fed_ms = now_ms;
    cx_proc_notify("WATCHDOG=1");
}
