#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "base/text.h"
#include "health/notify/action.h"
#include "health/notify/action_words.h"
#include "policy/webhook_body.h"

static json_t *notice(const char *name, const char *subject, const char *status,
                      const char *message)
{
    return json_pack("{s:s, s:s, s:s, s:s, s:s, s:s, s:s, s:s, s:s, s:s, s:s, s:s, s:s}", "id",
                     "k1-18c-f", "key", "k1", "name", name, "severity", "critical", "status",
                     status, "subject", subject, "cluster", "prod", "watcher", "node-1", "since",
                     "2026-11-24T10:00:00Z", "at", "2026-11-24T10:01:00Z", "message", message,
                     "description", "", "runbook", "node-failure");
}

static json_t *two(void)
{
    json_t *notices = json_array();

    json_array_append_new(notices, notice("node_down", "node-3", "firing", "no answer"));
    json_object_set_new(json_array_get(notices, 0), "headline", json_string("node-3 is down"));
    json_object_set_new(json_array_get(notices, 0), "affected",
                        json_pack("[s, s]", "shop", "wiki"));
    json_array_append_new(notices, notice("disk_full", "node-2", "resolved", "disk is 10%"));
    return notices;
}

static void a_title_begins_with_what_is_broken(void **state)
{
    CX_AUTO(cx_json_free) json_t *notices = two();
    CX_AUTO(cx_free) char *title = cx_notices_title(notices);
    CX_AUTO(cx_json_free) json_t *document = cx_notices_document(notices);

    (void)state;
    assert_string_equal(title,
                        "node-3 is down, since 2026-11-24 10:00 UTC: no answer (+1 more) [prod] "
                        "node_down node-3, disk_full node-2");
    assert_string_equal(cx_json_text_or_empty(document, "status"), "firing");
    assert_int_equal(json_array_size(json_object_get(document, "alerts")), 2);
}

static void slack_sees_no_markup_of_a_message(void **state)
{
    CX_AUTO(cx_json_free) json_t *notices = json_array();
    CX_AUTO(cx_json_free) json_t *document = NULL;
    const char *text;

    (void)state;
    json_array_append_new(notices,
                          notice("a", "n", "firing", "<!channel> & <http://x|y> @here a@b *c*"));
    document = cx_notices_slack(notices, "#ops");
    text = cx_json_text_or_empty(document, "text");
    assert_non_null(strstr(text, "&lt;!channel&gt; &amp; &lt;http://x|y&gt;"));
    assert_null(strchr(text, '<'));
    assert_null(strstr(text, "@here"));
    assert_non_null(strstr(text, "here a@b *c*"));
    assert_true(json_is_false(json_object_get(document, "mrkdwn")));
    assert_string_equal(cx_json_text_or_empty(document, "channel"), "#ops");
}

static void ntfy_gets_a_short_title_and_the_urgent_alert_first(void **state)
{
    CX_AUTO(cx_json_free) json_t *notices = two();
    CX_AUTO(cx_list_free) cx_list headers = {0};
    CX_AUTO(cx_free) char *text = NULL;

    (void)state;
    json_array_append(notices, json_array_get(notices, 0));
    json_array_remove(notices, 0);
    text = cx_notices_ntfy(notices, &headers);
    assert_string_equal(
        text, "node-3 is down, since 2026-11-24 10:00 UTC: no answer\n"
              "Affects: shop, wiki\nrunbook: node-failure\n"
              "[FIRING] node_down node-3 (critical)\n\n"
              "Resolved: disk_full on node-2, began 2026-11-24 10:00 UTC. Now: disk is 10%\n"
              "[RESOLVED] disk_full node-2 (critical)");
    assert_true(cx_list_has(&headers, "Title: node-3 is down (+1 more) [prod]"));
    assert_true(cx_list_has(&headers, "Priority: high"));
    assert_true(cx_list_has(&headers, "Tags: rotating_light"));
}

static void long_and_strange_text_stays_short_text(void **state)
{
    CX_AUTO(cx_free) char *message = cx_format("=?UTF-8?B?eA==?= \033[2J\r\nClick: x%02000d", 0);
    CX_AUTO(cx_json_free) json_t *notices = json_pack("[o]", notice("a", "n", "firing", message));
    CX_AUTO(cx_json_free) json_t *to = json_pack("[s]", "a@b");
    CX_AUTO(cx_json_free) json_t *event = NULL;
    CX_AUTO(cx_buffer_free) cx_buffer mail = {0};
    CX_AUTO(cx_list_free) cx_list headers = {0};
    CX_AUTO(cx_free) char *text = NULL;
    json_t *first = json_array_get(notices, 0), *affected = json_array();

    (void)state;
    for (int i = 0; i < 200; i++)
        json_array_append_new(affected, json_sprintf("%064d", i));
    json_object_set_new(first, "affected", affected);
    json_object_set_new(first, "headline", json_string(message));
    text = cx_notices_ntfy(notices, &headers);
    assert_in_range(strlen(text), 1, 1000);
    assert_null(strpbrk(text, "\033\r"));
    for (size_t i = 0; i < headers.count; i++)
        assert_null(strpbrk(headers.items[i], "\033\r\n"));
    event = cx_notice_pagerduty(first);
    assert_in_range(strlen(cx_json_text_or_empty(json_object_get(event, "payload"), "summary")), 1,
                    1024);
    assert_true(cx_notices_mail(notices, "a@b", to, "now", &mail, &(cx_err){0}));
    assert_null(strstr((const char *)mail.data, "eA==?="));
    assert_null(strstr((const char *)mail.data, "Click:"));
}

static void pagerduty_is_triggered_and_resolved_by_the_key(void **state)
{
    static const struct {
        const char *status, *action;
    } rows[] = {{"firing", "trigger"}, {"resolved", "resolve"}};

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_json_free)
        json_t *one = notice("node_down", "node-3", rows[i].status, "no answer");
        CX_AUTO(cx_json_free) json_t *event = cx_notice_pagerduty(one);
        const json_t *payload = json_object_get(event, "payload");

        assert_string_equal(cx_json_text_or_empty(event, "event_action"), rows[i].action);
        assert_string_equal(cx_json_text_or_empty(event, "dedup_key"), "k1");
        assert_string_equal(cx_json_text_or_empty(payload, "severity"), "critical");
        assert_string_equal(cx_json_text_or_empty(payload, "source"), "node-3");
    }
}

static void alertmanager_gets_labels_that_do_not_change(void **state)
{
    CX_AUTO(cx_json_free) json_t *notices = two();
    CX_AUTO(cx_json_free)
    json_t *list = cx_notices_alertmanager(notices, INT64_C(1800000000000));
    const json_t *first = json_array_get(list, 0);

    (void)state;
    assert_int_equal(json_array_size(list), 2);
    assert_string_equal(cx_json_text_or_empty(json_object_get(first, "labels"), "alertname"),
                        "node_down");
    assert_string_equal(cx_json_text_or_empty(first, "endsAt"), "2027-01-15T08:00:00Z");
    assert_string_equal(cx_json_text_or_empty(json_array_get(list, 1), "endsAt"),
                        "2026-11-24T10:01:00Z");
}

static void a_mail_is_one_mail_whatever_is_in_it(void **state)
{
    CX_AUTO(cx_json_free) json_t *notices = json_array();
    CX_AUTO(cx_json_free) json_t *to = json_pack("[s, s]", "ann@example.org", "bob@example.org");
    CX_AUTO(cx_buffer_free) cx_buffer mail = {0};
    cx_err err = {0};
    const char *text, *end;

    (void)state;
    json_array_append_new(notices, notice("disk\r\nBcc: eve@example.org", "nœud", "firing",
                                          "\r\n.\r\nMAIL FROM:<x>"));
    assert_true(cx_notices_mail(notices, "cx@example.org", to, "Tue, 24 Nov 2026 10:00:00 +0000",
                                &mail, &err));
    text = (const char *)mail.data;
    end = strstr(text, "\r\n\r\n");
    assert_non_null(end);
    assert_null(strstr(text, "Bcc:"));
    assert_null(strstr(text, "\n."));
    assert_non_null(strstr(text, "To: ann@example.org,\r\n bob@example.org\r\n"));
    assert_non_null(strstr(text, "Subject: =?UTF-8?B?"));
    assert_non_null(strstr(text, "Message-ID: <k1-18c-f@prod.cx>\r\n"));
    for (const char *at = text; *at != '\0'; at++)
        if ((*at == '\n') != (at > text && at[-1] == '\r'))
            fail_msg("a bare CR or LF at %zu", (size_t)(at - text));
}

static void an_address_that_is_more_than_one_is_refused(void **state)
{
    static const char *const bad[] = {"", "nobody", "a@b, c@d", "a@b>\r\nX", "<a@b>", "a b@c"};

    (void)state;
    for (size_t i = 0; i < CX_COUNT(bad); i++) {
        CX_AUTO(cx_json_free) json_t *notices = two();
        CX_AUTO(cx_json_free) json_t *to = json_pack("[s]", bad[i]);
        CX_AUTO(cx_json_free) json_t *good = json_pack("[s]", "a@b");
        CX_AUTO(cx_buffer_free) cx_buffer mail = {0};
        cx_err err = {0};

        if (cx_notices_mail(notices, "a@b", to, "now", &mail, &err) ||
            cx_notices_mail(notices, bad[i], good, "now", &mail, &err))
            fail_msg("taken: %s", bad[i]);
    }
}

static void a_warning_on_the_topic_of_the_pages_is_quiet_until_its_reminder(void **state)
{
    CX_AUTO(cx_json_free)
    json_t *notices = json_pack("[{s:s, s:s, s:[s]}]", "status", "firing", "severity", "warning",
                                "actions", "page_oncall");
    CX_AUTO(cx_list_free) cx_list headers = {0};
    char *text = cx_notices_ntfy(notices, &headers);

    (void)state;
    cx_free(&text);
    assert_true(cx_list_has(&headers, "Priority: low"));

    json_array_append_new(notices, json_copy(json_array_get(notices, 0)));
    json_object_set_new(json_array_get(notices, 1), "again", json_true());
    text = cx_notices_ntfy(notices, &headers);
    cx_free(&text);
    assert_true(cx_list_has(&headers, "Priority: default"));
}

static void a_placeholder_is_cut_between_characters_and_keeps_its_link(void **state)
{
    static const struct {
        const char *body, *filled;
    } rows[] = {
        {"{{text|10}}", "€€..."},
        {"{{ text | 23 }}", "€€€...\nhttp://a"},
        {"{{text|18}} {{link}}", "€€€€€€ http://a"},
    };
    CX_AUTO(cx_json_free)
    json_t *values = json_pack("{s:s, s:s}", "text", "€€€€€€", "link", "http://a");

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_json_free) json_t *body = json_string(rows[i].body);
        CX_AUTO(cx_json_free) json_t *filled = cx_webhook_body_fill(body, values);

        assert_string_equal(json_string_value(filled), rows[i].filled);
    }
}

static void a_phone_gets_a_line_for_each_unit_and_a_quiet_all_clear_for_a_site(void **state)
{
    CX_AUTO(cx_json_free)
    json_t *notices =
        json_pack("[{s:s, s:s, s:s, s:[{s:s, s:s}, {s:s, s:s}]}]", "status", "firing", "severity",
                  "critical", "headline", "news", "lines", "part", "a", "message",
                  "a has stopped: start it", "part", "b", "message", "b has failed");
    CX_AUTO(cx_list_free) cx_list page = {0}, all_clear = {0};
    CX_AUTO(cx_free) char *text = cx_notices_ntfy(notices, &page);

    (void)state;
    assert_non_null(strstr(text, "news:\na has stopped: start it\nb has failed\n"));
    assert_true(cx_list_has(&page, "Priority: high"));
    json_object_set_new(json_array_get(notices, 0), "recovered_sites", json_object());
    cx_free(&text);
    text = cx_notices_ntfy(notices, &all_clear);
    assert_non_null(strstr(text, "Resolved: news"));
    assert_true(cx_list_has(&all_clear, "Priority: default"));
}

static void the_all_clear_of_a_site_goes_neither_to_pagerduty_nor_to_who_wants_none(void **state)
{
    static const struct {
        const char *type;
        bool send_resolved, gets_of_site, gets_of_alert;
    } rows[] = {{"ntfy", true, true, true},
                {"ntfy", false, false, false},
                {"pagerduty", true, false, true}};
    CX_AUTO(cx_json_free) json_t *page = json_pack("{s:s}", "status", "firing");
    CX_AUTO(cx_json_free)
    json_t *of_site = json_pack("{s:s, s:{}}", "status", "firing", "recovered_sites");
    CX_AUTO(cx_json_free) json_t *of_alert = json_pack("{s:s}", "status", "resolved");

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_json_free)
        json_t *action =
            json_pack("{s:s, s:b}", "type", rows[i].type, "send_resolved", rows[i].send_resolved);

        assert_true(cx_notice_is_wanted(page, action));
        assert_int_equal(cx_notice_is_wanted(of_site, action), rows[i].gets_of_site);
        assert_int_equal(cx_notice_is_wanted(of_alert, action), rows[i].gets_of_alert);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_phone_gets_a_line_for_each_unit_and_a_quiet_all_clear_for_a_site),
        cmocka_unit_test(the_all_clear_of_a_site_goes_neither_to_pagerduty_nor_to_who_wants_none),
        cmocka_unit_test(a_title_begins_with_what_is_broken),
        cmocka_unit_test(slack_sees_no_markup_of_a_message),
        cmocka_unit_test(ntfy_gets_a_short_title_and_the_urgent_alert_first),
        cmocka_unit_test(long_and_strange_text_stays_short_text),
        cmocka_unit_test(pagerduty_is_triggered_and_resolved_by_the_key),
        cmocka_unit_test(alertmanager_gets_labels_that_do_not_change),
        cmocka_unit_test(a_mail_is_one_mail_whatever_is_in_it),
        cmocka_unit_test(an_address_that_is_more_than_one_is_refused),
        cmocka_unit_test(a_warning_on_the_topic_of_the_pages_is_quiet_until_its_reminder),
        cmocka_unit_test(a_placeholder_is_cut_between_characters_and_keeps_its_link),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
