/* slow: agents that take long for a message, the slowest first. */
#include <stdlib.h>

#include "agents.h"

struct slow_options {
    cx_target target;
    int64_t threshold_ms;
};

static const cx_option options[] = {
    CX_TARGET_OPTIONS(struct slow_options, target),
    {"threshold", CX_DURATION(struct slow_options, threshold_ms), "DUR", "10s",
     "how long counts as slow"},
    {0},
};

static int slowest_first(const void *left, const void *right)
{
    double a = cx_agent_slowness_ms(*(json_t *const *)left);
    double b = cx_agent_slowness_ms(*(json_t *const *)right);

    return (a < b) - (a > b);
}

static json_t *sort_agents(const json_t *agents)
{
    size_t count = json_array_size(agents);
    CX_AUTO(cx_free) json_t **items = cx_alloc(count + 1, sizeof(json_t *));
    json_t *list = json_array();

    for (size_t i = 0; i < count; i++)
        items[i] = json_array_get(agents, i);
    qsort(items, count, sizeof *items, slowest_first);
    for (size_t i = 0; i < count; i++) {
        json_object_set_new(items[i], "slowness_ms",
                            cx_json_figure(cx_agent_slowness_ms(items[i])));
        json_array_append(list, items[i]);
    }
    return list;
}

static json_t *view(const cx_run *run, const void *options_given, const cx_api_scope *scope,
                    const cx_gathered *gathered)
{
    const struct slow_options *option = options_given;
    CX_AUTO(cx_json_free)
    json_t *agents = agents_selected(
        gathered, &scope->nodes, &(cx_agent_selection){.slow_threshold_ms = option->threshold_ms});

    return json_pack("{s:o, s:I, s:I}", "agents", agents_rows(run, sort_agents(agents)), "count",
                     (json_int_t)json_array_size(agents), "threshold_ms",
                     (json_int_t)option->threshold_ms);
}

static bool list_slow_agents(cx_run *run, const void *parsed, cx_err *err)
{
    const struct slow_options *option = parsed;

    return cx_ask_all(run, &option->target, "/api/v1/agents", view, option, err);
}

const cx_command agents_slow = {
    .name = "slow",
    .arguments = "[-]",
    .arguments_max = 1,
    .summary = "agents that take long for a message, the slowest first",
    .description =
        "An agent is slow if its p99 latency or the time of its oldest message in flight reaches "
        "the threshold. So an agent that hangs counts as slow, although it completes no message.",
    .options = options,
    .options_size = sizeof(struct slow_options),
    .run = list_slow_agents,
};
