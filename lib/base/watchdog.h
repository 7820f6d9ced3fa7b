/* systemd's watchdog, which restarts a daemon whose loop stands still.
 *
 * The unit's WatchdogSec sets the limit, which counts from the moment that the daemon is ready until it stops. systemd hears only
 * a unit's main process, so a child can't feed it. */
#pragma once

#include <stdint.h>

typedef struct cx_watchdog {
    int interval_ms; /* the loop may wait this long between two calls of feed; -1: no watchdog */
    int64_t fed_ms;
} cx_watchdog;

cx_watchdog cx_watchdog_start(void);
/* Call it from the loop that does the daemon's work, never from another thread. Frequent calls cost nothing. */
void cx_watchdog_feed(cx_watchdog *watchdog, int64_t now_ms);
