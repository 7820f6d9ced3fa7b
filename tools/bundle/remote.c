/* The collectors `state`, `metrics` and `traces`: they ask the API of every node and put the answers
 * into the bundle, below nodes/NAME/. collect.c runs them.
 *
 * A collector sends all its questions at once. A node that answers none of them is not asked by the
 * later collectors. To collect more, add a line to a table of endpoints.
 *
 * Security rule: the content and the reply of a message never go into a bundle. */
#include <string.h>

#include "base/time.h"
#include "bundle.h"

typedef struct endpoint {
    const char *file; /* in the node's folder of the bundle; NULL ends a table */
    const char *path; /* in the node's API */
} endpoint;

enum { NAME_SIZE = 128 };

/* Adds a node's answers to the bundle. There is one answer for each endpoint; it may have failed. */
typedef bool add_answers(bundle_source *source, bundle_collector *collector, const char *node,
                         const endpoint *endpoints, cx_api_answer *answers, cx_err *err);

static int64_t left_ms(const bundle_collector *collector)
{
    int64_t left = collector->deadline_ms - cx_now_ms();

    return left > 1 ? left : 1;
}

/* The node's name, made safe as the name of a folder. */
static const char *folder_of(const cx_api_node *node, char name[NAME_SIZE])
{
    const char *from = cx_api_node_name(node);
    size_t size = 0;

    for (; *from != '\0' && size + 1 < NAME_SIZE; from++)
        name[size++] = *from == '/' || *from == ':' ? '_' : *from;
    name[size] = '\0';
    return name[0] == '.' ? "_" : name;
}

static void report_node_error(bundle_collector *collector, const cx_api_node *node,
                              const cx_err *error)
{
    json_array_append_new(collector->errors, cx_api_failure(node, error));
}

/* Reports the questions that failed. An HTTP error counts as an answer: the node is reachable.
 * Returns false when the node answered nothing; then only one error is reported. */
static bool report_errors(bundle_collector *collector, const cx_api_node *node,
                          const endpoint *endpoints, size_t count, const cx_api_answer *answers,
                          const cx_err *errors)
{
    size_t silent = 0;

    for (size_t i = 0; i < count; i++)
        silent += answers[i].status == 0;
    for (size_t i = silent == count ? count - 1 : 0; i < count; i++) {
        cx_err error = errors[i];
        json_t *document = NULL;

        if (answers[i].status != 0 && answers[i].status < 400)
            continue;
        if (answers[i].status != 0 && !cx_api_answer_json(&answers[i], &document, &error))
            cx_wrap(&error, "%s", endpoints[i].path);
        report_node_error(collector, node, &error);
    }
    return silent < count;
}

static bool ask_nodes(bundle_source *source, bundle_collector *collector, const endpoint *endpoints,
                      size_t count, add_answers *add, cx_err *err)
{
    size_t total = source->nodes.count * count;
    CX_AUTO(cx_free) cx_api_question *questions = cx_alloc(total + 1, sizeof *questions);
    CX_AUTO(cx_free) cx_api_answer *answers = cx_alloc(total + 1, sizeof *answers);
    CX_AUTO(cx_free) cx_err *errors = cx_alloc(total + 1, sizeof *errors);
    size_t asked = 0, at = 0;
    bool is_ok;

    if (source->api == NULL) {
        bundle_failed(collector, "the node API", &source->api_error);
        return true;
    }
    for (size_t i = 0; i < source->nodes.count; i++)
        for (size_t each = 0; each < count && !source->silent[i]; each++)
            questions[asked++] = (cx_api_question){&source->nodes.items[i], endpoints[each].path};
    is_ok = cx_api_ask_all(source->api, questions, asked, left_ms(collector), answers, errors, err);
    for (size_t i = 0; i < source->nodes.count && is_ok; i++) {
        const cx_api_node *node = &source->nodes.items[i];
        char name[NAME_SIZE];

        if (source->silent[i]) {
            cx_err skipped;

            cx_fail(&skipped, CX_UNAVAILABLE,
                    "%s: not asked, because it did not answer the previous collector",
                    cx_api_node_name(node));
            report_node_error(collector, node, &skipped);
            continue;
        }
        source->silent[i] =
            !report_errors(collector, node, endpoints, count, &answers[at], &errors[at]);
        is_ok = source->silent[i] ||
                add(source, collector, folder_of(node, name), endpoints, &answers[at], err);
        at += count;
    }
    for (size_t i = 0; i < asked; i++)
        cx_api_answer_free(&answers[i]);
    return is_ok;
}

static bool is_success(const cx_api_answer *answer)
{
    return answer->status != 0 && answer->status < 400;
}

/* Adds each answer as a file. JSON is indented for people. */
static bool add_files(bundle_source *source, bundle_collector *collector, const char *node,
                      const endpoint *endpoints, cx_api_answer *answers, cx_err *err)
{
    (void)source;
    for (size_t i = 0; endpoints[i].file != NULL; i++) {
        CX_AUTO(cx_free) char *path = cx_format("nodes/%s/%s", node, endpoints[i].file);
        CX_AUTO(cx_json_free) json_t *document = NULL;
        cx_err ignored;

        if (!is_success(&answers[i]))
            continue;
        if (strstr(endpoints[i].file, ".json") != NULL &&
            cx_api_answer_json(&answers[i], &document, &ignored)) {
            if (!bundle_add_json(collector, path, document, err))
                return false;
        } else if (!bundle_add(collector, path, cx_buffer_bytes(&answers[i].body), 0, err)) {
            return false;
        }
    }
    return true;
}

bool bundle_collect_state(bundle_source *source, bundle_collector *collector, cx_err *err)
{
    static const endpoint endpoints[] = {
        {"state.json", "/api/v1/debug/state"},
        {"queues.json", "/api/v1/queues"},
        {"messages.json", "/api/v1/messages/stats"},
        {"drain.json", "/api/v1/node/drain"},
        {"leases.json", "/api/v1/leases"},
        {"cluster.json", "/api/v1/cluster"},
        {NULL, NULL},
    };

    if (source->members_error.code != CX_OK)
        bundle_failed(collector, "--all", &source->members_error);
    return ask_nodes(source, collector, endpoints, CX_COUNT(endpoints) - 1, add_files, err);
}

bool bundle_collect_metrics(bundle_source *source, bundle_collector *collector, cx_err *err)
{
    static const endpoint endpoints[] = {
        {"metrics.txt", "/metrics"},
        {"node.json", "/api/v1/node"},
        {NULL, NULL},
    };

    return ask_nodes(source, collector, endpoints, CX_COUNT(endpoints) - 1, add_files, err);
}

/* ---- traces */

/* Whether the message is unfinished, or was accepted in the period that the bundle covers. */
static bool is_wanted(const json_t *message, int64_t since_ms)
{
    const char *state = cx_json_text_or_empty(message, "state");
    cx_err ignored;
    int64_t ms = 0;

    if (strcmp(state, "queued") == 0 || strcmp(state, "in_flight") == 0 ||
        strcmp(state, "delayed") == 0)
        return true;
    return !cx_time_parse(cx_json_text_or_empty(message, "accepted_at"), &ms, &ignored) ||
           ms >= since_ms;
}

/* Whether the node withheld this field, because the caller may not see it. */
static bool is_hidden(const json_t *message, const char *key)
{
    const json_t *hidden = json_object_get(message, "hidden");

    for (size_t i = 0; i < json_array_size(hidden); i++) {
        const char *name = json_string_value(json_array_get(hidden, i));

        if (name != NULL && strcmp(name, key) == 0)
            return true;
    }
    return false;
}

/* Replaces a field by its size, or by null if the node withheld the field. */
static void replace_by_size(json_t *message, const char *key, const char *size_key)
{
    const json_t *value = json_object_get(message, key);
    CX_AUTO(cx_free)
    char *text = value == NULL ? NULL : cx_json_line(value);

    if (text == NULL)
        return;
    json_object_set_new(message, size_key,
                        is_hidden(message, key) || json_object_get(message, "omitted") != NULL
                            ? json_null()
                            : json_integer((json_int_t)strlen(text)));
    json_object_del(message, key);
}

/* Merges the lists into one traces.json, each message once. The endpoints' `file` is not used. */
static bool add_traces(bundle_source *source, bundle_collector *collector, const char *node,
                       const endpoint *endpoints, cx_api_answer *answers, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *by_id = json_object();
    CX_AUTO(cx_json_free) json_t *list = json_array();
    CX_AUTO(cx_json_free) json_t *document = NULL;
    CX_AUTO(cx_free) char *path = cx_format("nodes/%s/traces.json", node);
    const char *id;
    json_t *message;
    size_t at;

    for (size_t i = 0; endpoints[i].file != NULL; i++) {
        CX_AUTO(cx_json_free) json_t *answer = NULL;
        cx_err ignored;

        if (!is_success(&answers[i]) || !cx_api_answer_json(&answers[i], &answer, &ignored))
            continue;
        json_array_foreach (json_object_get(answer, "messages"), at, message) {
            id = cx_json_text_or_empty(message, "message_id");
            if (id[0] != '\0' && is_wanted(message, source->since_wall_ms))
                json_object_set(by_id, id, message);
        }
    }
    json_object_foreach (by_id, id, message) {
        replace_by_size(message, "content", "content_bytes");
        replace_by_size(message, "reply", "reply_bytes");
        json_array_append(list, message);
    }
    document = json_pack("{s:o, s:O, s:I}", "node_id", cx_json_text(node), "messages", list,
                         "count", (json_int_t)json_array_size(list));
    return bundle_add_json(collector, path, document, err);
}

bool bundle_collect_traces(bundle_source *source, bundle_collector *collector, cx_err *err)
{
    static const endpoint endpoints[] = {
        {"traces", "/api/v1/messages?state=failed&limit=200"},
        {"traces", "/api/v1/messages?state=in_flight&limit=200"},
        {"traces", "/api/v1/messages?state=queued&limit=200"},
        {"traces", "/api/v1/messages?state=delayed&limit=200"},
        {"traces", "/api/v1/messages?limit=200"},
        {NULL, NULL},
    };

    return ask_nodes(source, collector, endpoints, CX_COUNT(endpoints) - 1, add_traces, err);
}
