#include "alert.h"

#include <stdio.h>
#include <string.h>

#include "alert_private.h"
#include "base/map.h"
#include "base/text.h"
#include "health/checks/check.h"

/* ---- rules */

static int64_t seconds_to_ms(const json_t *json, const char *key)
{
    return (int64_t)(json_number_value(json_object_get(json, key)) * 1000);
}

static cx_alert_about about_of_condition(const char *name)
{
    cx_check_kind kind = cx_check_named(name);

    if (kind == CX_CHECK_PARTITION_DETECTED)
        return CX_ALERT_OF_SPLIT;
    if (kind == CX_CHECK_NODE_UNREACHABLE)
        return CX_ALERT_OF_NODE;
    if (kind == CX_CHECKS ? strchr(name, '.') != NULL
                          : strcmp(cx_checks[kind].scope, "service") == 0)
        return CX_ALERT_OF_SERVICE;
    return cx_check_is(kind, CX_IS_SELF_JUDGED) ? CX_ALERT_OF_WATCHER : CX_ALERT_OF_CHECK;
}

static bool read_rule(const json_t *json, const char *severity, cx_alert_rule *rule, cx_err *err)
{
    const json_t *condition = json_object_get(json, "parsed_condition");
    const char *about = cx_json_text_or_empty(condition, "name");
    const char *command = cx_json_text_or_empty(json, "runbook_command");
    CX_AUTO(cx_free)
    char *text = cx_format("%s %s", about, cx_json_text_or_empty(condition, "threshold"));

    *rule = (cx_alert_rule){
        .name = cx_json_text_or_empty(json, "name"),
        .severity = severity,
        .description = cx_json_text_or_empty(json, "description"),
        .runbook = command[0] != '\0' ? command : cx_json_text_or_empty(json, "runbook"),
        .about = about_of_condition(about),
        .actions = json_object_get(json, "actions"),
        .duration_ms = seconds_to_ms(json, "duration_seconds"),
        .repeat_ms = seconds_to_ms(json, "repeat_seconds"),
    };
    return cx_condition_parse(text, &rule->condition, err) || cx_wrap(err, "alert %s", rule->name);
}

bool cx_alert_rules_read(json_t *policy, cx_alert_rules *rules, cx_err *err)
{
    static const char *const severities[] = {"critical", "warning", "info", "built_in"};
    const json_t *lists = json_object_get(policy, "alerts");
    size_t room = 1, at;
    json_t *item;

    *rules = (cx_alert_rules){.policy = json_incref(policy)};
    for (size_t i = 0; i < CX_COUNT(severities); i++)
        room += json_array_size(json_object_get(lists, severities[i]));
    rules->items = cx_alloc(room, sizeof *rules->items);
    for (size_t i = 0; i < CX_COUNT(severities); i++)
        json_array_foreach (json_object_get(lists, severities[i]), at, item) {
            const char *own = cx_json_text_or_empty(item, "severity"); /* of a built-in one */

            if (!read_rule(item, own[0] != '\0' ? own : severities[i],
                           &rules->items[rules->count++], err)) {
                cx_alert_rules_free(rules);
                return false;
            }
        }
    return true;
}

void cx_alert_rules_free(cx_alert_rules *rules)
{
    cx_free(&rules->items);
    cx_json_free(&rules->policy);
    cx_json_free(&rules->receivers);
    rules->count = 0;
}

const cx_alert_rule *cx_alert_rule_find(const cx_alert_rules *rules, const char *name)
{
    for (size_t i = 0; i < rules->count; i++)
        if (strcmp(rules->items[i].name, name) == 0)
            return &rules->items[i];
    return NULL;
}

const cx_alert_rule *cx_alert_rule_about(const cx_alert_rules *rules, cx_alert_about about)
{
    for (size_t i = 0; i < rules->count; i++)
        if (rules->items[i].about == about)
            return &rules->items[i];
    return NULL;
}

/* ---- the set */

const char *cx_alert_state_word(cx_alert_state state)
{
    switch (state) {
    case CX_ALERT_PENDING: return "pending";
    case CX_ALERT_FIRING: return "firing";
    case CX_ALERT_RESOLVED: return "resolved";
    }
    return NULL;
}

void cx_alert_copy(char *to, size_t size, const char *from)
{
    snprintf(to, size, "%s", from);
}

void cx_alert_key(const char *cluster, const char *name, const char *subject,
                  char key[CX_ALERT_KEY_SIZE])
{
    /* Ids have no space in them, so that two triples are never one text. */
    CX_AUTO(cx_free) char *text = cx_format("%s %s %s", cluster, name, subject);
    CX_AUTO(cx_free) char *hex = NULL;
    uint8_t digest[CX_SHA256_SIZE];

    cx_sha256(cx_bytes_of(text), digest);
    hex = cx_hex((cx_bytes){digest, (CX_ALERT_KEY_SIZE - 1) / 2});
    cx_alert_copy(key, CX_ALERT_KEY_SIZE, hex);
}

cx_alert *cx_alerts_at(const cx_alerts *alerts, const char *key)
{
    return cx_map_get(alerts->by_key, key);
}

cx_alert *cx_alerts_add(cx_alerts *alerts, const char *name, const char *subject)
{
    cx_alert *alert;

    if (alerts->count >= CX_ALERTS_MAX)
        return NULL;
    alert = cx_alloc(1, sizeof *alert);
    cx_alert_key(alerts->cluster, name, subject, alert->key);
    cx_alert_copy(alert->name, sizeof alert->name, name);
    cx_alert_copy(alert->subject, sizeof alert->subject, subject);
    alert->recovered_sites = json_object();
    alert->outages = json_object();
    alerts->items[alerts->count++] = alert;
    cx_map_put(alerts->by_key, alert->key, alert);
    return alert;
}

static void free_alert(cx_alert *alert)
{
    cx_free(&alert->message);
    cx_json_free(&alert->parts);
    cx_json_free(&alert->failures);
    cx_json_free(&alert->recovered_sites);
    cx_json_free(&alert->outages);
    cx_json_free(&alert->lines);
    cx_json_free(&alert->affected);
    cx_free(&alert);
}

void cx_alerts_remove(cx_alerts *alerts, cx_alert *alert)
{
    size_t at = 0;

    while (alerts->items[at] != alert)
        at++;
    memmove(&alerts->items[at], &alerts->items[at + 1],
            (alerts->count - at - 1) * sizeof(cx_alert *));
    alerts->count--;
    cx_map_remove(alerts->by_key, alert->key);
    free_alert(alert);
}

void cx_alert_say(cx_alert *alert, const char *message)
{
    enum { SAID_MAX = 1500 }; /* a dozen parts, each with its command */
    char *copy = cx_strndup(message, SAID_MAX);

    cx_free(&alert->message);
    alert->message = copy;
}

cx_alert_notice *cx_alerts_notice_of(cx_alerts *alerts, const char *key)
{
    cx_alert_notice *notice = cx_map_get(alerts->notice_by_key, key);

    if (notice != NULL)
        return notice;
    if (alerts->notice_count >= CX_ALERTS_MAX)
        return NULL;
    notice = cx_alloc(1, sizeof *notice);
    cx_alert_copy(notice->key, sizeof notice->key, key);
    alerts->notices[alerts->notice_count++] = notice;
    cx_map_put(alerts->notice_by_key, key, notice);
    return notice;
}

void cx_alerts_notice_remove(cx_alerts *alerts, const char *key)
{
    cx_alert_notice *notice = cx_map_remove(alerts->notice_by_key, key);
    size_t at = 0;

    if (notice == NULL)
        return;
    while (alerts->notices[at] != notice)
        at++;
    alerts->notices[at] = alerts->notices[--alerts->notice_count];
    cx_free(&notice);
}

cx_alerts *cx_alerts_open(const char *cluster, const char *self)
{
    cx_alerts *alerts = cx_alloc(1, sizeof *alerts);

    cx_alert_copy(alerts->cluster, sizeof alerts->cluster, cluster);
    cx_alert_copy(alerts->self, sizeof alerts->self, self);
    alerts->items = cx_alloc(CX_ALERTS_MAX, sizeof(cx_alert *));
    alerts->notices = cx_alloc(CX_ALERTS_MAX, sizeof(cx_alert_notice *));
    alerts->by_key = cx_map_open();
    alerts->notice_by_key = cx_map_open();
    alerts->hosts = json_object();
    alerts->probes = json_object();
    return alerts;
}

void cx_alerts_close(cx_alerts **owner)
{
    cx_alerts *alerts = *owner;

    if (alerts == NULL)
        return;
    for (size_t i = 0; i < alerts->count; i++)
        free_alert(alerts->items[i]);
    for (size_t i = 0; i < alerts->notice_count; i++)
        cx_free(&alerts->notices[i]);
    cx_map_close(&alerts->by_key);
    cx_map_close(&alerts->notice_by_key);
    cx_json_free(&alerts->abilities);
    cx_json_free(&alerts->hosts);
    cx_json_free(&alerts->probes);
    cx_list_free(&alerts->poll.answered);
    cx_free(&alerts->items);
    cx_free(&alerts->notices);
    cx_free(owner);
}

const cx_alert *cx_alerts_find(const cx_alerts *alerts, const char *name, const char *subject)
{
    char key[CX_ALERT_KEY_SIZE];

    cx_alert_key(alerts->cluster, name, subject, key);
    return cx_alerts_at(alerts, key);
}

const cx_alert_notice *cx_alerts_notice(const cx_alerts *alerts, const char *key)
{
    return cx_map_get(alerts->notice_by_key, key);
}
