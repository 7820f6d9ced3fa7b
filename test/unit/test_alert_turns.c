/* What nobody has confirmed, the next watcher sends. Fifty watchers look every 10 seconds. */
#include "alert_scene.h"

enum { WATCHERS = 50 };

struct cluster {
    struct scene scenes[WATCHERS];
    bool is_blind[WATCHERS]; /* it does not see the failure */
    bool hangs_in_sending[WATCHERS];
    bool is_cut; /* no watcher reaches another */
    size_t last_sender;
};

static void cluster_close(struct cluster *cluster)
{
    for (size_t i = 0; i < WATCHERS; i++)
        scene_close(&cluster->scenes[i]);
}

static void cluster_open(struct cluster *cluster)
{
    for (size_t i = 0; i < WATCHERS; i++) {
        CX_AUTO(cx_free) char *name = cx_format("node-%zu", i);
        struct scene *scene = &cluster->scenes[i];

        scene_open(scene, name);
        cx_list_free(&scene->watchers);
        scene->alerts->poll.is_possible = true;
        scene->alerts->abilities = json_object();
        for (size_t other = 0; other < WATCHERS; other++) {
            cx_list_take(&scene->watchers, cx_format("node-%zu", other));
            json_object_set_new(scene->alerts->abilities, scene->watchers.items[other],
                                json_pack("{s:i}", "disk", CX_ALERT_SENDS));
        }
    }
}

/* Watchers learn only by asking here, as if every confirmation that they send were lost. */
static void poll_others(const struct cluster *cluster, cx_alerts *alerts)
{
    cx_list_free(&alerts->poll.answered);
    for (size_t i = 0; i < WATCHERS && !cluster->is_cut; i++) {
        const cx_alerts *other = cluster->scenes[i].alerts;

        cx_list_add(&alerts->poll.answered, other->self);
        if (other != alerts && other->notice_count > 0)
            cx_alerts_heard(alerts, other->notices[0]);
    }
    alerts->poll.is_wanted = false;
    alerts->poll.has_ended = true;
}

/* expected: the seconds at which a receiver gets a message, in half an hour. */
static void expect_pages(struct cluster *cluster, const char *expected)
{
    CX_AUTO(cx_buffer_free) cx_buffer pages = {0};

    cluster_open(cluster);
    for (int at_s = 0; at_s < 1800; at_s += 10)
        for (size_t i = 0; i < WATCHERS; i++) {
            struct scene *scene = &cluster->scenes[i];

            look(scene, "disk_usage", "db", cluster->is_blind[i] ? 50 : 90, at_s);
            assert_string_equal(told(scene, at_s), "");
            if (!scene->alerts->poll.is_wanted)
                continue;
            poll_others(cluster, scene->alerts);
            if (told(scene, at_s)[0] == '\0' || cluster->hangs_in_sending[i])
                continue;
            cx_alerts_delivered(scene->alerts, json_array_get(scene->notices, 0));
            cx_buffer_addf(&pages, "%d;", at_s);
            cluster->last_sender = i;
        }
    assert_string_equal(pages.size > 0 ? (const char *)pages.data : "", expected);
    cluster_close(cluster);
}

static void each_watcher_that_does_not_deliver_costs_30_seconds(void **state)
{
    static struct cluster cluster;

    (void)state;
    expect_pages(&cluster, "0;");
    cluster.is_blind[cluster.last_sender] = true;
    expect_pages(&cluster, "30;");
    cluster.hangs_in_sending[cluster.last_sender] = true;
    expect_pages(&cluster, "60;");
    cluster.is_blind[cluster.last_sender] = true;
    expect_pages(&cluster, "90;");
}

static void watchers_that_hear_nothing_of_each_other_page_three_times(void **state)
{
    static struct cluster cluster = {.is_cut = true};

    (void)state;
    expect_pages(&cluster, "0;30;60;");
}

static void a_false_all_clear_of_another_watcher_is_followed_by_a_page(void **state)
{
    CX_AUTO(scene_close) struct scene scene;
    cx_alert_notice other = {.by = "node-3", .delivered = true, .at_ms = start_ms + 5000};

    (void)state;
    scene_open(&scene, "node-1");
    look(&scene, "disk_usage", "db", 90, 0);
    assert_string_equal(told(&scene, 0), "disk/db/firing");
    cx_alert_key("prod", "disk", "db", other.key);
    assert_true(cx_alerts_heard(scene.alerts, &other));
    look(&scene, "disk_usage", "db", 90, 10);
    assert_string_equal(told(&scene, 10), "");
    look(&scene, "disk_usage", "db", 90, 40);
    assert_string_equal(told(&scene, 40), "disk/db/firing");
}

static void a_watcher_that_leaves_the_page_to_others_polls_once_a_turn(void **state)
{
    static struct cluster cluster = {.is_cut = true};
    struct scene *scene = &cluster.scenes[0];
    int polls = 0;

    (void)state;
    cluster_open(&cluster);
    json_object_set_new(scene->alerts->abilities, "node-0", json_object()); /* last in the order */
    look(scene, "disk_usage", "db", 90, 0);
    assert_string_equal(told(scene, 0), "");
    for (int at_s = 1800; at_s < 1860; at_s += 5) {
        assert_string_equal(told(scene, at_s), "");
        if (!scene->alerts->poll.is_wanted)
            continue;
        polls++;
        poll_others(&cluster, scene->alerts);
        assert_string_equal(told(scene, at_s), "");
    }
    assert_int_equal(polls, 2);
    cluster_close(&cluster);
}

static void a_clock_that_is_set_back_does_not_delay_the_all_clear(void **state)
{
    CX_AUTO(scene_close) struct scene scene;

    (void)state;
    scene_open(&scene, "node-1");
    look(&scene, "disk_usage", "db", 90, 3600);
    assert_string_equal(told(&scene, 3600), "disk/db/firing");
    look(&scene, "disk_usage", "db", 50, 3610);
    look(&scene, "disk_usage", "db", 50, 20);
    assert_string_equal(told(&scene, 20), "disk/db/resolved");
}

static void the_next_host_pages_for_the_ca_while_the_first_is_in_maintenance(void **state)
{
    CX_AUTO(scene_close) struct scene scene;

    (void)state;
    scene_open(&scene, "node-1");
    ((cx_alert_rule *)cx_alert_rule_find(&scene.rules, "cert"))->name = "ca_about_to_expire";
    silence(&scene, "*", "node-1", 7200);
    scene.silences[0].kind = CX_SILENCE_OF_MAINTENANCE;
    look(&scene, "cert_expiry", "node-1", 1, 0);
    look(&scene, "cert_expiry", "node-2", 1, 0);
    look(&scene, "cert_expiry", "node-3", 1, 0);
    assert_string_equal(told(&scene, 0), "ca_about_to_expire/node-2/firing");
}

static void the_page_of_a_lost_host_names_the_recovery(void **state)
{
    CX_AUTO(scene_close) struct scene scene;
    CX_AUTO(cx_json_free)
    json_t *member = json_pack("{s:s, s:b}", "status", "failed", "lost", true);
    cx_alert_host host = {.node_id = "db", .member = member, .is_down = true};

    (void)state;
    scene_open(&scene, "node-1");
    cx_alerts_see_hosts(scene.alerts, &host, 1, start_ms);
    look_at_node(&scene, "db", true, 0);
    look_at_node(&scene, "db", true, 70);
    assert_string_equal(told(&scene, 70), "down/db/firing");
    assert_string_equal(cx_json_text_or_empty(json_array_get(scene.notices, 0), "runbook"),
                        "sudo caxton recover --kit FILE --node-id db");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_watcher_that_does_not_deliver_costs_30_seconds),
        cmocka_unit_test(watchers_that_hear_nothing_of_each_other_page_three_times),
        cmocka_unit_test(a_false_all_clear_of_another_watcher_is_followed_by_a_page),
        cmocka_unit_test(a_watcher_that_leaves_the_page_to_others_polls_once_a_turn),
        cmocka_unit_test(a_clock_that_is_set_back_does_not_delay_the_all_clear),
        cmocka_unit_test(the_next_host_pages_for_the_ca_while_the_first_is_in_maintenance),
        cmocka_unit_test(the_page_of_a_lost_host_names_the_recovery),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
