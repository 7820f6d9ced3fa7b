#include "rounds.h"

#include <string.h>

#include "base/text.h"
#include "base/time.h"
#include "health/collect/collect.h"
#include "loop/pool.h"
#include "loop/timer.h"

enum {
    ASKERS = 4, /* rounds at the same time: one that hangs does not delay the others */
    JOBS_MAX = 256,
    /* Handshakes are most of the cost of a round. Between rarer rounds, the node would close the connection. */
    KEEP_CONNECTIONS_MS = 10000,
};

typedef enum watch_group { WATCH_CLUSTER, WATCH_NODES, WATCH_AGENTS } watch_group;

/* Checks that are made together. A check with an interval of its own has a round of its own. */
struct round {
    watch_rounds *rounds;
    watch_group group;
    health_parts parts;
    int64_t interval_ms, timeout_ms;
    cx_health_policy policy; /* wanted: these checks only */
    struct event *timer;
    bool running, again; /* again: it was asked for while it ran */
    bool done_once;
    cx_err error;   /* why the last round could ask nobody; CX_OK: it could */
    cx_api *api;    /* its worker's */
    json_t *checks; /* of the last time */
};

struct watch_rounds {
    watch_rounds_options options;
    watch_policies *policies; /* NULL: before the first */
    cx_pool *askers;
    struct round *items;
    size_t count;
    size_t busy;
    bool finishing;
};

/* ---- which checks make a round */

static const struct group {
    const char *name;
    health_parts parts;
} groups[] = {
    [WATCH_CLUSTER] = {"cluster_health", {.cluster = true}},
    [WATCH_NODES] = {"node_health", {.node = true, .certs = true, .backups = true}},
    [WATCH_AGENTS] = {"agent_health", {.agents = true}},
};

enum { ROUNDS_MAX = CX_CHECKS + 3 };

static int64_t ms_of(const json_t *object, const char *key, int64_t fallback_ms)
{
    double seconds = json_number_value(json_object_get(object, key));

    return seconds > 0 ? (int64_t)(seconds * 1000) : fallback_ms;
}

static const json_t *group_of(const watch_policies *policies, watch_group group)
{
    return json_object_get(json_object_get(policies->health, "health_checks"), groups[group].name);
}

static struct round *round_of(watch_rounds *rounds, watch_group group, int64_t interval_ms,
                              int64_t timeout_ms)
{
    struct round *round;

    for (size_t i = 0; i < rounds->count; i++) {
        round = &rounds->items[i];
        if (round->group == group && round->interval_ms == interval_ms &&
            round->timeout_ms == timeout_ms)
            return round;
    }
    round = &rounds->items[rounds->count++];
    *round = (struct round){.rounds = rounds,
                            .group = group,
                            .parts = groups[group].parts,
                            .interval_ms = interval_ms,
                            .timeout_ms = timeout_ms,
                            .policy = rounds->policies->policy};
    for (size_t i = 0; i < CX_CHECKS; i++)
        round->policy.rules[i].wanted = false;
    return round;
}

/* Alerts need to know how often a check is made. */
static void tell_rules(watch_rounds *rounds, cx_check_kind kind, int64_t interval_ms)
{
    for (size_t i = 0; i < rounds->policies->rules.count; i++) {
        cx_alert_rule *rule = &rounds->policies->rules.items[i];
        bool of_split = rule->about == CX_ALERT_OF_SPLIT && kind == CX_CHECK_PARTITION;

        if (of_split || strcmp(rule->condition.name, cx_check_name(kind)) == 0)
            rule->every_ms = interval_ms;
    }
}

static void plan_group(watch_rounds *rounds, watch_group group)
{
    const json_t *said = group_of(rounds->policies, group);
    int64_t interval_ms = ms_of(said, "interval_seconds", 30000);
    int64_t timeout_ms = ms_of(said, "timeout_seconds", 5000);

    /* Members and reachable nodes are always checked. */
    if (group != WATCH_AGENTS)
        round_of(rounds, group, interval_ms, timeout_ms);
    for (cx_check_kind kind = 0; kind < CX_CHECKS; kind++) {
        const json_t *check =
            cx_json_find(json_object_get(said, "conditions"), "name", cx_check_name(kind));
        int64_t own_ms = ms_of(check, "interval_seconds", interval_ms);

        if (!rounds->policies->policy.rules[kind].wanted ||
            strcmp(cx_check_group(kind), groups[group].name) != 0)
            continue;
        round_of(rounds, group, own_ms, ms_of(check, "timeout_seconds", timeout_ms))
            ->policy.rules[kind]
            .wanted = true;
        tell_rules(rounds, kind, own_ms);
    }
    for (size_t i = 0; group == WATCH_NODES && i < rounds->policies->rules.count; i++)
        if (rounds->policies->rules.items[i].about == CX_ALERT_OF_NODE)
            rounds->policies->rules.items[i].every_ms = interval_ms;
}

/* ---- a worker's job */

struct round_job {
    struct round *round;
    const cx_config *config;
    cx_api_nodes nodes; /* that are asked; at first the last known members */
    watch_found found;
    bool failed;
    cx_err err;
};

static void see_node(struct round_job *job, health_session *session, const health_answers *answers,
                     size_t at)
{
    cx_health_node node = health_answer(answers, at);
    const cx_err *error = &answers->node_errors[at];
    const cx_api_node *asked = &job->nodes.items[at];
    watch_node_found *seen = &job->found.nodes[at];
    const json_t *member =
        cx_json_find(json_object_get(job->found.cluster, "members"), "node_id", asked->node_id);
    bool failed = strcmp(asked->status, "failed") == 0 || node.is_lost;
    bool silent = error->code == CX_UNAVAILABLE || error->code == CX_TIMEOUT;

    seen->node_id = cx_strdup(asked->node_id[0] != '\0' ? asked->node_id : node.node_id);
    seen->checks = json_array();
    seen->node = json_incref((json_t *)node.node);
    seen->agents = json_incref((json_t *)node.agents);
    node.node_id = seen->node_id;
    health_check_one(session, &node, job->round->parts, cx_wall_ms(), seen->checks);
    seen->max_agents =
        json_number_value(json_object_get(json_object_get(node.node, "agents"), "max"));
    seen->is_judged = true;
    seen->is_down = node.node == NULL;
    seen->is_refusing = seen->is_down && !failed && !silent;
    seen->down_since_ms = failed ? cx_json_time_or_zero(member, "since") : 0;
    seen->why = cx_format(node.node != NULL ? "it answers" : "%s", error->message);
}

/* A watcher that its own node refuses has a bad certificate itself. Refusals then say nothing about other nodes. */
static void blame_own_certificate(struct round_job *job)
{
    const watch_node_found *own = NULL;

    for (size_t i = 0; i < job->found.node_count; i++)
        if (strcmp(job->found.nodes[i].node_id, job->config->node_id) == 0)
            own = &job->found.nodes[i];
    for (size_t i = 0; own != NULL && own->is_refusing && i < job->found.node_count; i++)
        job->found.nodes[i].is_judged =
            &job->found.nodes[i] == own || !job->found.nodes[i].is_refusing;
}

/* For the dashboard. Every node has all runs, so one answer is enough. */
static void ask_for_runs(struct round_job *job, const health_answers *answers)
{
    cx_err ignored;

    (void)!cx_api_trust(job->round->api, &job->found.trust, &ignored);
    for (size_t i = 0; i < job->nodes.count; i++)
        if (strcmp(job->nodes.items[i].node_id, job->config->node_id) == 0 &&
            json_object_get(answers->node_documents[i], "runs") != NULL)
            (void)!cx_api_call(job->round->api, &job->nodes.items[i], "GET",
                               "/api/v1/runs?newest=1", NULL, job->round->timeout_ms,
                               &job->found.runs, &ignored);
}

static bool ask_nodes(struct round_job *job, health_session *session, cx_err *err)
{
    CX_AUTO(health_answers_free) health_answers answers = {0};
    CX_AUTO(cx_api_nodes_free) cx_api_nodes members = {0};
    cx_err ignored;

    /* If the gossip agent does not answer, the last known nodes are asked. */
    if (health_ask_cluster(job->round->api, job->round->timeout_ms, &job->found.cluster,
                           &ignored)) {
        health_members(job->found.cluster, &members);
        cx_api_nodes_free(&job->nodes);
        job->nodes = members;
        members = (cx_api_nodes){0};
    }
    session->deadline_ms = cx_now_ms() + job->round->timeout_ms;
    if (!health_ask(session, &job->nodes, job->round->parts.agents, &answers, err))
        return false;
    job->found.nodes = cx_alloc(job->nodes.count + 1, sizeof *job->found.nodes);
    job->found.node_count = job->nodes.count;
    for (size_t i = 0; i < job->nodes.count; i++)
        see_node(job, session, &answers, i);
    blame_own_certificate(job);
    if (job->round->group == WATCH_NODES)
        ask_for_runs(job, &answers);
    return true;
}

static bool ask(struct round_job *job, cx_err *err)
{
    struct round *round = job->round;
    health_session session = {.policy = &round->policy};

    if (round->api == NULL && !cx_api_open(job->config, &round->api, err))
        return false;
    if (round->interval_ms <= KEEP_CONNECTIONS_MS)
        cx_api_keep_connections(round->api);
    session.api = round->api;
    session.deadline_ms = cx_now_ms() + round->timeout_ms;
    if (round->group != WATCH_CLUSTER)
        return ask_nodes(job, &session, err);
    job->found.checks = json_array();
    return health_check_cluster(&session, &job->found.cluster, job->found.checks, err);
}

static void round_work(void *data)
{
    struct round_job *job = data;

    job->failed = !ask(job, &job->err);
}

static void job_free(struct round_job *job)
{
    for (size_t i = 0; i < job->found.node_count; i++) {
        watch_node_found *node = &job->found.nodes[i];

        cx_free(&node->node_id);
        cx_free(&node->why);
        cx_json_free(&node->checks);
        cx_json_free(&node->node);
        cx_json_free(&node->agents);
    }
    cx_free(&job->found.nodes);
    cx_json_free(&job->found.cluster);
    cx_json_free(&job->found.checks);
    cx_json_free(&job->found.runs);
    cx_trust_close(&job->found.trust);
    cx_api_nodes_free(&job->nodes);
    cx_free(&job);
}

/* ---- in the loop */

static void take_results(struct round *round, watch_found *found)
{
    found->for_nodes = round->group == WATCH_NODES;
    found->for_split =
        round->group == WATCH_CLUSTER && round->policy.rules[CX_CHECK_PARTITION].wanted;
    found->judges_nodes = round->parts.node;
    round->rounds->options.found(found, round->rounds->options.arg);
    round->checks = json_array();
    if (found->checks != NULL)
        json_array_extend(round->checks, found->checks);
    for (size_t i = 0; i < found->node_count; i++)
        json_array_extend(round->checks, found->nodes[i].checks);
}

static void start_round(struct round *round);

/* A round without a usable certificate makes this node count as down. That must end with the renewal, however rare the round is. */
static void retry_without_client(watch_rounds *rounds)
{
    for (struct round *round = rounds->items; round < rounds->items + rounds->count; round++)
        if (!round->running && round->error.code != CX_OK && round->api == NULL)
            start_round(round);
}

static void round_done(void *data)
{
    struct round_job *job = data;
    struct round *round = job->round;
    watch_rounds *rounds = round->rounds;

    round->running = false;
    round->done_once = true;
    round->error = job->failed ? job->err : (cx_err){0};
    cx_json_free(&round->checks); /* what was is not what is */
    if (job->failed)
        cx_log_error(rounds->options.log, CX_ERROR, "round_failed", &job->err);
    else
        take_results(round, &job->found);
    if (!job->failed)
        retry_without_client(rounds);
    job_free(job);
    if (round->again)
        start_round(round);
    rounds->busy--;
    rounds->options.ended(rounds->options.arg);
}

static void start_round(struct round *round)
{
    watch_rounds *rounds = round->rounds;
    const cx_api_nodes *members = &rounds->options.members->nodes;
    struct round_job *job;

    round->again = round->running;
    if (round->running || rounds->finishing || !rounds->options.may_ask(rounds->options.arg))
        return;
    job = cx_alloc(1, sizeof *job);
    job->round = round;
    job->config = rounds->options.config;
    job->found.asked_ms = cx_now_ms();
    for (size_t i = 0; i < members->count; i++) {
        const cx_api_node *node = &members->items[i];

        cx_api_nodes_add(&job->nodes, node->node_id, node->api_addr, node->status);
    }
    if (!cx_pool_add(rounds->askers, round_work, round_done, job)) {
        job_free(job);
        return;
    }
    round->running = true;
    rounds->busy++;
}

void watch_rounds_ask_now(watch_rounds *rounds)
{
    for (size_t i = 0; i < rounds->count; i++)
        if (rounds->items[i].group != WATCH_AGENTS)
            start_round(&rounds->items[i]);
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
    struct round *round = arg;

    (void)fd;
    (void)what;
    cx_timer_set(round->timer, round->interval_ms);
    if (round
            ->running) /* the last round still waits: another one would add load to a cluster in trouble */
        cx_log_write(round->rounds->options.log, CX_WARN, "round_late", "{s:s, s:I}", "group",
                     groups[round->group].name, "interval_ms", (json_int_t)round->interval_ms);
    else
        start_round(round);
}

/* ---- the owner's side */

static void forget_rounds(watch_rounds *rounds)
{
    for (size_t i = 0; i < rounds->count; i++) {
        event_free(rounds->items[i].timer);
        cx_api_close(&rounds->items[i].api);
        cx_json_free(&rounds->items[i].checks);
    }
    rounds->count = 0;
}

void watch_rounds_set_policies(watch_rounds *rounds, watch_policies *policies)
{
    forget_rounds(rounds);
    rounds->policies = policies;
    for (watch_group group = WATCH_CLUSTER; group <= WATCH_AGENTS; group++)
        plan_group(rounds, group);
    for (size_t i = 0; i < rounds->count; i++) {
        struct round *round = &rounds->items[i];

        round->timer = evtimer_new(rounds->options.loop, on_timer, round);
        cx_timer_set(round->timer, round->interval_ms);
        start_round(round);
    }
}

size_t watch_rounds_busy(const watch_rounds *rounds)
{
    return rounds->busy;
}

bool watch_rounds_are_done(const watch_rounds *rounds)
{
    for (size_t i = 0; i < rounds->count; i++)
        if (!rounds->items[i].done_once)
            return false;
    return true;
}

void watch_rounds_add_checks(const watch_rounds *rounds, json_t *checks)
{
    for (size_t i = 0; i < rounds->count; i++)
        json_array_extend(checks, rounds->items[i].checks);
}

size_t watch_rounds_failed(const watch_rounds *rounds, json_t *list, cx_err *first)
{
    size_t failed = 0;

    for (size_t i = 0; i < rounds->count; i++) {
        const cx_err *error = &rounds->items[i].error;

        if (error->code == CX_OK)
            continue;
        if (failed++ == 0 && first != NULL)
            *first = *error;
        if (list != NULL)
            json_array_append_new(list, cx_json_text(error->message));
    }
    return failed;
}

bool watch_rounds_open(const watch_rounds_options *options, watch_rounds **owner, cx_err *err)
{
    watch_rounds *rounds = cx_alloc(1, sizeof *rounds);

    *owner = rounds;
    rounds->options = *options;
    rounds->items = cx_alloc(ROUNDS_MAX, sizeof *rounds->items);
    return cx_pool_open(options->loop, ASKERS, JOBS_MAX, &rounds->askers, err);
}

void watch_rounds_finish(watch_rounds *rounds)
{
    rounds->finishing = true;
    cx_pool_close(&rounds->askers);
}

void watch_rounds_close(watch_rounds **owner)
{
    if (*owner == NULL)
        return;
    forget_rounds(*owner);
    cx_free(&(*owner)->items);
    cx_free(owner);
}
