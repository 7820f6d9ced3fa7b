/* Watchers that differ: who sends, what counts as told, and what the status says of them. */
#include "alert_scene.h"
#include "health/checks/check.h"
#include "health/checks/watchers.h"

/* The action `mail` reaches this receiver; 0: it is the log. */
static void set_receiver(struct scene *scene, json_int_t receiver)
{
    cx_json_free(&scene->rules.receivers);
    scene->rules.receivers =
        receiver == 0 ? json_object()
                      : json_pack("{s:{s:I, s:b}}", "mail", "receiver", receiver, "usable", 1);
}

static void set_ability(struct scene *scene, const char *node_id, cx_alert_ability ability)
{
    if (scene->alerts->abilities == NULL)
        scene->alerts->abilities = json_object();
    if (!cx_list_has(&scene->watchers, node_id))
        cx_list_add(&scene->watchers, node_id);
    json_object_set_new(scene->alerts->abilities, node_id, json_pack("{s:i}", "disk", ability));
}

static void exactly_one_of_the_ablest_watchers_sends(void **state)
{
    static const char *const nodes[] = {"node-1", "node-2", "node-3"};

    (void)state;
    for (unsigned mix = 0; mix < 27; mix++) {
        cx_alert_ability abilities[] = {1 + mix % 3, 1 + mix / 3 % 3, 1 + mix / 9};
        size_t senders = 0;

        for (size_t self = 0; self < 3; self++) {
            CX_AUTO(scene_close) struct scene scene;

            scene_open(&scene, nodes[self]);
            for (size_t i = 0; i < 3; i++)
                set_ability(&scene, nodes[i], abilities[i]);
            look(&scene, "disk_usage", "node-2", 90, 0);
            if (told(&scene, 0)[0] == '\0')
                continue;
            senders++;
            for (size_t i = 0; i < 3; i++)
                assert_true(abilities[self] >= abilities[i]);
        }
        assert_int_equal(senders, 1);
    }
}

static void each_new_receiver_hears_once_of_what_fires(void **state)
{
    CX_AUTO(scene_close) struct scene scene;

    (void)state;
    scene_open(&scene, "node-1");
    set_receiver(&scene, 0);
    look(&scene, "disk_usage", "node-2", 90, 0);
    assert_string_equal(told(&scene, 0), "disk/node-2/firing");
    for (json_int_t receiver = 1; receiver <= 2; receiver++) {
        set_receiver(&scene, receiver);
        scene.alerts->is_settling = true;
        assert_string_equal(told(&scene, receiver * 10), "");
        scene.alerts->is_settling = false;
        assert_string_equal(told(&scene, receiver * 10 + 1), "disk/node-2/firing");
        assert_string_equal(told(&scene, receiver * 10 + 2), "");
    }
}

static void a_later_line_in_a_log_does_not_replace_what_a_receiver_got(void **state)
{
    CX_AUTO(scene_close) struct scene scene;
    cx_alert_notice other = {
        .by = "node-3", .firing = true, .delivered = true, .at_ms = start_ms + 5000};

    (void)state;
    scene_open(&scene, "node-1");
    set_receiver(&scene, 1);
    look(&scene, "disk_usage", "node-2", 90, 0);
    assert_string_equal(told(&scene, 0), "disk/node-2/firing");
    cx_alert_key("prod", "disk", "node-2", other.key);
    for (other.audience = CX_ALERT_TO_UNKNOWN; other.audience <= CX_ALERT_TO_LOG; other.audience++)
        assert_false(cx_alerts_heard(scene.alerts, &other));
    assert_string_equal(told(&scene, 10), "");
}

static void critical_alerts_are_repeated_after_four_hours_and_warnings_together_each_day(
    void **state)
{
    CX_AUTO(scene_close) struct scene scene;
    CX_AUTO(cx_json_free) json_t *policy = NULL;
    cx_err err = {0};

    (void)state;
    scene_open(&scene, "node-1");
    cx_alert_rules_free(&scene.rules);
    if (!cx_policy_load("alerts", NULL, NULL, &policy, &err) ||
        !cx_alert_rules_read(policy, &scene.rules, &err))
        fail_msg("%s", err.message);
    for (int at_s = -300; at_s <= 0; at_s += 60)
        look(&scene, "error_rate", "node-2", 90, at_s);
    look(&scene, "disk_usage", "node-2", 90, 0);
    assert_string_equal(told(&scene, 0),
                        "high_error_rate/node-2/firing disk_space_low/node-2/firing");
    assert_string_equal(told(&scene, 4 * 3600 - 1), "");
    assert_string_equal(told(&scene, 4 * 3600), "high_error_rate/node-2/firing");
    look(&scene, "disk_usage", "node-3", 90, 5 * 3600);
    assert_string_equal(told(&scene, 5 * 3600), "disk_space_low/node-3/firing");
    for (int64_t day_s = 86400; day_s <= 2 * 86400; day_s += 86400) {
        assert_string_equal(told(&scene, day_s - 1), "high_error_rate/node-2/firing");
        assert_string_equal(told(&scene, day_s),
                            "disk_space_low/node-2/firing disk_space_low/node-3/firing");
        assert_string_equal(told(&scene, day_s + 1), "");
    }
}

static void the_status_names_the_hosts_that_differ(void **state)
{
    static const struct {
        const char *first, *second; /* tags */
        cx_health overall;
        const char *words;
    } rows[] = {
        {"1,a,b,c,d,T,0.7.0", "1,a,b,c,d,T,0.7.0", CX_HEALTH_OK, "the same policies"},
        {"1,a,b,c,d,LT,0.7.0", "1,a,b,c,d,LT,0.7.0", CX_HEALTH_OK, "only to the log on one, two"},
        {"1,a,b,c,d,WT,0.7.0", "1,a,b,c,d,WT,0.7.0", CX_HEALTH_OK,
         "only to the log on one, two: set send_alert"},
        {"1,a,b,c,d,LT,0.7.0", "1,a,b,c,d,LOT,0.7.0", CX_HEALTH_OK,
         "on two: set page_oncall in the local file /etc/caxton/policies/alerts.yaml"},
        {"1,a,b,c,d,T,0.7.0", "2,f,b,c,f,LT,0.7.0", CX_HEALTH_WARNING, "only to the log on two"},
        {"1,a,b,c,d,T,0.7.0", "1,f,b,c,f,T,0.7.0", CX_HEALTH_WARNING,
         "differs between (one) and (two)"},
        {"1,a,b,c,d,T,0.7.0", "1,a,f,c,d,T,0.7.0", CX_HEALTH_WARNING, "health.yaml differs"},
        {"1,a,b,c,d,T,0.7.0", "1,a,b,f,d,T,0.7.0", CX_HEALTH_OK, "backup.yaml differs"},
        {"1,a,b,c,d,T,0.7.0", "1,a,b,c,f,T,0.7.0", CX_HEALTH_OK, "a setting of the actions"},
        {"1,a,b,c,d,FT,0.7.0", "1,a,b,c,d,T,0.7.0", CX_HEALTH_WARNING, "does not work on one"},
        {"1,a,b,c,d,T,0.7.0", "1,a,b,c,d,ST,0.7.0", CX_HEALTH_WARNING, "has changed on two"},
        {"1,a,b,c,d,H,0.7.0", "1,a,b,c,d,B404,0.7.0", CX_HEALTH_WARNING,
         "on two: its service answers with status 404"},
        {"1,a,b,c,d,N,0.7.0", "", CX_HEALTH_OK, "the loss of one would reach nobody"},
        {"1,a,b,c,d,B,0.7.0", "", CX_HEALTH_WARNING, "the loss of one would reach nobody"},
        {"1,a,b,c,d,LH,0.7.0", "1,a,b,c,d,H,0.7.0", CX_HEALTH_WARNING,
         "the loss of two would reach nobody"},
        {"1,a,b,c,d,H,0.7.0", "", CX_HEALTH_OK, "every warning has a receiver"},
        {"1,a,b,c,d,N,0.7.0", "1,a,b,c,d,N,0.7.0", CX_HEALTH_OK, "every warning has a receiver"},
        {"1,a,b,c,d,T,0.7.0", "nonsense", CX_HEALTH_OK, "the same policies"},
        {"1,a,b,c,d,T,0.7.0", "1,f,b,c,d,T", CX_HEALTH_OK, "the same policies"},
        {"1,a,b,c,d,T,0.7.0", "1,f,b,c,d,,0.7.0", CX_HEALTH_OK, "the same policies"},
    };

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_json_free) json_t *checks = json_array();
        CX_AUTO(cx_json_free)
        json_t *cluster =
            json_pack("{s:[{s:s, s:s, s:{s:s}}, {s:s, s:s, s:{s:s}}]}", "members", "node_id", "one",
                      "status", "alive", "tags", CX_WATCHER_TAG, rows[i].first, "node_id", "two",
                      "status", "alive", "tags", CX_WATCHER_TAG, rows[i].second);
        CX_AUTO(cx_free) char *text = NULL;

        cx_health_check_watchers(cluster, checks);
        text = cx_json_line(checks);
        if (cx_health_of(checks) != rows[i].overall || strstr(text, rows[i].words) == NULL)
            fail_msg("%s: %s", rows[i].words, text);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(exactly_one_of_the_ablest_watchers_sends),
        cmocka_unit_test(each_new_receiver_hears_once_of_what_fires),
        cmocka_unit_test(a_later_line_in_a_log_does_not_replace_what_a_receiver_got),
        cmocka_unit_test(
            critical_alerts_are_repeated_after_four_hours_and_warnings_together_each_day),
        cmocka_unit_test(the_status_names_the_hosts_that_differ),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
