/* A scenario: a cluster in the virtual world, what goes wrong with it, and what its nodes make of that.
 *
 * It begins with a complete cluster, encrypted and compressed as real agents are, and has up to three phases:
 *   1. One node changes a tag. The phase ends when all nodes know the new tag.
 *   2. The faults: nodes are killed, cut off and restarted. The phase takes duration_ms.
 *   3. After a partition: the network is connected again. The phase ends when all healthy nodes see each other alive.
 * No phase takes longer than duration_ms. Loss, latency and slow nodes hold in all phases.
 *
 * Pure: the same scenario has the same outcome. */
#pragma once

#include "gossip/core/core.h"

enum { SCENARIO_NEVER = -1 }; /* a time: it did not happen within its phase */

typedef struct scenario {
    size_t nodes;                /* at least 2, and more than killed + slow */
    size_t killed, slow;         /* different nodes */
    size_t cut_off;              /* any nodes, fewer than all; they still reach each other */
    int64_t restarts_per_minute; /* a healthy node leaves, starts again and joins */
    double loss;                 /* 0 to 1 */
    int64_t latency_ms, slow_by_ms, duration_ms;
    cx_gossip_profile profile;
    uint64_t seed;
} scenario;

/* Taken over the killed nodes that were detected. All are SCENARIO_NEVER when none was. */
typedef struct scenario_times {
    int64_t min_ms, median_ms, max_ms;
} scenario_times;

typedef struct scenario_outcome {
    int64_t converged_ms, healed_ms; /* how long phases 1 and 3 took */
    size_t detected; /* killed nodes that no running node counts as alive in the end */
    scenario_times detected_first; /* from the kill until the first node says "failed" */
    scenario_times detected_all;   /* until the last one does */
    /* Healthy nodes: not killed, not slow, not in a restart. Only accusers on their own side of a partition count. */
    size_t healthy_failed, healthy_suspected;
    size_t slow_failed;
    size_t restarts;
    int64_t simulated_ms;
    double packets_per_node_per_second, bytes_per_node_per_second;
} scenario_outcome;

/* About how much memory a run takes. */
uint64_t scenario_memory_bytes(const scenario *plan);
/* Asks is_stopped(arg) now and then; false: it said yes, and there is no outcome. */
CX_MUST_CHECK bool scenario_run(const scenario *plan, bool (*is_stopped)(const void *arg),
                                const void *arg, scenario_outcome *outcome);
