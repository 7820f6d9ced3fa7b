/* Recovery: which nodes the cluster has, and whether this node's granter may grant. The rules are those of
 * recovery_rules.h; here are leases.db, where both are kept, and what travels between the nodes.
 *
 * Gossip tells where a member may be, never that there is such a node, nor that it left: who has only the gossip key
 * changes nothing here. A node counts once it has shown its certificate, or two others have told of it. It counts no
 * longer once it said farewell with its certificate, or an operator did for it (farewells.h); that gossip says so makes
 * this node ask the others for the proof. Only a node that starts without a memory, and finds no other node, believes
 * the first list of its gossip agent: it may be cut off from all of them.
 *
 * A copy of leases.db counts as a lost memory: nobody knows how old it is. Only cx-restore, which carries
 * the file over from the old data folder, says that it is the last one, by an empty file:
 * NODE_LEASES_CARRIED.
 *
 * When most hosts are lost, no node knows the last fences. Recovery then writes a number above all of them into a file
 * beside config.yaml (libexec/lib/node/majority.bash). That is the least fence: leases.db keeps it, and nodes tell it to each other.
 * The file is {"format":1,"fence","nodes"?}. If it changes while the node runs, "nodes" is the lowered bootstrap_expect: so
 * the survivors need no restart. */
#pragma once

#include "base/log.h"
#include "farewells.h"
#include "lease/grant.h"
#include "node/store/storage.h"
#include "witnesses.h"

#define NODE_LEASES_CARRIED "leases.carried"
#define NODE_LEAST_FENCE    ".fence" /* added to the path of config.yaml */

typedef struct node_recovery node_recovery;

typedef struct node_recovery_options {
    struct event_base *loop;
    const cx_log *log;
    node_storage *storage;
    cx_tls *tls;         /* whose CA's certificates count */
    cx_granter *granter; /* gets what others tell */
    const char *node_id;
    int64_t bootstrap_expect; /* the least number of nodes that the cluster counts as */
    bool has_seeds;           /* there are other nodes, though none may be known yet */
    const char *data_dir;     /* where leases.db is */
    const char *config_path;
    /* All is known that must be: the owner saves the granter's leases, then calls node_recovery_saved.
     * over: nobody told the last fences. changed: the others told what this node did not know. */
    void (*known)(bool over, bool changed, void *arg);
    void (*counted)(void *arg); /* other nodes count now, or fewer */
    void *arg;
} node_recovery_options;

/* Before the loop runs. */
CX_MUST_CHECK bool node_recovery_open(const node_recovery_options *options,
                                      node_recovery **recovery, cx_err *err);
void node_recovery_close(node_recovery **owner);
/* The node ends. Its next start will know since when it was off. */
void node_recovery_stop(node_recovery *recovery);
/* The members (members.h). */
void node_recovery_members(node_recovery *recovery, const json_t *members);
int64_t node_recovery_expected(const node_recovery *recovery);
/* Each new holder of a lease gets a fence above this one; 0 unless the cluster was recovered. Reads the file anew. */
CX_MUST_CHECK bool node_recovery_least_fence(node_recovery *recovery, int64_t *least_fence,
                                             cx_err *err);
/* Another node has shown its certificate to this one. */
void node_recovery_prove(node_recovery *recovery, const char *node_id);
/* {"expected","nodes":["node-2",…]}: the other nodes; NULL as long as this node may not know all. New reference. */
json_t *node_recovery_nodes(const node_recovery *recovery);
/* Whether the member counts as a node of the cluster. */
bool node_recovery_counts(const node_recovery *recovery, const char *node_id);
/* The other nodes that count, as far as this node knows them yet: one by one from cursor 0 until NULL, or added to a list. */
const char *node_recovery_next(const node_recovery *recovery, size_t *cursor);
void node_recovery_list(const node_recovery *recovery, cx_list *nodes);
json_t *node_recovery_lost(const node_recovery *recovery);      /* node_farewells_lost */
int64_t node_recovery_joined_ms(const node_recovery *recovery); /* for node_witnesses_mark */
/* node_witnesses_judge, with the nodes that count. */
CX_MUST_CHECK bool node_recovery_check_witnesses(const node_recovery *recovery,
                                                 const node_witnesses *witnesses,
                                                 const node_late_order *order, bool *is_early,
                                                 cx_err *err);
/* False: not yet, and why. */
CX_MUST_CHECK bool node_recovery_grants(const node_recovery *recovery, cx_err *err);
/* For `known`: the leases and the mark that they are whole (node_recovery_mark) are on disk, or could not
 * be written: then `known` is called again later. */
void node_recovery_saved(node_recovery *recovery, bool ok);
typedef struct node_recovery_name { /* of a memory */
    int64_t birth;
    int64_t file; /* tells leases.db from a copy of it */
} node_recovery_name;
node_recovery_name node_recovery_name_of(const node_recovery *recovery);
CX_MUST_CHECK bool node_recovery_mark(cx_db *db, node_recovery_name name, cx_err *err);

/* What nodes ask each other: "memory" of POST /api/v1/leases. New references. */
bool node_recovery_wants(const node_recovery *recovery,
                         const char *node_id); /* is it to be asked? */
json_t *node_recovery_question(const node_recovery *recovery, const char *node_id);
/* answer NULL: it did not answer. asked_ms: when it was asked. */
void node_recovery_learn(node_recovery *recovery, const char *node_id, const json_t *answer,
                         int64_t asked_ms);
/* Another node asks, and is known from now on, durably, before `done` is told once, now or later. It
 * takes the answer. */
typedef void node_recovery_done(json_t *answer, const cx_err *err, void *arg);
void node_recovery_answer(node_recovery *recovery, const char *node_id, const json_t *question,
                          node_recovery_done *done, void *arg);

/* A node left or was removed: the order that proves it. *changed: that is news. Then `done` (may be NULL) is told when it
 * is on disk; else it is not called. CERT_EXPIRED: it is news, and its signer's certificate has expired. */
CX_MUST_CHECK bool node_recovery_farewell(node_recovery *recovery, const json_t *order,
                                          cx_farewell *read, bool *changed,
                                          node_farewells_done *done, void *arg, cx_err *err);

/* Numbers in leases.db; 0 when there is none. */
CX_MUST_CHECK bool node_recovery_get(cx_db *db, const char *name, int64_t *value, cx_err *err);
