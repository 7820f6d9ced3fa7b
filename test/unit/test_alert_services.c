/* Alerts about services, and what comes and goes. */
#include "alert_scene.h"
#include "base/time.h"

static const char service_policy[] =
    "{\"alerts\":{\"critical\":[{\"name\":\"service_down\",\"parsed_condition\":{\"name\":"
    "\"service_critical\"},\"actions\":[\"page\"],\"runbook\":\"caxton runbook service-down "
    "{subject}\"}],\"warning\":[{\"name\":\"service_not_well\",\"parsed_condition\":{\"name\":"
    "\"service_warning\"},\"duration_seconds\":300,\"actions\":[\"mail\"]}],\"info\":[{\"name\":"
    "\"own\",\"parsed_condition\":{\"name\":\"shop.own\"},\"duration_seconds\":60,\"actions\":["
    "\"mail\"]},{\"name\":\"backup\",\"parsed_condition\":{\"name\":\"service_backup\"},"
    "\"actions\":[\"mail\"]}]}}";

static void open_services(struct scene *scene)
{
    CX_AUTO(cx_json_free) json_t *policy = NULL;
    cx_err err;

    scene_open(scene, "node-1");
    cx_alert_rules_free(&scene->rules);
    assert_true(
        cx_json_parse(cx_bytes_of(service_policy), sizeof service_policy, "p", &policy, &err));
    if (!cx_alert_rules_read(policy, &scene->rules, &err))
        fail_msg("%s", err.message);
}

static void add(json_t *checks, const char *name, const char *node_id, const char *status)
{
    json_array_append_new(checks, json_pack("{s:s, s:s?, s:s, s:s}", "name", name, "node_id",
                                            node_id, "status", status, "message", "refused"));
}

/* Both hosts of `shop` and the one of `shop-2` in these states. */
static const char *look_at_all(struct scene *scene, const char *first, const char *second,
                               const char *own, int64_t at_s)
{
    CX_AUTO(cx_json_free) json_t *checks = json_array();

    add(checks, "shop.port", "node-1", first);
    add(checks, "shop.port", "node-2", second);
    add(checks, "shop.own", "node-1", own);
    add(checks, "shop.own", "node-2", "ok");
    add(checks, "shop-2.port", "node-3", "ok");
    add(checks, "a", "node-3", "ok");
    cx_alerts_look_at_services(scene->alerts, &scene->rules, checks, start_ms + at_s * 1000,
                               scene->changes);
    return told(scene, at_s);
}

static void a_service_pages_once_for_each_host_on_which_it_fails(void **state)
{
    CX_AUTO(scene_close) struct scene scene;
    const json_t *notice;

    (void)state;
    open_services(&scene);
    assert_string_equal(look_at_all(&scene, "ok", "ok", "ok", 0), "");
    assert_string_equal(look_at_all(&scene, "critical", "ok", "ok", 10),
                        "service_down/shop/firing");
    notice = json_array_get(scene.notices, 0);
    assert_string_equal(cx_json_text_or_empty(notice, "runbook"),
                        "caxton runbook service-down shop");
    assert_string_equal(cx_json_text_or_empty(notice, "message"), "port on node-1: refused");
    assert_string_equal(look_at_all(&scene, "critical", "critical", "ok", 20),
                        "service_down/shop/firing");
    assert_non_null(strstr(cx_json_text_or_empty(json_array_get(scene.notices, 0), "message"),
                           "also failing: port on node-2."));
    assert_string_equal(look_at_all(&scene, "critical", "critical", "ok", 30), "");
    assert_string_equal(state_of(&scene, "service_down", "shop-2"), "");
}

/* Each step names the checks of shop that are critical: u for unit, p for page and q for queue on
 * node-1, capitals on node-2. */
static void what_gets_worse_pages_and_one_failure_pages_once(void **state)
{
    static const struct {
        const char *name;
        struct {
            int64_t at_s;
            const char *critical;
            bool pages;
        } steps[5];
    } rows[] = {
        {"a second check", {{0, "p", true}, {10, "pq", true}, {20, "pq", false}}},
        {"another check while the all-clear waits",
         {{0, "p", true}, {10, "", false}, {20, "q", true}}},
        {"a check that flaps", {{0, "pq", true}, {10, "p", false}, {20, "pq", false}}},
        {"a check that was healthy for long",
         {{0, "pq", true}, {10, "p", false}, {400, "p", false}, {410, "pq", true}}},
        {"a unit, then its page, which recovers last",
         {{0, "u", true}, {60, "up", false}, {90, "p", false}}},
        {"a page, then its unit", {{0, "p", true}, {10, "up", false}, {20, "upq", false}}},
        {"a unit long after a check", {{0, "q", true}, {100, "uq", true}}},
        {"the unit of another host", {{0, "up", true}, {10, "upUP", true}, {20, "upUPQ", false}}},
        {"the page of another host", {{0, "u", true}, {10, "uP", true}}},
    };
    static const char letters[] = "upqUPQ", *const names[] = {"shop.unit", "shop.page",
                                                              "shop.queue"};

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(scene_close) struct scene scene;

        open_services(&scene);
        for (size_t j = 0; rows[i].steps[j].critical != NULL; j++) {
            CX_AUTO(cx_json_free) json_t *checks = json_array();
            int64_t at_s = rows[i].steps[j].at_s;

            for (size_t k = 0; letters[k] != '\0'; k++)
                add(checks, names[k % 3], k < 3 ? "node-1" : "node-2",
                    strchr(rows[i].steps[j].critical, letters[k]) != NULL ? "critical" : "ok");
            cx_alerts_look_at_services(scene.alerts, &scene.rules, checks, start_ms + at_s * 1000,
                                       scene.changes);
            if (strcmp(told(&scene, at_s),
                       rows[i].steps[j].pages ? "service_down/shop/firing" : "") != 0)
                fail_msg("%s: step %zu", rows[i].name, j);
        }
    }
}

static void a_second_warning_is_told_when_it_has_lasted_as_long_as_the_first(void **state)
{
    CX_AUTO(scene_close) struct scene scene;

    (void)state;
    open_services(&scene);
    assert_string_equal(look_at_all(&scene, "warning", "ok", "ok", 0), "");
    assert_string_equal(look_at_all(&scene, "warning", "ok", "ok", 150), "");
    assert_string_equal(look_at_all(&scene, "warning", "ok", "ok", 300),
                        "service_not_well/shop/firing");
    assert_string_equal(look_at_all(&scene, "warning", "warning", "ok", 310), "");
    assert_string_equal(look_at_all(&scene, "warning", "warning", "ok", 600), "");
    assert_string_equal(look_at_all(&scene, "warning", "warning", "ok", 610),
                        "service_not_well/shop/firing");
}

static void a_service_that_flaps_pages_once_and_resolves_when_it_is_steady(void **state)
{
    CX_AUTO(scene_close) struct scene scene;

    (void)state;
    open_services(&scene);
    assert_string_equal(look_at_all(&scene, "critical", "ok", "ok", 0), "service_down/shop/firing");
    for (int64_t at_s = 60; at_s < 3600; at_s += 60)
        assert_string_equal(
            look_at_all(&scene, at_s % 240 == 0 ? "critical" : "ok", "ok", "ok", at_s), "");
    /* It was critical at 3360 for the last time. */
    assert_string_equal(look_at_all(&scene, "ok", "ok", "ok", 3700), "");
    assert_string_equal(look_at_all(&scene, "ok", "ok", "ok", 3730), "service_down/shop/resolved");
}

static void what_warns_or_is_unknown_is_told_later_and_elsewhere(void **state)
{
    CX_AUTO(scene_close) struct scene scene;

    (void)state;
    open_services(&scene);
    assert_string_equal(look_at_all(&scene, "unknown", "warning", "ok", 0), "");
    assert_string_equal(look_at_all(&scene, "unknown", "ok", "ok", 150), "");
    assert_string_equal(look_at_all(&scene, "unknown", "ok", "ok", 300),
                        "service_not_well/shop/firing");
}

static void a_check_that_the_policy_names_has_an_alert_of_its_own(void **state)
{
    CX_AUTO(scene_close) struct scene scene;

    (void)state;
    open_services(&scene);
    assert_string_equal(look_at_all(&scene, "ok", "ok", "critical", 0), "");
    assert_string_equal(look_at_all(&scene, "ok", "ok", "critical", 60), "own/shop/firing");
    assert_string_equal(state_of(&scene, "service_down", "shop"), "");
}

/* Any alert: the first end is told soon, so that nobody waits for it; after that it must be steady. */
static void what_comes_back_soon_must_be_well_for_longer(void **state)
{
    CX_AUTO(scene_close) struct scene scene;
    int64_t at_s = 60;

    (void)state;
    scene_open(&scene, "node-1");
    look(&scene, "disk_usage", "node-2", 90, 0);
    assert_string_equal(told(&scene, 0), "disk/node-2/firing");
    look(&scene, "disk_usage", "node-2", 10, 30);
    look(&scene, "disk_usage", "node-2", 10, 60);
    assert_string_equal(told(&scene, 60), "disk/node-2/resolved");
    look(&scene, "disk_usage", "node-2", 90, 90);
    assert_string_equal(told(&scene, 90), "disk/node-2/firing");
    for (at_s = 120; at_s < 420; at_s += 30) {
        look(&scene, "disk_usage", "node-2", 10, at_s);
        assert_string_equal(told(&scene, at_s), "");
    }
    look(&scene, "disk_usage", "node-2", 10, at_s);
    assert_string_equal(told(&scene, at_s), "disk/node-2/resolved");
}

/* As when it followed from another alert, and was kept back. */
static void what_comes_back_untold_ends_at_once(void **state)
{
    CX_AUTO(scene_close) struct scene scene;

    (void)state;
    scene_open(&scene, "node-1");
    look(&scene, "disk_usage", "node-2", 90, 0);
    assert_string_equal(told(&scene, 0), "disk/node-2/firing");
    look(&scene, "disk_usage", "node-2", 10, 30);
    look(&scene, "disk_usage", "node-2", 10, 60);
    assert_string_equal(told(&scene, 60), "disk/node-2/resolved");
    look(&scene, "disk_usage", "node-2", 90, 90);
    assert_string_equal(state_of(&scene, "disk", "node-2"), "firing");
    look(&scene, "disk_usage", "node-2", 10, 120);
    look(&scene, "disk_usage", "node-2", 10, 150);
    assert_string_equal(state_of(&scene, "disk", "node-2"), "resolved");
}

static void a_node_that_flaps_pages_once_and_has_one_all_clear(void **state)
{
    CX_AUTO(scene_close) struct scene scene;

    (void)state;
    scene_open(&scene, "node-1");
    /* Down for 75 s, up for 25 s, ten times. */
    for (int64_t at_s = 0; at_s < 1500; at_s += 5) {
        look_at_node(&scene, "node-2", at_s < 1000 && at_s % 100 < 75, at_s);
        assert_string_equal(told(&scene, at_s), at_s == 65          ? "down/node-2/firing"
                                                : at_s == 975 + 300 ? "down/node-2/resolved"
                                                                    : "");
        if (at_s == 500)
            assert_non_null(
                strstr(cx_alerts_find(scene.alerts, "down", "node-2")->message, "flaps"));
    }
}

static void a_bad_backup_has_an_alert_of_its_own(void **state)
{
    CX_AUTO(scene_close) struct scene scene;
    CX_AUTO(cx_json_free) json_t *checks = json_array();

    (void)state;
    open_services(&scene);
    add(checks, "shop.backup_age", "node-1", "warning");
    cx_alerts_look_at_services(scene.alerts, &scene.rules, checks, start_ms, scene.changes);
    assert_string_equal(told(&scene, 0), "backup/shop/firing");
    assert_string_equal(state_of(&scene, "service_not_well", "shop"), "");
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_service_pages_once_for_each_host_on_which_it_fails),
        cmocka_unit_test(what_gets_worse_pages_and_one_failure_pages_once),
        cmocka_unit_test(a_second_warning_is_told_when_it_has_lasted_as_long_as_the_first),
        cmocka_unit_test(a_service_that_flaps_pages_once_and_resolves_when_it_is_steady),
        cmocka_unit_test(what_warns_or_is_unknown_is_told_later_and_elsewhere),
        cmocka_unit_test(a_check_that_the_policy_names_has_an_alert_of_its_own),
        cmocka_unit_test(what_comes_back_soon_must_be_well_for_longer),
        cmocka_unit_test(what_comes_back_untold_ends_at_once),
        cmocka_unit_test(a_node_that_flaps_pages_once_and_has_one_all_clear),
        cmocka_unit_test(a_bad_backup_has_an_alert_of_its_own),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
