/* Whether work may go on: the one rule of `--wait`, by which cx's own procedures go from host to host.
 *
 * Pure: checks and the nodes' answers go in. A problem is {"check","node_id","status","message"}. */
#pragma once

#include "base/json.h"

typedef struct health_fitness_facts {
    const json_t *checks;
    json_t *nodes;             /* their answers, by node id; null: no answer */
    const cx_list *in_service; /* the nodes that must answer and be active */
    const cx_list
        *ignored; /* CHECK or CHECK/NODE; "drained" lets a node or an instance be out of service */
    bool is_about_services; /* their instances must be active, and not the nodes */
    const char *service;    /* NULL: all */
    /* By node id, a time of that host's clock: earlier results of its services don't count. May be NULL. */
    const json_t *since;
} health_fitness_facts;

/* Returns {"fit","problems","busy"}. "busy" has CHECK/NODE of the checks that fail for load only. New reference. */
json_t *health_judge_fitness(const health_fitness_facts *facts);
