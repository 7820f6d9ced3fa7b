/* The checks `settings` and `ca_reachable`, and who sends the alert about a host that lacks the settings. */
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "base/time.h"
#include "health/alerts/alert.h"
#include "health/checks/settings_checks.h"

static const int64_t now_ms = INT64_C(1800000000000);

#define NOW        "'2027-01-15T08:00:00Z'"
#define MINUTE_AGO "'2027-01-15T07:59:00Z'"
#define HOUR_AGO   "'2027-01-15T07:00:00Z'"
#define BEHIND     "'version':1,'id':'a','rank':'0.9'"
#define NO_VERSION "'version':null,'id':null,'rank':'0.0','in_use':false"
#define SET(text)  "{'settings':{" text "}}"

/* JSON with ' for ". */
static json_t *parse(const char *text)
{
    CX_AUTO(cx_free) char *copy = cx_strdup(text);
    json_t *json;

    for (char *at = copy; (at = strchr(at, '\'')) != NULL;)
        *at = '"';
    json = json_loads(copy, 0, NULL);
    assert_non_null(json);
    return json;
}

/* A healthy node with version 2, but for `changes`. */
static json_t *make_node(const char *changes)
{
    CX_AUTO(cx_json_free) json_t *changed = changes != NULL ? parse(changes) : NULL;
    json_t *node = parse("{'started_at':" HOUR_AGO ",'settings':{'opted_in':true,'following':true,"
                         "'version':2,'id':'b','rank':'0.10','in_use':true,'at':" HOUR_AGO "},"
                         "'services':{'settings_id':'b','hosts':{},'services':[]}}");

    json_object_update_recursive(node, changed);
    return node;
}

static const json_t *find_check(const json_t *checks, const char *name, const char *node_id)
{
    const json_t *check;
    size_t at;

    json_array_foreach (checks, at, check)
        if (strcmp(cx_json_text_or_empty(check, "name"), name) == 0 &&
            strcmp(cx_json_text_or_empty(check, "node_id"), node_id) == 0)
            return check;
    return NULL;
}

static void findings_follow_the_table(void **state)
{
    static const struct {
        const char *one, *two;      /* changes of the two nodes */
        const char *name, *node_id; /* of the check */
        const char *status, *words; /* status NULL: the check is absent */
    } rows[] = {
        {"{}", "{}", "settings", "one", "ok", "version 2"},
        {SET(BEHIND), "{}", "settings", "one", "warning", "two has a newer"},
        {SET(BEHIND), "{}", "settings", "two", "ok", ""},
        {SET(BEHIND), SET("'at':" NOW), "settings", "one", "ok", "on its way"},
        {SET(BEHIND), SET("'at':'2099-01-01T00:00:00Z'"), "settings", "one", "warning", "newer"},
        {"{'started_at':" NOW ",'settings':{" BEHIND "}}", "{}", "settings", "one", "ok", ""},
        {SET(BEHIND ",'failed':{'version':2,'reason':'disk full'}"), SET("'at':" NOW), "settings",
         "one", "warning", "disk full"},
        {SET("'following':false"), "{}", "settings", "one", "warning", "restart cx-settings"},
        {SET("'in_use':false,'waiting_for':['watcher']"), "{}", "settings", "one", "warning",
         "waiting for watcher"},
        {SET(NO_VERSION ",'opted_in':false"), "{}", "settings", "one", "warning", "opt-in"},
        {"{'settings':null}", "{}", "settings", "one", "warning", "upgrade"},
        {SET("'overrides':['/etc/a.yaml']"), "{}", "settings", "one", "ok", "/etc/a.yaml"},
        {SET("'overrides':[1],'rank':7,'failed':[]"), "{}", "settings", "one", "ok", ""},

        {"{'settings':null}", "{'settings':null}", "settings", "one", NULL, ""},
        {SET(NO_VERSION ",'following':false"), SET(NO_VERSION), "settings", "one", NULL, ""},
        {SET(NO_VERSION ",'failed':{'reason':'why'}"), SET(NO_VERSION), "settings", "one",
         "warning", "why"},

#define HOSTS(hosts) "{'services':{'hosts':{'shop':" hosts "}}}"
        {"{}", HOSTS("null"), "settings", "one", "warning", "shop"},
        {"{}", HOSTS("['two']"), "settings", "one", "ok", ""},
        {"{}", HOSTS("{'tag':'role=web'}"), "settings", "one", "warning", "shop"},
        {"{'services':{'services':[{'service':'shop'}]}}", HOSTS("null"), "settings", "one", "ok",
         ""},
        {SET("'overrides':['/etc/services/shop.yaml']"), HOSTS("null"), "settings", "one", "ok",
         ""},
        {"{}", HOSTS("['one','off']"), "settings", "", NULL, ""},
        {"{}", HOSTS("{'tag':'role=web'}"), "settings", "", NULL, ""},
        {"{}", HOSTS("['one','tow']"), "settings", "", "warning", "tow of shop"},
        {"{}", HOSTS("['gone']"), "settings", "", "warning", "gone of shop"},
        {"{}", HOSTS("{'tag':'role=db'}"), "settings", "", "warning", "role=db"},

#define LOST_CA(at) "'ca_url':'https://ca','ca_error':'refused','ca_reached_at':" at
        {"{}", "{}", "ca_reachable", "one", "ok", ""},
        {SET("'ca_error':'no address'"), "{}", "ca_reachable", "one", "ok", "no ca_url"},
        {SET(LOST_CA(MINUTE_AGO)), "{}", "ca_reachable", "one", "ok", ""},
        {SET(LOST_CA(HOUR_AGO)), "{}", "ca_reachable", "one", "warning", "refused"},
        {SET(LOST_CA("null")), "{}", "ca_reachable", "one", "warning", "refused"},
        {SET(NO_VERSION "," LOST_CA("null")), SET(NO_VERSION), "ca_reachable", "one", NULL, ""},
        {SET(NO_VERSION "," LOST_CA(HOUR_AGO)), SET(NO_VERSION), "ca_reachable", "one", "warning",
         "refused"},
        {SET(NO_VERSION ",'opted_in':false"), "{}", "ca_reachable", "one", NULL, ""},
    };
    CX_AUTO(cx_json_free)
    json_t *cluster = parse("{'members':[{'node_id':'one','status':'alive','tags':{'role':'web'}},"
                            "{'node_id':'two','status':'alive'},{'node_id':'gone','status':'left'},"
                            "{'node_id':'off','status':'failed','tags':{'settings':'9.9'}}]}");
    cx_health_policy policy;
    cx_err err;

    (void)state;
    assert_true(cx_health_policy_read(NULL, NULL, &policy, &err));
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_json_free) json_t *one = make_node(rows[i].one), *two = make_node(rows[i].two);
        CX_AUTO(cx_json_free) json_t *checks = json_array(), *absent = json_array();
        const cx_health_node nodes[] = {
            {.node_id = "one", .node = one}, {.node_id = "two", .node = two}, {.node_id = "off"}};
        const json_t *check;
        const char *message;

        cx_health_check_settings(&policy, nodes, CX_COUNT(nodes), cluster, now_ms, checks, absent);
        check = find_check(checks, rows[i].name, rows[i].node_id);
        message = cx_json_text_or_empty(check, "message");
        if (strcmp(cx_json_text_or_empty(check, "status"),
                   rows[i].status != NULL ? rows[i].status : "") != 0 ||
            strstr(message, rows[i].words) == NULL ||
            (check == NULL) == (find_check(absent, rows[i].name, rows[i].node_id) == NULL))
            fail_msg("row %zu: %s", i, message);
        if (strcmp(cx_json_text_or_empty(check, "status"), "warning") == 0)
            assert_int_equal(message[strlen(message) - 1], '`');
        if (check != NULL && rows[i].node_id[0] == '\0')
            assert_true(json_is_true(json_object_get(check, "advisory")));
        assert_null(find_check(checks, rows[i].name, "off"));
        assert_null(find_check(absent, rows[i].name, "off"));
    }
}

/* How many notices the watcher sends after one look at the check `settings` of `subject`. */
static size_t count_notices(cx_alerts *alerts, const char *subject, const char *status,
                            const cx_list *watchers, int64_t wall_ms)
{
    CX_AUTO(cx_json_free)
    json_t *policy = parse("{'alerts':{'warning':[{'name':'stale','actions':['page'],"
                           "'parsed_condition':{'name':'settings'}}]}}");
    CX_AUTO(cx_json_free)
    json_t *checks =
        json_pack("[{s:s, s:s, s:s}]", "name", "settings", "node_id", subject, "status", status);
    CX_AUTO(cx_json_free) json_t *changes = json_array(), *notices = json_array();
    CX_AUTO(cx_alert_rules_free) cx_alert_rules rules = {0};
    cx_err err;

    assert_true(cx_alert_rules_read(policy, &rules, &err));
    cx_alerts_look(alerts, &rules, checks, 0, wall_ms, changes);
    if (alerts->held_since_ms == 0)
        cx_alerts_tell(alerts, &rules, watchers, wall_ms, notices);
    return json_array_size(notices);
}

static void a_host_reports_its_own_old_settings_only_if_no_other_can(void **state)
{
    static const char *const names[] = {"one", "two", "three", "four", "five", "six"};

    (void)state;
    for (size_t i = 0; i < CX_COUNT(names); i++) {
        CX_AUTO(cx_alerts_close) cx_alerts *own = cx_alerts_open("test", names[i]);
        CX_AUTO(cx_alerts_close) cx_alerts *other = cx_alerts_open("test", "other");
        CX_AUTO(cx_list_free) cx_list watchers = {0};

        cx_list_add(&watchers, names[i]);
        cx_list_add(&watchers, "other");
        assert_int_equal(count_notices(own, names[i], "warning", &watchers, now_ms), 0);
        assert_int_equal(count_notices(other, names[i], "warning", &watchers, now_ms), 1);
        assert_int_equal(count_notices(own, names[i], "warning", &(cx_list){0}, now_ms), 1);
    }
}

static void an_alert_that_fires_during_a_hold_outlasts_it(void **state)
{
    CX_AUTO(cx_alerts_close) cx_alerts *alerts = cx_alerts_open("test", "one");
    const cx_list alone = {0};

    (void)state;
    alerts->held_since_ms = now_ms;
    count_notices(alerts, "two", "warning", &alone, now_ms + 1);
    for (int i = 0; i < 2 * CX_ALERT_CLEARS; i++)
        count_notices(alerts, "two", "ok", &alone, now_ms + 2 + i);
    alerts->held_since_ms = 0;
    assert_int_equal(count_notices(alerts, "two", "unknown", &alone, now_ms + 100), 1);
    for (int i = 0; i < CX_ALERT_CLEARS; i++)
        count_notices(alerts, "two", "ok", &alone, now_ms + 101 + i);
    assert_int_equal(cx_alerts_find(alerts, "stale", "two")->state, CX_ALERT_RESOLVED);
}

static void an_alert_about_a_check_that_was_removed_is_cleared(void **state)
{
    CX_AUTO(cx_alerts_close) cx_alerts *alerts = cx_alerts_open("test", "one");
    CX_AUTO(cx_json_free)
    json_t *policy = parse("{'alerts':{'warning':[{'name':'slow','actions':['page'],"
                           "'parsed_condition':{'name':'shop.page'}}]}}");
    static const char *const looks[] = {"[{'name':'shop.page','status':'critical'}]",
                                        "[{'name':'shop','status':'unknown'}]",
                                        "[{'name':'shop.unit','status':'ok'}]"};
    CX_AUTO(cx_json_free) json_t *changes = json_array();
    CX_AUTO(cx_alert_rules_free) cx_alert_rules rules = {0};
    cx_err err;

    (void)state;
    assert_true(cx_alert_rules_read(policy, &rules, &err));
    for (size_t i = 0; i < CX_COUNT(looks); i++) {
        CX_AUTO(cx_json_free) json_t *checks = parse(looks[i]);

        for (int look = 0; look < CX_ALERT_CLEARS; look++)
            cx_alerts_look_at_services(alerts, &rules, checks, now_ms, changes);
        assert_int_equal(cx_alerts_find(alerts, "slow", "shop")->state,
                         i + 1 < CX_COUNT(looks) ? CX_ALERT_FIRING : CX_ALERT_RESOLVED);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(findings_follow_the_table),
        cmocka_unit_test(a_host_reports_its_own_old_settings_only_if_no_other_can),
        cmocka_unit_test(an_alert_that_fires_during_a_hold_outlasts_it),
        cmocka_unit_test(an_alert_about_a_check_that_was_removed_is_cleared),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
