/* Each site has its own title, silence and all-clear, and time to start. The installed alerts, on a host with two sites. */
#include "alert_scene.h"
#include "health/checks/visitors_check.h"
#include "health/services/grace.h"
#include "health/services/outcome.h"
#include "health/services/sites.h"
#include "health/visitors/window.h"

struct world {
    struct scene scene;
    json_t *checks, *old, *shop;
    json_t *last; /* notice */
    int64_t at_s;
    bool shares_log;
};

static json_t *add_site(struct world *world, const char *name, const char *site)
{
    json_t *check = json_pack("{s:s, s:s, s:s, s:s}", "name", name, "site", site, "node_id",
                              "node-1", "status", "ok");

    json_array_append_new(world->checks, check);
    return check;
}

static void world_open(struct world *world)
{
    CX_AUTO(cx_json_free) json_t *policy = NULL;
    cx_err err;

    *world = (struct world){.checks = json_array()};
    world->old = add_site(world, "websites.old", "old.org");
    world->shop = add_site(world, "websites.shop", "shop.org");
    add_site(world, "websites.shop-app", "shop.org");
    scene_open(&world->scene, "node-1");
    cx_alert_rules_free(&world->scene.rules);
    assert_true(cx_policy_load("alerts", NULL, NULL, &policy, &err));
    assert_true(cx_alert_rules_read(policy, &world->scene.rules, &err));
}

static void world_close(struct world *world)
{
    scene_close(&world->scene);
    cx_json_free(&world->checks);
    cx_json_free(&world->last);
}

static void set_status(json_t *check, const char *status)
{
    json_object_set_new(check, "status", json_string(status));
}

static void silence_for_an_hour(struct world *world, const char *subject, bool is_ack)
{
    int64_t now_ms = start_ms + world->at_s * 1000;
    cx_silence *silence = &world->scene.silences[world->scene.silence_count++];

    *silence = (cx_silence){.id = "s",
                            .name = "service_down",
                            .from_ms = now_ms,
                            .until_ms = now_ms + 3600000,
                            .until_over = is_ack};
    snprintf(silence->subject, sizeof silence->subject, "%s", subject);
}

/* Looks every 10 seconds, and compares the titles of all messages. */
static void expect_within(struct world *world, int64_t seconds, const char *expected)
{
    CX_AUTO(cx_buffer_free) cx_buffer titles = {0};
    struct scene *scene = &world->scene;
    json_t *notice;
    size_t at;

    for (; seconds > 0; seconds -= 10) {
        world->at_s += 10;
        cx_alerts_look_at_services(scene->alerts, &scene->rules, world->checks,
                                   start_ms + world->at_s * 1000, scene->changes);
        told(scene, world->at_s);
        json_array_foreach (scene->notices, at, notice) {
            cx_buffer_addf(&titles, "%s;", cx_json_text_or_empty(notice, "headline"));
            cx_json_free(&world->last);
            world->last = json_incref(notice);
        }
    }
    assert_string_equal(titles.size > 0 ? (const char *)titles.data : "", expected);
}

static void a_silenced_site_hides_neither_page_nor_all_clear_of_another(void **state)
{
    static const struct {
        const char *subject;
        bool is_ack;
    } rows[] = {{"old.org", false}, {"websites.old", false}, {"old.org", true}};

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(world_close) struct world world;

        world_open(&world);
        set_status(world.old, "critical");
        expect_within(&world, 10, "old.org is failing on node-1;");
        silence_for_an_hour(&world, rows[i].subject, rows[i].is_ack);
        for (int outage = 0; outage < 2; outage++) {
            int64_t since_ms = start_ms + (world.at_s + 10) * 1000;

            set_status(world.shop, "critical");
            expect_within(&world, 600, "shop.org is failing on node-1;");
            assert_int_equal(cx_json_time_or_zero(world.last, "site_since"), since_ms);
            assert_true(cx_alerts_uses_silence(world.scene.alerts, "s"));
            set_status(world.shop, "ok");
            expect_within(&world, 600, "shop.org has recovered;");
            assert_int_equal(cx_json_time_or_zero(world.last, "site_since"), since_ms);
        }
        expect_within(&world, 1800, "old.org is failing on node-1;");
    }
}

static void a_silence_covers_its_site_or_the_whole_service_until_its_end(void **state)
{
    CX_AUTO(world_close) struct world world;

    (void)state;
    world_open(&world);
    silence_for_an_hour(&world, "websites", false);
    set_status(world.old, "critical");
    set_status(world.shop, "critical");
    expect_within(&world, 3590, "");
    expect_within(&world, 20, "old.org, shop.org are failing on node-1;");
    silence_for_an_hour(&world, "old.org", false);
    expect_within(&world, 3590, "");
    expect_within(&world, 20, "old.org, shop.org are failing on node-1;");
}

static void the_newest_site_leads_the_title_and_gets_the_commands(void **state)
{
    CX_AUTO(world_close) struct world world;

    (void)state;
    world_open(&world);
    set_status(world.old, "critical");
    json_object_set_new(world.old, "message", json_string("http://old.org/ answers 500"));
    expect_within(&world, 10, "old.org is failing on node-1;");
    assert_string_equal(cx_json_text_or_empty(world.last, "message"),
                        "http://old.org/ answers 500");
    json_object_set_new(world.shop, "site", json_string("shop.org/a b"));
    set_status(world.shop, "critical");
    expect_within(&world, 10, "shop.org/a b, old.org are failing on node-1;");
    assert_string_equal(cx_json_text_or_empty(world.last, "subject"), "websites");
    assert_non_null(strstr(cx_json_text_or_empty(world.last, "silence_command"),
                           " service_down websites.shop "));
}

static void each_site_has_a_line_in_a_page_but_none_in_the_all_clear_of_another(void **state)
{
    CX_AUTO(world_close) struct world world;
    const json_t *lines;

    (void)state;
    world_open(&world);
    add_site(&world, "websites.wiki", "wiki.org");
    for (size_t i = 0; i < json_array_size(world.checks); i++)
        set_status(json_array_get(world.checks, i), "critical");
    expect_within(&world, 100, "old.org, shop.org, wiki.org are failing on node-1;");
    lines = json_object_get(world.last, "lines");
    assert_int_equal(json_array_size(lines), 3);
    assert_string_equal(cx_json_text_or_empty(json_array_get(lines, 1), "message"),
                        "shop on node-1: ; shop-app on node-1: ");
    set_status(world.old, "ok");
    expect_within(&world, 600, "old.org has recovered;");
    assert_null(json_object_get(world.last, "lines"));
}

/* Compares the history of the sites: "SECOND MESSAGE;" for each beginning and end. */
static void expect_outages(const struct world *world, const char *expected)
{
    CX_AUTO(cx_buffer_free) cx_buffer records = {0};
    const json_t *change;
    size_t at;

    json_array_foreach (world->scene.changes, at, change)
        if (json_object_get(change, "part") != NULL)
            cx_buffer_addf(&records, "%d %s;",
                           (int)((cx_json_time_or_zero(change, "at") - start_ms) / 1000),
                           cx_json_text_or_empty(change, "message"));
    assert_string_equal((const char *)records.data, expected);
}

static void a_site_gets_its_own_all_clear_and_history_while_another_fails(void **state)
{
    CX_AUTO(world_close) struct world world;

    (void)state;
    world_open(&world);
    set_status(world.old, "critical");
    expect_within(&world, 100, "old.org is failing on node-1;");
    set_status(world.shop, "critical");
    expect_within(&world, 100, "shop.org, old.org are failing on node-1;");
    set_status(world.shop, "ok");
    expect_within(&world, 100, "");
    set_status(world.shop, "critical");
    expect_within(&world, 100, "");
    set_status(world.shop, "ok");
    expect_within(&world, 290, "");
    expect_within(&world, 1000, "shop.org has recovered;");
    assert_string_equal(cx_json_text_or_empty(world.last, "status"), "firing");
    set_status(world.old, "ok");
    expect_within(&world, 600, "old.org has recovered on node-1;");
    expect_outages(&world, "10 old.org: ;110 shop.org: ;210 shop.org has recovered;310 shop.org: ;"
                           "410 shop.org has recovered;1700 old.org has recovered;");
}

static void sites_that_recover_together_share_an_all_clear(void **state)
{
    CX_AUTO(world_close) struct world world;

    (void)state;
    world_open(&world);
    set_status(world.old, "critical");
    set_status(world.shop, "critical");
    expect_within(&world, 100, "old.org, shop.org are failing on node-1;");
    set_status(world.shop, "ok");
    expect_within(&world, 20, "");
    set_status(world.old, "ok");
    expect_within(&world, 600, "old.org, shop.org have recovered on node-1;");
}

static void a_new_warning_of_a_site_does_not_join_an_old_one_before_its_time(void **state)
{
    CX_AUTO(world_close) struct world world;

    (void)state;
    world_open(&world);
    set_status(world.old, "warning");
    expect_within(&world, 1800, "old.org has a warning on node-1;");
    set_status(world.shop, "warning");
    expect_within(&world, 20, "");
    assert_string_equal(
        cx_alerts_find(world.scene.alerts, "service_not_well", "websites")->headline,
        "old.org has a warning on node-1");
    expect_within(&world, 1800, "shop.org, old.org have a warning on node-1;");
}

/* Lets a container of the Compose project `store`, whose service is `app`, serve shop.org. */
static void put_in_project(json_t *check)
{
    CX_AUTO(cx_json_free) json_t *outcomes = json_pack("[O]", check);
    CX_AUTO(cx_json_free)
    json_t *found = json_pack("{s:{s:[{s:s, s:s}]}}", "shop.org", "programs", "name",
                              "the container web", "project", "store");
    CX_AUTO(cx_json_free)
    json_t *services =
        json_pack("[{s:s}, {s:s, s:{s:{s:[s, s, s]}}}]", "service", "nginx", "service", "app",
                  "checks", "containers", "exec", "compose", "check", "store");

    service_name_programs(found, services, outcomes);
}

static void a_project_and_a_site_of_something_else_page_at_once(void **state)
{
    static const char *const pages[] = {"app is failing on node-1;",
                                        "old.org is failing on node-1;"};

    (void)state;
    for (size_t first = 0; first < 2; first++) {
        CX_AUTO(world_close) struct world world;

        world_open(&world);

        json_t *checks[] = {add_site(&world, "app.containers", ""), world.old};

        json_object_del(checks[0], "site");
        put_in_project(world.shop);
        set_status(checks[first], "critical");
        expect_within(&world, 60, pages[first]);
        set_status(checks[1 - first], "critical");
        expect_within(&world, 10, pages[1 - first]);
    }
}

static void a_project_and_its_site_page_once_in_three_minutes_and_both_if_it_lasts(void **state)
{
    static const char *const pages[] = {"app is failing on node-1;",
                                        "shop.org is failing on node-1;"};

    (void)state;
    for (size_t first = 0; first < 2; first++) {
        CX_AUTO(world_close) struct world world;

        world_open(&world);

        json_t *checks[] = {add_site(&world, "app.containers", ""), world.shop};

        json_object_del(checks[0], "site");
        put_in_project(world.shop);
        set_status(checks[first], "critical");
        expect_within(&world, 60, pages[first]);
        set_status(checks[1 - first], "critical");
        expect_within(&world, 170, "");
        expect_within(&world, 30, pages[1 - first]);
    }
}

static void a_state_without_outages_gets_them_and_pages_nobody(void **state)
{
    CX_AUTO(world_close) struct world world;
    CX_AUTO(cx_json_free) json_t *saved = NULL;
    cx_err err;

    (void)state;
    world_open(&world);
    set_status(world.old, "critical");
    expect_within(&world, 100, "old.org is failing on node-1;");
    saved = cx_alerts_to_json(world.scene.alerts);
    assert_int_equal(
        json_object_del(json_array_get(json_object_get(saved, "alerts"), 0), "outages"), 0);

    CX_AUTO(cx_alerts_close) cx_alerts *before = world.scene.alerts;

    world.scene.alerts = cx_alerts_open(before->cluster, before->self);
    assert_true(cx_alerts_from_json(world.scene.alerts, saved, &err));
    json_array_clear(world.scene.changes);
    expect_within(&world, 600, "");
    expect_outages(&world, "110 old.org: ;");
}

static void only_a_unit_that_has_ended_well_counts_as_stopped(void **state)
{
    static const char *const units[] = {
        "ActiveState=inactive\nResult=success", "ActiveState=failed\nResult=signal",
        "ActiveState=activating\nSubState=auto-restart\nResult=exit-code"};

    (void)state;
    for (size_t i = 0; i < CX_COUNT(units); i++) {
        CX_AUTO(cx_free) char *shown = cx_format("Id=a.service\nLoadState=loaded\n%s\n", units[i]);
        CX_AUTO(cx_json_free) json_t *outcome = service_unit_outcome(shown, NULL, 900000, 60000);

        assert_true(cx_json_has_text(outcome, "status", "critical"));
        assert_int_equal(json_object_get(outcome, "stopped") != NULL, i == 0);
    }
}

static void a_site_that_is_dropped_has_not_recovered(void **state)
{
    CX_AUTO(world_close) struct world world;

    (void)state;
    world_open(&world);
    set_status(world.shop, "critical");
    expect_within(&world, 10, "shop.org is failing on node-1;");
    assert_string_equal(cx_json_text_or_empty(world.last, "drop_command"),
                        "sudo caxton setup --ignore-site shop.org");
    assert_string_equal(cx_json_text_or_empty(world.last, "site"), "shop.org");
    json_array_clear(world.checks);
    expect_within(&world, 600, "shop.org is no longer watched on node-1;");
}

static void a_page_names_a_unit_that_has_failed_lately(void **state)
{
    (void)state;
    for (int64_t age_s = 0; age_s <= 3600; age_s += 3600) {
        CX_AUTO(world_close) struct world world;
        CX_AUTO(cx_json_free)
        json_t *units = json_pack("[{s:s, s:s, s:s, s:[s, s], s:[s]}]", "name", "failed_units",
                                  "node_id", "node-1", "status", "warning", "parts", "shop.service",
                                  "works", "latent_parts", "works");

        world_open(&world);
        cx_alerts_look(world.scene.alerts, &world.scene.rules, units, 0, start_ms,
                       world.scene.changes);
        world.at_s = age_s;
        set_status(world.shop, "critical");
        expect_within(&world, 10, "shop.org is failing on node-1;");
        assert_int_equal(strstr(cx_json_text_or_empty(world.last, "message"), "shop.service") !=
                             NULL,
                         age_s == 0);
        assert_null(strstr(cx_json_text_or_empty(world.last, "message"), "works"));
    }
}

static void what_may_be_starting_gets_neither_page_nor_all_clear(void **state)
{
    CX_AUTO(world_close) struct world world;

    (void)state;
    world_open(&world);
    set_status(world.shop, "critical");
    json_object_set_new(world.shop, "may_be_starting", json_true());
    expect_within(&world, 600, "");
    json_object_del(world.shop, "may_be_starting");
    expect_within(&world, 10, "shop.org is failing on node-1;");
    set_status(world.shop, "ok");
    expect_within(&world, 280, "");
    set_status(world.shop, "critical");
    json_object_set_new(world.shop, "may_be_starting", json_true());
    expect_within(&world, 60, "");
}

struct failing {
    const char *mark;           /* a key of its outcome */
    int64_t since_s, checked_s; /* after the boot */
};

static json_t *outcome_of(struct failing check)
{
    return json_pack("{s:s, s:b, s:o, s:o}", "status", "critical", check.mark, true, "since",
                     cx_json_time(start_ms + check.since_s * 1000), "checked_at",
                     cx_json_time(start_ms + check.checked_s * 1000));
}

static void a_boot_a_stop_a_queued_start_and_a_site_get_their_time(void **state)
{
    static const struct {
        struct failing check, other;
        bool waits;
    } rows[] = {
        {{"plain", 10, 59}, {0}, true},
        {{"plain", 10, 60}, {0}, false},
        {{"site", 10, 119}, {0}, true},
        {{"site", 10, 120}, {0}, false},
        {{"site", 900, 959}, {0}, true},
        {{"site", 900, 960}, {0}, false},
        {{"site", 900, 960}, {"site", 910, 940}, true},
        {{"site", 900, 960}, {"site", 940, 940}, false},
        {{"plain", 10, 300}, {"queued", 10, 300}, true},
        {{"plain", 10, 310}, {"queued", 10, 310}, false},
        {{"stopped", 900, 959}, {0}, true},
        {{"stopped", 900, 960}, {0}, false},
        {{"plain", 895, 950}, {"stopped", 900, 950}, true},
        {{"running_ms", 900, 910}, {"stopped", 900, 910}, false},
    };

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_json_free) json_t *outcomes = json_pack("[o]", outcome_of(rows[i].check));

        if (rows[i].other.mark != NULL)
            json_array_append_new(outcomes, outcome_of(rows[i].other));
        service_give_grace(outcomes, 60000, start_ms);
        if (json_is_true(json_object_get(json_array_get(outcomes, 0), "may_be_starting")) !=
            rows[i].waits)
            fail_msg("row %zu", i);
    }
}

/* Returns the number of the first outage that pages; 0: none of 20. */
static int find_paging_outage(int64_t down_s, int64_t up_s)
{
    service_outages outages = {0};

    for (int number = 1; number <= 20; number++) {
        int64_t since_s = 900 + number * (down_s + up_s);
        CX_AUTO(cx_json_free) json_t *good = json_pack("{s:s}", "status", "ok");

        for (int64_t at_s = since_s; at_s < since_s + down_s; at_s += 5) {
            json_t *outcome = outcome_of((struct failing){"site", since_s, at_s});
            CX_AUTO(cx_json_free) json_t *outcomes = json_pack("[o]", outcome);

            service_count_outages(&outages, outcome, at_s * 1000);
            service_give_grace(outcomes, 60000, start_ms);
            if (json_object_get(outcome, "may_be_starting") == NULL)
                return number;
        }
        service_count_outages(&outages, good, (since_s + down_s) * 1000);
    }
    return 0;
}

static void the_fifth_short_outage_in_a_row_pages(void **state)
{
    (void)state;
    assert_int_equal(find_paging_outage(45, 15), 5);
    assert_int_equal(find_paging_outage(50, 120), 5);
    assert_int_equal(find_paging_outage(50, 300), 0);
}

static void a_site_is_named_by_its_url_without_secrets(void **state)
{
    static const char *const rows[][3] = {
        {"b", "https://me:secret@b.org:8443/shop/?key=a@b", "b.org:8443/shop"},
        {"a-app", "http://127.0.0.1:3000/", "a.org"},
        {"a-app", NULL, "a.org"},
        {"a-app", "https://a.org/app", "a.org/app"},
        {"b-app", NULL, ""},
    };

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_json_free)
        json_t *service = json_pack("{s:s, s:{s:{s:s}, s:{s:s*}}}", "service", "websites", "checks",
                                    "a", "http", "https://a.org/", rows[i][0], "http", rows[i][1]);
        CX_AUTO(cx_json_free) json_t *outcomes = json_pack("[{s:s}]", "name", rows[i][0]);

        service_name_sites(service, outcomes);
        assert_string_equal(cx_json_text_or_empty(json_array_get(outcomes, 0), "site"), rows[i][2]);
    }
}

static void an_empty_page_fails_only_a_site_that_had_one(void **state)
{
    CX_AUTO(cx_json_free) json_t *empty = json_pack("{s:s, s:s}", "status", "ok", "body", "empty");
    CX_AUTO(cx_json_free) json_t *filled = json_pack("{s:s}", "body", "filled");
    bool had_body = false;

    (void)state;
    service_fail_empty_site("websites shop", &had_body, empty);
    service_fail_empty_site("websites shop", &had_body, filled);
    service_fail_empty_site("api ping", &had_body, empty);
    assert_true(cx_json_has_text(empty, "status", "ok"));
    service_fail_empty_site("websites shop", &had_body, empty);
    assert_true(cx_json_has_text(empty, "status", "critical"));
}

/* Lets visitors come to shop.org, and returns the number of messages about them. Of each `period` requests, a third are scanners'
 * 404s, and one fails. */
static int count_warnings(struct world *world, visitor_window *window, int64_t seconds, int per_10s,
                          int period)
{
    struct scene *scene = &world->scene;
    cx_health_policy policy;
    int count = 0, number = 0;

    assert_true(cx_health_policy_read(NULL, NULL, &policy, &(cx_err){0}));
    for (; seconds > 0; seconds -= 10) {
        int64_t now_ms = start_ms + (world->at_s += 10) * 1000;
        CX_AUTO(cx_json_free) json_t *facts = json_pack("{s:{s:[]}}", "visitors", "sites");
        CX_AUTO(cx_json_free) json_t *checks = json_array();
        json_t *row, *notice;
        size_t at;

        for (int i = 0; i < per_10s; i++) {
            int status = ++number % period == 0 ? 500 : number % 3 == 0 ? 404 : 200;

            visitor_window_add(window, &(access_line){.status = status, .path = "/cart"}, now_ms);
        }
        row = visitor_window_describe(window, now_ms);
        json_object_update_new(row, json_pack("{s:s?, s:s, s:[s]}", "site",
                                              world->shares_log ? NULL : "shop.org", "log",
                                              "/access.log", "sites", "shop.org"));
        json_array_append_new(json_object_get(json_object_get(facts, "visitors"), "sites"), row);
        cx_health_check_visitors(&policy, "node-1", facts, checks);
        cx_alerts_look_at_services(scene->alerts, &scene->rules, world->checks, now_ms,
                                   scene->changes);
        cx_alerts_look(scene->alerts, &scene->rules, checks, 0, now_ms, scene->changes);
        told(scene, world->at_s);
        json_array_foreach (scene->notices, at, notice)
            count += cx_json_has_text(notice, "name", "visitors_get_errors");
    }
    return count;
}

static void only_errors_that_last_warn_and_not_of_a_site_that_is_down_or_silenced(void **state)
{
    CX_AUTO(world_close) struct world world;
    CX_AUTO(cx_free) visitor_window *window = visitor_window_open();

    (void)state;
    world_open(&world);
    assert_int_equal(count_warnings(&world, window, 3600, 1, 25), 0);
    assert_int_equal(count_warnings(&world, window, 3600, 50, 100), 0);
    assert_int_equal(count_warnings(&world, window, 90, 50, 1), 0); /* a slow restart */
    assert_int_equal(count_warnings(&world, window, 900, 50, 100), 0);
    assert_int_equal(count_warnings(&world, window, 290, 50, 2), 0);
    assert_int_equal(count_warnings(&world, window, 70, 50, 2), 1);
    assert_int_equal(count_warnings(&world, window, 180, 50, 100), 1); /* the all-clear */

    set_status(world.shop, "critical");
    assert_int_equal(count_warnings(&world, window, 900, 50, 1), 0);
    set_status(world.shop, "ok");
    assert_int_equal(count_warnings(&world, window, 900, 50, 100), 0);

    silence_for_an_hour(&world, "shop.org", false);
    strcpy(world.scene.silences[0].name, "*");
    assert_int_equal(count_warnings(&world, window, 3500, 50, 2), 0);
    assert_int_equal(count_warnings(&world, window, 200, 50, 2), 1);
}

static void a_site_that_is_down_or_silenced_keeps_a_shared_log_quiet_only_for_a_day(void **state)
{
    (void)state;
    for (int is_silenced = 0; is_silenced < 2; is_silenced++) {
        CX_AUTO(world_close) struct world world;
        CX_AUTO(cx_free) visitor_window *window = visitor_window_open();

        world_open(&world);
        world.shares_log = true;
        if (is_silenced) {
            silence_for_an_hour(&world, "shop.org", false);
            strcpy(world.scene.silences[0].name, "*");
            world.scene.silences[0].until_ms += 7 * 86400 * 1000;
        } else {
            set_status(world.shop, "critical");
        }
        assert_int_equal(count_warnings(&world, window, 86000, 2, 2), 0);
        assert_int_equal(count_warnings(&world, window, 1000, 2, 2), 1);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_errors_that_last_warn_and_not_of_a_site_that_is_down_or_silenced),
        cmocka_unit_test(an_empty_page_fails_only_a_site_that_had_one),
        cmocka_unit_test(a_silenced_site_hides_neither_page_nor_all_clear_of_another),
        cmocka_unit_test(a_silence_covers_its_site_or_the_whole_service_until_its_end),
        cmocka_unit_test(the_newest_site_leads_the_title_and_gets_the_commands),
        cmocka_unit_test(a_site_gets_its_own_all_clear_and_history_while_another_fails),
        cmocka_unit_test(sites_that_recover_together_share_an_all_clear),
        cmocka_unit_test(a_new_warning_of_a_site_does_not_join_an_old_one_before_its_time),
        cmocka_unit_test(a_project_and_its_site_page_once_in_three_minutes_and_both_if_it_lasts),
        cmocka_unit_test(a_project_and_a_site_of_something_else_page_at_once),
        cmocka_unit_test(each_site_has_a_line_in_a_page_but_none_in_the_all_clear_of_another),
        cmocka_unit_test(a_site_that_is_down_or_silenced_keeps_a_shared_log_quiet_only_for_a_day),
        cmocka_unit_test(a_state_without_outages_gets_them_and_pages_nobody),
        cmocka_unit_test(only_a_unit_that_has_ended_well_counts_as_stopped),
        cmocka_unit_test(a_site_that_is_dropped_has_not_recovered),
        cmocka_unit_test(a_page_names_a_unit_that_has_failed_lately),
        cmocka_unit_test(what_may_be_starting_gets_neither_page_nor_all_clear),
        cmocka_unit_test(a_boot_a_stop_a_queued_start_and_a_site_get_their_time),
        cmocka_unit_test(the_fifth_short_outage_in_a_row_pages),
        cmocka_unit_test(a_site_is_named_by_its_url_without_secrets),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
