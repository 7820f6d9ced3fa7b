/* messages cancel: take back messages that wait, and give up failed ones. */
#include <string.h>

#include "base/text.h"
#include "queue.h"

enum { FAILED_MAX = 1000 };

struct cancel_options {
    cx_target target;
    bool failed;
    const char *agent;
};

static const cx_option options[] = {
    CX_TARGET_OPTIONS(struct cancel_options, target),
    {"failed", CX_FLAG(struct cancel_options, failed), NULL, NULL,
     "all that failed (1000 at most on each node)"},
    {"agent", CX_TEXT(struct cancel_options, agent), "AGENT", NULL,
     "with --failed: only those for this agent"},
    {0},
};

typedef struct cancelling {
    cx_run *run;
    const cx_target *target;
    cx_api_scope scope;
    json_t *messages, *errors;
    cx_err first;
    bool changed;
} cancelling;

static void cancelling_free(cancelling *work)
{
    cx_api_scope_close(&work->scope);
    cx_json_free(&work->messages);
    cx_json_free(&work->errors);
}

static void add_error(cancelling *work, const cx_api_node *node, const char *id,
                      const cx_err *error)
{
    json_t *failure = cx_api_failure(node, error);

    if (work->first.code == CX_OK)
        work->first = *error;
    if (id != NULL)
        json_object_set_new(failure, "message_id", cx_json_text(id));
    json_array_append_new(work->errors, failure);
    work->run->answer_no = true;
}

/* False: the node does not have the message. */
static bool cancel_on(cancelling *work, const cx_api_node *node, const char *id)
{
    CX_AUTO(cx_free)
    char *path =
        cx_format("/api/v1/messages/%s/cancel%s", id, work->run->dry_run ? "?dry_run=1" : "");
    CX_AUTO(cx_json_free) json_t *answer = NULL;
    const char *state;
    bool changed;
    cx_err error;

    if (!cx_api_call(work->scope.api, node, "POST", path, NULL, work->scope.timeout_ms, &answer,
                     &error)) {
        if (error.code != CX_NOT_FOUND)
            add_error(work, node, id, &error);
        return error.code != CX_NOT_FOUND;
    }
    state = cx_json_text_or_empty(answer, "state");
    changed = json_is_true(json_object_get(answer, "changed"));
    json_array_append_new(
        work->messages, json_pack("{s:o, s:o, s:b, s:s}", "message_id", cx_json_text(id), "node_id",
                                  cx_json_text(node->node_id), "changed", changed, "state", state));
    work->changed |= changed;
    if (strcmp(state, "cancelled") != 0) {
        cx_remark(work->run, "%s can't be cancelled: it is %s", id,
                  strcmp(state, "done") == 0        ? "done"
                  : strcmp(state, "in_flight") == 0 ? "in flight"
                                                    : "on its way to another node; try again");
        work->run->answer_no = true;
    }
    return true;
}

/* Reading is allowed on more nodes than cancelling is, so only those that have it are asked to. */
static void cancel_by_id(cancelling *work, const char *id)
{
    const cx_api_nodes *nodes = &work->scope.nodes;
    CX_AUTO(cx_gathered_free) cx_gathered gathered = {0};
    size_t at;
    bool is_found = false;
    cx_err error;

    if (queue_find_message(&work->scope, work->target, id, &gathered, &at, &error)) {
        for (size_t i = 0; i < gathered.count; i++)
            if (gathered.answers[i] != NULL)
                is_found |= cancel_on(work, &nodes->items[i], id);
        cx_fail(&error, CX_NOT_FOUND, "no message %s", id);
    }
    if (!is_found)
        add_error(work, &nodes->items[at], id, &error);
}

static bool cancel_failed(cancelling *work, const char *agent, cx_err *err)
{
    const cx_api_nodes *nodes = &work->scope.nodes;
    CX_AUTO(cx_gathered_free) cx_gathered gathered = {0};
    CX_AUTO(cx_free)
    char *path = cx_format("/api/v1/messages?state=failed&limit=%d%s%s", FAILED_MAX,
                           agent != NULL ? "&agent=" : "", agent != NULL ? agent : "");

    if (!cx_api_gather(work->scope.api, nodes, path, work->scope.timeout_ms, &gathered, err))
        return false;
    for (size_t i = 0; i < gathered.count; i++) {
        size_t at;
        json_t *message;

        if (gathered.answers[i] == NULL)
            add_error(work, &nodes->items[i], NULL, &gathered.errors[i]);
        json_array_foreach (json_object_get(gathered.answers[i], "messages"), at, message) {
            const char *id = cx_json_text_or_empty(message, "message_id");

            if (!cx_api_check_message_id(id, err))
                return false;
            if (!cancel_on(work, &nodes->items[i], id))
                cancel_by_id(work, id);
        }
    }
    return true;
}

/* --failed gives up only what `messages list` shows with the same options. */
static bool open_scope(cancelling *work, const struct cancel_options *option, cx_err *err)
{
    cx_err why;

    if (!cx_api_scope_open(work->run, &option->target, &work->scope, err))
        return false;
    if (!option->failed && !queue_widen_scope(&option->target, &work->scope, &why))
        cx_remark(work->run, "only this node is asked: %s", why.message);
    return true;
}

static bool cancel_messages(cx_run *run, const void *parsed, cx_err *err)
{
    const struct cancel_options *option = parsed;
    CX_AUTO(cancelling_free)
    cancelling work = {
        .run = run, .target = &option->target, .messages = json_array(), .errors = json_array()};
    CX_AUTO(cx_json_free) json_t *document = NULL;

    if (option->failed == (run->arg_count > 0))
        return cx_fail(err, CX_USAGE, "name the messages, or say --failed");
    if (option->agent != NULL && (!option->failed || !cx_check_id("agent", option->agent, err)))
        return cx_fail(err, CX_USAGE, "--agent ID goes with --failed");
    for (size_t i = 0; i < run->arg_count; i++)
        if (!cx_api_check_message_id(run->args[i], err))
            return false;
    if (!open_scope(&work, option, err))
        return false;
    if (run->arg_count > 0)
        queue_choose_node(&option->target, &work.scope, run->args[0]);
    cx_api_keep_connections(work.scope.api);
    if (option->failed && !cancel_failed(&work, option->agent, err))
        return false;
    for (size_t i = 0; i < run->arg_count; i++)
        cancel_by_id(&work, run->args[i]);
    if (json_array_size(work.messages) == 0 && work.first.code != CX_OK) {
        *err = work.first;
        return false;
    }
    if (json_array_size(work.messages) == 0)
        queue_remark_none_here(run, &option->target, "failed message", option->agent);
    document = json_pack("{s:b, s:O, s:I}", "changed", work.changed, "messages", work.messages,
                         "count", (json_int_t)json_array_size(work.messages));
    if (json_array_size(work.errors) > 0)
        json_object_set(document, "errors", work.errors);
    return cx_emit(run, document, err);
}

const cx_command queue_messages_cancel = {
    .name = "messages cancel",
    .arguments = "[ID…|-]",
    .ids = {.kind = "message", .mode = CX_IDS_ALL},
    .summary = "take back messages that wait, or give up failed ones",
    .description =
        "A delayed, queued or failed message becomes `cancelled`: no agent gets it, and it is kept "
        "as long as a done one. Its id can be used again. Without --node an id is looked for on "
        "every alive member, and "
        "--failed takes those of this node. Exit status 1: a message is in flight or done, so it "
        "could not be cancelled.",
    .options = options,
    .options_size = sizeof(struct cancel_options),
    .changes = true,
    .run = cancel_messages,
};
