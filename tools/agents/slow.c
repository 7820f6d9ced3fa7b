/* slow: agents that take long for a message, the slowest first. */
#include <math.h>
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

/* Of all its workers together. */
static json_int_t in_flight_limit(const json_t *agent)
{
    json_int_t workers = cx_api_count(agent, "workers");
    json_int_t each = cx_api_count(json_object_get(agent, "limits"), "in_flight");

    return workers > 1 && workers <= INT32_MAX && each <= INT32_MAX ? workers * each : each;
}

/* How long a message waits in the queue: as long as the last message, or longer if the queue has grown since. */
static double wait_seconds(const json_t *agent)
{
    double waited = json_number_value(json_object_get(agent, "waited_seconds"));
    double each_ms =
        json_number_value(json_object_get(json_object_get(agent, "latency_ms"), "p50"));
    json_int_t queued = cx_api_count(agent, "queued"), limit = in_flight_limit(agent);

    if (queued == 0 || limit == 0 || !cx_json_has_text(agent, "state", "running"))
        return 0;
    return fmax(waited, (double)queued * each_ms / 1000 / (double)limit);
}

static void remark_held_back(const cx_run *run, const json_t *agent)
{
    bool takes_lines = cx_json_has_text(agent, "protocol", "lines");
    bool has_workers = json_object_get(agent, "workers") != NULL;
    const char *remedy = takes_lines ? "deploy more agents with the same capability"
                                     : "raise that limit in its spec";

    if (has_workers)
        remedy = takes_lines ? "raise workers in its spec" : "raise one of them in its spec";
    cx_remark(run,
              "%s on %s: %lld messages wait about %.0f s, because it gets only %lld at a time "
              "(%slimits.in_flight). If their order does not matter, %s",
              cx_json_text_or_empty(agent, "id"), cx_json_text_or_empty(agent, "node_id"),
              cx_api_count(agent, "queued"), wait_seconds(agent), in_flight_limit(agent),
              has_workers ? "workers times " : "", remedy);
}

/* Running agents whose messages wait too long for their turn. No restart helps them, so they have a list of their own. */
static json_t *list_held_back(const cx_run *run, const cx_api_scope *scope,
                              const cx_gathered *gathered, int64_t threshold_ms)
{
    CX_AUTO(cx_json_free) json_t *agents = cx_gathered_list(gathered, &scope->nodes, "agents");
    json_t *list = json_array(), *agent;
    size_t at;

    json_array_foreach (agents, at, agent) {
        double seconds = wait_seconds(agent);

        if (seconds <= 0 || seconds * 1000 < (double)threshold_ms)
            continue;
        remark_held_back(run, agent);
        json_array_append_new(
            list, json_pack("{s:s, s:s, s:I, s:o, s:I}", "id", cx_json_text_or_empty(agent, "id"),
                            "node_id", cx_json_text_or_empty(agent, "node_id"), "queued",
                            cx_api_count(agent, "queued"), "wait_seconds", cx_json_figure(seconds),
                            "in_flight_limit", in_flight_limit(agent)));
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

    return json_pack("{s:o, s:I, s:I, s:o}", "agents", agents_rows(run, sort_agents(agents)),
                     "count", (json_int_t)json_array_size(agents), "threshold_ms",
                     (json_int_t)option->threshold_ms, "held_back",
                     list_held_back(run, scope, gathered, option->threshold_ms));
}

static bool list_slow_agents(cx_run *run, const void *parsed, cx_err *err)
{
    const struct slow_options *option = parsed;

    return cx_ask_all(run, &option->target, "/api/v1/agents", view, option, err);
}

const cx_command agents_slow = {
    .name = "slow",
    .arguments = "[NODE|-]",
    .arguments_max = 1,
    .ids = {.kind = "node", .mode = CX_IDS_NODES},
    .summary = "agents that take long for a message, the slowest first",
    .description =
        "An agent is slow if its p99 latency or the time of its oldest message in flight reaches "
        "the threshold. So an agent that hangs counts as slow, although it completes no message.\n"
        "An agent is held back if its messages wait that long in the queue, even if it answers "
        "each of them quickly. Each of its workers gets limits.in_flight messages at a time. Both "
        "are 1 "
        "by default, which keeps the order. If the order does not matter, raise one in the spec.",
    .options = options,
    .options_size = sizeof(struct slow_options),
    .run = list_slow_agents,
};
