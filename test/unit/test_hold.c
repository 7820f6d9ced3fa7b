/* When the watcher holds its notifications for the settings, and that no reason can hold them for long. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "health/watch/hold.h"

enum { LOOK_MS = 400, HOUR_MS = 3600 * 1000 };

static void reasons_follow_the_table(void **state)
{
    static const struct {
        bool is_opted_in, is_synced, is_taking;
        const char *status, *tag; /* of the other member; this host has 1.5 */
        int64_t uptime_ms;
        bool holds;
    } rows[] = {
        {false, false, true, "alive", "9.9", 0, false},
        {true, false, false, "alive", "1.5", HOUR_MS, true},
        {true, true, false, "alive", "1.5", 0, false},
        {true, true, true, "alive", "1.5", HOUR_MS, true},
        {true, true, false, "alive", "1.6", HOUR_MS, true},
        {true, true, false, "alive", "1.10", HOUR_MS, true},
        {true, true, false, "alive", "2.0", HOUR_MS, true},
        {true, true, false, "alive", "0.9", HOUR_MS, false},
        {true, true, false, "alive", "newest", HOUR_MS, false},
        {true, true, false, "alive", NULL, HOUR_MS, false},
        {true, true, false, "failed", "1.6", HOUR_MS, false},
        {true, true, false, "left", "1.6", HOUR_MS, false},
        {true, true, false, "failed", "1.5", WATCH_HOLD_ALONE_MS - 1, true},
        {true, true, false, "failed", "1.5", WATCH_HOLD_ALONE_MS, false},
    };

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_json_free)
        json_t *members = json_pack("[{s:s}, {s:s, s:{s:s*}}]", "status", "alive", "status",
                                    rows[i].status, "tags", "settings", rows[i].tag);
        const watch_hold_facts facts = {.is_opted_in = rows[i].is_opted_in,
                                        .is_synced = rows[i].is_synced,
                                        .is_taking = rows[i].is_taking,
                                        .rank = {1, 5},
                                        .members = members,
                                        .uptime_ms = rows[i].uptime_ms};

        if ((watch_hold_reason(&facts) != NULL) != rows[i].holds)
            fail_msg("row %zu", i);
    }
}

/* For an hour, a reason is there for on_ms and then gone for off_ms. */
static void holds_are_bounded(void **state)
{
    enum { MAX = WATCH_HOLD_MAX_MS, SHARE = MAX + HOUR_MS / WATCH_HOLD_REST };
    static const struct {
        int64_t used_ms, on_ms, off_ms;
        int64_t least_ms, most_ms; /* held in all */
    } rows[] = {
        {0, 0, HOUR_MS, 0, 0},
        {0, 2000, HOUR_MS, 2000, 2000},
        {0, HOUR_MS, 0, MAX, MAX},     /* a dead follower, or a member that keeps lying */
        {MAX, HOUR_MS, 0, 0, 0},       /* the same, after a restart of the watcher */
        {0, MAX, LOOK_MS, MAX, SHARE}, /* a member that lies again and again */
        {0, LOOK_MS, LOOK_MS, MAX, SHARE},
        {0, MAX, 10 * MAX, MAX, SHARE},
        {0, 20000, 580000, 6 * 20000, 6 * 20000}, /* rare reasons always get their time */
    };

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        watch_hold hold = {.used_ms = rows[i].used_ms};
        int64_t held_ms = 0, stretch_ms = 0;

        for (int64_t now_ms = 0; now_ms < HOUR_MS; now_ms += LOOK_MS) {
            bool has_reason = now_ms % (rows[i].on_ms + rows[i].off_ms) < rows[i].on_ms;
            bool is_held = watch_hold_decide(&hold, has_reason, now_ms);

            assert_true(has_reason || !is_held);
            held_ms += is_held ? LOOK_MS : 0;
            stretch_ms = is_held ? stretch_ms + LOOK_MS : 0;
            assert_in_range(stretch_ms, 0, MAX);
        }
        if (held_ms < rows[i].least_ms || held_ms > rows[i].most_ms)
            fail_msg("row %zu: held for %lld ms", i, (long long)held_ms);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(reasons_follow_the_table),
        cmocka_unit_test(holds_are_bounded),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
