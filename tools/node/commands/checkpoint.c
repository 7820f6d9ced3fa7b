/* checkpoint: move the databases' write-ahead logs into their files. */
#include "command/ask.h"
#include "commands.h"

enum { CHECKPOINT_MS = 60000 };

struct checkpoint_options {
    cx_target target;
};

static const cx_option options[] = {
    {"node", CX_TEXT(struct checkpoint_options, target.node), "NODE_ID|ADDR", NULL,
     "checkpoint this node"},
    {0},
};

static bool run_checkpoint(cx_run *run, const void *parsed, cx_err *err)
{
    const struct checkpoint_options *option = parsed;
    const char *path =
        run->dry_run ? "/api/v1/node/checkpoint?dry_run=1" : "/api/v1/node/checkpoint";
    CX_AUTO(cx_api_scope_close) cx_api_scope scope = {0};
    CX_AUTO(cx_json_free) json_t *result = NULL;

    return cx_api_scope_open(run, &option->target, &scope, err) &&
           cx_api_call(scope.api, &scope.nodes.items[0], "POST", path, NULL,
                       cx_timeout_or(run, CHECKPOINT_MS), &result, err) &&
           cx_emit(run, result, err);
}

const cx_command node_checkpoint = {
    .name = "checkpoint",
    .summary = "move the databases' write-ahead logs into their files",
    .description = "Afterwards registry.db and queues.db are complete without their logs, ready "
                   "for a copy or an upgrade. The node goes on meanwhile.",
    .options = options,
    .options_size = sizeof(struct checkpoint_options),
    .changes = true,
    .run = run_checkpoint,
};
