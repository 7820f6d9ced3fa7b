/* The check `recoverable`: each row changes the answer of a node that could be recovered. */
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "base/time.h"
#include "health/collect/dumps.h"
#include "health/collect/recoverable.h"

#define NOW         "2027-06-20T12:00:00Z"
#define RECENT      "'2027-06-20T11:00:00Z'"
#define DAYS_AGO_2  "'2027-06-18T11:00:00Z'"
#define DAYS_AGO_10 "'2027-06-10T11:00:00Z'"
#define GOOD_COPY   "{'at':" RECENT ",'on_this_host':false,'recipients':['own','kit'],'lacks':[]}"

#define FACTS(text) "{'recovery':{" text "}}"
#define COPY(text)  FACTS("'copies':{'far':{" text "}}")
#define SERVICE(content, note)                                                 \
    "{'services':{'services':[{'service':'shop','outline':{'backup':{" content \
    "}},'backup':{" note "}}]}}"
#define KIT_CX(has_package, formats) \
    FACTS("'kit':{'cx':{'has_package':" has_package ",'formats':{" formats "}}}")
#define PATHS   "'paths':['/srv']"
#define STREAMS "'streams':{'dump':{}}"

static const char healthy[] =
    "{'version':'0.7.0','backup':{'expected_since':" DAYS_AGO_10
    ",'period_seconds':86400},'recovery':{"
    "'destinations':[{'repo':'near','in_kit':true},{'repo':'far','in_kit':true}],'copies':{'far'"
    ":" GOOD_COPY "},"
    "'kit':{'of_cluster':true,'recipients':['kit'],'has_ca':true},'has_identity':true,"
    "'drill':{'at':" RECENT ",'ok':true,'services':['shop']}}}";

static json_t *parse(const char *quoted)
{
    CX_AUTO(cx_free) char *text = cx_strdup(quoted);
    json_t *json;

    for (char *quote = text; (quote = strchr(quote, '\'')) != NULL;)
        *quote = '"';
    json = json_loads(text, 0, NULL);
    assert_non_null(json);
    return json;
}

/* document NULL: the node does not answer. */
static json_t *judge(const json_t *document)
{
    CX_AUTO(cx_json_free) json_t *checks = json_array();
    cx_health_policy policy;
    int64_t now_ms;
    cx_err err;

    assert_true(cx_time_parse(NOW, &now_ms, &err));
    assert_true(cx_health_policy_read(NULL, NULL, &policy, &err));
    cx_health_check_recoverable(&policy, &(cx_health_node){.node_id = "one", .node = document},
                                now_ms, checks);
    assert_int_equal(json_array_size(checks), 1);
    return json_incref(json_array_get(checks, 0));
}

static void every_reason_is_named_and_only_a_host_without_one_is_ok(void **state)
{
    static const struct {
        const char *change, *second_change, *parts;
        const char *flag; /* NULL: a warning raises the alert */
    } rows[] = {
        {"{}", "{}", "[]", NULL},
        {SERVICE(PATHS, "'max_age_seconds':2685600,'copies':{'far':{'at':" DAYS_AGO_10
                        ",'on_this_host':false,'recipients':['kit']}}"),
         "{}", "[]", NULL},
        {"{'backup':null}", "{}", "['not_set_up']", NULL},
        {"{'backup':null}", FACTS("'kit':null"), "['not_set_up']", "informational"},
        {FACTS("'copies':null,'drill':null"), "{}", "['no_backup']", "excused"},
        {FACTS("'destinations':[{'repo':'near'}]"), "{}", "['no_backup']", "excused"},
        {FACTS("'unsaved':{'at':" RECENT ",'items':[]}"), "{}", "[]", NULL},
        {FACTS("'unsaved':{'at':" RECENT ",'items':[{'path':'/srv'}]}"), "{}", "['unsaved']", NULL},
        {FACTS("'unsaved':{'at':" RECENT ",'problems':['x']}"), "{}", "['unsaved_unknown']", NULL},
        {FACTS("'unsaved':{'at':" DAYS_AGO_10 "}"), "{}", "['unsaved_unknown']", NULL},
        {FACTS("'unsaved':{'at':" RECENT ",'unsafe':[{'path':'/srv'}]}"), "{}", "['unsafe']", NULL},
        {FACTS("'unsaved':{'at':" RECENT ",'kit':{'at':" RECENT "}}"), "{}", "[]", NULL},
        {FACTS("'unsaved':{'at':" RECENT ",'kit':{'at':" DAYS_AGO_2 "}}"), "{}", "['kit_on_host']",
         NULL},
        {FACTS("'unsaved':{}"), "{}", "['unsaved_unknown']", NULL},
        {COPY("'on_this_host':true"), "{}", "['own_disk']", NULL},
        {COPY("'on_this_host':null"), "{}", "['own_disk']", NULL},
        {COPY("'on_this_host':true"), FACTS("'destinations':[{'repo':'far','off_host':true}]"),
         "[]", NULL},
        {COPY("'at':" DAYS_AGO_2), "{}", "['too_old']", "excused"},
        {COPY("'at':" DAYS_AGO_2), "{'backup':{'period_seconds':604800}}", "[]", NULL},
        {COPY("'at':'2027-06-21T12:00:00Z'"), "{}", "['too_old']", "excused"},
        {COPY("'at':7"), "{}", "['too_old']", "excused"},
        /* A fresh copy on the own disk does not make up for an old one elsewhere, but one elsewhere does. */
        {COPY("'at':" DAYS_AGO_2), FACTS("'copies':{'near':{'at':" RECENT ",'on_this_host':true}}"),
         "['too_old']", "excused"},
        {COPY("'at':" DAYS_AGO_2), FACTS("'copies':{'near':" GOOD_COPY "}"), "[]", NULL},
        {COPY("'recipients':['own']"), "{}", "['not_for_kit']", NULL},
        {COPY("'lacks':['/etc/hook']"), "{}", "['incomplete']", NULL},
        {COPY("'at':" DAYS_AGO_2 ",'on_this_host':true,'recipients':[]"),
         FACTS("'drill':{'ok':false}"), "['own_disk','too_old','not_for_kit','drill_failed']",
         NULL},
        {FACTS("'kit':null"), "{}", "['no_kit']", NULL},
        {FACTS("'kit':null"), COPY("'on_this_host':true"), "['own_disk','no_kit']", NULL},
        {FACTS("'kit':{'of_cluster':false,'recipients':['own']}"), "{}", "[]", NULL},
        {FACTS("'kit':{'of_cluster':false,'recipients':['old']}"), "{}", "['not_for_kit']", NULL},
        {FACTS("'kit':{'has_ca':false}"), "{}", "['old_kit']", NULL},
        {FACTS("'kit':{'has_storage_keys':false}"), "{}", "['old_kit']", NULL},
        {FACTS("'destinations':[{'repo':'far','in_kit':false}]"), "{}", "['old_kit']", NULL},
        {COPY("'format':2"), FACTS("'kit':{'backup_format':1}"), "['old_kit']", NULL},
        {COPY("'format':2"), FACTS("'kit':{'backup_format':2}"), "[]", NULL},
        {"{}", FACTS("'kit':{'backup_format':1}"), "[]", NULL},
        {KIT_CX("true", "'queues.db':3"), FACTS("'formats':{'queues.db':4}"), "['old_kit']", NULL},
        {KIT_CX("true", "'queues.db':3"), FACTS("'formats':{'queues.db':3,'new.db':1}"), "[]",
         NULL},
        {KIT_CX("true", "'settings':1"), FACTS("'formats':{'files in containers':1}"),
         "['old_kit']", NULL},
        {KIT_CX("true", "'files in containers':1"), FACTS("'formats':{'files in containers':1}"),
         "[]", NULL},
        {KIT_CX("true", "'settings':1"), FACTS("'formats':{'service file of Valkey':1}"), "[]",
         NULL},
        {KIT_CX("true", "'settings':1"),
         "{'recovery':{'formats':{'service file of Valkey':1}},"
         "'services':{'services':[{'service':'queue','outline':{'unit':['valkey-server.service']}}]"
         "}}",
         "['old_kit']", NULL},
        {KIT_CX("true", "'settings':2"), FACTS("'formats':{'settings':1}"), "[]", NULL},
        {KIT_CX("false", "'queues.db':3"), FACTS("'formats':{'queues.db':4}"), "[]", NULL},
        {FACTS("'storage_error':'sftp://s (refused)'"), "{}", "['records']", NULL},
        {FACTS("'unstored':'the newest settings'"), "{}", "['records']", NULL},
        {FACTS("'pending':['service shop']"), "{}", "['recovering']", NULL},
        {FACTS("'rehearsal':{'last':{'verdict':'came back'},'untried':{}}"), "{}", "[]", NULL},
        {FACTS("'rehearsal':{'last':{'verdict':'differs','missing':['unit a']},'untried':{}}"),
         "{}", "['rehearsal']", NULL},
        {FACTS("'rehearsal':{'is_unreadable':true}"), "{}", "['rehearsal']", NULL},
        {FACTS("'pending':[]"), "{}", "[]", NULL},
        {FACTS("'drill':null"), "{}", "['no_drill']", NULL},
        {FACTS("'drill':{'at':" DAYS_AGO_10 "}"), "{}", "['old_drill']", NULL},
        {FACTS("'drill':{'at':" DAYS_AGO_10 "},'has_identity':false"), "{}", "[]", NULL},
        {SERVICE(PATHS, "'copies':{'far':" GOOD_COPY "}"), "{}", "[]", NULL},
        {SERVICE(PATHS, "'copies':{'far':" GOOD_COPY "}"), FACTS("'drill':{'services':[]}"),
         "['no_drill']", NULL},
        {SERVICE(PATHS, "'copies':{'far':{'at':" DAYS_AGO_2 "}}"), "{}",
         "['own_disk','too_old','not_for_kit']", NULL},
        {SERVICE(PATHS, ""), "{}", "['no_backup']", "excused"},
        {SERVICE("", ""), "{}", "[]", NULL},
        {SERVICE(STREAMS, ""), "{}", "['no_backup']", "excused"},
        {SERVICE(STREAMS, "'last_success_at':" RECENT ",'streams_saved_at':" RECENT), "{}",
         "['no_backup']", "excused"},
        {SERVICE(STREAMS, "'last_success_at':" RECENT), "{}", "[]", NULL}, /* a standby */
        {"{'time':'" NOW "','services':{'written_at':'" NOW "'}}", "{}", "[]", NULL},
        {"{'time':'" NOW "','services':{'written_at':" RECENT "}}", "{}", "['services_unknown']",
         NULL},
        {"{'services':{'error':{}}}", "{}", "['services_unknown']", NULL},
        {"{'services':{'services':[{'service':'shop','error':{}}]}}", "{}", "['services_unknown']",
         NULL},
    };

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_json_free) json_t *document = parse(healthy), *parts = parse(rows[i].parts);
        CX_AUTO(cx_json_free)
        json_t *change = parse(rows[i].change), *second_change = parse(rows[i].second_change);
        CX_AUTO(cx_json_free) json_t *check = NULL;
        bool is_ok = json_array_size(parts) == 0;
        const char *flag;

        json_object_update_recursive(document, change);
        json_object_update_recursive(document, second_change);
        check = judge(document);
        flag = json_object_get(check, "excused") != NULL         ? "excused"
               : json_object_get(check, "informational") != NULL ? "informational"
                                                                 : "";
        if (strcmp(cx_json_text_or_empty(check, "status"), is_ok ? "ok" : "warning") != 0 ||
            (!is_ok && !json_equal(json_object_get(check, "parts"), parts)) ||
            strcmp(flag, rows[i].flag != NULL ? rows[i].flag : "") != 0 ||
            (cx_json_int_or_zero(check, "value") > 0) != (!is_ok && rows[i].flag == NULL))
            fail_msg("row %zu: %s", i, cx_json_line(check));
    }
}

static void only_the_kit_of_an_earlier_cx_gets_a_note(void **state)
{
    static const struct {
        const char *change;
        bool has_note;
    } rows[] = {
        {"{}", true},
        {FACTS("'kit':{'cx':{'version':'0.6.9'}}"), true},
        {FACTS("'kit':{'cx':{'version':'0.7.0'}}"), false},
        {FACTS("'kit':{'cx':{'version':'0.10.0'}}"), false},
    };

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_json_free) json_t *document = parse(healthy), *change = parse(rows[i].change);
        CX_AUTO(cx_json_free) json_t *check = NULL;

        json_object_update_recursive(document, change);
        check = judge(document);
        if (!cx_json_has_text(check, "status", "ok") ||
            json_is_string(json_object_get(check, "older_kit")) != rows[i].has_note)
            fail_msg("row %zu: %s", i, cx_json_line(check));
    }
}

static void only_what_a_running_job_will_end_is_under_way(void **state)
{
    static const struct {
        const char *change;
        bool is_under_way;
    } rows[] = {
        {FACTS("'is_job_running':true,'drill':null"), true},
        {FACTS("'is_job_running':true,'drill':null,'copies':null"), true},
        {FACTS("'drill':null"), false},
        {FACTS("'is_job_running':true,'copies':null"), false},
        {FACTS("'is_job_running':true,'drill':null,'has_identity':false"), false},
        {FACTS("'is_job_running':true,'drill':null,'storage_error':'refused'"), false},
    };

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_json_free) json_t *document = parse(healthy), *change = parse(rows[i].change);
        CX_AUTO(cx_json_free) json_t *check = NULL;

        json_object_update_recursive(document, change);
        check = judge(document);
        if (!cx_json_has_text(check, "status", "warning") ||
            json_is_true(json_object_get(check, "under_way")) != rows[i].is_under_way)
            fail_msg("row %zu: %s", i, cx_json_line(check));
    }
}

static void a_node_that_does_not_answer_is_unknown(void **state)
{
    CX_AUTO(cx_json_free) json_t *check = judge(NULL);

    (void)state;
    assert_string_equal(cx_json_text_or_empty(check, "status"), "unknown");
}

static void a_broken_view_warns_by_itself_and_the_host_stays_recoverable(void **state)
{
    CX_AUTO(cx_json_free)
    json_t *node = parse(healthy), *checks = json_array(), *verdict = NULL,
           *change = parse(SERVICE(PATHS, "'copies':{'far':{'at':" RECENT ",'on_this_host':false,"
                                          "'recipients':['kit'],'left_out':['view blog.v']}}"));
    cx_health_policy policy;
    cx_err err;

    (void)state;
    assert_true(cx_health_policy_read(NULL, NULL, &policy, &err));
    json_object_update_recursive(node, change);
    verdict = judge(node);
    cx_health_check_dumps(&policy, &(cx_health_node){.node_id = "one", .node = node}, checks);
    assert_true(cx_json_has_text(verdict, "status", "ok"));
    assert_true(cx_json_has_text(json_array_get(checks, 0), "status", "warning"));
    assert_true(
        cx_json_list_has(json_object_get(json_array_get(checks, 0), "parts"), "view blog.v"));
}

static void what_has_failed_for_a_day_pages(void **state)
{
    static const struct {
        const char *change, *second_change, *part;
    } rows[] = {
        {FACTS("'storage_error':'refused'"), "{}", ""},
        {FACTS("'storage_error':'refused'"), COPY("'at':'2027-06-19T11:00:00Z'"), "the node"},
        {COPY("'at':" DAYS_AGO_2), "{'services':{'host':{'watched_seconds':60}}}", ""},
        {COPY("'at':" DAYS_AGO_2), "{'services':{'host':{'watched_seconds':4000}}}", "the node"},
        {COPY("'at':" DAYS_AGO_2),
         "{'backup':{'period_seconds':604800},'recovery':{'storage_error':'x'}}", ""},
        {SERVICE(PATHS, "'since':" DAYS_AGO_2), "{'services':{'host':{'watched_seconds':4000}}}",
         ""},
        {SERVICE(PATHS, "'since':" DAYS_AGO_2 ",'failure':'no dump'"), "{}", "shop"},
        {FACTS("'drill':{'ok':false,'failed_since':" RECENT "}"), "{}", ""},
        {FACTS("'drill':{'ok':false,'failed_since':" DAYS_AGO_2 "}"), "{}", "the drill"},
        {FACTS("'unsaved':{'at':" DAYS_AGO_2 ",'items':[{'path':'/srv'}]}"), "{}", ""},
    };
    cx_health_policy policy;
    int64_t now_ms;
    cx_err err;

    (void)state;
    assert_true(cx_time_parse(NOW, &now_ms, &err));
    assert_true(cx_health_policy_read(NULL, NULL, &policy, &err));
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_json_free)
        json_t *node = parse(healthy), *first = parse(rows[i].change),
               *second = parse(rows[i].second_change), *checks = json_array();

        json_object_update_recursive(node, first);
        json_object_update_recursive(node, second);
        cx_health_check_backup_lapse(&policy, &(cx_health_node){.node_id = "one", .node = node},
                                     now_ms, checks);

        const json_t *check = json_array_get(checks, 0);

        if (!cx_json_has_text(check, "status", rows[i].part[0] != '\0' ? "critical" : "ok") ||
            (rows[i].part[0] != '\0' &&
             !cx_json_list_has(json_object_get(check, "parts"), rows[i].part)))
            fail_msg("row %zu: %s", i, cx_json_line(checks));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_has_failed_for_a_day_pages),
        cmocka_unit_test(every_reason_is_named_and_only_a_host_without_one_is_ok),
        cmocka_unit_test(only_the_kit_of_an_earlier_cx_gets_a_note),
        cmocka_unit_test(only_what_a_running_job_will_end_is_under_way),
        cmocka_unit_test(a_broken_view_warns_by_itself_and_the_host_stays_recoverable),
        cmocka_unit_test(a_node_that_does_not_answer_is_unknown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
