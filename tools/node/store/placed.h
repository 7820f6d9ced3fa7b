/* Placed agents: the specs of agents with placement `any`, which every node of the cluster keeps. Each
 * change, also a removal, is a version; the higher one wins, of two equal ones that of the greater name, so
 * that all nodes end with the same, whatever order they hear of changes in. A new version is above all that
 * its node knows of, and not below the time in milliseconds: the later change wins, also where the earlier
 * one has not been heard of yet, and after a restore.
 *
 * A removal is kept as a version without a spec: else a node that was off would bring the agent
 * back. It is forgotten after NODE_PLACED_KEEP_MS, and not learnt again from a node that still knows
 * it; who was off for longer must not come back with its old data.
 *
 * Who may change one: every version is an order (pki/order.h) that an operator signed, and each node checks it
 * before it keeps the version, whether it came by the API, from another node or out of registry.db:
 * - {"agent","version","suspended","spec"}: an administrator deploys the agent, or removes it (spec null).
 * - {"agent","version","suspended","of"}: an operator suspends or resumes the version `of`, and no other.
 * A version more than NODE_PLACED_AHEAD_MS ahead of the clock is refused: none is so high that no later one
 * could follow.
 *
 * When the signer's certificate expires, what it signed stays, and reaches other nodes by witnesses
 * (leases/witnesses.h). When it is revoked, agents that run go on, since nobody stops a cluster's work by
 * dismissing a colleague; but no node takes anything new that it signed. Each node's audit log names who signed
 * what; another administrator deploys such an agent again, or removes it.
 *
 * So a node that was broken into can deploy nothing, change no spec, and suspend, resume or remove no agent of
 * the cluster. What it still can do, until its certificate is revoked: read the specs with their env (each node
 * may have to run each of these agents: a secret that only some hosts may know belongs to a pinned agent); treat
 * the agents that placement gives to it, and their messages, as it likes, and claim the leases of others;
 * keep from the others what was changed by its own API; and bring back an agent that was removed more than
 * NODE_PLACED_KEEP_MS ago.
 *
 * Versions that 0.1.0 has stored are not signed. Those that a node has in its registry.db stay and run;
 * no node takes one from another node, or from an API client, and there is no date for that to change. A node
 * that has not got the version says that it can't run it, so that the nodes that have it do. To deploy the
 * agent again signs it.
 * (An unsigned version in registry.db gives nothing to who can write there: such a one rules this node anyway,
 * and no other.)
 *
 * Pure: no clock, no I/O. */
#pragma once

#include "spec.h"

enum {
    NODE_PLACED_MAX = 2000, /* of a cluster, removed ones too: a granter keeps 4096 names */
    NODE_PLACED_BYTES_MAX =
        4 * 1024 * 1024, /* of all specs and orders as JSON: they travel together */
};
#define NODE_PLACED_KEEP_MS     (INT64_C(30) * 24 * 3600 * 1000)
#define NODE_PLACED_AHEAD_MS    (INT64_C(24) * 3600 * 1000)
#define NODE_PLACED_VERSION_MAX (INT64_C(1) << 53) /* exact in every JSON reader */

typedef struct node_placed {
    char *id;
    int64_t version;
    char *by; /* who signed this version; in one that 0.1.0 has stored: the node that made it */
    node_spec *spec; /* NULL: removed */
    bool suspended;
    int64_t changed_ms;   /* wall */
    int64_t spec_version; /* the version that brought the spec; 0: as its orders say */
    /* {"deploy","suspend"}: the orders that made it, as JSON text; NULL: none, as 0.1.0 has stored it. */
    char *orders;
    bool is_signed; /* by an administrator, its spec */
} node_placed;

/* than NULL: anything is newer. */
bool node_placed_is_newer(const node_placed *placed, const node_placed *than);
/* A removal that was kept long enough. */
bool node_placed_is_forgotten(const node_placed *placed, int64_t now_ms);
/* The version of a change; the highest one that this node knows of, or made, is `known` (0: none). */
int64_t node_placed_next_version(int64_t known, int64_t now_ms);
/* INVALID: it is too far ahead of the clock. */
CX_MUST_CHECK bool node_placed_check_version(int64_t version, int64_t now_ms, cx_err *err);
/* NULL: nothing is known of it. */
bool node_placed_is_there(const node_placed *placed);
/* {"id","version","by","suspended","changed_at","spec"}, without the orders;
 * spec null: removed. New reference. */
json_t *node_placed_to_json(const node_placed *placed);
CX_MUST_CHECK bool node_placed_parse(const json_t *json, const char *where, node_placed *placed,
                                     cx_err *err);
node_placed node_placed_copy(const node_placed *placed);
void node_placed_free(node_placed *placed); /* what it points to; leaves {0} */
