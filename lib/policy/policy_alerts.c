/* alerts: which conditions notify which receivers, by severity. The receivers are in policy_actions.c. */
#include <assert.h>
#include <regex.h>
#include <string.h>

#include "base/io.h"
#include "base/text.h"
#include "base/time.h"
#include "config/share.h"
#include "policy/policy_private.h"

enum { ALERTS_MAX = 200, ACTIONS_MAX = 50, DASHBOARD_URL_MAX = 200 };

/* One overlooked message must not be all. */
static const char critical_repeat[] = "4h", warning_repeat[] = "24h";
static const char *const severities[] = {"critical", "warning", "info", NULL};

/* Names that the operators' policy uses without defining them: they log until somebody defines either. */
static const char *const built_in_actions[] = {"page_oncall", "send_alert", NULL};

/* The state while a file is read. */
struct reading {
    const cx_list *actions; /* the names that alerts may use */
    cx_list names;          /* of the alerts so far */
    bool is_installed;
};

/* ---- one alert */

static void read_name(cx_field *field)
{
    struct reading *reading = field->state;
    cx_err err = {0};

    cx_field_read(field);
    if (field->value == NULL)
        return;
    if (!cx_check_id("alert", field->node->text, &err))
        cx_field_blame(field, err.hint, "%s", err.message);
    if (cx_list_has(&reading->names, field->node->text))
        cx_field_blame(field, "remove one of the two", "alert \"%s\" is listed twice",
                       field->node->text);
    cx_list_add(&reading->names, field->node->text);
}

static void put_parsed_condition(const cx_field *field, const char *text)
{
    cx_condition condition = {0};

    if (cx_rule_condition_of(field->rules, field->node, field->where, text, NULL, &condition))
        json_object_set_new(field->parent->value, "parsed_condition",
                            cx_condition_to_json(&condition));
}

/* `duration` and Prometheus' word for it, `for`, are the same. */
static void read_duration(cx_field *duration)
{
    cx_field alias = cx_field_at(duration->parent, "for");

    if (alias.node != NULL && duration->node != NULL)
        cx_field_blame(&alias, "they are the same", "give either duration or for");
    if (alias.value != NULL)
        duration->key.fallback = json_string_value(alias.value);
    cx_field_read(duration);
}

static void add_action_name(const cx_field *field, const cx_conf_node *node, json_t *names)
{
    const cx_list *known = ((const struct reading *)field->state)->actions;
    const char *name = cx_rule_text_of(field->rules, node, field->where);

    if (name != NULL && cx_list_has(known, name)) {
        json_array_append_new(names, cx_json_text(name));
    } else if (name != NULL) {
        const char *nearest = cx_nearest(name, (const char *const *)known->items, known->count);
        CX_AUTO(cx_free)
        char *hint = nearest != NULL ? cx_format("did you mean \"%s\"?", nearest) : NULL;

        cx_rule_blame(field->rules, node, field->where, hint ?: "define it under alerts.actions",
                      "unknown action \"%.64s\"", name);
    }
}

/* One name or a list of them; the list is put under `actions`, what was written under `action`. */
static void read_action_names(cx_field *field)
{
    const cx_conf_node *node = field->node;
    json_t *names = json_array();

    json_object_set_new(field->parent->value, "actions", names);
    if (node == NULL)
        return;
    cx_field_set(field, cx_conf_to_json(node));
    if (node->kind != CX_CONF_LIST)
        add_action_name(field, node, names);
    for (size_t i = 0; node->kind == CX_CONF_LIST && i < node->count; i++)
        add_action_name(field, &node->items[i], names);
}

static const char *find_runbook(const char *condition)
{
    cx_check_kind kind =
        strchr(condition, '.') != NULL ? CX_CHECK_SERVICE_CRITICAL : cx_check_named(condition);

    return kind != CX_CHECKS ? cx_checks[kind].command : NULL;
}

/* A runbook declares its subject by the argument of run_runbook (doc/runbooks.md). Without one, it would refuse a subject. */
static bool declares_no_subject(const char *script)
{
    static const char call[] =
        "(^|^[^#]*[;&|{])[[:blank:]]*((then|else)[[:blank:]]+)?run_runbook[[:space:]]*($|[#;&|<>])";
    regex_t pattern;
    bool is_found;

    if (regcomp(&pattern, call, REG_EXTENDED | REG_NEWLINE | REG_NOSUB) != 0)
        return false;
    is_found = regexec(&pattern, script, 0, NULL, 0) == 0;
    regfree(&pattern);
    return is_found;
}

/* For `runbook: NAME` or `NAME WORDS…`, if the team or cx has that runbook. `runbook` stays as it was written. */
static void put_runbook_command(const cx_rules *rules, json_t *alert)
{
    enum { RUNBOOK_BYTES_MAX = 4 << 20 };
    const char *text = cx_json_text_or_empty(alert, "runbook");
    CX_AUTO(cx_free) char *name = cx_format("%.*s", (int)strcspn(text, " "), text);
    CX_AUTO(cx_free) char *reference = cx_format("files/runbooks/%s", name);
    CX_AUTO(cx_buffer_free) cx_buffer file = {0};
    cx_err ignored;

    if (!cx_check_id("runbook", name, &ignored) || strcmp(name, "caxton") == 0)
        return;

    CX_AUTO(cx_free) char *own = cx_rule_find_reference(rules, reference);
    CX_AUTO(cx_free) char *installed = cx_share_path(reference + strlen("files/"));
    CX_AUTO(cx_free) char *above = cx_format("../runbooks/%s", name);
    CX_AUTO(cx_free) char *of_checkout = cx_share_path(above);

    if (!cx_read_file(own, RUNBOOK_BYTES_MAX, &file, &ignored) &&
        !cx_read_file(installed, RUNBOOK_BYTES_MAX, &file, &ignored) &&
        !cx_read_file(of_checkout, RUNBOOK_BYTES_MAX, &file, &ignored))
        return;
    cx_buffer_add_text(&file, "");

    bool is_complete = text[strlen(name)] != '\0' || declares_no_subject((char *)file.data);
    CX_AUTO(cx_free)
    char *command = cx_format("caxton runbook %s%s", text, is_complete ? "" : " {subject}");

    json_object_set_new(alert, "runbook_command", cx_json_text(command));
}

static void read_runbook(cx_field *field)
{
    json_t *alert = field->parent->value;

    field->key.fallback =
        find_runbook(cx_json_text_or_empty(json_object_get(alert, "parsed_condition"), "name"));
    cx_field_read(field);
    put_runbook_command(field->rules, alert);
}

static void check_repeat(const cx_field *field, const char *text)
{
    int64_t ms = 0;
    cx_err ignored;

    if (cx_duration_parse(text, &ms, &ignored) && ms > 0 && ms < CX_MINUTES(1))
        cx_field_blame(field, NULL, "must be at least 1m, or 0s for never");
}

static const cx_rule alert_keys[] = {
    {"name", CX_TYPE_TEXT, CX_REQUIRED, .read = read_name,
     .doc = "The alert's name; it replaces an installed alert of that name."},
    {"condition", CX_TYPE_TEXT, CX_REQUIRED, .check = put_parsed_condition, .kind = "condition",
     .doc = "When the alert fires, as in `memory_usage > 85%`: see "
            "[checks.md](/usr/share/doc/cx/doc/reference/checks.md)."},
    {"for", CX_TYPE_DURATION, NULL, 0, CX_DAYS(30), .doc = "Another name for `duration`."},
    {"duration", CX_TYPE_DURATION, "0s", 0, CX_DAYS(30), .read = read_duration,
     .doc = "How long the condition must hold before the alert fires."},
    {"action", CX_TYPE_TEXTS, CX_REQUIRED, .read = read_action_names,
     .kind = "name or list of names",
     .doc = "The receivers: `page_oncall`, `send_alert`, or others of `actions`."},
    {"description", CX_TYPE_TEXT, .doc = "A text that is sent with the alert."},
    {"runbook", CX_TYPE_TEXT, .read = read_runbook, .derived = "that of the condition",
     .doc = "The name of a [runbook](/usr/share/doc/cx/doc/runbooks.md#name-it-in-an-alert), or "
            "any command; it is sent with the alert. `{subject}` becomes the node or service."},
    {"repeat", CX_TYPE_DURATION, NULL, 0, CX_DAYS(30),
     .except = {{"critical", critical_repeat}, {"warning", warning_repeat}}, .check = check_repeat,
     .doc = "How often the alert is sent again until it is acknowledged; at least `1m`, or `0s` "
            "for never. Warnings with `24h` are repeated together, in one message."},
    {0},
};

/* ---- alerts that are there whatever the policy says */

static void add_names(json_t *names, const json_t *alerts)
{
    size_t at, name_at;
    json_t *alert, *name;

    json_array_foreach ((json_t *)alerts, at, alert)
        json_array_foreach (json_object_get(alert, "actions"), name_at, name)
            if (!cx_json_list_has(names, json_string_value(name)))
                json_array_append(names, name);
}

/* The actions of a built-in alert: page_oncall or send_alert. If the file leaves that one to the log, and sends its own
 * alerts elsewhere, the built-in alert follows them. `defined`: the file's `actions`. */
static json_t *actions_of_severity(const json_t *own, const cx_conf_node *defined,
                                   const char *severity)
{
    const char *usual = built_in_actions[strcmp(severity, "critical") == 0 ? 0 : 1];
    bool has_built_in = false;
    json_t *names = json_array();

    for (size_t i = 0; built_in_actions[i] != NULL; i++)
        has_built_in |= cx_conf_at(defined, built_in_actions[i]) != NULL;
    if (cx_conf_at(defined, usual) == NULL)
        add_names(names, json_object_get(own, severity));
    for (size_t i = 0; !has_built_in && json_array_size(names) == 0 && severities[i] != NULL; i++)
        add_names(names, json_object_get(own, severities[i]));
    for (size_t i = json_array_size(names); i-- > 0;)
        if (cx_conf_at(defined, json_string_value(json_array_get(names, i))) == NULL)
            json_array_remove(names, i);
    if (json_array_size(names) == 0)
        json_array_append_new(names, json_string(usual));
    return names;
}

/* Takes `actions`. */
static json_t *describe_built_in(const cx_check_row *check, const cx_check_alert *row,
                                 json_t *actions)
{
    CX_AUTO(cx_free)
    char *text =
        cx_format("%s%s%s", check->name, row->threshold[0] != '\0' ? " " : "", row->threshold);
    cx_condition condition = {0};
    int64_t duration_ms = 0;
    cx_err err;
    json_t *alert;

    if (!cx_condition_parse(text, &condition, &err) ||
        !cx_duration_parse(row->duration, &duration_ms, &err))
        assert(false && "a row of check_rows.h is wrong");
    alert =
        json_pack("{s:s, s:s, s:s, s:o, s:o, s:s}", "name", row->name, "severity", row->severity,
                  "condition", text, "parsed_condition", cx_condition_to_json(&condition),
                  "actions", actions, "description", row->description);
    cx_rule_set_duration(alert, "duration", duration_ms);
    if (cx_duration_parse(strcmp(row->severity, "critical") == 0 ? critical_repeat : warning_repeat,
                          &duration_ms, &err))
        cx_rule_set_duration(alert, "repeat", duration_ms);
    if (check->command != NULL)
        json_object_set_new(alert, "runbook", json_string(check->command));
    return alert;
}

/* `names` has those of the file's own alerts, and gets the others. */
static json_t *make_built_in(const json_t *own, const cx_conf_node *defined, cx_list *names)
{
    json_t *list = json_array();

    for (const cx_check_row *check = cx_checks; check < cx_checks + CX_CHECKS; check++)
        for (size_t i = 0; i < CX_COUNT(check->alerts); i++) {
            const cx_check_alert *row = &check->alerts[i];

            if (row->name == NULL || cx_list_has(names, row->name))
                continue;
            cx_list_add(names, row->name);
            json_array_append_new(
                list,
                describe_built_in(check, row, actions_of_severity(own, defined, row->severity)));
        }
    return list;
}

/* An action of one's own may be there for the case that another one fails. But one that no alert names and that is nearly
 * called page_oncall is probably a slip, and its alerts would go elsewhere. */
static void warn_of_slips(const cx_rules *rules, const cx_conf_node *actions, const json_t *alerts)
{
    CX_AUTO(cx_json_free) json_t *used = json_array();
    const char *missing[CX_COUNT(built_in_actions)] = {0};
    size_t count = 0;

    if (actions == NULL || actions->kind != CX_CONF_MAP)
        return;
    for (size_t i = 0; severities[i] != NULL; i++)
        add_names(used, json_object_get(alerts, severities[i]));
    for (size_t i = 0; built_in_actions[i] != NULL; i++)
        if (cx_conf_at(actions, built_in_actions[i]) == NULL)
            missing[count++] = built_in_actions[i];
    for (size_t i = 0; i < actions->count; i++) {
        const char *name = actions->keys[i].name;
        const char *nearest = cx_nearest(name, missing, count);

        if (nearest == NULL || cx_json_list_has(used, name))
            continue;

        CX_AUTO(cx_free) char *where = cx_format("alerts.actions.%s", name);
        CX_AUTO(cx_free) char *hint = cx_format("did you mean \"%s\"?", nearest);

        cx_conf_blame(rules->conf, &actions->items[i], NULL, where, hint, rules->warnings,
                      "no alert uses the action \"%.64s\"", name);
    }
}

/* Appends the installed alerts whose names are not taken yet. */
static void add_installed(const cx_field *policy)
{
    struct reading *own = policy->state;
    struct reading reading = {.actions = own->actions, .is_installed = true};
    CX_AUTO(cx_json_free)
    json_t *installed = cx_rule_read_installed(policy->rules, "alerts", &policy->key, &reading);
    json_t *alert;
    size_t at;

    cx_list_free(&reading.names);
    for (size_t i = 0; severities[i] != NULL; i++)
        json_array_foreach (json_object_get(installed, severities[i]), at, alert) {
            if (cx_list_has(&own->names, cx_json_text_or_empty(alert, "name")))
                continue;
            cx_list_add(&own->names, cx_json_text_or_empty(alert, "name"));
            json_array_append(json_object_get(policy->value, severities[i]), alert);
        }
}

/* ---- one receiver is enough */

static void replace_action(json_t *alerts, const char *missing, const char *receiver)
{
    size_t at;
    json_t *alert;

    json_array_foreach (alerts, at, alert) {
        json_t *names = json_object_get(alert, "actions");

        for (size_t i = json_array_size(names); i-- > 0;) {
            if (strcmp(json_string_value(json_array_get(names, i)), missing) != 0)
                continue;
            json_array_remove(names, i);
            if (!cx_json_list_has(names, receiver))
                json_array_insert_new(names, i, json_string(receiver));
        }
    }
}

/* Gives the alerts of the action `missing` to `receiver`, if the file defines only the latter. */
static void fall_back(json_t *policy, const cx_conf_node *defined, const char *missing,
                      const char *receiver)
{
    const json_t *actions = json_object_get(policy, "actions");

    if (cx_conf_at(cx_conf_at(defined, missing), "type") != NULL ||
        cx_json_has_text(json_object_get(actions, receiver), "type", "log"))
        return;
    json_object_set_new(json_object_get(actions, missing), "replaced_by", json_string(receiver));
    for (size_t i = 0; severities[i] != NULL; i++)
        replace_action(json_object_get(policy, severities[i]), missing, receiver);
    replace_action(json_object_get(policy, "built_in"), missing, receiver);
}

/* ---- the policy */

/* `disabled` may name any alert, so the built-in and the installed ones are added first. */
static void read_disabled(cx_field *disabled)
{
    const cx_field *policy = disabled->parent;
    struct reading *reading = policy->state;
    CX_AUTO(cx_free) const char **words = NULL;
    const char *severity;
    json_t *list;

    if (reading->is_installed)
        return;
    json_object_set_new(
        policy->value, "built_in",
        make_built_in(policy->value, cx_conf_at(policy->node, "actions"), &reading->names));
    add_installed(policy);
    words = cx_alloc(reading->names.count + 1, sizeof *words);
    for (size_t i = 0; i < reading->names.count; i++)
        words[i] = reading->names.items[i];
    disabled->key.words = words;
    cx_field_read(disabled);
    json_object_foreach (policy->value, severity, list)
        for (size_t i = json_array_size(list); list != disabled->value && i-- > 0;)
            if (cx_json_list_has(disabled->value,
                                 cx_json_text_or_empty(json_array_get(list, i), "name")))
                json_array_remove(list, i);
}

static void read_actions(cx_field *actions)
{
    cx_field_set(actions, json_object());
    for (size_t i = 0; built_in_actions[i] != NULL; i++) {
        cx_field action = cx_field_at(actions, built_in_actions[i]);

        action.node = NULL; /* only defaults */
        cx_field_set(&action, json_pack("{s:s}", "type", "log"));
        cx_field_read_keys(&action, "log");
    }
    cx_field_read(actions);
}

/* A link is never cut, so it must leave room for the alert in the shortest message. */
static void check_dashboard_url(const cx_field *field, const char *url)
{
    if (strlen(url) > DASHBOARD_URL_MAX || strchr(url, '?') != NULL)
        cx_field_blame(field, "as in https://cx.example.com/",
                       "the URL must have at most %d bytes, and no query", DASHBOARD_URL_MAX);
}

static const cx_rule heartbeat_keys[] = {
    {"url_file", CX_TYPE_PATH, .doc = "A file with the address, for one that is a secret."},
    {"url", CX_TYPE_URL, .read = cx_policy_read_url, .derived = "required, or `url_file`",
     .doc = "The address that is called."},
    {"every", CX_TYPE_DURATION, "1m", CX_SECONDS(1), CX_DAYS(1),
     .doc = "The time between two calls."},
    {0},
};

#define ALERTS \
    CX_TYPE_LIST, .max = ALERTS_MAX, .keys = alert_keys, .noun = "alert", .label = "SEVERITY"

static const cx_rule policy_keys[] = {
    {"critical", ALERTS, .doc = "Alerts that can't wait."},
    {"warning", ALERTS, .doc = "Alerts that can wait for working hours."},
    {"info", ALERTS, .doc = "Alerts that only inform."},
    {"disabled", CX_TYPE_WORDS, .noun = "alert", .read = read_disabled, .kind = "list of names",
     .doc = "Alerts that are switched off."},
    {"actions", CX_TYPE_NAMED, .max = ACTIONS_MAX, .keys = cx_policy_action_keys, .noun = "action",
     .read = read_actions, .read_entry = cx_policy_read_action,
     .doc = "The receivers, by name. If only one of `page_oncall` and `send_alert` is defined, it "
            "gets the alerts of both. Without either, they write to the log."},
    {"dashboard_url", CX_TYPE_URL, .check = check_dashboard_url,
     .doc = "Where people reach the [dashboard](/usr/share/doc/cx/doc/dashboard.md). Every message "
            "links to its alert there."},
    {"heartbeat", CX_TYPE_OPTIONAL_GROUP, .keys = heartbeat_keys,
     .doc =
         "An outside service that every watcher calls, and that alerts you when the calls stop."},
    {0},
};

static void read_alerts(cx_field *policy)
{
    const cx_conf_node *defined = cx_conf_at(policy->node, "actions");
    CX_AUTO(cx_list_free) cx_list actions = {0};
    struct reading reading = {.actions = &actions};

    for (size_t i = 0; built_in_actions[i] != NULL; i++)
        cx_list_add(&actions, built_in_actions[i]);
    if (defined != NULL && defined->kind == CX_CONF_MAP && defined->count <= ACTIONS_MAX)
        for (size_t i = 0; i < defined->count; i++)
            cx_list_add(&actions, defined->keys[i].name);
    policy->state = &reading;
    cx_field_read(policy);
    policy->state = NULL;
    warn_of_slips(policy->rules, defined, policy->value);
    fall_back(policy->value, defined, "send_alert", "page_oncall");
    fall_back(policy->value, defined, "page_oncall", "send_alert");
    cx_list_free(&reading.names);
}

const cx_rule cx_policy_alerts = {"alerts", CX_TYPE_GROUP, .keys = policy_keys,
                                  .read = read_alerts};
