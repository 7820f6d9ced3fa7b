/* Outbox: what agents here send to agents elsewhere, what was queued here for an agent that runs elsewhere now, and
 * what is kept for one that is drained or away.
 *
 * A message waits in the lane `to:RECEIVER`, durably, until the node that hosts the
 * receiver has it; a node that is away is tried again with back-off.
 *
 * Where a message is sent is in its row before it is sent. When no answer comes, that node may have it.
 * To an agent with placement any it is sent again wherever that runs (once.h). Another one goes to no other
 * node, and holds up its lane, until that node answers or is no member any more.
 *
 * Delayed messages go when no queued one is left, and wait on the receiver's node. For a capability they wait here.
 *
 * With a shared store nothing is sent to another node. A message waits here only while its receiver is not known or
 * takes nothing, and then moves to the receiver's lane within the store. */
#pragma once

#include "node/shared/shared.h"
#include "router.h"

typedef struct node_outbox node_outbox;

typedef struct node_outbox_options {
    struct event_base *loop;
    const cx_log *log;
    node_queue *queue;
    node_shared *shared; /* NULL: the store is embedded */
    node_router *router;
    const char *node_id;
    void (*gone)(const char *message_id, const char *node, void *arg); /* that node has it now */
    bool (*is_held_back)(const char *receiver, void *arg); /* from an agent of this node */
    void *arg;
} node_outbox_options;

node_outbox *node_outbox_open(const node_outbox_options *options);
/* After the storage and the HTTP loop, so that nothing comes back to it. */
void node_outbox_close(node_outbox **owner);
bool node_outbox_owns(const char *lane); /* whether it is a lane `to:` */
void node_outbox_queued(node_outbox *outbox, const char *lane);
/* The delayed messages, of any lane, that are to go to another node. */
int64_t node_outbox_count_leaving(const node_outbox *outbox);
void node_outbox_stop(node_outbox *outbox); /* takes nothing more */
/* Somebody is there again, or hosts something new: waiting lanes are tried now. */
void node_outbox_wake(node_outbox *outbox);
