/* status: what a node is doing: state, agents, messages, system, certificate. */
#include "command/ask.h"
#include "commands.h"

static bool status_of_all(cx_run *run, const cx_api_scope *scope, cx_err *err)
{
    const cx_api_nodes *nodes = &scope->nodes;
    CX_AUTO(cx_json_free) json_t *list = json_array();
    CX_AUTO(cx_json_free) json_t *result = NULL;
    CX_AUTO(cx_free) json_t **answers = cx_alloc(nodes->count, sizeof *answers);
    CX_AUTO(cx_free) cx_err *errors = cx_alloc(nodes->count, sizeof *errors);

    if (!cx_api_call_all(scope->api, nodes, "GET", "/api/v1/node", NULL, scope->timeout_ms, answers,
                         errors, err))
        return false;
    for (size_t i = 0; i < nodes->count; i++) {
        json_t *item = answers[i];

        if (item == NULL) {
            item = cx_err_to_json(&errors[i]);
            json_object_set_new(item, "node_id", cx_json_text(cx_api_node_name(&nodes->items[i])));
            run->answer_no = true;
        }
        json_array_append_new(list, item);
    }
    result = json_pack("{s:O, s:I}", "nodes", list, "count", (json_int_t)nodes->count);
    return cx_emit(run, result, err);
}

static bool run_status(cx_run *run, const void *parsed, cx_err *err)
{
    const cx_target *target = parsed;
    CX_AUTO(cx_api_scope_close) cx_api_scope scope = {0};

    if (!target->all && run->arg_count == 0 && run->nodes == NULL)
        return cx_ask_one(run, target, "/api/v1/node", NULL, err);
    return cx_api_scope_open(run, target, &scope, err) && status_of_all(run, &scope, err);
}

const cx_command node_status = {
    .name = "status",
    .arguments = "[NODE|-]",
    .arguments_max = 1,
    .ids = {.kind = "node", .mode = CX_IDS_NODES, .needs_input = true},
    .summary = "what a node is doing: state, agents, messages, system, certificate",
    .description = "With --all, NODE or `-`: {\"nodes\":[…],\"count\":n}; a node that "
                   "can't be reached is listed with its error, and the exit status is 1.",
    .options = cx_target_options,
    .options_size = sizeof(cx_target),
    .run = run_status,
};
