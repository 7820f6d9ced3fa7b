/* list: agents with their state, load and latency. */
#include "agents.h"

struct list_options {
    cx_target target;
    const char *state;
    const char *priority;
};

static const cx_option options[] = {
    CX_TARGET_OPTIONS(struct list_options, target),
    {"state", CX_CHOICE(struct list_options, state), "running|suspended|starting|failed|stopped",
     NULL, "only agents in this state"},
    {"priority", CX_CHOICE(struct list_options, priority), "low|normal|critical", NULL,
     "only agents of this priority"},
    {0},
};

static json_t *view(const cx_run *run, const void *options_given, const cx_api_scope *scope,
                    const cx_gathered *gathered)
{
    const struct list_options *option = options_given;
    json_t *agents = agents_selected(gathered, &scope->nodes,
                                     &(cx_agent_selection){.ids = run->args,
                                                           .id_count = run->arg_count,
                                                           .state = option->state,
                                                           .priority = option->priority});
    json_int_t count = (json_int_t)json_array_size(agents);

    return json_pack("{s:o, s:I}", "agents", agents_rows(run, agents), "count", count);
}

static bool list_agents(cx_run *run, const void *parsed, cx_err *err)
{
    const struct list_options *option = parsed;

    return cx_ask_all(run, &option->target, "/api/v1/agents", view, option, err);
}

const cx_command agents_list = {
    .name = "list",
    .arguments = "[ID…|-]",
    .ids = {.kind = "agent", .mode = CX_IDS_ALL, .selectors = (const char *const[]){NULL}},
    .summary = "agents with their state, load and latency",
    .description = "With several nodes, those that don't answer are named under \"errors\" and the "
                   "exit status is 1.",
    .options = options,
    .options_size = sizeof(struct list_options),
    .run = list_agents,
};
