/* remove: stop agents and forget them. */
#include <string.h>

#include "agents.h"
#include "base/text.h"

struct remove_options {
    cx_target target;
    bool force;
};

static const cx_option options[] = {
    CX_TARGET_OPTIONS(struct remove_options, target),
    {"force", CX_FLAG(struct remove_options, force), NULL, NULL,
     "remove the agent even if messages are queued or delayed, and drop them"},
    {0},
};

/* DELETE, or with --dry-run a look whether it is there. An absent one is no failure. */
static bool remove_one(cx_run *run, cx_api_scope *scope, const cx_api_node *node, const char *id,
                       bool force, bool *changed, cx_err *err)
{
    CX_AUTO(cx_free)
    char *path = cx_format("/api/v1/agents/%s%s", id, force && !run->dry_run ? "?force=1" : "");
    CX_AUTO(cx_json_free) json_t *answer = NULL;
    const cx_api_change api_change = {.agent = run->dry_run ? NULL : id, .kind = CX_API_REMOVE};
    json_int_t waiting;
    bool answered =
        cx_api_change_agent(scope->api, node, &api_change, run->dry_run ? "GET" : "DELETE", path,
                            scope->timeout_ms, &answer, err);

    *changed = run->dry_run && answered;
    if (!answered)
        return err->code == CX_NOT_FOUND;
    waiting = cx_api_count(answer, "queued") + cx_api_count(answer, "in_flight") +
              cx_api_count(answer, "delayed");
    if (run->dry_run && !force && waiting > 0)
        return cx_fail(err, CX_BUSY, "%s has %lld waiting messages", id, (long long)waiting);
    return cx_json_get_bool(answer, "answer", "changed", changed, err);
}

static bool remove_agents(cx_run *run, const void *parsed, cx_err *err)
{
    const struct remove_options *option = parsed;
    CX_AUTO(cx_api_scope_close) cx_api_scope scope = {0};
    CX_AUTO(agents_change_free) agents_change change = {0};

    for (size_t i = 0; i < run->arg_count; i++)
        if (!cx_check_id("agent", run->args[i], err))
            return false;
    if (!cx_api_scope_open(run, &option->target, &scope, err))
        return false;
    for (size_t i = 0; i < run->arg_count; i++) {
        for (size_t j = 0; j < scope.nodes.count; j++) {
            bool changed = false;
            cx_err error = {0};

            if (!remove_one(run, &scope, &scope.nodes.items[j], run->args[i], option->force,
                            &changed, &error))
                agents_change_fail(&change, &scope.nodes.items[j], run->args[i], &error);
            else
                agents_change_add(&change, &scope.nodes.items[j], run->args[i], NULL, changed);
        }
    }
    if (change.first.code == CX_BUSY && change.first.hint[0] == '\0')
        cx_hint(&change.first, "wait with caxton queue drain --agent (not for delayed ones), or "
                               "drop them with --force");
    return agents_change_emit(run, &change, err);
}

const cx_command agents_remove = {
    .name = "remove",
    .arguments = "ID…|-",
    .arguments_min = 1,
    .ids = {.kind = "agent", .mode = CX_IDS_ALL},
    .summary = "stop agents and forget them",
    .description =
        "Refused while messages are queued or delayed for the agent (exit status 75), unless "
        "--force drops them: they are kept as failed. Removing an absent agent changes nothing.",
    .options = options,
    .options_size = sizeof(struct remove_options),
    .changes = true,
    .run = remove_agents,
};
