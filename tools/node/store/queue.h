/* Queue: what was accepted and not yet purged, in order for each lane, deduplicated by message id.
 * A store stands behind this header (queue_engine.h), and has its own call to open it: queue_embedded.h,
 * shared/shared.h.
 *
 * A lane is whose turn decides the order: an agent's id, or `to:RECEIVER` for what an agent here
 * sends to another node (ids hold no colon). Within a lane messages are taken in the order in which
 * they were accepted; one that goes back keeps its place.
 *
 * No message is taken before its due time. Until then it is `delayed`: it stands apart, on disk only, and holds up
 * nothing. The store makes it queued when its time has come, in the place that its acceptance gave it. A message that
 * goes back as queued with a due time holds up its lane until then, if that is taken in order.
 *
 * Who takes and finishes for an agent with placement any names the fence of the agent's lease. A take with a
 * newer fence returns what is in flight to the lane. From then on an older fence takes nothing (BUSY) and
 * finishes nothing (not changed). Fence 0 is for lanes without a lease, and is never refused.
 *
 * Calls return at once. Answers come from the loop, exactly once, after what they tell is durable;
 * arguments of a callback are the queue's and are freed after it, unless it says otherwise. */
#pragma once

#include "message.h"
#include "storage.h"

#define NODE_LANE_OUT "to:"

typedef struct node_queue node_queue;

/* A lane takes queue_max times this many delayed messages, beside the queued ones. */
enum { NODE_DELAYED_FACTOR = 20 };

/* Of one lane, or of all. done, failed and cancelled: those that are still kept. */
typedef struct node_counts {
    int64_t queued, in_flight, done, failed, delayed, cancelled;
} node_counts;

json_t *node_counts_to_json(const node_counts *counts); /* new reference; a key for each state */

/* Since the databases were made. Every accepted message is either kept or was purged; lost ones
 * would be missing from that sum. */
typedef struct node_totals {
    int64_t accepted, processed, failed, duplicates, forwarded, retried, purged;
    int64_t handed_over; /* of the forwarded: those that were queued for an agent of this node */
} node_totals;

typedef struct node_queue_options {
    int64_t queue_max;           /* queued messages of one lane; BUSY above it */
    int64_t retention_ms;        /* done and cancelled messages are kept this long, */
    int64_t failed_retention_ms; /* and failed ones this long */
    /* Told in the loop when a lane has something to take. */
    void (*queued)(const char *lane, void *arg);
    /* Told in the loop when `fence` was refused, because the lane has seen `newest`. */
    void (*fenced)(const char *lane, int64_t fence, int64_t newest, void *arg);
    void *arg;
} node_queue_options;

void node_queue_close(node_queue **owner); /* after the storage is closed */
void node_queue_set_limits(node_queue *queue, int64_t queue_max, int64_t retention_ms,
                           int64_t failed_retention_ms);

typedef struct node_acceptance {
    cx_err err;     /* code CX_OK: accepted, durably */
    bool duplicate; /* it was known already: `message` is what is kept of the first one */
    node_message message;
    node_message repeated; /* of a duplicate: the message that was not stored; it may differ */
} node_acceptance;

/* One that this node gave to another comes back from there (message.node), or from one to which it went
 * on (message.left_ms), or is for an agent with placement any: it is queued here again, and no duplicate. */
typedef void node_queue_accepted(node_acceptance *results, size_t count, void *arg);
/* Takes the messages over (id, lane and accepted_at_ms are set). results[i] belongs to messages[i];
 * `done` may take the messages of results[i] away. All are committed together. One with due_at_ms is delayed. */
void node_queue_accept(node_queue *queue, node_message *messages, size_t count,
                       node_queue_accepted *done, void *arg);

typedef void node_queue_taken(node_message *messages, size_t count, const cx_err *err, void *arg);
/* The next queued messages of a lane become in flight, each with one attempt more. err is NULL on
 * success; `done` may take the messages away. in_order: the take ends before a queued message that is not due, so it
 * may bring none although some are queued. Nobody is told when that message is due: ask again. */
void node_queue_take(node_queue *queue, const char *lane, int64_t fence, size_t limit,
                     bool in_order, node_queue_taken *done, void *arg);

typedef void node_queue_changed(bool changed, const cx_err *err, void *arg);
/* How a message that was in flight ended. */
typedef struct node_outcome {
    const char *id, *lane;
    int64_t fence;            /* with which it was taken */
    node_message_state state; /* DONE or FAILED; for another attempt QUEUED or DELAYED */
    int64_t due_at_ms; /* QUEUED, DELAYED: its new due time; 0: it keeps the one that it has */
    const char *reply; /* JSON text, or NULL */
    const char *error; /* FAILED: why; QUEUED, DELAYED: why the attempt failed; else NULL */
    bool forwarded;    /* DONE: a peer has it now */
    bool done_before;  /* DONE: by another node, so it counts as a duplicate */
    bool
        undelivered; /* QUEUED, DELAYED: nobody had it, or had the time: the attempt does not count */
    bool aimed;      /* QUEUED, DELAYED: the node that it was sent to may have it */
    bool durable;    /* somebody waits for it: on disk before `done` */
} node_outcome;
/* While the disk refuses it, it is tried again: `done` hears of an error only when the node ends. */
void node_queue_finish(node_queue *queue, const node_outcome *outcome, node_queue_changed *done,
                       void *arg);

/* A failed message is queued again, with its attempts forgotten; delayed, if it failed before it was due.
 * NOT_FOUND: no such message. */
void node_queue_retry(node_queue *queue, const char *id, node_queue_changed *done, void *arg);
/* A message for which node_queue_may_cancel holds is cancelled. Any other id changes nothing, and is no error. */
void node_queue_cancel(node_queue *queue, const char *id, node_queue_changed *done, void *arg);
/* A cancelled message gives its id up for a new one, and is kept as ID:cancelled-NUMBER. Any other id changes nothing.
 * `done` learns only of errors. */
void node_queue_free_id(node_queue *queue, const char *id, node_queue_changed *done, void *arg);
/* It is delayed, queued or failed, and no other node may have it. */
bool node_queue_may_cancel(const node_message *message);
/* All queued and delayed messages of a lane fail with this error. */
void node_queue_drop(node_queue *queue, const char *lane, const char *error,
                     node_queue_changed *done, void *arg);

typedef void node_queue_found(node_message *messages, size_t count, const cx_err *err, void *arg);
void node_queue_find(node_queue *queue, const char *id, node_queue_found *done, void *arg);

typedef struct node_query {
    const char *state;        /* a state's word; NULL: any */
    const char *conversation; /* NULL: any */
    const char *lane;         /* NULL: any */
    int64_t limit;
} node_query;
/* The latest first. Once NODE_LIST_BYTES_MAX of contents and replies are listed, larger messages come is_omitted. */
void node_queue_list(node_queue *queue, const node_query *query, node_queue_found *done, void *arg);

/* For each lane with messages that are queued or in flight: since when its first one is. lost: accepted ones that
 * are neither kept nor purged, counted row by row and only with counts_lost; more than 0 is a fault. */
typedef void node_queue_measured(const cx_list *lanes, const int64_t *oldest_ms, int64_t lost,
                                 const cx_err *err, void *arg);
void node_queue_measure(node_queue *queue, bool counts_lost, node_queue_measured *done, void *arg);

/* Known to the loop, at once. */
node_counts node_queue_counts(const node_queue *queue, const char *lane);
/* Nothing delayed, queued, in flight, or on its way to be accepted. */
bool node_queue_is_empty(const node_queue *queue, const char *lane);
node_counts node_queue_sum(const node_queue *queue);
node_totals node_queue_totals(const node_queue *queue);
/* Walks the lanes that hold anything; *cursor starts at 0. */
bool node_queue_next(const node_queue *queue, size_t *cursor, const char **lane,
                     node_counts *counts);
