/* remove: an owner takes a run out of the cluster's memory. */
#include "base/time.h"
#include "commands.h"
#include "runs/client.h"

static bool send_removal(const cx_run *run, cx_api *api, const json_t *record, cx_err *err)
{
    CX_AUTO(cx_free) char *by = cx_runs_caller();
    CX_AUTO(cx_json_free) json_t *removal = cx_run_new_removal(record, by, cx_wall_ms());
    cx_runs_reach reach;

    if (!cx_runs_save(api, removal, cx_timeout_for(run, CX_RUNS_CALL_MS), &reach, err))
        return false;
    return reach.is_majority ||
           cx_fail(err, CX_NO_MAJORITY, "only %zu of the nodes have removed the run",
                   reach.nodes) ||
           cx_hint(err, "try again when more hosts answer");
}

static bool remove_run(cx_run *run, const void *parsed, cx_err *err)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_api_close) cx_api *api = NULL;
    CX_AUTO(cx_json_free) json_t *record = NULL, *document = NULL;
    cx_identity caller;

    (void)parsed;
    if (!cx_api_start(run->config_path, &config, &api, err) ||
        !cx_api_identity(api, &caller, err) || !cx_identity_need_owner(&caller, err) ||
        !cx_runs_get_any(api, run->args[0], cx_timeout_for(run, CX_RUNS_CALL_MS), &record, err) ||
        (!run->dry_run && !send_removal(run, api, record, err)))
        return false;
    document = json_pack("{s:b, s:s}", "changed", !cx_run_is_removed(record), "id", run->args[0]);
    return cx_emit(run, document, err);
}

const cx_command runs_remove = {
    .name = "remove",
    .arguments = "RUN_ID|-",
    .arguments_min = 1,
    .arguments_max = 1,
    .ids = {.kind = "run", .mode = CX_IDS_EACH},
    .summary = "remove a run from all nodes; only an owner may",
    .description = "For a run that is false, has a wrong date, or has a secret in its output. The "
                   "run before it counts again. A planned time that has passed does not start "
                   "again, and a command that is running goes on.",
    .changes = true,
    .run = remove_run,
};
