/* Collect: asks nodes and the cluster about themselves, over the node API. Blocks until a
 * deadline. A node that fails has its own error; the others are not affected. The commands use
 * it, and so do the worker threads of the watcher. */
#pragma once

#include "api/client.h"
#include "health/checks/check.h"

/* What is looked at. */
typedef struct health_parts {
    bool node, cluster, agents, certs, backups, services; /* backups: with all timers */
} health_parts;

typedef struct health_session {
    cx_api *api;
    const cx_health_policy *policy;
    /* Monotonic. A question to many nodes gives each node all the time that is left when it begins. */
    int64_t deadline_ms;
} health_session;

/* What many nodes said of themselves; the nodes belong to the caller. */
typedef struct health_answers {
    const cx_api_nodes *nodes;
    json_t **node_documents,
        **agent_documents; /* [i] belongs to nodes->items[i]; NULL: errors[i] says why */
    cx_err *node_errors, *agent_errors;
    const cx_err *lost_address; /* the error of this host's node, if that is its cause */
    bool has_renewer;           /* one of them renews the certificates of all */
    bool has_silent;            /* one of them has not answered */
} health_answers;

/* Asks all nodes for GET /api/v1/node and, with `agents`, those that answer for GET /api/v1/agents. */
CX_MUST_CHECK bool health_ask(health_session *session, const cx_api_nodes *nodes, bool agents,
                              health_answers *answers, cx_err *err);
void health_answers_free(health_answers *answers);
/* The nodes that have answered: a further question need not wait for the others. Caller owns. */
cx_api_nodes health_list_answering(const health_answers *answers);
/* The answers of one node, for check.h; its texts live as long as the answers. */
cx_health_node health_answer(const health_answers *answers, size_t at);
/* Appends the checks of one node. */
void health_check_one(const health_session *session, const cx_health_node *node, health_parts parts,
                      int64_t wall_ms, json_t *checks);

/* Adds the lost nodes (health/lost_nodes.h) that are not back to a membership, as failed members with "lost":true. */
void health_add_lost(const cx_config *config, json_t *cluster);
/* cx_api_cluster, then health_add_lost. */
CX_MUST_CHECK bool health_ask_cluster(cx_api *api, int64_t timeout_ms, json_t **cluster,
                                      cx_err *err);

/* Every member that should have a node. Failed members are included, and so are hosts whose node has not started, without
 * an address: a check reports them. A lost node has the status "lost". */
void health_members(const json_t *cluster, cx_api_nodes *nodes);

/* Appends the checks of the cluster. *cluster is the membership (new reference), or NULL when
 * nobody told it; then the checks say why. News takes a moment to reach every member, so while
 * their views differ they are asked again for up to two seconds. */
CX_MUST_CHECK bool health_check_cluster(health_session *session, json_t **cluster, json_t *checks,
                                        cx_err *err);
