/* sim: run a cluster of agents on a virtual network and clock. */
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/time.h"
#include "gossip.h"
#include "gossip/core/members.h"
#include "gossip/core/profile.h"
#include "gossip/sim/scenario.h"

enum {
    DURATION_PROBES = 60, /* the default: enough to find a failure among 10,000 nodes */
    DURATION_MAX_MS = 24 * 3600 * 1000,
    DELAY_MAX_MS = 60000,
    CHURN_MAX = 60000,
};

struct sim_options {
    int64_t nodes, kill, slow, churn, seed;
    const char *loss, *partition, *profile;
    int64_t latency_ms, slow_by_ms, duration_ms;
};

static const cx_option options[] = {
    {"nodes", CX_INT(struct sim_options, nodes), "N", "100", "the size of the cluster"},
    {"loss", CX_TEXT(struct sim_options, loss), "SHARE", "0",
     "the share of packets that get lost, from 0 to 1"},
    {"latency", CX_DURATION(struct sim_options, latency_ms), "DUR", "1ms",
     "the delay one way; each packet takes 0.1 to 1.9 times as long"},
    {"slow", CX_INT(struct sim_options, slow), "N", "0", "how many nodes are slow"},
    {"slow-by", CX_DURATION(struct sim_options, slow_by_ms), "DUR", "1s",
     "a slow node sends and receives everything this much later"},
    {"kill", CX_INT(struct sim_options, kill), "N", "0", "how many nodes crash at the same moment"},
    {"partition", CX_TEXT(struct sim_options, partition), "SHARE", "0",
     "the share of nodes that are cut off from the rest, from 0 to 1"},
    {"churn", CX_INT(struct sim_options, churn), "N", "0",
     "how many times a minute a node leaves and joins again"},
    {"duration", CX_DURATION(struct sim_options, duration_ms), "DUR", NULL,
     "how long the faults last, in simulated time; default: 60s, or 5m for wan"},
    {"profile", CX_CHOICE(struct sim_options, profile), "lan|wan|local", "lan",
     "the timers of the agents"},
    {"seed", CX_INT(struct sim_options, seed), "N", "1", "the same seed gives the same output"},
    {0},
};

static bool parse_share(const char *option, const char *text, double *share, cx_err *err)
{
    char *end = NULL;

    *share = strtod(text, &end);
    if (end == text || *end != '\0' || !(*share >= 0 && *share <= 1))
        return cx_fail(err, CX_USAGE, "--%s: a share from 0 to 1, such as 0.05", option);
    return true;
}

static bool check_limits(const struct sim_options *option, cx_err *err)
{
    if (option->nodes < 2 || option->nodes > CX_MEMBERS_MAX)
        return cx_fail(err, CX_USAGE, "--nodes: 2 to %d", CX_MEMBERS_MAX);
    if (option->kill >= option->nodes || option->slow >= option->nodes - option->kill)
        return cx_fail(err, CX_USAGE, "--kill and --slow must leave a healthy node");
    if (option->latency_ms > DELAY_MAX_MS || option->slow_by_ms > DELAY_MAX_MS)
        return cx_fail(err, CX_USAGE, "--latency and --slow-by: at most 1m");
    if (option->duration_ms > DURATION_MAX_MS)
        return cx_fail(err, CX_USAGE, "--duration: at most 24h");
    if (option->churn > CHURN_MAX)
        return cx_fail(err, CX_USAGE, "--churn: at most %d", CHURN_MAX);
    return true;
}

static bool make_plan(const struct sim_options *option, scenario *plan, cx_err *err)
{
    double partition = 0;

    *plan = (scenario){.nodes = (size_t)option->nodes,
                       .killed = (size_t)option->kill,
                       .slow = (size_t)option->slow,
                       .restarts_per_minute = option->churn,
                       .latency_ms = option->latency_ms,
                       .slow_by_ms = option->slow_by_ms,
                       .duration_ms = option->duration_ms,
                       .seed = (uint64_t)option->seed};
    if (!check_limits(option, err) || !parse_share("loss", option->loss, &plan->loss, err) ||
        !parse_share("partition", option->partition, &partition, err))
        return false;
    plan->cut_off = (size_t)lround(partition * (double)plan->nodes);
    if (partition > 0 && (plan->cut_off == 0 || plan->cut_off == plan->nodes))
        return cx_fail(err, CX_USAGE, "--partition: each side needs at least one node");
    while (strcmp(cx_gossip_profile_text(plan->profile), option->profile) != 0)
        plan->profile++;
    if (plan->duration_ms == 0)
        plan->duration_ms = DURATION_PROBES * cx_profile_of(plan->profile)->probe_interval_ms;
    return true;
}

/* Without this check the kernel would kill a process for lack of memory, perhaps a daemon of the server. */
static bool check_memory(const scenario *plan, cx_err *err)
{
    double needed = (double)scenario_memory_bytes(plan);
    double present = (double)sysconf(_SC_PHYS_PAGES) * (double)sysconf(_SC_PAGESIZE);

    if (needed <= present)
        return true;
    cx_fail(err, CX_TOO_LARGE, "%zu nodes take about %.1f GB of memory, and this host has %.1f GB",
            plan->nodes, needed / 1e9, present / 1e9);
    return cx_hint(err, "half as many nodes take a quarter of the memory");
}

static json_t *time_json(int64_t ms)
{
    return ms == SCENARIO_NEVER ? json_null() : json_integer(ms);
}

static json_t *times_json(const scenario_times *times)
{
    return json_pack("{s:o, s:o, s:o}", "min", time_json(times->min_ms), "median",
                     time_json(times->median_ms), "max", time_json(times->max_ms));
}

static json_t *outcome_json(const scenario *plan, const scenario_outcome *outcome)
{
    const struct {
        const char *name;
        json_t *value;
    } fields[] = {
        {"nodes", json_integer((json_int_t)plan->nodes)},
        {"seed", json_integer((json_int_t)plan->seed)},
        {"profile", json_string(cx_gossip_profile_text(plan->profile))},
        {"simulated_ms", json_integer(outcome->simulated_ms)},
        {"converged_ms", time_json(outcome->converged_ms)},
        {"killed", json_integer((json_int_t)plan->killed)},
        {"detected", json_integer((json_int_t)outcome->detected)},
        {"detected_first_ms", times_json(&outcome->detected_first)},
        {"detected_all_ms", times_json(&outcome->detected_all)},
        {"false_positives", json_integer((json_int_t)outcome->healthy_failed)},
        {"briefly_suspected",
         json_integer((json_int_t)(outcome->healthy_suspected - outcome->healthy_failed))},
        {"slow_failed", json_integer((json_int_t)outcome->slow_failed)},
        {"cut_off", json_integer((json_int_t)plan->cut_off)},
        {"healed_ms", time_json(outcome->healed_ms)},
        {"restarts", json_integer((json_int_t)outcome->restarts)},
        {"packets_per_node_per_second", cx_json_figure(outcome->packets_per_node_per_second)},
        {"bytes_per_node_per_second", cx_json_figure(outcome->bytes_per_node_per_second)},
    };
    json_t *document = json_object();

    for (size_t i = 0; i < CX_COUNT(fields); i++)
        json_object_set_new(document, fields[i].name, fields[i].value);
    return document;
}

static bool is_stopped(const void *arg)
{
    const cx_run *run = arg;

    return cx_interrupted() ||
           (run->timeout_ms > 0 && cx_now_ms() - run->started_ms >= run->timeout_ms);
}

static bool run_sim(cx_run *run, const void *parsed, cx_err *err)
{
    scenario_outcome outcome;
    scenario plan;

    if (!make_plan(parsed, &plan, err) || !check_memory(&plan, err))
        return false;
    if (!scenario_run(&plan, is_stopped, run, &outcome)) {
        if (cx_interrupted())
            return cx_fail(err, CX_INTERRUPTED, "interrupted");
        cx_fail(err, CX_TIMEOUT, "the simulation did not end within --timeout");
        return cx_hint(err, "fewer --nodes or a shorter --duration take less time");
    }

    CX_AUTO(cx_json_free) json_t *document = outcome_json(&plan, &outcome);

    return cx_emit(run, document, err);
}

const cx_command gossip_sim = {
    .name = "sim",
    .summary = "simulate a cluster: how fast news spreads and failures are found",
    .description =
        "Runs the code of the agent for every node, on a virtual network and clock. It needs no "
        "configuration and sends nothing.\n"
        "The cluster is complete at the start. One node changes a tag: converged_ms is the time "
        "until all nodes know it. Then the faults begin.\n"
        "detected counts the killed nodes that all others have found. detected_first_ms and "
        "detected_all_ms are the times until the first and the last node says `failed`. "
        "false_positives counts healthy nodes that were declared failed. briefly_suspected counts "
        "healthy nodes that refuted a suspicion in time.\n"
        "A partition ends after --duration: healed_ms is the time until all healthy nodes see each "
        "other again. A time is null if it is longer than --duration.\n"
        "Memory grows with the square of the nodes: 1,000 take 0.25 GB, 5,000 take 4.5 GB.",
    .options = options,
    .options_size = sizeof(struct sim_options),
    .run = run_sim,
};
