#include "command/at.h"

#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/time.h"
#include "cli/terminal.h"

/* Returns the clock of a time that has no date, as in "23:30" or "today 23:30"; NULL for any other. */
static const char *find_lone_clock(const char *text)
{
    text += strspn(text, " [");
    if (cx_starts_with(text, "today"))
        text += strlen("today");
    text += strspn(text, " ");
    return text[strspn(text, "0123456789")] == ':' ? text : NULL;
}

bool cx_at_parse(const cx_run *run, const char *text, int64_t *limit_ms, cx_err *err)
{
    const char *clock = find_lone_clock(text);
    char present[64] = "";
    struct tm local = {0};
    time_t now;

    if (!cx_time_parse_typed(text, true, limit_ms, err))
        return cx_wrap(err, "--at");
    now = (time_t)(cx_wall_ms() / 1000);
    if (*limit_ms / 1000 <= now)
        return true;
    localtime_r(&now, &local);
    strftime(present, sizeof present, "%Y-%m-%d %H:%M:%S %Z (%z)", &local);
    /* Asks stderr, since a recovery takes this command's stdout. */
    if (clock != NULL && isatty(STDERR_FILENO))
        return cx_fail(err, CX_USAGE, "--at: %.64s has not come yet: on this host it is %s", clock,
                       present) ||
               cx_hint(err, "write --at 'yesterday %.64s', or add your own zone, like +01:00",
                       clock);
    cx_remark(
        run,
        "--at '%.64s' reaches into the future, so the newest backups count: on this host it is %s",
        text, present);
    return true;
}

void cx_at_remark_minute(const cx_run *run, int64_t limit_ms, const cx_stored_backups *stored)
{
    const int64_t second = limit_ms / 1000, last_second = second + 59;
    char text[CX_TIME_TEXT_SIZE];

    if (second % 60 != 0 || limit_ms % 1000 != 999)
        return;
    for (size_t i = 0; i < stored->count; i++) {
        const int64_t made = stored->items[i].created_ms / 1000;

        if (stored->items[i].is_complete && made > second && made <= last_second) {
            cx_remark(run, "a backup from later in that minute is left out: --at '%s' takes it",
                      cx_time_for_people(last_second, text));
            return;
        }
    }
}
