/* messages list: messages by state, conversation or agent. */
#include <inttypes.h>

#include "base/text.h"
#include "queue.h"

struct list_options {
    cx_target target;
    const char *state;
    const char *conversation;
    const char *agent;
    int64_t limit;
};

static const cx_option options[] = {
    CX_TARGET_OPTIONS(struct list_options, target),
    {"state", CX_CHOICE(struct list_options, state),
     "delayed|queued|in_flight|done|failed|cancelled", NULL, "only messages in this state"},
    {"conversation", CX_TEXT(struct list_options, conversation), "CONVERSATION", NULL,
     "only messages of this conversation"},
    {"agent", CX_TEXT(struct list_options, agent), "AGENT", NULL, "only messages for this agent"},
    {"limit", CX_INT(struct list_options, limit), "N", "100",
     "at most this many messages from each node"},
    {0},
};

/* For people: content and hops don't fit a line. */
static void shorten_messages(json_t *messages)
{
    static const char *const long_ones[] = {"content", "reply", "hops", "omitted"};
    size_t at;
    json_t *message;

    json_array_foreach (messages, at, message)
        for (size_t i = 0; i < CX_COUNT(long_ones); i++)
            json_object_del(message, long_ones[i]);
}

/* A node leaves large contents out of a long list. A message that can't be fetched keeps its field "omitted". */
static void fetch_omitted(const cx_run *run, const cx_api_scope *scope, const cx_api_node *node,
                          const json_t *messages)
{
    size_t at;
    json_t *message;

    json_array_foreach (messages, at, message) {
        const char *id = cx_json_text_or_empty(message, "message_id");
        CX_AUTO(cx_free) char *path = cx_format("/api/v1/messages/%s", id);
        CX_AUTO(cx_json_free) json_t *full_message = NULL;
        cx_err err;

        if (json_object_get(message, "omitted") == NULL)
            continue;
        if (!cx_api_check_message_id(id, &err) ||
            !cx_api_call(scope->api, node, "GET", path, NULL, scope->timeout_ms, &full_message,
                         &err)) {
            cx_remark(run, "the content of %s is omitted: %s", id, err.message);
            if (err.code != CX_NOT_FOUND)
                return;
            continue;
        }
        json_object_del(message, "omitted");
        json_object_set(message, "content", json_object_get(full_message, "content"));
        json_object_set(message, "reply", json_object_get(full_message, "reply"));
        json_object_set(message, "hidden", json_object_get(full_message, "hidden"));
    }
}

static json_t *view(const cx_run *run, const void *options_given, const cx_api_scope *scope,
                    const cx_gathered *gathered)
{
    json_t *messages;

    (void)options_given;
    cx_api_keep_connections(scope->api);
    for (size_t i = 0; i < gathered->count && !run->table; i++)
        fetch_omitted(run, scope, &scope->nodes.items[i],
                      json_object_get(gathered->answers[i], "messages"));
    messages = cx_gathered_list(gathered, &scope->nodes, "messages");
    if (run->table)
        shorten_messages(messages);
    return json_pack("{s:o, s:I}", "messages", messages, "count",
                     (json_int_t)json_array_size(messages));
}

static bool list_messages(cx_run *run, const void *parsed, cx_err *err)
{
    const struct list_options *option = parsed;
    CX_AUTO(cx_buffer_free) cx_buffer path = {0};

    if ((option->conversation != NULL && !cx_api_check_message_id(option->conversation, err)) ||
        (option->agent != NULL && !cx_check_id("agent", option->agent, err)))
        return false;
    cx_buffer_addf(&path, "/api/v1/messages?limit=%" PRId64, option->limit);
    if (option->state != NULL)
        cx_buffer_addf(&path, "&state=%s", option->state);
    if (option->conversation != NULL)
        cx_buffer_addf(&path, "&conversation=%s", option->conversation);
    if (option->agent != NULL)
        cx_buffer_addf(&path, "&agent=%s", option->agent);
    return cx_ask_all(run, &option->target, (const char *)path.data, view, NULL, err);
}

const cx_command queue_messages_list = {
    .name = "messages list",
    .arguments = "[NODE|-]",
    .arguments_max = 1,
    .ids = {.kind = "node", .mode = CX_IDS_NODES},
    .summary = "messages by state, conversation or agent",
    .options = options,
    .options_size = sizeof(struct list_options),
    .run = list_messages,
};
