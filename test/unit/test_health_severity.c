/* With the installed policies: status and alerts agree, one cause pages once, and missing facts end no alert. */
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "health/checks/host_checks.h"
#include "health/checks/judge.h"
#include "health/checks/timer_checks.h"
#include "health/collect/unwatched_sites.h"
#include "health/services/outcome.h"
#include "health/store/policy.h"

#define FULL "'filesystems':[{'path':'/d','percent':100}]"

struct scene {
    watch_policies policies;
    cx_alerts *alerts;
    int64_t wall_ms;
};

static int open_scene(void **state)
{
    struct scene *scene = *state = cx_alloc(1, sizeof *scene);
    cx_err err;

    scene->alerts = cx_alerts_open("prod", "a");
    scene->wall_ms = INT64_C(1700000000000);
    return !watch_policies_load(&(watch_policy_files){.given = &(cx_list){0}}, &scene->policies,
                                NULL, &err);
}

static int close_scene(void **state)
{
    struct scene *scene = *state;

    cx_alerts_close(&scene->alerts);
    watch_policies_free(&scene->policies);
    cx_free(&scene);
    return 0;
}

static void take_look(struct scene *scene, const json_t *checks)
{
    CX_AUTO(cx_json_free) json_t *changes = json_array();

    cx_alerts_look(scene->alerts, &scene->policies.rules, checks, 0, scene->wall_ms, changes);
    cx_alerts_sift(scene->alerts, &scene->policies.rules, NULL, 0, scene->wall_ms);
    scene->wall_ms += 10000;
}

/* Looks at a host with these facts (JSON with ' for "), every 10 seconds. */
static void watch_host(struct scene *scene, const char *facts, int looks)
{
    CX_AUTO(cx_free) char *text = cx_format("{%s}", facts);

    for (char *at = text; (at = strchr(at, '\'')) != NULL;)
        *at = '"';
    while (looks-- > 0) {
        CX_AUTO(cx_json_free) json_t *checks = json_array();
        CX_AUTO(cx_json_free)
        json_t *node = json_pack("{s:{s:o, s:o}}", "services", "written_at",
                                 cx_json_time(scene->wall_ms), "host", json_loads(text, 0, NULL));

        assert_non_null(node);
        cx_health_check_host(&scene->policies.policy,
                             &(cx_health_node){.node_id = "a", .node = node}, scene->wall_ms,
                             checks);
        take_look(scene, checks);
    }
}

static bool is_sent(const struct scene *scene, const char *name, const char *subject)
{
    const cx_alert *alert = cx_alerts_find(scene->alerts, name, subject);

    return alert != NULL && alert->state == CX_ALERT_FIRING && alert->inhibited_by[0] == '\0';
}

static bool has_page(const cx_alert_rules *rules, const cx_check_row *row)
{
    for (const cx_alert_rule *rule = rules->items; rule < rules->items + rules->count; rule++)
        if (strcmp(rule->severity, "critical") == 0 &&
            (strcmp(rule->condition.name, row->name) == 0 ||
             strcmp(rule->name, row->paged_by ?: "") == 0))
            return true;
    return false;
}

static void a_check_that_can_be_critical_pages(void **state)
{
    const watch_policies *policies = &((struct scene *)*state)->policies;

    for (cx_check_kind kind = 0; kind < CX_CHECKS; kind++) {
        const cx_check_row *row = &cx_checks[kind];
        CX_AUTO(cx_json_free) json_t *checks = json_array();

        /* A single threshold of the host only warns. */
        if (!cx_check_is(kind, CX_IS_HOST) || row->critical != NULL) {
            cx_judge(&policies->policy, (cx_judged){"node", "a", kind}, 0, 1, NULL, checks);
            cx_judge(&policies->policy, (cx_judged){"node", "a", kind}, 1e9, 1, NULL, checks);
        }
        if ((cx_health_of(checks) == CX_HEALTH_CRITICAL ||
             strcasestr(row->meaning, "critical") != NULL) &&
            !has_page(&policies->rules, row))
            fail_msg("%s can be critical, and pages nobody", row->name);
    }
}

static void a_disk_that_is_full_for_seconds_does_not_page(void **state)
{
    watch_host(*state, FULL, 2);
    assert_false(is_sent(*state, "filesystem_full", "a"));
    watch_host(*state, FULL, 1);
    assert_true(is_sent(*state, "filesystem_full", "a"));
}

static void only_good_facts_end_an_alert_of_the_host(void **state)
{
    static const struct {
        const char *alert, *bad, *unknown, *good;
    } rows[] = {
        {"filesystem_full", FULL, "'filesystems':[{'path':'/d','problem':'hangs'}]", ""},
        {"filesystem_full", FULL, "'unknown':['filesystems']", ""},
        {"filesystem_full", FULL, "'unmounted':['/d']", "'unmounted':['/other']"},
        {"filesystem_not_mounted", "'unmounted':['/d']", "", "'unmounted':[]"},
        {"unit_failed", "'failed_units':['x.service']", "'unknown':['failed_units']", ""},
        {"out_of_memory", "'memory_kills':1", "'memory_kills':0,'watched_seconds':9",
         "'memory_kills':0"},
    };

    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        watch_host(*state, rows[i].bad, 5);
        watch_host(*state, rows[i].unknown, 60);
        assert_true(is_sent(*state, rows[i].alert, "a"));
        watch_host(*state, rows[i].good, 60);
        assert_false(is_sent(*state, rows[i].alert, "a"));
    }
}

static void timers_have_no_result_while_the_checks_do_not_run(void **state)
{
    struct scene *scene = *state;
    CX_AUTO(cx_json_free) json_t *checks = json_array();
    CX_AUTO(cx_json_free)
    json_t *node =
        json_pack("{s:b, s:{s:s}}", "expects_host_checks", true, "timers", "problem", "old");

    cx_health_check_timers(&scene->policies.policy, &(cx_health_node){.node_id = "a", .node = node},
                           scene->wall_ms, checks);
    assert_int_equal(json_array_size(checks), 0);
}

static void only_a_new_unwatched_site_with_a_plain_name_warns(void **state)
{
    static const struct {
        const char *name;
        bool is_new, warns;
    } rows[] = {{"old.example.org", false, false},
                {"two words", true, false},
                {"new.example.org", true, true}};
    struct scene *scene = *state;

    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_json_free) json_t *checks = json_array();
        CX_AUTO(cx_json_free)
        json_t *node =
            json_pack("{s:{s:{s:[{s:s, s:b, s:b}]}}}", "recovery", "unsaved", "websites", "name",
                      rows[i].name, "is_new", rows[i].is_new, "fails", rows[i].is_new);

        cx_health_check_unwatched_sites(&scene->policies.policy,
                                        &(cx_health_node){.node_id = "a", .node = node}, checks);
        for (int looks = 0; looks < 40; looks++)
            take_look(scene, checks);
        assert_int_equal(cx_health_of(checks), rows[i].warns ? CX_HEALTH_WARNING : CX_HEALTH_OK);
        assert_int_equal(is_sent(scene, "website_not_watched", "a"), rows[i].warns);
        assert_int_equal(strstr(cx_json_text_or_empty(json_array_get(checks, 0), "message"),
                                "gets an error") != NULL,
                         rows[i].warns);
    }
}

static void a_port_without_a_watched_site_is_a_note_with_a_command(void **state)
{
    struct scene *scene = *state;
    CX_AUTO(cx_json_free) json_t *checks = json_array();
    CX_AUTO(cx_json_free)
    json_t *node = json_pack("{s:{s:{s:[], s:[{s:i, s:s}]}}}", "recovery", "unsaved", "websites",
                             "unnamed_ports", "port", 443, "server", "haproxy.service");

    cx_health_check_unwatched_sites(&scene->policies.policy,
                                    &(cx_health_node){.node_id = "a", .node = node}, checks);
    assert_true(json_is_true(json_object_get(json_array_get(checks, 0), "informational")));
    assert_non_null(strstr(cx_json_text_or_empty(json_array_get(checks, 0), "message"),
                           "--watch-site https://"));
}

static void the_end_of_the_ca_pages_once(void **state)
{
    struct scene *scene = *state;
    const cx_health_policy *policy = &scene->policies.policy;
    CX_AUTO(cx_json_free) json_t *checks = json_array();

    cx_judge(policy, (cx_judged){"node", "a", CX_CHECK_CA_EXPIRY}, 86400, 0, NULL, checks);
    cx_judge(policy, (cx_judged){"node", "a", CX_CHECK_CERT_EXPIRY}, 86400, 0, NULL, checks);
    cx_judge(policy, (cx_judged){"node", "b", CX_CHECK_CA_EXPIRY}, 86400, 0, NULL, checks);
    cx_judge(policy, (cx_judged){"node", "b", CX_CHECK_CERT_EXPIRY}, 600, 0, NULL, checks);
    take_look(scene, checks);
    take_look(scene, checks);
    assert_true(is_sent(scene, "ca_about_to_expire", "a"));
    assert_false(is_sent(scene, "ca_about_to_expire", "b"));
    assert_false(is_sent(scene, "certificate_about_to_expire", "a"));
    assert_true(is_sent(scene, "certificate_about_to_expire", "b"));
}

static void a_check_that_fails_often_but_never_twice_in_a_row_warns(void **state)
{
    /* x fails; . works; w works, and warns. */
    static const char *const rows[] = {"x.x.xwxwwwwwww.", "x....x....xwwwwxw", "xxxxxx.xx.xx."};

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        uint32_t history = 0;

        for (const char *run = rows[i]; *run != '\0'; run++) {
            CX_AUTO(cx_json_free)
            json_t *outcome =
                service_outcome_of(*run == 'x' ? CX_HEALTH_CRITICAL : CX_HEALTH_OK, "");

            service_warn_unsteady(&history, outcome);
            assert_int_equal(cx_json_has_text(outcome, "status", "warning"), *run == 'w');
        }
    }
}

#define SCENE_TEST(name) cmocka_unit_test_setup_teardown(name, open_scene, close_scene)

int main(void)
{
    const struct CMUnitTest tests[] = {
        SCENE_TEST(a_check_that_can_be_critical_pages),
        SCENE_TEST(a_disk_that_is_full_for_seconds_does_not_page),
        SCENE_TEST(only_good_facts_end_an_alert_of_the_host),
        SCENE_TEST(timers_have_no_result_while_the_checks_do_not_run),
        SCENE_TEST(only_a_new_unwatched_site_with_a_plain_name_warns),
        SCENE_TEST(a_port_without_a_watched_site_is_a_note_with_a_command),
        SCENE_TEST(the_end_of_the_ca_pages_once),
        cmocka_unit_test(a_check_that_fails_often_but_never_twice_in_a_row_warns),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
