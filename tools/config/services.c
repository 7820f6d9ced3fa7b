/* services: the descriptions of this host's services, completed; or what all hosts publish of theirs. */
#include <math.h>
#include <string.h>

#include "base/proc.h"
#include "base/time.h"
#include "commands.h"
#include "config/settings.h"
#include "config/workstation.h"
#include "service/service.h"

enum { CALL_MS = 10000, CALLS_MAX = 3 /* in a row: who the members are, then the nodes */ };

struct services_options {
    bool all, raw;
};

static const cx_option options[] = {
    {"all", CX_FLAG(struct services_options, all), NULL, NULL,
     "the services of every alive member, without their commands"},
    {"raw", CX_FLAG(struct services_options, raw), NULL, NULL,
     "for scripts: a line for each field, with service, key (such as units.0) and value between "
     "tabs. Numbers are rounded up, and `printf %b` restores a text"},
    {0},
};

/* {NAME:{…}} becomes [{"name":NAME,…}]. */
static json_t *list_checks(json_t *checks)
{
    json_t *list = json_array(), *check;
    const char *name;

    json_object_foreach (checks, name, check) {
        json_t *item = json_pack("{s:s}", "name", name);

        json_object_update(item, check);
        json_array_append_new(list, item);
    }
    return list;
}

/* A description, or its outline, as it is printed. New reference. */
static json_t *make_entry(const char *name, const char *node_id, json_t *description)
{
    json_t *entry = json_pack("{s:s, s:s}", "name", name, "node_id", node_id), *value;
    const char *key;

    json_object_foreach (description, key, value) {
        if (strcmp(key, "checks") == 0)
            json_object_set_new(entry, key, list_checks(value));
        else if (strcmp(key, "unit") == 0)
            json_object_set(entry, "units", value);
        else if (strcmp(key, "service") != 0 && json_object_get(entry, key) == NULL)
            json_object_set(entry, key, value);
    }
    return entry;
}

/* ---- this host */

static bool list_own(const cx_run *run, json_t *entries, cx_err *err)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_json_free) json_t *services = NULL;
    json_t *service = NULL;
    size_t i;

    if (!cx_need_host(run->config_path, err) || !config_load(run, &config, err))
        return false;
    if (run->arg_count > 0) {
        if (!cx_service_find(config, run->args[0], &service, err))
            return false;
        services = json_pack("[o]", service);
    } else if (!cx_services_load(config, &services, err)) {
        return false;
    }
    json_array_foreach (services, i, service) {
        const char *name = cx_json_text_or_empty(service, "service");
        CX_AUTO(cx_free) char *file = cx_format("services/%s.yaml", name);

        cx_settings_put_origin(config, file, service);
        json_array_append_new(entries, make_entry(name, config->node_id, service));
    }
    return true;
}

/* ---- all hosts */

/* cx-node does the asking. Scripts start cx-config very often, and the libraries of the API's client would slow down
 * each start. */
static bool ask_nodes(const cx_run *run, json_t **answer, cx_err *err)
{
    int64_t call_ms = cx_timeout_or(run, CALL_MS);
    char duration[CX_TIME_TEXT_SIZE];
    CX_AUTO(cx_free) char *program = cx_proc_sibling("cx-node");
    CX_AUTO(cx_free)
    char *config = run->config_is_default ? NULL : cx_format("--config=%s", run->config_path);
    const char *const argv[] = {program,
                                "status",
                                "--all",
                                "--json",
                                "--quiet",
                                "--timeout",
                                cx_duration_text(call_ms, duration),
                                config,
                                NULL};
    const cx_proc_spec spec = {.argv = argv,
                               .timeout_ms = CALLS_MAX * call_ms + CALL_MS,
                               .output_max = CX_JSON_DOCUMENT_MAX};
    CX_AUTO(cx_proc_result_free) cx_proc_result result = {0};
    CX_AUTO(cx_json_free) json_t *error = NULL;

    if (!cx_proc_run(&spec, &result, err))
        return false;
    if (result.status <= 1)
        return cx_json_parse(cx_buffer_bytes(&result.output), spec.output_max, program, answer,
                             err);
    if (!cx_json_parse(cx_buffer_bytes(&result.errors), spec.output_max, program, &error, err))
        return cx_fail(err, CX_UNAVAILABLE, "%s: exit status %d", program, result.status);
    return cx_err_from_json(error, err);
}

static void add_node(const cx_run *run, const json_t *node, json_t *entries, json_t *errors)
{
    const char *node_id = cx_json_text_or_empty(node, "node_id");
    const json_t *results = json_object_get(node, "services");
    json_t *error = json_object_get(results != NULL ? results : node, "error"), *service;
    size_t i;

    if (error != NULL)
        json_array_append_new(errors, json_pack("{s:s, s:O}", "node_id", node_id, "error", error));
    json_array_foreach (json_object_get(results, "services"), i, service) {
        const char *name = cx_json_text_or_empty(service, "service");
        bool is_usable = json_object_get(service, "error") == NULL;

        if (run->arg_count == 0 || strcmp(name, run->args[0]) == 0)
            json_array_append_new(
                entries, make_entry(name, node_id,
                                    is_usable ? json_object_get(service, "outline") : service));
    }
}

static bool list_all(const cx_run *run, json_t *entries, json_t *errors, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *answer = NULL;
    const json_t *node;
    size_t i;

    if (!ask_nodes(run, &answer, err))
        return false;
    json_array_foreach (json_object_get(answer, "nodes"), i, node)
        add_node(run, node, entries, errors);
    if (run->arg_count == 0 || json_array_size(entries) > 0 || json_array_size(errors) > 0)
        return true;
    cx_fail(err, CX_NOT_FOUND, "no host has the service %s", run->args[0]);
    return cx_hint(err, "caxton config services --all lists the services");
}

/* ---- --raw */

static void add_escaped(cx_buffer *lines, const char *text, char end)
{
    for (; *text != '\0'; text++)
        cx_buffer_addf(lines, strchr("\\\t\n", *text) != NULL ? "\\x%02x" : "%c", *text);
    cx_buffer_addf(lines, "%c", end);
}

/* Adds the line of a field, and those of the fields in it. A list or an object has an empty value. */
static void add_field(cx_buffer *lines, const char *service, const char *key, json_t *value)
{
    const char *name;
    json_t *item;
    size_t i;

    add_escaped(lines, service, '\t');
    add_escaped(lines, key, '\t');
    if (json_is_number(value))
        cx_buffer_addf(lines, "%.0f", ceil(json_number_value(value)));
    if (json_is_boolean(value))
        cx_buffer_add_text(lines, json_is_true(value) ? "true" : "false");
    add_escaped(lines, json_is_string(value) ? json_string_value(value) : "", '\n');
    json_array_foreach (value, i, item) {
        CX_AUTO(cx_free) char *inner = cx_format("%s.%zu", key, i);

        add_field(lines, service, inner, item);
    }
    json_object_foreach (value, name, item) {
        CX_AUTO(cx_free) char *inner = cx_format("%s.%s", key, name);

        add_field(lines, service, inner, item);
    }
}

static bool print_raw(cx_run *run, const json_t *entries, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer lines = {0};
    json_t *entry, *value;
    const char *key;
    size_t i;

    cx_buffer_add_text(&lines, "");
    json_array_foreach (entries, i, entry)
        json_object_foreach (entry, key, value)
            add_field(&lines, cx_json_text_or_empty(entry, "name"), key, value);
    return cx_emit_text(run, (const char *)lines.data, err);
}

/* ---- the command */

static bool run_services(cx_run *run, const void *parsed, cx_err *err)
{
    const struct services_options *option = parsed;
    CX_AUTO(cx_json_free) json_t *entries = json_array();
    CX_AUTO(cx_json_free) json_t *errors = json_array();
    CX_AUTO(cx_json_free) json_t *document = NULL;
    const json_t *entry;
    size_t i;

    if (option->all ? !list_all(run, entries, errors, err) : !list_own(run, entries, err))
        return false;
    document =
        json_pack("{s:O, s:I}", "services", entries, "count", (json_int_t)json_array_size(entries));
    run->answer_no = json_array_size(errors) > 0;
    if (run->answer_no)
        json_object_set(document, "errors", errors);
    json_array_foreach (entries, i, entry)
        run->answer_no |= json_object_get(entry, "error") != NULL;
    return option->raw ? print_raw(run, entries, err) : cx_emit(run, document, err);
}

const cx_command config_services = {
    .name = "services",
    .arguments = "[NAME|-]",
    .arguments_max = 1,
    .ids = {.kind = "service", .needs_input = true},
    .summary = "print what cx knows of the services of this host, or of all hosts",
    .description =
        "Each service has a service file, services/NAME.yaml beside the configuration or in the "
        "cluster's settings. `origin` is local or settings, and `overrides` is the file of the "
        "settings that a local one hides. Exit status "
        "1: a service file can't be used, and its entry says why; or a host did not answer: "
        "see `errors`.",
    .options = options,
    .options_size = sizeof(struct services_options),
    .run = run_services,
};
