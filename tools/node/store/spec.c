#include "spec.h"

#include <ctype.h>
#include <string.h>

#include "base/text.h"
#include "base/time.h"

static const char *const spec_keys[] = {
    "id",    "command", "protocol",     "capabilities", "priority", "placement",
    "env",   "limits",  "max_attempts", "read",         "write",    "workers",
    "order", "retry",   "status_word",  "max_waits",    NULL};
static const char *const retry_keys[] = {"pause", "max_pause", NULL};
static const char *const limit_keys[] = {"in_flight",       "memory_bytes", "open_files",
                                         "message_timeout", "processes",    "tmp_bytes",
                                         "state_bytes",     "cpu_percent",  NULL};

enum {
    WAITS_MAX = 100000,
    WORD_BYTES_MAX = 4096, /* one word of a command, one value of the environment */
    MEMORY_MIN = 4 * 1024 * 1024,
    OPEN_FILES_MIN = 8,
    OPEN_FILES_MAX = 1024 * 1024,
    PROCESSES = 1024,
    PROCESSES_MIN = 4,
    PROCESSES_MAX = 1024 * 1024,
    TMP_BYTES = 256 * 1024 * 1024,
    CPU_PERCENT_MAX = 100 * 1024,
    ATTEMPTS_MAX = 1000,
    PAUSE_MS = 1000,
    PAUSE_MAX_MS = 60 * 60 * 1000,
    PAUSE_LIMIT_MS = 7 * 24 * 60 * 60 * 1000,
    TIMEOUT_MIN_MS = 10,
    TIMEOUT_MAX_MS = 24 * 60 * 60 * 1000,
};

static bool take_id(const json_t *json, const char *wanted, node_spec *spec, cx_err *err)
{
    const char *id = wanted;

    if (!cx_json_get_text(json, "spec", "id", &id, err))
        return false;
    if (id == NULL)
        return cx_fail(err, CX_INVALID, "spec: id is missing");
    if (!cx_check_id("agent id", id, err))
        return false;
    if (wanted != NULL && strcmp(id, wanted) != 0)
        return cx_fail(err, CX_INVALID, "spec: id is %s, but the agent is called %s", id, wanted);
    spec->id = cx_strdup(id);
    return true;
}

static bool take_command(const json_t *json, node_spec *spec, cx_err *err)
{
    const json_t *words = json_object_get(json, "command");
    const json_t *word;
    size_t i;

    if (!json_is_array(words) || json_array_size(words) == 0)
        return cx_fail(err, CX_INVALID, "spec: command is not a list of at least one word") ||
               cx_hint(
                   err,
                   "[\"tr\", \"a-z\", \"A-Z\"], or for a line of shell [\"sh\", \"-c\", \"…\"]");
    if (json_array_size(words) > NODE_COMMAND_MAX)
        return cx_fail(err, CX_INVALID, "spec: command has more than %d words", NODE_COMMAND_MAX);
    json_array_foreach (words, i, word) {
        if (!json_is_string(word) || json_string_length(word) > WORD_BYTES_MAX ||
            strlen(json_string_value(word)) != json_string_length(word))
            return cx_fail(err, CX_INVALID, "spec: command[%zu] is not a text of at most %d bytes",
                           i, WORD_BYTES_MAX);
        cx_list_add(&spec->command, json_string_value(word));
    }

    const char *program = spec->command.items[0];

    if (program[0] == '\0')
        return cx_fail(err, CX_INVALID, "spec: command[0] is empty");
    if (program[0] != '/' && strchr(program, '/') != NULL)
        return cx_fail(err, CX_INVALID, "spec: command[0] is a relative path: %s", program) ||
               cx_hint(err, "give an absolute path, or a bare name of share/agents or PATH");
    return true;
}

static bool take_capabilities(const json_t *json, node_spec *spec, cx_err *err)
{
    const json_t *words = json_object_get(json, "capabilities");
    const json_t *word;
    size_t i;

    if (words == NULL || json_is_null(words))
        return true;
    if (!json_is_array(words) || json_array_size(words) > NODE_CAPABILITIES_MAX)
        return cx_fail(err, CX_INVALID, "spec: capabilities is not a list of at most %d names",
                       NODE_CAPABILITIES_MAX);
    json_array_foreach (words, i, word) {
        if (!json_is_string(word))
            return cx_fail(err, CX_INVALID, "spec: capabilities[%zu] is not a text", i);
        if (!cx_check_id("capability", json_string_value(word), err))
            return false;
        if (!cx_list_has(&spec->capabilities, json_string_value(word)))
            cx_list_add(&spec->capabilities, json_string_value(word));
    }
    return true;
}

static bool take_priority(const json_t *json, node_spec *spec, cx_err *err)
{
    const char *text = "normal";

    if (!cx_json_get_text(json, "spec", "priority", &text, err))
        return false;
    for (int i = 0; node_priority_word((node_priority)i) != NULL; i++)
        if (strcmp(text, node_priority_word((node_priority)i)) == 0) {
            spec->priority = (node_priority)i;
            return true;
        }
    return cx_fail(err, CX_INVALID, "spec: priority is %s, not low, normal or critical", text);
}

static bool take_placement(const json_t *json, node_spec *spec, cx_err *err)
{
    const char *text = "pinned";

    if (!cx_json_get_text(json, "spec", "placement", &text, err))
        return false;
    for (int i = 0; node_placement_word((node_placement)i) != NULL; i++)
        if (strcmp(text, node_placement_word((node_placement)i)) == 0) {
            spec->placement = (node_placement)i;
            return true;
        }
    return cx_fail(err, CX_INVALID, "spec: placement is %s, not pinned or any", text);
}

static bool take_protocol(const json_t *json, node_spec *spec, cx_err *err)
{
    const char *text = "json";

    if (!cx_json_get_text(json, "spec", "protocol", &text, err))
        return false;
    for (int i = 0; node_protocol_word((node_protocol)i) != NULL; i++)
        if (strcmp(text, node_protocol_word((node_protocol)i)) == 0) {
            spec->protocol = (node_protocol)i;
            return true;
        }
    return cx_fail(err, CX_INVALID, "spec: protocol is %s, not json or lines", text);
}

static bool is_env_name(const char *name)
{
    if (!isalpha((unsigned char)name[0]) && name[0] != '_')
        return false;
    for (const char *at = name; *at != '\0'; at++)
        if (!isalnum((unsigned char)*at) && *at != '_')
            return false;
    return strlen(name) <= 128;
}

static bool take_env(const json_t *json, node_spec *spec, cx_err *err)
{
    json_t *env = json_object_get(json, "env");
    const char *name;
    json_t *value;

    if (env == NULL || json_is_null(env))
        return true;
    if (!json_is_object(env) || json_object_size(env) > NODE_ENV_MAX)
        return cx_fail(err, CX_INVALID, "spec: env is not an object of at most %d variables",
                       NODE_ENV_MAX);
    json_object_foreach (env, name, value) {
        if (!is_env_name(name))
            return cx_fail(err, CX_INVALID, "spec: env: %s is not a valid variable name", name);
        if (cx_starts_with(name, "CX_"))
            return cx_fail(err, CX_INVALID, "spec: env: %s: names with CX_ are reserved", name);
        if (!json_is_string(value) || json_string_length(value) > WORD_BYTES_MAX ||
            strlen(json_string_value(value)) != json_string_length(value))
            return cx_fail(err, CX_INVALID, "spec: env: %s is not a text of at most %d bytes", name,
                           WORD_BYTES_MAX);
        cx_list_take(&spec->env, cx_format("%s=%s", name, json_string_value(value)));
    }
    return true;
}

/* Whether a path is absolute and without empty words, "." and "..". */
static bool is_plain_path(const char *path)
{
    for (const char *at = path; *at != '\0'; at += strcspn(at + 1, "/") + 1) {
        size_t size = strcspn(at + 1, "/");

        if (at[0] != '/' || size == 0 || (size == 1 && at[1] == '.') ||
            (size == 2 && at[1] == '.' && at[2] == '.'))
            return false;
    }
    return path[0] == '/';
}

static bool take_folders(const json_t *json, const char *key, cx_list *folders, cx_err *err)
{
    const json_t *paths = json_object_get(json, key);
    const json_t *path;
    size_t i;

    if (paths == NULL || json_is_null(paths))
        return true;
    if (!json_is_array(paths) || json_array_size(paths) > NODE_FOLDERS_MAX)
        return cx_fail(err, CX_INVALID, "spec: %s is not a list of at most %d paths", key,
                       NODE_FOLDERS_MAX);
    json_array_foreach (paths, i, path) {
        if (!json_is_string(path) || json_string_length(path) > WORD_BYTES_MAX ||
            strlen(json_string_value(path)) != json_string_length(path) ||
            !is_plain_path(json_string_value(path)))
            return cx_fail(err, CX_INVALID,
                           "spec: %s[%zu] is not an absolute path without . and ..", key, i);
        cx_list_add(folders, json_string_value(path));
    }
    return true;
}

static bool take_limits(const json_t *json, node_spec *spec, cx_err *err)
{
    const json_t *limits = json_object_get(json, "limits");
    const char *timeout = NULL;

    if (limits == NULL || json_is_null(limits))
        return true;
    if (!json_is_object(limits))
        return cx_fail(err, CX_INVALID, "spec: limits is not an object");
    if (!cx_json_only_keys(limits, "spec.limits", limit_keys, err) ||
        !cx_json_get_int(limits, "spec.limits", "in_flight", 1, NODE_IN_FLIGHT_MAX,
                         &spec->in_flight_max, err) ||
        !cx_json_get_int(limits, "spec.limits", "memory_bytes", 0, INT64_MAX, &spec->memory_bytes,
                         err) ||
        !cx_json_get_int(limits, "spec.limits", "open_files", OPEN_FILES_MIN, OPEN_FILES_MAX,
                         &spec->open_files, err) ||
        !cx_json_get_int(limits, "spec.limits", "processes", PROCESSES_MIN, PROCESSES_MAX,
                         &spec->processes, err) ||
        !cx_json_get_int(limits, "spec.limits", "tmp_bytes", 4096, INT64_MAX, &spec->tmp_bytes,
                         err) ||
        !cx_json_get_int(limits, "spec.limits", "state_bytes", 0, INT64_MAX / 2, &spec->state_bytes,
                         err) ||
        !cx_json_get_int(limits, "spec.limits", "cpu_percent", 0, CPU_PERCENT_MAX,
                         &spec->cpu_percent, err) ||
        !cx_json_get_text(limits, "spec.limits", "message_timeout", &timeout, err))
        return false;
    if (spec->memory_bytes != 0 && spec->memory_bytes < MEMORY_MIN)
        return cx_fail(err, CX_INVALID,
                       "spec.limits: memory_bytes is below %d: no program can "
                       "start with so little",
                       MEMORY_MIN);
    if (spec->protocol == NODE_PROTOCOL_LINES && spec->in_flight_max > 1)
        return cx_fail(err, CX_INVALID,
                       "spec.limits: in_flight is %lld, but with protocol lines it is 1",
                       (long long)spec->in_flight_max) ||
               cx_hint(err, "\"workers\": N runs several copies, which share the queue");
    if (timeout == NULL)
        return true;
    if (!cx_duration_parse(timeout, &spec->message_timeout_ms, err))
        return cx_wrap(err, "spec.limits: message_timeout");
    if (spec->message_timeout_ms < TIMEOUT_MIN_MS || spec->message_timeout_ms > TIMEOUT_MAX_MS)
        return cx_fail(err, CX_INVALID, "spec.limits: message_timeout is not within 10ms and 24h");
    return true;
}

static bool take_pause(const json_t *retry, const char *key, int64_t *pause_ms, cx_err *err)
{
    const char *text = NULL;

    if (!cx_json_get_text(retry, "spec.retry", key, &text, err))
        return false;
    if (text != NULL && !cx_duration_parse(text, pause_ms, err))
        return cx_wrap(err, "spec.retry: %s", key);
    return (*pause_ms >= TIMEOUT_MIN_MS && *pause_ms <= PAUSE_LIMIT_MS) ||
           cx_fail(err, CX_INVALID, "spec.retry: %s is not within 10ms and 7d", key);
}

static bool take_retry(const json_t *json, node_spec *spec, cx_err *err)
{
    const json_t *retry = json_object_get(json, "retry");

    spec->pause_ms = PAUSE_MS;
    spec->pause_max_ms = PAUSE_MAX_MS;
    spec->has_retry = retry != NULL && !json_is_null(retry);
    if (!spec->has_retry)
        return true;
    if (!json_is_object(retry))
        return cx_fail(err, CX_INVALID, "spec: retry is not an object") ||
               cx_hint(err, "\"retry\": {\"pause\": \"5s\", \"max_pause\": \"1h\"}");
    if (!cx_json_only_keys(retry, "spec.retry", retry_keys, err) ||
        !take_pause(retry, "pause", &spec->pause_ms, err))
        return false;
    if (spec->pause_max_ms < spec->pause_ms)
        spec->pause_max_ms = spec->pause_ms;
    return take_pause(retry, "max_pause", &spec->pause_max_ms, err) &&
           (spec->pause_max_ms >= spec->pause_ms ||
            cx_fail(err, CX_INVALID, "spec.retry: max_pause is shorter than pause"));
}

/* A spec without the keys `workers` and `retry` keeps the order of its messages. */
static bool is_in_order_by_default(const node_spec *spec)
{
    return spec->workers == 1 && !spec->has_retry;
}

static const char *order_word(bool in_order)
{
    return in_order ? "strict" : "any";
}

static bool take_delivery(const json_t *json, node_spec *spec, cx_err *err)
{
    const char *order;

    spec->workers = 1;
    if (!cx_json_get_int(json, "spec", "workers", 1, NODE_WORKERS_MAX, &spec->workers, err) ||
        !cx_json_get_bool(json, "spec", "status_word", &spec->has_status_word, err) ||
        !cx_json_get_int(json, "spec", "max_waits", 0, WAITS_MAX, &spec->waits_max, err) ||
        !take_retry(json, spec, err))
        return false;
    order = order_word(is_in_order_by_default(spec));
    if (!cx_json_get_text(json, "spec", "order", &order, err))
        return false;
    spec->in_order = strcmp(order, order_word(true)) == 0;
    if (!spec->in_order && strcmp(order, order_word(false)) != 0)
        return cx_fail(err, CX_INVALID, "spec: order is %s, not strict or any", order);
    if (spec->in_order && spec->workers > 1)
        return cx_fail(err, CX_INVALID, "spec: order is strict, but %lld workers keep no order",
                       (long long)spec->workers);
    if (spec->has_status_word && spec->protocol != NODE_PROTOCOL_LINES)
        return cx_fail(err, CX_INVALID, "spec: status_word is for protocol lines") ||
               cx_hint(err, "with protocol json an answer has \"later\": true, or "
                            "\"performative\": \"failure\"");
    return true;
}

static json_t *retry_to_json(const node_spec *spec)
{
    char pause[CX_TIME_TEXT_SIZE], pause_max[CX_TIME_TEXT_SIZE];

    return json_pack("{s:s, s:s}", "pause", cx_duration_text(spec->pause_ms, pause), "max_pause",
                     cx_duration_text(spec->pause_max_ms, pause_max));
}

static json_t *env_to_json(const cx_list *env)
{
    json_t *object = json_object();

    for (size_t i = 0; i < env->count; i++) {
        const char *split = strchr(env->items[i], '=');
        CX_AUTO(cx_free) char *name = cx_strndup(env->items[i], (size_t)(split - env->items[i]));

        json_object_set_new(object, name, json_string(split + 1));
    }
    return object;
}

bool node_spec_parse(const json_t *json, const char *id, node_spec **result, cx_err *err)
{
    CX_AUTO(node_spec_free) node_spec *spec = cx_alloc(1, sizeof *spec);

    spec->in_flight_max = 1;
    spec->open_files = 256;
    spec->processes = PROCESSES;
    spec->tmp_bytes = TMP_BYTES;
    spec->message_timeout_ms = 30000;
    spec->attempts_max = 5;
    if (!json_is_object(json))
        return cx_fail(err, CX_INVALID, "spec: not a JSON object");
    if (!cx_json_only_keys(json, "spec", spec_keys, err) || !take_id(json, id, spec, err) ||
        !take_command(json, spec, err) || !take_capabilities(json, spec, err) ||
        !take_priority(json, spec, err) || !take_placement(json, spec, err) ||
        !take_protocol(json, spec, err) || !take_env(json, spec, err) ||
        !take_folders(json, "read", &spec->read, err) ||
        !take_folders(json, "write", &spec->write, err) || !take_limits(json, spec, err) ||
        !take_delivery(json, spec, err) ||
        !cx_json_get_int(json, "spec", "max_attempts", 1, ATTEMPTS_MAX, &spec->attempts_max, err))
        return false;
    *result = CX_TAKE(spec);
    return true;
}

void node_spec_free(node_spec **owner)
{
    node_spec *spec = *owner;

    if (spec == NULL)
        return;
    cx_free(&spec->id);
    cx_list_free(&spec->command);
    cx_list_free(&spec->capabilities);
    cx_list_free(&spec->env);
    cx_list_free(&spec->read);
    cx_list_free(&spec->write);
    cx_free(owner);
}

static void copy_list(const cx_list *from, cx_list *to)
{
    *to = (cx_list){0};
    for (size_t i = 0; i < from->count; i++)
        cx_list_add(to, from->items[i]);
}

node_spec *node_spec_copy(const node_spec *spec)
{
    node_spec *copy = cx_alloc(1, sizeof *copy);

    *copy = *spec;
    copy->id = cx_strdup(spec->id);
    copy_list(&spec->command, &copy->command);
    copy_list(&spec->capabilities, &copy->capabilities);
    copy_list(&spec->env, &copy->env);
    copy_list(&spec->read, &copy->read);
    copy_list(&spec->write, &copy->write);
    return copy;
}

json_t *node_spec_limits(const node_spec *spec)
{
    char timeout[CX_TIME_TEXT_SIZE];

    return json_pack(
        "{s:I, s:I, s:I, s:s, s:I, s:I, s:I, s:I}", "in_flight", (json_int_t)spec->in_flight_max,
        "memory_bytes", (json_int_t)spec->memory_bytes, "open_files", (json_int_t)spec->open_files,
        "message_timeout", cx_duration_text(spec->message_timeout_ms, timeout), "processes",
        (json_int_t)spec->processes, "tmp_bytes", (json_int_t)spec->tmp_bytes, "state_bytes",
        (json_int_t)spec->state_bytes, "cpu_percent", (json_int_t)spec->cpu_percent);
}

static bool has_delivery_keys(const node_spec *spec)
{
    return !is_in_order_by_default(spec) || !spec->in_order || spec->has_status_word ||
           spec->waits_max > 0;
}

json_t *node_spec_to_json(const node_spec *spec)
{
    json_t *limits = node_spec_limits(spec);
    json_t *json;

    if (spec->processes == PROCESSES)
        json_object_del(limits, "processes");
    if (spec->tmp_bytes == TMP_BYTES)
        json_object_del(limits, "tmp_bytes");
    if (spec->state_bytes == 0)
        json_object_del(limits, "state_bytes");
    if (spec->cpu_percent == 0)
        json_object_del(limits, "cpu_percent");
    json =
        json_pack("{s:s, s:o, s:o, s:s, s:s, s:o, s:o, s:I}", "id", spec->id, "command",
                  cx_json_texts(&spec->command), "capabilities", cx_json_texts(&spec->capabilities),
                  "priority", node_priority_word(spec->priority), "placement",
                  node_placement_word(spec->placement), "env", env_to_json(&spec->env), "limits",
                  limits, "max_attempts", (json_int_t)spec->attempts_max);
    if (spec->protocol != NODE_PROTOCOL_JSON)
        json_object_set_new(json, "protocol", json_string(node_protocol_word(spec->protocol)));
    if (spec->read.count > 0)
        json_object_set_new(json, "read", cx_json_texts(&spec->read));
    if (spec->write.count > 0)
        json_object_set_new(json, "write", cx_json_texts(&spec->write));
    if (has_delivery_keys(spec))
        node_spec_add_delivery(spec, json);
    return json;
}

int64_t node_spec_pause_ms(const node_spec *spec, int64_t attempts)
{
    int64_t pause_ms = spec->pause_ms;

    while (attempts-- > 1 && pause_ms < spec->pause_max_ms)
        pause_ms *= 2;
    return pause_ms < spec->pause_max_ms ? pause_ms : spec->pause_max_ms;
}

int64_t node_spread_pause_ms(int64_t pause_ms, uint16_t random)
{
    return pause_ms + pause_ms / 5 * random / UINT16_MAX;
}

void node_spec_add_delivery(const node_spec *spec, json_t *json)
{
    json_object_update_new(
        json, json_pack("{s:I, s:s, s:b, s:o}", "workers", (json_int_t)spec->workers, "order",
                        order_word(spec->in_order), "status_word", spec->has_status_word, "retry",
                        spec->has_retry ? retry_to_json(spec) : json_null()));
    if (spec->waits_max > 0)
        json_object_set_new(json, "max_waits", json_integer(spec->waits_max));
}

bool node_spec_equal(const node_spec *a, const node_spec *b)
{
    CX_AUTO(cx_json_free) json_t *left = node_spec_to_json(a);
    CX_AUTO(cx_json_free) json_t *right = node_spec_to_json(b);

    return json_equal(left, right) == 1;
}

const char *node_priority_word(node_priority priority)
{
    switch (priority) {
    case NODE_LOW: return "low";
    case NODE_NORMAL: return "normal";
    case NODE_CRITICAL: return "critical";
    }
    return NULL;
}

const char *node_placement_word(node_placement placement)
{
    switch (placement) {
    case NODE_PINNED: return "pinned";
    case NODE_ANY: return "any";
    }
    return NULL;
}

const char *node_protocol_word(node_protocol protocol)
{
    switch (protocol) {
    case NODE_PROTOCOL_JSON: return "json";
    case NODE_PROTOCOL_LINES: return "lines";
    }
    return NULL;
}

json_t *node_protocols(void)
{
    json_t *words = json_array();

    for (int i = 0; node_protocol_word((node_protocol)i) != NULL; i++)
        json_array_append_new(words, json_string(node_protocol_word((node_protocol)i)));
    return words;
}
