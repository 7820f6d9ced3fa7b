#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/time.h"
#include "health/checks/timer_checks.h"
#include "health/timers.h"

enum { HOUR = 3600, DAY = 24 * HOUR };

static const int64_t now_ms = INT64_C(1800000000000);

#define TIMER(state)   "Id=cx-job.timer\nLoadState=loaded\n" state "\n\n"
#define ACTIVE         TIMER("ActiveState=active\nUnitFileState=enabled")
#define SERVICE(state) state "\nId=cx-job.service\nLoadState=loaded\n"
#define FAILED         ACTIVE SERVICE("Result=exit-code\nExecMainStatus=74\nActiveState=failed")
#define IDLE           SERVICE("Result=success\nActiveState=inactive")

static void two_looks_at_systemd_give_the_state_of_a_timer(void **state)
{
    static const struct {
        const char *first, *second, *state, *detail;
    } rows[] = {
        {ACTIVE IDLE, ACTIVE IDLE, "ok", ""},
        {ACTIVE IDLE, FAILED, "failed", "exit status 74"},
        {"", ACTIVE SERVICE("Result=timeout\nActiveState=failed"), "failed", "timeout"},
        {FAILED, ACTIVE SERVICE("Result=success\nActiveState=activating"), "failed",
         "exit status 74"},
        {FAILED, ACTIVE IDLE, "ok", ""},
        {"", TIMER("ActiveState=inactive") IDLE, "ok", ""},
        {TIMER("ActiveState=inactive") IDLE, TIMER("ActiveState=inactive") IDLE, "stopped",
         "stopped"},
        {TIMER("ActiveState=inactive") IDLE,
         TIMER("ActiveState=active\nUnitFileState=disabled") IDLE, "stopped", "disabled"},
        {TIMER("ActiveState=inactive") IDLE, TIMER("ActiveState=active\nUnitFileState=static") IDLE,
         "ok", ""},
        {TIMER("ActiveState=inactive") IDLE, ACTIVE "Id=cx-job.service\nLoadState=masked\n",
         "stopped", "masked"},
        {"", ACTIVE "Id=cx-job.service\nLoadState=not-found", "missing", ""},
    };

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_json_free) json_t *first = cx_timers_parse(rows[i].first, NULL);
        CX_AUTO(cx_json_free) json_t *second = cx_timers_parse(rows[i].second, first);
        const json_t *item = cx_timers_find(second, "cx-job");

        if (strcmp(cx_json_text_or_empty(item, "state"), rows[i].state) != 0 ||
            strcmp(cx_json_text_or_empty(item, "detail"), rows[i].detail) != 0)
            fail_msg("row %zu: %s", i, cx_json_text_or_empty(item, "state"));
        assert_int_equal(cx_json_int_or_zero(item, "exit"), strstr(rows[i].detail, "74") ? 74 : 0);
    }
}

/* The status of one check of a node, by the installed policies; "" if there is no such check. Takes `document`. */
static void assert_check(size_t row, json_t *document, bool is_renewed_elsewhere, const char *name,
                         const char *status)
{
    CX_AUTO(cx_json_free) json_t *owned = document;
    CX_AUTO(cx_json_free) json_t *alerts = NULL;
    CX_AUTO(cx_json_free) json_t *checks = json_array();
    cx_health_node node = {
        .node_id = "node-1", .node = owned, .is_renewed_elsewhere = is_renewed_elsewhere};
    cx_health_policy policy;
    const json_t *check;
    cx_err err;

    assert_true(cx_policy_load("alerts", NULL, NULL, &alerts, &err));
    assert_true(cx_health_policy_read(NULL, alerts, &policy, &err));
    cx_health_check_timers(&policy, &node, now_ms, checks);
    cx_health_check_certs(&policy, &node, now_ms, checks);
    check = cx_timers_find(checks, name);
    if (strcmp(cx_json_text_or_empty(check, "status"), status) != 0)
        fail_msg("row %zu: %s is \"%s\", not \"%s\"", row, name,
                 cx_json_text_or_empty(check, "status"), status);
}

static void a_certificate_warns_only_when_its_renewal_is_missing_failed_or_late(void **state)
{
    static const struct {
        const char *timer;
        bool is_renewed_elsewhere;
        int64_t before, left;
        const char *expiry, *renewal;
    } rows[] = {
        {"ok", false, 30 * DAY, 30 * DAY - 60, "ok", "ok"},
        {"ok", false, 30 * DAY, 29 * DAY, "ok", "ok"},
        {"ok", false, 30 * DAY, 28 * DAY, "warning", "ok"},
        {"ok", false, 10 * DAY, 20 * DAY, "ok", "ok"},
        {"ok", false, 3 * DAY, 5 * DAY, "critical", "ok"},
        {"failed", false, 30 * DAY, 30 * DAY - 60, "warning", "warning"},
        {"stopped", false, 30 * DAY, 80 * DAY, "ok", "warning"},
        {"missing", false, 30 * DAY, 30 * DAY - 60, "warning", "warning"},
        {"missing", true, 30 * DAY, 30 * DAY - 60, "ok", "ok"},
    };

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        json_t *node = json_pack("{s:{s:o}, s:{s:I, s:[{s:s, s:s}]}}", "certificate", "not_after",
                                 cx_json_time(now_ms + rows[i].left * 1000), "timers",
                                 "renew_before_seconds", (json_int_t)rows[i].before, "items",
                                 "name", "cx-renew", "state", rows[i].timer);

        assert_check(i, json_incref(node), rows[i].is_renewed_elsewhere, "cert_expiry",
                     rows[i].expiry);
        assert_check(i, node, rows[i].is_renewed_elsewhere, "renewal", rows[i].renewal);
    }
}

static void a_backup_is_overdue_by_its_schedule_and_only_where_one_is_set_up(void **state)
{
    static const struct {
        int64_t set_up, last, period; /* seconds ago; 0: never */
        const char *status;
    } rows[] = {
        {0, 0, DAY, ""},
        {0, 90 * DAY, DAY, ""},
        {HOUR, 0, DAY, "ok"},
        {27 * HOUR, 0, DAY, "warning"},
        {90 * DAY, 25 * HOUR, DAY, "ok"},
        {HOUR, 27 * HOUR, DAY, "warning"},
        {90 * DAY, 7 * DAY + HOUR, 7 * DAY, "ok"},
        {90 * DAY, 7 * DAY + 3 * HOUR, 7 * DAY, "warning"},
    };

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        json_t *backup = json_pack("{s:I}", "period_seconds", (json_int_t)rows[i].period);

        if (rows[i].set_up > 0)
            json_object_set_new(backup, "expected_since",
                                cx_json_time(now_ms - rows[i].set_up * 1000));
        if (rows[i].last > 0)
            json_object_set_new(backup, "last_success_at",
                                cx_json_time(now_ms - rows[i].last * 1000));
        assert_check(i, json_pack("{s:o}", "backup", backup), false, "backup", rows[i].status);
    }
}

static void any_timer_is_watched_and_no_answer_is_not_ok(void **state)
{
    (void)state;
    assert_check(
        0,
        json_pack("{s:{s:[{s:s, s:s}]}}", "timers", "items", "name", "cx-new", "state", "failed"),
        false, "timers", "warning");
    assert_check(1, json_pack("{s:{s:[], s:s}}", "timers", "items", "problem", "no answer"), false,
                 "timers", "warning");
    assert_check(2, json_pack("{s:n}", "timers"), false, "timers", "");
    assert_check(3, json_object(), false, "renewal", "");
}

static void a_sample_that_found_no_node_is_no_failed_timer(void **state)
{
    static const struct {
        const char *name;
        int exit;
        const char *status;
    } rows[] = {{"cx-maintenance-sample", 69, "ok"},
                {"cx-maintenance-sample", 74, "warning"},
                {"cx-backup-drill", 1, "ok"},
                {"cx-backup-drill", 78, "warning"},
                {"cx-maintenance-daily", 69, "warning"}};

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++)
        assert_check(i,
                     json_pack("{s:{s:[{s:s, s:s, s:i}]}}", "timers", "items", "name", rows[i].name,
                               "state", "failed", "exit", rows[i].exit),
                     false, "timers", rows[i].status);
}

static void a_damaged_last_backup_warns_also_without_a_finding(void **state)
{
    (void)state;
    assert_check(0,
                 json_pack("{s:{s:[], s:[{s:s}], s:{s:{s:b}}}}", "recovery", "findings",
                           "destinations", "repo", "far", "copies", "far", "damaged", true),
                 false, "backup", "warning");
}

static void renewal_is_not_judged_while_the_node_that_may_do_it_is_away(void **state)
{
    static const struct {
        const char *detail; /* not empty: the node has no ca_url */
        bool is_other_silent;
        const char *status;
    } rows[] = {{"set ca_url", true, ""}, {"set ca_url", false, "warning"}, {"", true, "warning"}};
    cx_health_policy policy;
    cx_err err;

    (void)state;
    assert_true(cx_health_policy_read(NULL, NULL, &policy, &err));
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_json_free) json_t *checks = json_array();
        CX_AUTO(cx_json_free)
        json_t *document = json_pack("{s:{s:[{s:s, s:s, s:s}]}}", "timers", "items", "name",
                                     "cx-renew", "state", "missing", "detail", rows[i].detail);
        cx_health_node node = {
            .node_id = "node-1", .node = document, .is_other_silent = rows[i].is_other_silent};

        cx_health_check_timers(&policy, &node, now_ms, checks);
        assert_string_equal(cx_json_text_or_empty(cx_timers_find(checks, "renewal"), "status"),
                            rows[i].status);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(two_looks_at_systemd_give_the_state_of_a_timer),
        cmocka_unit_test(a_certificate_warns_only_when_its_renewal_is_missing_failed_or_late),
        cmocka_unit_test(a_backup_is_overdue_by_its_schedule_and_only_where_one_is_set_up),
        cmocka_unit_test(any_timer_is_watched_and_no_answer_is_not_ok),
        cmocka_unit_test(a_sample_that_found_no_node_is_no_failed_timer),
        cmocka_unit_test(a_damaged_last_backup_warns_also_without_a_finding),
        cmocka_unit_test(renewal_is_not_judged_while_the_node_that_may_do_it_is_away),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
