/* Which running work the turn of a host waits for. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "runs/exposed.h"

static void a_turn_waits_for_the_work_that_it_could_cut_off(void **state)
{
    static const int64_t now_ms = INT64_C(1798372800000);
    static const struct {
        const char *lease, *host;
        bool takes_majority, reboots, has_run, is_dead, is_old, waits;
        const char *service;
    } rows[] = {
        {"cx-job.shop.a", "own", .is_old = true, .waits = true},
        {"cx-job.shop.a", "own", .has_run = true, .is_dead = true},
        {"cx-job.shop.a", "other", .reboots = true},
        {"cx-job.shop.a", "other", .takes_majority = true, .waits = true},
        {"cx-job.shop.a", "own", .service = "shop", .waits = true},
        {"cx-job.shopping.a", "own", .service = "shop"},
        {"cx-work.1", "own", .service = "shop"},
        {"cx-work.1", "own", .waits = true},
        {"cx-work.1", "other", .takes_majority = true},
        {"import", "own", .has_run = true, .is_old = true, .waits = true},
        {"import", "own", .reboots = false},
        {"import", "own", .reboots = true, .waits = true},
        {"import", "own", .reboots = true, .is_old = true},
        {"cluster", "own", .reboots = true},
        {"cx-host.own", "own", .reboots = true},
    };

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        const exposed_turn turn = {"own", rows[i].takes_majority, rows[i].reboots, now_ms,
                                   rows[i].service};
        CX_AUTO(cx_json_free)
        json_t *leases =
            json_pack("[{s:s, s:s, s:i, s:i, s:b, s:o}]", "name", rows[i].lease, "node_id",
                      rows[i].host, "fence", 1, "pid", 7, "alive", !rows[i].is_dead, "started_at",
                      cx_json_time(now_ms - (rows[i].is_old ? EXPOSED_DAEMON_MS : 0)));
        CX_AUTO(cx_json_free)
        json_t *runs = json_pack("[{s:s, s:s, s:O}]", "kind", "job", "node_id", rows[i].host,
                                 "lease", json_array_get(leases, 0));
        CX_AUTO(cx_json_free)
        json_t *work = exposed_find(&turn, leases, rows[i].has_run ? runs : NULL);

        if (json_array_size(work) != (size_t)rows[i].waits)
            fail_msg("row %zu", i);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_turn_waits_for_the_work_that_it_could_cut_off),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
