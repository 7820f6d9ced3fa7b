/* Orders: what a node wants to run as an agent, as a JSON document in a file without a name. cx-starter reads it
 * before it makes the agent's surroundings, adds what it has found out, and reads it again within them. */
#pragma once

#include <sys/types.h>

#include "base/json.h"

/* The descriptors of a process that becomes an agent. 0 to 2 are the agent's own. */
enum {
    STATUS_FD = 3, /* a socket to the node, closed by the start of the agent's program */
    ORDER_FD = 4,
    SELF_FD = 5, /* this program, to be started where it can't be seen */
    START_FAILED = 127,
};

typedef struct agent_order {
    json_t *json; /* owner of the texts below */
    const char *program, *folder;
    cx_list command, env;
    cx_list read, write; /* what the spec names */
    cx_list hidden;      /* files and folders of the node */
    int64_t open_files, processes, memory_bytes, tmp_bytes, cpu_percent;
    int64_t worker;      /* which of the agent's processes it is, from 1 */
    bool has_namespaces; /* the agent may have its own */
    int64_t user;        /* that it becomes; -1: it keeps the node's */
    const json_t *isolation;
} agent_order;

CX_MUST_CHECK bool order_read(agent_order *order, cx_err *err);
/* Keeps what the first step has found out for the second. isolation: new reference, taken. */
CX_MUST_CHECK bool order_keep(agent_order *order, int64_t user, json_t *isolation, cx_err *err);
void order_free(agent_order *order);
/* Tells the node, once the surroundings are made, and if the start fails. */
void order_tell_entered(const agent_order *order);
void order_tell_problem(const char *problem);
