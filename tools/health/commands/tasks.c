/* tasks: what each maintenance task has last found on each host. */
#include "commands.h"
#include "health/collect/task_results.h"

/* Without names, every member counts that should be there, so that a dead host is not passed over. */
static bool find_nodes(const cx_run *run, cx_api *api, cx_api_nodes *nodes, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *cluster = NULL;

    if (run->nodes != NULL)
        return cx_api_targets(api, &(cx_target){0}, run->nodes, nodes, err);
    if (run->arg_count > 0)
        return cx_api_named(api, run->args, run->arg_count, nodes, err);
    if (!health_ask_cluster(api, cx_timeout_or(run, CX_API_TIMEOUT_MS), &cluster, err))
        return false;
    health_members(cluster, nodes);
    return nodes->count > 0 || cx_fail(err, CX_UNAVAILABLE, "no member has a node API");
}

static bool list_tasks(cx_run *run, const void *parsed, cx_err *err)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_api_close) cx_api *api = NULL;
    CX_AUTO(cx_api_nodes_free) cx_api_nodes nodes = {0};
    CX_AUTO(cx_json_free) json_t *document = NULL;

    (void)parsed;
    if (!cx_api_start(run->config_path, &config, &api, err) || !find_nodes(run, api, &nodes, err) ||
        !health_ask_tasks(api, &nodes, cx_timeout_or(run, CX_API_TIMEOUT_MS), &document, err))
        return false;
    run->answer_no = json_object_get(document, "errors") != NULL ||
                     cx_json_find(json_object_get(document, "tasks"), "status", "failed") != NULL;
    return cx_emit(run, document, err);
}

const cx_command health_tasks = {
    .name = "tasks",
    .arguments = "[NODE…|-]",
    .ids = {.kind = "node", .mode = CX_IDS_NODES, .needs_input = true},
    .summary = "what each maintenance task has last found on each host",
    .description =
        "Asks all hosts, or those that you name. A task is listed once it has run on a host, with "
        "its first 100 findings; `report` names the file there that has all of them. A viewer does "
        "not see what the findings say. Exit status 1: a task has failed, or a node does not "
        "answer. A warning does not change the exit status.",
    .run = list_tasks,
};
