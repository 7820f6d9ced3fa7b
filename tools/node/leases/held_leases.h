/* Held leases: the leases of the agents that this node hosts or wants to host: asks the granters (this node
 * and the others, as the gossip agent tells of them), renews, gives back. The decisions are
 * lease/claim.h's. What is due at the same time travels together, one request a node (claims.h).
 *
 * The requests also show which nodes answer: a gossip agent goes on telling that its host is alive
 * while the node itself is gone. */
#pragma once

#include <event2/event.h>

#include "base/log.h"
#include "leases.h"
#include "pki/tls.h"

enum { NODE_LEASE_TTL_MS = 6000 };

typedef struct node_held_leases node_held_leases;

typedef struct node_held_leases_options {
    struct event_base *loop;
    const cx_log *log;
    cx_tls *tls;
    node_leases *leases; /* this node's granter */
    const char *node_id;
    /* A lease is held or lost now, or a node began or ceased to answer. Told from the loop. */
    void (*changed)(void *arg);
    void *arg;
} node_held_leases_options;

node_held_leases *node_held_leases_open(const node_held_leases_options *options);
void node_held_leases_stop(
    node_held_leases *held_leases); /* asks nobody any more; gives nothing back */
void node_held_leases_close(
    node_held_leases **owner); /* after the storage, so that nothing comes back */
/* The members (members.h). */
void node_held_leases_members(node_held_leases *held_leases, const json_t *members);
/* Whether nodes are asked now and then even when nothing is due. */
void node_held_leases_watch(node_held_leases *held_leases, bool watch);
/* False: for some seconds it has not answered, or refused to. Unknown ones answer. */
bool node_held_leases_answers(const node_held_leases *held_leases, const char *node_id);

void node_held_leases_claim(node_held_leases *held_leases,
                            const char *agent); /* until it is released */
void node_held_leases_release(node_held_leases *held_leases, const char *agent);
typedef enum node_holding {
    NODE_HOLDING_NONE,
    NODE_HOLDING_ASKED,
    NODE_HOLDING_HELD,
    NODE_HOLDING_LOST, /* the copy must end within NODE_LEASE_GRACE_MS; else the guard (lease/guard.h) ends it */
} node_holding;
enum { NODE_LEASE_GRACE_MS = NODE_LEASE_TTL_MS / 4 };
node_holding node_held_leases_of(const node_held_leases *held_leases, const char *agent);
/* Held, and nobody else can have it yet: a host that slept may count as holder no longer. */
bool node_held_leases_is_valid(const node_held_leases *held_leases, const char *agent);
/* Until when the agent's processes may run at the most; 0: its lease is not held. As cx_boot_ms(). */
int64_t node_held_leases_until_ms(const node_held_leases *held_leases, const char *agent);
int64_t node_held_leases_fence(const node_held_leases *held_leases,
                               const char *agent); /* 0: not held */
/* The queue has refused `fence`, because it has seen `newest`. A lease with that fence is lost, and later claims
 * get a fence above `newest`: so the agent also runs again when the granters have forgotten their fences. */
void node_held_leases_outdate(node_held_leases *held_leases, const char *agent, int64_t fence,
                              int64_t newest);
size_t node_held_leases_count(const node_held_leases *held_leases);
/* At the end: gives all back; done is called when the others know, at the latest after a moment. */
void node_held_leases_end(node_held_leases *held_leases, void (*done)(void *arg), void *arg);
