/* One cause, one message: checks of services follow from a host that is lost or silenced. */
#include "alert_scene.h"
#include "base/time.h"
#include "health/checks/check.h"
#include "health/commands/alerts_print.h"

static const char fold_policy[] =
    "{\"alerts\":{\"critical\":[{\"name\":\"service_down\",\"parsed_condition\":{\"name\":"
    "\"service_critical\"},\"actions\":[\"page\"]},{\"name\":\"node_down\",\"parsed_condition\":{"
    "\"name\":\"node_unreachable\",\"threshold\":\"> 60s\"},\"actions\":[\"page\"]}]}}";

/* node-1 checks the sites blog and wiki on node-3. db runs on node-1 and node-3. */
struct world {
    struct scene scene;
    const char *gossip; /* of node-3 */
    bool is_silent;     /* its node */
    const char *address, *blog, *wiki, *db_1, *db_3;
    int64_t checked_s; /* when the sites were checked; 0: just now */
    int64_t behind_s;  /* the clock of node-1 */
    int64_t at_s;
    const char *blog_dns;  /* a second check of blog; NULL: it has none */
    int64_t dns_checked_s; /* as checked_s */
};

static void world_close(struct world *world)
{
    scene_close(&world->scene);
}

static json_t *service_of(const char *name, const char *status, const char *address, int64_t at_s)
{
    return json_pack("{s:s, s:[{s:s, s:s, s:s, s:s*, s:o}]}", "service", name, "checks", "name",
                     "port", "status", status, "message", "\033[2Jrefused", "address", address,
                     "checked_at", cx_json_time(start_ms + at_s * 1000));
}

static json_t *node_of(const char *address, json_t *services, int64_t wall_ms)
{
    return json_pack("{s:[s, s], s:{s:o, s:o}}", "addresses", address, "172.17.0.1", "services",
                     "written_at", cx_json_time(wall_ms), "services", services);
}

static void add_dns_check(const struct world *world, json_t *node)
{
    json_t *blog =
        json_array_get(json_object_get(json_object_get(node, "services"), "services"), 0);
    int64_t at_s = world->dns_checked_s > 0 ? world->dns_checked_s : world->at_s;

    json_array_append_new(json_object_get(blog, "checks"),
                          json_pack("{s:s, s:s, s:s, s:s, s:o}", "name", "dns", "status",
                                    world->blog_dns, "message", "no answer", "address", "192.0.2.3",
                                    "checked_at", cx_json_time(start_ms + at_s * 1000)));
}

static const char *look_once(struct world *world)
{
    int64_t at_s = world->at_s, wall_ms = start_ms + at_s * 1000;
    int64_t checked_s = world->checked_s > 0 ? world->checked_s : at_s - world->behind_s;
    struct scene *scene = &world->scene;
    CX_AUTO(cx_json_free) json_t *checks = json_array();
    CX_AUTO(cx_json_free)
    json_t *member = json_pack("{s:s, s:s}", "status", world->gossip, "addr", "10.0.0.3:7946");
    CX_AUTO(cx_json_free)
    json_t *first =
        node_of("192.0.2.1",
                json_pack("[o, o, o]", service_of("blog", world->blog, world->address, checked_s),
                          service_of("wiki", world->wiki, "10.0.0.3", checked_s),
                          service_of("db", world->db_1, NULL, at_s)),
                wall_ms - world->behind_s * 1000);
    CX_AUTO(cx_json_free)
    json_t *third =
        node_of("192.0.2.3", json_pack("[o]", service_of("db", world->db_3, NULL, at_s)), wall_ms);
    const json_t *answer = world->is_silent ? NULL : third;
    const cx_alert_host hosts[] = {{.node_id = "node-1", .node = first},
                                   {"node-3", member, answer, world->is_silent, false, 0}};
    const cx_health_node nodes[] = {{.node_id = "node-1", .node = first},
                                    {.node_id = "node-3", .node = answer}};

    if (world->blog_dns != NULL)
        add_dns_check(world, first);
    json_object_set_new(first, "host_time", cx_json_time(wall_ms - world->behind_s * 1000));
    cx_alerts_see_hosts(scene->alerts, hosts, 2, wall_ms);
    look_at_node(scene, "node-3", world->is_silent, at_s);
    cx_health_check_services(nodes, 2, wall_ms, checks);
    cx_alerts_look_at_services(scene->alerts, &scene->rules, checks, wall_ms, scene->changes);
    return told(scene, at_s);
}

/* Looks every 10 seconds, and compares all that is told: "SECOND NAME/SUBJECT/STATUS;". */
static void expect_until(struct world *world, int64_t until_s, const char *expected)
{
    CX_AUTO(cx_buffer_free) cx_buffer all = {0};

    cx_buffer_add_text(&all, "");
    while (world->at_s < until_s) {
        const char *text;

        world->at_s += 10;
        text = look_once(world);
        if (text[0] != '\0')
            cx_buffer_addf(&all, "%d %s;", (int)world->at_s, text);
    }
    assert_string_equal(all.size > 0 ? (const char *)all.data : "", expected);
}

static void world_open(struct world *world)
{
    CX_AUTO(cx_json_free) json_t *policy = NULL;
    cx_err err;

    *world = (struct world){.gossip = "alive",
                            .address = "192.0.2.3",
                            .blog = "ok",
                            .wiki = "ok",
                            .db_1 = "ok",
                            .db_3 = "ok"};
    scene_open(&world->scene, "node-1");
    cx_alert_rules_free(&world->scene.rules);
    assert_true(cx_json_parse(cx_bytes_of(fold_policy), sizeof fold_policy, "p", &policy, &err));
    assert_true(cx_alert_rules_read(policy, &world->scene.rules, &err));
    expect_until(world, 10, "");
}

static void lose_power(struct world *world)
{
    world->is_silent = true;
    world->blog = world->wiki = "critical";
    expect_until(world, 20, ""); /* gossip has not noticed yet */
    world->gossip = "failed";
    expect_until(world, 90, "90 node_down/node-3/firing;");
}

static void restart_watcher(struct scene *scene)
{
    CX_AUTO(cx_json_free) json_t *saved = cx_alerts_to_json(scene->alerts);

    cx_alerts_close(&scene->alerts);
    scene->alerts = cx_alerts_open("prod", "node-1");
    assert_true(cx_alerts_from_json(scene->alerts, saved, &(cx_err){0}));
}

static char *terminal_text(const struct scene *scene)
{
    CX_AUTO(cx_json_free) json_t *document = json_pack("{s:[], s:b}", "alerts", "watched", true);

    for (size_t i = 0; i < scene->alerts->count; i++)
        json_array_append_new(json_object_get(document, "alerts"),
                              cx_alert_to_json(scene->alerts->items[i]));
    return health_alerts_text(document, true);
}

static void a_dead_host_pages_once_and_names_what_went_with_it(void **state)
{
    CX_AUTO(world_close) struct world world;
    CX_AUTO(cx_free) char *text = NULL;

    (void)state;
    world_open(&world);
    lose_power(&world);
    assert_int_equal(
        json_array_size(json_object_get(json_array_get(world.scene.notices, 0), "affected")), 3);
    restart_watcher(&world.scene);
    assert_string_equal(told(&world.scene, 91), "");
    expect_until(&world, 600, "");
    text = terminal_text(&world.scene);
    assert_string_equal(text,
                        "Firing:\n  node-3 is down, since 2023-11-14 22:13 UTC\n    no answer\n"
                        "    Affects: db, blog, wiki\n    node_down node-3 (critical)\n");
}

static void after_the_host_is_back_only_a_new_failure_pages(void **state)
{
    CX_AUTO(world_close) struct world world;

    (void)state;
    world_open(&world);
    lose_power(&world);
    world.checked_s = 90;
    world.gossip = "alive";
    world.is_silent = false;
    expect_until(&world, 200, "140 node_down/node-3/resolved;");
    world.checked_s = 0;
    world.wiki = "ok";
    expect_until(&world, 600, "210 service_down/blog/firing;");
}

static void checks_that_still_fail_after_the_host_is_back_page_once(void **state)
{
    CX_AUTO(world_close) struct world world;

    (void)state;
    world_open(&world);
    world.blog_dns = "critical";
    lose_power(&world);
    world.checked_s = world.dns_checked_s = 90;
    world.gossip = "alive";
    world.is_silent = false;
    expect_until(&world, 200, "140 node_down/node-3/resolved;");
    world.checked_s = 0;
    world.wiki = "ok";
    expect_until(&world, 220, "210 service_down/blog/firing;");
    restart_watcher(&world.scene);
    world.dns_checked_s = 0;
    expect_until(&world, 600, "");
}

static void a_site_on_a_living_host_pages_at_once_and_its_recovery_reads_as_one(void **state)
{
    CX_AUTO(world_close) struct world world;
    CX_AUTO(cx_free) char *firing = NULL, *waiting = NULL;

    (void)state;
    world_open(&world);
    world.blog = "critical";
    expect_until(&world, 20, "20 service_down/blog/firing;");
    firing = terminal_text(&world.scene);
    assert_non_null(strstr(firing, "Firing:\n  blog is failing on node-3, since"));
    assert_null(strchr(firing, '\033'));
    world.blog = "ok";
    expect_until(&world, 60, "");
    waiting = terminal_text(&world.scene);
    assert_non_null(strstr(waiting, "Over:\n  blog has recovered"));
    assert_null(strstr(waiting, "critical"));
}

static void a_headline_does_not_mix_the_checking_host_with_the_checked_one(void **state)
{
    CX_AUTO(world_close) struct world world;

    (void)state;
    world_open(&world);
    world.address = "198.51.100.7";
    world.blog = world.blog_dns = "critical";
    expect_until(&world, 20, "20 service_down/blog/firing;");
    assert_string_equal(cx_json_text_or_empty(json_array_get(world.scene.notices, 0), "headline"),
                        "blog is failing, as checked from node-1");
}

static void a_suspected_host_delays_its_sites(void **state)
{
    CX_AUTO(world_close) struct world world;

    (void)state;
    world_open(&world);
    world.gossip = "suspect";
    world.blog = "critical";
    expect_until(&world, 20, "");
    world.gossip = "alive";
    expect_until(&world, 30, "30 service_down/blog/firing;");
}

static void a_host_that_is_up_without_its_node_hides_nothing(void **state)
{
    CX_AUTO(world_close) struct world by_gossip, by_check;

    (void)state;
    world_open(&by_gossip);
    world_open(&by_check);
    by_gossip.is_silent = by_check.is_silent = true;
    by_gossip.blog = by_gossip.wiki = "critical";
    expect_until(&by_gossip, 50, "50 service_down/blog/firing service_down/wiki/firing;");
    by_check.gossip = "failed";
    expect_until(&by_check, 100, "90 node_down/node-3/firing;");
    by_check.blog = "critical";
    expect_until(&by_check, 110, "110 service_down/blog/firing;");
}

static void an_address_of_several_hosts_belongs_to_none(void **state)
{
    CX_AUTO(world_close) struct world world;

    (void)state;
    world_open(&world);
    world.address = "172.17.0.1";
    world.is_silent = true;
    world.blog = world.wiki = "critical";
    expect_until(&world, 20, "20 service_down/blog/firing;");
}

static void a_silenced_host_is_quiet_and_other_hosts_are_not(void **state)
{
    CX_AUTO(world_close) struct world world;

    (void)state;
    world_open(&world);
    silence(&world.scene, "*", "node-3", 200);
    world.db_3 = world.blog = "critical";
    expect_until(&world, 100, "");
    assert_string_equal(cx_alerts_find(world.scene.alerts, "service_down", "db")->cause_subject,
                        "node-3");
    world.db_1 = "critical";
    expect_until(&world, 110, "110 service_down/db/firing;");
    assert_string_equal(cx_json_text_or_empty(json_array_get(world.scene.notices, 0), "headline"),
                        "db is failing on node-1");
    world.checked_s = 190;
    expect_until(&world, 250, "200 service_down/db/firing;");
    world.checked_s = 0;
    expect_until(&world, 260, "260 service_down/blog/firing;");
}

static void a_clock_that_is_behind_does_not_prolong_a_silence(void **state)
{
    CX_AUTO(world_close) struct world world;

    (void)state;
    world_open(&world);
    silence(&world.scene, "*", "node-3", 100);
    world.behind_s = 3600;
    world.blog = "critical";
    expect_until(&world, 200, "100 service_down/blog/firing;");
}

static void a_failure_on_a_silenced_host_ends_no_acknowledgement(void **state)
{
    CX_AUTO(world_close) struct world world;

    (void)state;
    world_open(&world);
    world.db_1 = "critical";
    expect_until(&world, 20, "20 service_down/db/firing;");
    silence(&world.scene, "service_down", "db", 1000);
    world.scene.silences[0].until_over = true;
    world.scene.silences[0].from_ms = start_ms + 25 * 1000;
    silence(&world.scene, "*", "node-3", 100);
    world.db_3 = "critical";
    expect_until(&world, 200, "100 service_down/db/firing;");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_dead_host_pages_once_and_names_what_went_with_it),
        cmocka_unit_test(after_the_host_is_back_only_a_new_failure_pages),
        cmocka_unit_test(checks_that_still_fail_after_the_host_is_back_page_once),
        cmocka_unit_test(a_site_on_a_living_host_pages_at_once_and_its_recovery_reads_as_one),
        cmocka_unit_test(a_clock_that_is_behind_does_not_prolong_a_silence),
        cmocka_unit_test(a_headline_does_not_mix_the_checking_host_with_the_checked_one),
        cmocka_unit_test(a_suspected_host_delays_its_sites),
        cmocka_unit_test(a_host_that_is_up_without_its_node_hides_nothing),
        cmocka_unit_test(an_address_of_several_hosts_belongs_to_none),
        cmocka_unit_test(a_silenced_host_is_quiet_and_other_hosts_are_not),
        cmocka_unit_test(a_failure_on_a_silenced_host_ends_no_acknowledgement),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
