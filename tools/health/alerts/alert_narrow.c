#include "alert_narrow.h"

#include <string.h>

#include "alert_private.h"

static bool is_critical(const cx_alert_rule *rule)
{
    return strcmp(rule->severity, "critical") == 0;
}

static bool is_paged(const cx_alert_rules *rules, const char *check_name, double value)
{
    for (size_t i = 0; i < rules->count; i++) {
        const cx_condition *condition = &rules->items[i].condition;

        if (is_critical(&rules->items[i]) && strcmp(condition->name, check_name) == 0 &&
            condition->compare != CX_BARE && cx_condition_holds(condition, value, 0))
            return true;
    }
    return false;
}

/* An all-clear gives the figures of the parts that had failed, not those of the worst other part. */
static void describe_recovered(const cx_alert *alert, json_t *check)
{
    CX_AUTO(cx_buffer_free) cx_buffer message = {0};
    const char *name;
    json_t *part;

    json_object_foreach (alert->parts, name, part) {
        const json_t *finding = cx_json_find(json_object_get(check, "findings"), "part", name);

        cx_buffer_add_text(&message, message.size > 0 ? "; " : "");
        if (finding == NULL)
            cx_buffer_addf(&message, "%s is not measured any more", name);
        else
            cx_buffer_add_text(&message, cx_json_text_or_empty(finding, "message"));
        if (finding != NULL && json_object_size(alert->parts) == 1)
            json_object_set(check, "value", json_object_get(finding, "value"));
    }
    if (message.size > 0)
        json_object_set_new(check, "message", cx_json_text((const char *)message.data));
}

static void narrow_findings(const cx_alert *alert, const cx_alert_rules *rules,
                            const cx_alert_rule *rule, json_t *check)
{
    CX_AUTO(cx_buffer_free) cx_buffer message = {0};
    bool is_firing = alert != NULL && alert->state == CX_ALERT_FIRING, has_paged_part = false;
    json_t *parts = json_array(), *finding;
    size_t i;

    json_array_foreach (json_object_get(check, "findings"), i, finding) {
        const char *part = cx_json_text_or_empty(finding, "part");
        double value = json_number_value(json_object_get(finding, "value"));

        if (!cx_condition_holds(&rule->condition, value, 0))
            continue;
        /* What was sent stays: its end would read as good news. */
        if (!is_critical(rule) && is_paged(rules, rule->condition.name, value) &&
            !(is_firing &&
              json_is_true(json_object_get(json_object_get(alert->parts, part), "holds")))) {
            has_paged_part = true;
            continue;
        }
        json_array_append_new(parts, cx_json_text(part));
        cx_buffer_addf(&message, "%s%s", message.size > 0 ? "; " : "",
                       cx_json_text_or_empty(finding, "message"));
    }
    if (message.size > 0)
        json_object_set_new(check, "message", cx_json_text((const char *)message.data));
    else if (has_paged_part)
        json_object_set_new(check, "excused", json_true());
    if (message.size == 0 && alert != NULL)
        describe_recovered(alert, check);
    json_object_set_new(check, "parts", parts);
}

/* Keeps a failed part in its alert while the part can't be judged. */
static void keep_unknown_parts(const cx_alert *alert, json_t *check)
{
    json_t *name;
    size_t at;

    json_array_foreach (json_object_get(check, "unknown_parts"), at, name) {
        json_t *parts = json_object_get(check, "parts");

        if (json_object_get(alert->parts, json_string_value(name)) == NULL)
            continue;
        if (json_array_size(parts) == 0) {
            json_object_set_new(check, "status", json_string("unknown"));
            return;
        }
        parts = json_copy(parts); /* other alerts share the list */
        json_array_append(parts, name);
        json_object_set_new(check, "parts", parts);
    }
}

json_t *cx_alert_narrow_check(const cx_alerts *alerts, const cx_alert_rules *rules,
                              const cx_alert_rule *rule, json_t *check)
{
    const cx_alert *alert =
        cx_alerts_find(alerts, rule->name, cx_json_text_or_empty(check, "node_id"));
    json_t *narrowed = json_copy(check);

    cx_alert_drop_down_sites(alerts, alert, narrowed);
    if (json_object_get(check, "findings") != NULL && rule->condition.compare != CX_BARE)
        narrow_findings(alert, rules, rule, narrowed);
    if (alert != NULL && alert->state == CX_ALERT_FIRING)
        keep_unknown_parts(alert, narrowed);
    if (json_is_true(json_object_get(check, "inconclusive")))
        json_object_set_new(narrowed, "status", json_string("unknown"));
    return narrowed;
}
