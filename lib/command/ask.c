#include "command/ask.h"

#include <string.h>

struct targeted {
    cx_target target;
};

const cx_option cx_target_options[] = {
    CX_TARGET_OPTIONS(struct targeted, target),
    {0},
};

bool cx_api_scope_open(const cx_run *run, const cx_target *target, cx_api_scope *scope, cx_err *err)
{
    cx_target chosen = *target;

    if (run->command->ids.mode == CX_IDS_NODES && run->arg_count > 0) {
        if (target->node != NULL && strcmp(target->node, run->args[0]) != 0)
            return cx_fail(err, CX_USAGE, "NODE and --node exclude each other");
        chosen.node = run->args[0];
    }
    scope->timeout_ms = cx_timeout_or(run, CX_API_TIMEOUT_MS);
    return cx_api_start(run->config_path, &scope->config, &scope->api, err) &&
           cx_api_targets(scope->api, &chosen, run->nodes, &scope->nodes, err);
}

void cx_api_scope_close(cx_api_scope *scope)
{
    cx_api_nodes_free(&scope->nodes);
    cx_api_close(&scope->api);
    cx_config_free(&scope->config);
}

bool cx_ask_all(cx_run *run, const cx_target *target, const char *path, cx_ask_view *view,
                const void *options, cx_err *err)
{
    CX_AUTO(cx_api_scope_close) cx_api_scope scope = {0};
    CX_AUTO(cx_gathered_free) cx_gathered gathered = {0};
    CX_AUTO(cx_json_free) json_t *document = NULL;

    if (!cx_api_scope_open(run, target, &scope, err) ||
        !cx_api_gather(scope.api, &scope.nodes, path, scope.timeout_ms, &gathered, err))
        return false;
    document = view(run, options, &scope, &gathered);
    run->answer_no = !cx_gathered_report(&gathered, &scope.nodes, document);
    return cx_emit(run, document, err);
}

bool cx_ask_one(cx_run *run, const cx_target *target, const char *path, const char *hint,
                cx_err *err)
{
    CX_AUTO(cx_api_scope_close) cx_api_scope scope = {0};
    CX_AUTO(cx_gathered_free) cx_gathered gathered = {0};
    size_t at = 0;

    if (!cx_api_scope_open(run, target, &scope, err))
        return false;
    if (!cx_api_gather(scope.api, &scope.nodes, path, scope.timeout_ms, &gathered, err)) {
        if (hint != NULL && err->code == CX_NOT_FOUND && !target->all)
            cx_hint(err, "%s", hint);
        return false;
    }
    while (gathered.answers[at] == NULL) /* at least one has answered */
        at++;
    if (json_object_get(gathered.answers[at], "node_id") == NULL)
        json_object_set_new(gathered.answers[at], "node_id",
                            cx_json_text(scope.nodes.items[at].node_id));
    return cx_emit(run, gathered.answers[at], err);
}
