/* The shared store: the queue (queue.h) in a PostgreSQL that all nodes use. The tables and the rules are in
 * schema_1.sql and schema_2.sql. The queue has due times once the store has schema 2.
 *
 * The node that gets a message writes it into its receiver's lane, wherever the receiver runs. So nothing is
 * forwarded, and nothing is handed over: the next host of an agent claims the lane, with a newer fence. A node
 * counts and lists the lanes that it holds, so the figures of all nodes add up as with the embedded store. Finding
 * and retrying work on any message. A lane `to:` is only for what an agent sends to a receiver that is not
 * known, or takes nothing now.
 *
 * Every answer follows a commit that waited for the synchronous standby, if there is one. While the store is away
 * (link.h) calls fail with UNAVAILABLE within a second. Only agents' answers and messages wait in memory. */
#pragma once

#include "node/store/queue.h"
#include "pki/tls.h"

typedef struct node_shared node_shared;

typedef struct node_shared_options {
    struct event_base *loop;
    const cx_log *log;
    node_storage *storage; /* what its queues.db still holds goes to the shared store */
    const char *url;       /* see shared_address_parse */
    const char *ca_file;
    cx_tls *tls;          /* the node's, for its CA and revocation list */
    const char *data_dir; /* outlives the store */
    const char *cluster, *node_id;
    node_queue_options queue;
    /* A message that was accepted as `awaited` has ended on another node. NULL: any of them may have. */
    void (*finished)(const char *message_id, void *arg);
    void (*changed)(void *arg); /* node_shared_is_usable has changed */
    void (*replaced)(
        void *arg); /* somebody has accepted another database: all claims must be made again */
    void *arg;
} node_shared_options;

/* Blocks for the first attempt to connect. Succeeds even if the store is away. CONFIG: wrong URL or database. */
CX_MUST_CHECK bool node_shared_open(const node_shared_options *options, node_shared **shared,
                                    cx_err *err);
node_queue *node_shared_queue(node_shared *shared); /* node_queue_close of it closes all */
/* Before the storage and the agents are closed: all calls that are under way fail. */
void node_shared_stop(node_shared *shared);

/* This node hosts the agent from now on. fence 0: it is pinned here. */
void node_shared_claim(node_shared *shared, const char *agent, int64_t fence);
/* Publishes this node's queue_max, and whether other nodes may accept messages for its pinned agents.
 * refusal: the error that they answer with; NULL: they accept the messages. */
void node_shared_admit(node_shared *shared, const cx_err *refusal);

/* In these three calls `host` is the node of a pinned agent, and NULL for placement any. */
/* A message in flight in the lane `to:RECEIVER` goes to this agent. If the agent's lane refuses it, it is
 * queued again where it was, and `done` hears why. */
void node_shared_pass(node_shared *shared, const node_message *message, const char *agent,
                      const char *host, node_queue_changed *done, void *arg);
/* The same for some delayed messages of that lane. Not changed: there are none, or the agent's lane refuses them. */
void node_shared_pass_delayed(node_shared *shared, const char *receiver, const char *agent,
                              const char *host, node_queue_changed *done, void *arg);
/* The agent's placement was changed: moves the queued and some delayed messages from its old lane on this node to its new lane. */
void node_shared_follow(node_shared *shared, const char *agent, const char *host,
                        node_queue_changed *done, void *arg);

/* The counts are known, and what the embedded store held is handed over. Until then no agent takes a message. */
bool node_shared_is_loaded(const node_shared *shared);
/* node_shared_is_loaded, and the last node_shared_admit is committed. A drain does not end before that. */
bool node_shared_is_settled(const node_shared *shared);
/* False when the store has been away for longer than a failover takes: other nodes may still reach it. */
bool node_shared_is_usable(const node_shared *shared);
/* "store" of GET /api/v1/node. New reference. */
json_t *node_shared_to_json(const node_shared *shared);
