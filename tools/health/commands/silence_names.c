/* Looks up the alert and the subject that a person has typed: a silence that fits nothing would be a false promise. */
#include <string.h>

#include "api/client.h"
#include "base/text.h"
#include "health/alerts/alert.h"
#include "health/collect/collect.h"
#include "policy/checks.h"
#include "service/service.h"
#include "silence.h"

enum { MEMBERS_MS = 3000 };

struct names {
    cx_list alerts;
    cx_list of_check; /* the alerts on the check that was typed: the status names checks */
    cx_list hosts;
    cx_list subjects;    /* hosts, services, sites and the cluster */
    bool is_about_host;  /* the alert that was typed */
    bool has_all_alerts; /* only a watcher knows them: it may run with --alerts */
    bool has_all_subjects;
};

static void free_names(struct names *names)
{
    cx_list_free(&names->alerts);
    cx_list_free(&names->of_check);
    cx_list_free(&names->hosts);
    cx_list_free(&names->subjects);
}

static void add_keys(cx_list *list, json_t *object)
{
    const char *key;
    json_t *value;

    json_object_foreach (object, key, value)
        cx_list_add(list, key);
}

static void add_fields(cx_list *list, const json_t *array, const char *key)
{
    for (size_t i = 0; i < json_array_size(array); i++)
        cx_list_add(list, cx_json_text_or_empty(json_array_get(array, i), key));
}

/* The files may be newer than what the watcher has saved. */
static void add_from_files(const cx_config *config, const char *typed, struct names *names)
{
    CX_AUTO(cx_json_free) json_t *policy = NULL;
    CX_AUTO(cx_alert_rules_free) cx_alert_rules rules = {0};
    cx_err ignored;

    cx_services_list_cluster(config, &names->subjects);
    cx_list_add(&names->subjects, config->cluster);
    if (!cx_policy_load("alerts", NULL, config, &policy, &ignored) ||
        !cx_alert_rules_read(policy, &rules, &ignored))
        return;
    for (size_t i = 0; i < rules.count; i++) {
        cx_check_kind kind = cx_check_named(rules.items[i].condition.name);

        cx_list_add(&names->alerts, rules.items[i].name);
        if (strcmp(rules.items[i].condition.name, typed) == 0)
            cx_list_add(&names->of_check, rules.items[i].name);
        if (strcmp(rules.items[i].name, typed) == 0 && kind != CX_CHECKS)
            names->is_about_host =
                strcmp(cx_checks[kind].scope, "node") == 0 && kind != CX_CHECK_VISITOR_ERRORS;
    }
}

static void add_websites(cx_list *list, json_t *hosts)
{
    const char *node_id;
    json_t *host, *site;
    size_t at;

    json_object_foreach (hosts, node_id, host)
        json_array_foreach (json_object_get(host, "websites"), at, site)
            cx_list_add(list, json_string_value(site) ?: "");
}

/* Adds the sites whose visitors get errors: no check may watch them. */
static void add_visited_sites(cx_list *list, const json_t *alerts)
{
    const char *name;
    json_t *part, *site;
    size_t at;

    for (size_t i = 0; i < json_array_size(alerts); i++)
        json_object_foreach (json_object_get(json_array_get(alerts, i), "parts"), name, part)
            json_array_foreach (json_object_get(part, "hosts"), at, site)
                cx_list_add(list, json_string_value(site) ?: "");
}

static void add_from_watcher(const cx_run *run, const cx_config *config, struct names *names)
{
    CX_AUTO(cx_json_free) json_t *report = NULL;

    if (!health_read_report(run, config, NULL, 0, &report, &(cx_err){0}))
        return;

    const json_t *state = json_object_get(report, "state");
    const json_t *alerts = json_object_get(state, "alerts");

    add_fields(&names->alerts, json_object_get(state, "rules"), "name");
    add_fields(&names->alerts, json_object_get(alerts, "alerts"), "name");
    add_fields(&names->subjects, json_object_get(alerts, "alerts"), "subject");
    add_keys(&names->subjects, json_object_get(state, "service_states"));
    add_websites(&names->subjects, json_object_get(alerts, "hosts"));
    add_visited_sites(&names->subjects, json_object_get(alerts, "alerts"));
    add_keys(&names->hosts, json_object_get(alerts, "hosts"));
    names->has_all_alerts = json_is_object(state);
    names->has_all_subjects |= json_object_size(json_object_get(alerts, "hosts")) > 0;
}

static void add_members(const cx_config *config, struct names *names)
{
    CX_AUTO(cx_api_close) cx_api *api = NULL;
    CX_AUTO(cx_json_free) json_t *cluster = NULL;
    cx_err ignored;

    names->has_all_subjects = cx_api_open_person(config, &api, &ignored) &&
                              health_ask_cluster(api, MEMBERS_MS, &cluster, &ignored);
    add_fields(&names->hosts, json_object_get(cluster, "members"), "node_id");
}

static const char *find_nearest(const cx_list *known, const char *typed)
{
    return cx_nearest(typed, (const char *const *)known->items, known->count);
}

static bool refuse_name(const char *noun, const char *typed, const cx_list *known,
                        const char *command, cx_err *err)
{
    const char *nearest = find_nearest(known, typed);

    cx_fail(err, CX_NOT_FOUND, "there is no %s %s", noun, typed);
    if (nearest != NULL)
        return cx_hint(err, "did you mean %s?", nearest);
    return cx_hint(err, "%s lists them; silence --force takes one that does not exist yet",
                   command);
}

bool health_check_names(const cx_run *run, const cx_config *config,
                        const cx_health_silence_request *request, cx_err *err)
{
    CX_AUTO(free_names) struct names names = {0};
    const char *name = request->name, *subject = request->subject;

    add_from_files(config, name, &names);
    add_members(config, &names);
    add_from_watcher(run, config, &names);
    for (size_t i = 0; i < names.hosts.count; i++)
        cx_list_add(&names.subjects, names.hosts.items[i]);
    if (strcmp(name, "*") != 0 && !cx_list_has(&names.alerts, name)) {
        if (cx_list_has(&names.subjects, name)) {
            cx_fail(err, CX_NOT_FOUND, "%s is a subject, not an alert", name);
            return cx_hint(err, "did you mean caxton %s '*' %s?", run->command->name, name);
        }
        if (names.has_all_alerts && names.of_check.count == 1) {
            cx_fail(err, CX_NOT_FOUND, "%s is a check, not an alert", name);
            return cx_hint(err, "did you mean %s?", names.of_check.items[0]);
        }
        if (names.has_all_alerts || find_nearest(&names.alerts, name) != NULL)
            return refuse_name("alert", name, &names.alerts, "caxton config policy alerts", err);
    }

    const cx_list *subjects = names.is_about_host ? &names.hosts : &names.subjects;

    return subject == NULL || !names.has_all_subjects || cx_list_has(subjects, subject) ||
           refuse_name(names.is_about_host ? "host" : "host or service", subject, subjects,
                       "caxton status --full", err);
}
