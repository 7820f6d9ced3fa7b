/* count: how many agents there are, by state and node. */
#include "agents.h"

static const char *const states[] = {"running", "suspended", "starting", "failed", "stopped"};

static json_t *view(const cx_run *run, const void *options, const cx_api_scope *scope,
                    const cx_gathered *gathered)
{
    json_t *document = json_object();
    json_t *nodes = json_array();

    (void)run;
    (void)options;
    (void)scope;
    json_object_set_new(document, "nodes", nodes);
    for (size_t i = 0; i < gathered->count; i++) {
        const json_t *answer = gathered->answers[i];
        const json_t *agents = json_object_get(answer, "agents");

        if (answer != NULL)
            json_array_append_new(nodes,
                                  json_pack("{s:o, s:I, s:I}", "node_id",
                                            cx_json_text(cx_json_text_or_empty(answer, "node_id")),
                                            "count", cx_api_count(agents, "total"), "max",
                                            cx_api_count(agents, "max")));
    }
    json_object_set_new(document, "count",
                        json_integer(cx_gathered_sum(gathered, "agents", "total")));
    for (size_t i = 0; i < CX_COUNT(states); i++)
        json_object_set_new(document, states[i],
                            json_integer(cx_gathered_sum(gathered, "agents", states[i])));
    return document;
}

static bool count_agents(cx_run *run, const void *target, cx_err *err)
{
    return cx_ask_all(run, target, "/api/v1/node", view, NULL, err);
}

const cx_command agents_count = {
    .name = "count",
    .arguments = "[NODE|-]",
    .arguments_max = 1,
    .ids = {.kind = "node", .mode = CX_IDS_NODES},
    .summary = "how many agents there are, by state and node",
    .options = cx_target_options,
    .options_size = sizeof(cx_target),
    .run = count_agents,
};
