/* Which starts of `run --once` belong to the same planned time. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/mem.h"
#include "lock/tick.h"

static void a_start_runs_only_for_a_later_tick(void **state)
{
    /* Seconds after an hour; a planned time of -1: not from cron. */
    static const struct {
        const char *name;
        int once, ran, ran_planned, start, start_planned;
        bool is_later;
    } rows[] = {
        {"the same minute on another host", 60, 1, 0, 1, 0, false},
        {"the next minute, a little sooner in it", 60, 2, 0, 61, 60, true},
        {"the next minute of cron, whatever --once says", 300, 1, 0, 61, 60, true},
        {"the same minute of cron, after a random sleep", 300, 1, 0, 200, 0, false},
        {"a host whose clock is behind, at the minute before", 60, 61, 60, 1, 0, false},
        {"a script of cron that repeats the job", 10, 1, 0, 11, 0, true},
        {"a timer at the next minute, after a late run", 60, 25, -1, 60, -1, true},
        {"a timer that is late within the same minute", 60, 0, -1, 55, -1, false},
        {"by hand, across the end of a minute", 60, 59, -1, 61, -1, false},
        {"by hand, within --once", 300, 250, -1, 400, -1, false},
        {"by hand, after --once", 300, 250, -1, 550, -1, true},
        {"cron, soon after a run by hand", 300, 30, -1, 61, 60, false},
        {"a period of seconds", 6, 1, -1, 6, -1, true},
    };
    const int64_t hour_ms = INT64_C(490000) * 3600 * 1000;

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        lock_tick ran = {hour_ms + rows[i].ran * 1000,
                         rows[i].ran_planned < 0 ? 0 : hour_ms + rows[i].ran_planned * 1000};
        lock_tick start = {hour_ms + rows[i].start * 1000,
                           rows[i].start_planned < 0 ? 0 : hour_ms + rows[i].start_planned * 1000};

        if (lock_tick_is_later(start, ran, rows[i].once * 1000) != rows[i].is_later)
            fail_msg("%s", rows[i].name);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_start_runs_only_for_a_later_tick)};

    return cmocka_run_group_tests_name("lock_tick", tests, NULL, NULL);
}
