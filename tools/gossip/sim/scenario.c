#include "scenario.h"

#include <stdlib.h>
#include <string.h>

#include "world.h"

enum {
    STEP_MS = 100,
    PAIR_BYTES = 180, /* what one node knows of another: measured */
    NODE_BYTES = 200000,
};

static const char KEYRING[] = "[\"c2ltdWxhdGVkIG5vZGVzIGhhdmUgbm8gc2VjcmV0cy4=\"]";
static const cx_gossip_tag UPDATE = {"update", "1"};

/* What is planned for a node, and what the others said of it. */
struct fate {
    enum { HEALTHY, KILLED, SLOW } role;
    int side;
    bool is_leaving, has_restarted;
    bool knows_update;
    bool was_suspected, was_failed;
    int64_t first_failed_us, last_failed_us; /* when it was declared failed; 0: never */
};

struct trial {
    const scenario *plan;
    bool (*is_stopped)(const void *arg);
    const void *arg;
    struct world *world;
    struct fate *fates;
    size_t updater, update_known_by;
    int64_t update_known_us, faults_us;
    size_t restarts;
};

/* ---- what the nodes say */

static void note_update(struct trial *trial, size_t at, const cx_gossip_member *updater)
{
    for (size_t i = 0; i < updater->tag_count && !trial->fates[at].knows_update; i++) {
        if (strcmp(updater->tags[i].key, UPDATE.key) != 0)
            continue;
        trial->fates[at].knows_update = true;
        trial->update_known_by++;
        trial->update_known_us = trial->world->now_us;
    }
}

static void note_accusation(struct trial *trial, size_t at, size_t accused,
                            const cx_gossip_notice *notice)
{
    const struct world *world = trial->world;
    struct fate *fate = &trial->fates[accused];
    size_t accuser = notice->by != NULL ? world_node_named(world, notice->by) : at;
    bool is_failed = notice->kind == CX_GOSSIP_MEMBER_FAILED;

    if (!world->nodes[accused].is_up) {
        if (is_failed && fate->first_failed_us == 0)
            fate->first_failed_us = world->now_us;
        /* A node that has restarted learns of the failure a second time; that does not count. */
        if (is_failed && (!trial->fates[at].has_restarted || fate->last_failed_us == 0))
            fate->last_failed_us = world->now_us;
    } else if (!fate->is_leaving && trial->fates[accuser].side == fate->side) {
        fate->was_suspected = true;
        fate->was_failed |= is_failed;
    }
}

static void on_notice(void *watcher, size_t at, const cx_gossip_notice *notice)
{
    struct trial *trial = watcher;

    if (notice->member.name == NULL)
        return;

    size_t subject = world_node_named(trial->world, notice->member.name);

    if (subject == trial->updater)
        note_update(trial, at, &notice->member);
    if (notice->kind == CX_GOSSIP_MEMBER_SUSPECT || notice->kind == CX_GOSSIP_MEMBER_FAILED)
        note_accusation(trial, at, subject, notice);
}

/* ---- the plan */

static size_t draw_node(struct trial *trial)
{
    return (size_t)cx_rng_below(&trial->world->rng, trial->world->count);
}

static size_t draw_healthy(struct trial *trial)
{
    size_t node = draw_node(trial);

    while (trial->fates[node].role != HEALTHY)
        node = draw_node(trial);
    return node;
}

static void start_cluster(struct trial *trial)
{
    const scenario *plan = trial->plan;
    struct world *world = trial->world;

    world->latency_us = 1000 * plan->latency_ms;
    world->loss_percent = world->stream_loss_percent = 100 * plan->loss;
    world->profile = plan->profile;
    world->keyring = KEYRING;
    world->compress = world->keys_by_certificate = world->keeps_no_records = true;
    world_start_settled(world);
    world->watcher = trial;
    world->on_notice = on_notice;
    for (size_t i = 0; i < plan->killed; i++)
        trial->fates[draw_healthy(trial)].role = KILLED;
    for (size_t i = 0; i < plan->slow; i++) {
        size_t node = draw_healthy(trial);

        trial->fates[node].role = SLOW;
        world->nodes[node].lag_us = 1000 * plan->slow_by_ms;
    }
}

static void start_faults(struct trial *trial)
{
    struct world *world = trial->world;

    trial->faults_us = world->now_us;
    for (size_t cut_off = 0; cut_off < trial->plan->cut_off;) {
        size_t node = draw_node(trial);

        cut_off += trial->fates[node].side == 0;
        trial->fates[node].side = world->nodes[node].group = 1;
    }
    for (size_t i = 0; i < world->count; i++)
        if (trial->fates[i].role == KILLED)
            world_kill(world, i);
}

/* ---- restarts */

static bool is_running(const struct trial *trial, size_t node)
{
    return trial->world->nodes[node].is_up && !trial->fates[node].is_leaving;
}

/* A running node other than this one that it can reach; SIZE_MAX: none. */
static size_t draw_seed(struct trial *trial, size_t node)
{
    const struct world *world = trial->world;
    size_t first = draw_node(trial);

    for (size_t i = 0; i < world->count; i++) {
        size_t seed = (first + i) % world->count;

        if (seed != node && is_running(trial, seed) &&
            world->nodes[seed].group == world->nodes[node].group)
            return seed;
    }
    return SIZE_MAX;
}

/* A node that is in a restart already is not restarted twice. */
static void begin_restart(struct trial *trial)
{
    size_t node = draw_healthy(trial);

    if (!is_running(trial, node) || draw_seed(trial, node) == SIZE_MAX)
        return;
    trial->restarts++;
    trial->fates[node].is_leaving = trial->fates[node].has_restarted = true;
    world_input(trial->world, node, &(cx_gossip_event){.kind = CX_GOSSIP_ON_LEAVE});
}

/* A node that has left starts again, and tries to join until it has succeeded, as the agent does. */
static void continue_restart(struct trial *trial, size_t at)
{
    struct world_node *node = &trial->world->nodes[at];
    bool must_join = node->has_left || (node->answer.ticket != 0 && node->answer.joined == 0);

    if (node->has_left) {
        world_start(trial->world, at);
        trial->fates[at].is_leaving = false;
    }

    size_t seed = must_join ? draw_seed(trial, at) : SIZE_MAX;

    if (seed == SIZE_MAX)
        return;
    node->answer.ticket = 0;
    world_join(trial->world, at, seed, 1);
}

/* ---- the phases; each is false when the run is stopped */

static bool run_step(struct trial *trial, int64_t ms)
{
    world_run(trial->world, ms);
    for (size_t i = 0; i < trial->world->count; i++)
        if (trial->fates[i].has_restarted)
            continue_restart(trial, i);
    return !trial->is_stopped(trial->arg);
}

static int64_t next_step_ms(const struct trial *trial, int64_t passed_ms)
{
    int64_t left_ms = trial->plan->duration_ms - passed_ms;

    return left_ms < STEP_MS ? left_ms : STEP_MS;
}

static bool spread_update(struct trial *trial, int64_t *converged_ms)
{
    struct world *world = trial->world;
    int64_t started_us = world->now_us;

    trial->updater = draw_healthy(trial);
    world_input(world, trial->updater,
                &(cx_gossip_event){.kind = CX_GOSSIP_ON_TAGS, .set = &UPDATE, .set_count = 1});
    for (int64_t ms = 0; ms < trial->plan->duration_ms; ms += STEP_MS) {
        if (!run_step(trial, next_step_ms(trial, ms)))
            return false;
        if (trial->update_known_by == world->count) {
            *converged_ms = (trial->update_known_us - started_us) / 1000;
            break;
        }
    }
    return true;
}

static bool run_faults(struct trial *trial)
{
    int64_t begun = 0;

    start_faults(trial);
    for (int64_t ms = 0; ms < trial->plan->duration_ms; ms += STEP_MS) {
        for (; begun * 60000 < (ms + 1) * trial->plan->restarts_per_minute; begun++)
            begin_restart(trial);
        if (!run_step(trial, next_step_ms(trial, ms)))
            return false;
    }
    return true;
}

/* Slow nodes are left out: they fail again and again, with or without a partition. */
static bool is_healed(const struct trial *trial)
{
    struct world *world = trial->world;

    for (size_t at = 0; at < world->count; at++)
        for (size_t node = 0; node < world->count && trial->fates[at].role == HEALTHY; node++)
            if (trial->fates[node].role == HEALTHY && !world_sees(world, at, node, CX_GOSSIP_ALIVE))
                return false;
    return true;
}

static bool heal_partition(struct trial *trial, int64_t *healed_ms)
{
    int64_t started_us = trial->world->now_us;

    for (size_t i = 0; i < trial->world->count; i++)
        trial->world->nodes[i].group = 0;
    for (int64_t ms = 0; ms < trial->plan->duration_ms; ms += STEP_MS) {
        if (!run_step(trial, next_step_ms(trial, ms)))
            return false;
        if (is_healed(trial)) {
            *healed_ms = (trial->world->now_us - started_us) / 1000;
            break;
        }
    }
    return true;
}

/* ---- the outcome */

static int by_time(const void *a, const void *b)
{
    int64_t left = *(const int64_t *)a, right = *(const int64_t *)b;

    return (left > right) - (left < right);
}

static scenario_times summarize_times(int64_t *times_ms, size_t count)
{
    if (count == 0)
        return (scenario_times){SCENARIO_NEVER, SCENARIO_NEVER, SCENARIO_NEVER};
    qsort(times_ms, count, sizeof(*times_ms), by_time);
    return (scenario_times){times_ms[0], times_ms[count / 2], times_ms[count - 1]};
}

static bool is_detected_by_all(const struct trial *trial, size_t killed)
{
    for (size_t at = 0; at < trial->world->count; at++)
        if (is_running(trial, at) && (world_sees(trial->world, at, killed, CX_GOSSIP_ALIVE) ||
                                      world_sees(trial->world, at, killed, CX_GOSSIP_SUSPECT)))
            return false;
    return true;
}

static void count_fates(const struct trial *trial, scenario_outcome *outcome)
{
    CX_AUTO(cx_free) int64_t *first_ms = cx_alloc(trial->plan->killed, sizeof(int64_t));
    CX_AUTO(cx_free) int64_t *all_ms = cx_alloc(trial->plan->killed, sizeof(int64_t));
    size_t first_count = 0;

    for (size_t i = 0; i < trial->world->count; i++) {
        const struct fate *fate = &trial->fates[i];

        outcome->healthy_failed += fate->role == HEALTHY && fate->was_failed;
        outcome->healthy_suspected += fate->role == HEALTHY && fate->was_suspected;
        outcome->slow_failed += fate->role == SLOW && fate->was_failed;
        if (fate->first_failed_us == 0)
            continue;
        first_ms[first_count++] = (fate->first_failed_us - trial->faults_us) / 1000;
        if (is_detected_by_all(trial, i))
            all_ms[outcome->detected++] = (fate->last_failed_us - trial->faults_us) / 1000;
    }
    outcome->detected_first = summarize_times(first_ms, first_count);
    outcome->detected_all = summarize_times(all_ms, outcome->detected);
}

static void count_traffic(const struct trial *trial, int64_t started_us, scenario_outcome *outcome)
{
    const struct world *world = trial->world;
    double node_seconds =
        ((double)world->count * (double)(world->now_us - started_us) -
         (double)trial->plan->killed * (double)(world->now_us - trial->faults_us)) /
        1e6;

    outcome->simulated_ms = (world->now_us - started_us) / 1000;
    outcome->packets_per_node_per_second = (double)world->sent_packets / node_seconds;
    outcome->bytes_per_node_per_second = (double)world->sent_bytes / node_seconds;
}

/* ---- public */

uint64_t scenario_memory_bytes(const scenario *plan)
{
    return (uint64_t)plan->nodes * (NODE_BYTES + (uint64_t)plan->nodes * PAIR_BYTES);
}

bool scenario_run(const scenario *plan, bool (*is_stopped)(const void *arg), const void *arg,
                  scenario_outcome *outcome)
{
    CX_AUTO(world_close) struct world *world = world_open(plan->nodes, plan->seed);
    CX_AUTO(cx_free) struct fate *fates = cx_alloc(plan->nodes, sizeof(*fates));
    struct trial trial = {
        .plan = plan, .is_stopped = is_stopped, .arg = arg, .world = world, .fates = fates};
    int64_t started_us = world->now_us;

    *outcome = (scenario_outcome){.converged_ms = SCENARIO_NEVER, .healed_ms = SCENARIO_NEVER};
    start_cluster(&trial);
    if (!spread_update(&trial, &outcome->converged_ms) || !run_faults(&trial) ||
        (plan->cut_off > 0 && !heal_partition(&trial, &outcome->healed_ms)))
        return false;
    outcome->restarts = trial.restarts;
    count_fates(&trial, outcome);
    count_traffic(&trial, started_us, outcome);
    return true;
}
