/* For who implements queue.h: the calls that a store must answer, and the counts that it keeps up to date for
 * the loop. Everything here runs in the loop. */
#pragma once

#include "base/map.h"
#include "queue.h"

/* Each is the call of queue.h with the same name. `close` frees what the engine added to the queue. */
typedef struct queue_engine {
    void (*accept)(node_queue *queue, node_message *messages, size_t count,
                   node_queue_accepted *done, void *arg);
    void (*take)(node_queue *queue, const char *lane_name, int64_t fence, size_t limit,
                 bool in_order, node_queue_taken *done, void *arg);
    void (*finish)(node_queue *queue, const node_outcome *outcome, node_queue_changed *done,
                   void *arg);
    void (*retry)(node_queue *queue, const char *id, node_queue_changed *done, void *arg);
    void (*cancel)(node_queue *queue, const char *id, node_queue_changed *done, void *arg);
    void (*free_id)(node_queue *queue, const char *id, node_queue_changed *done, void *arg);
    void (*drop)(node_queue *queue, const char *lane_name, const char *error,
                 node_queue_changed *done, void *arg);
    void (*find)(node_queue *queue, const char *id, node_queue_found *done, void *arg);
    void (*list)(node_queue *queue, const node_query *query, node_queue_found *done, void *arg);
    void (*measure)(node_queue *queue, bool counts_lost, node_queue_measured *done, void *arg);
    void (*close)(node_queue *queue);
} queue_engine;

/* The new id of a row for node_queue_free_id, in the SQL of both stores. It stays within NODE_MESSAGE_ID_MAX. */
#define QUEUE_FREED_ID_SQL "substr(id, 1, 96) || ':cancelled-' || seq"

typedef struct lane {
    node_counts counts;
    int64_t accepting;         /* on their way to the store */
    int64_t accepting_delayed; /* embedded: of these, with a due time */
    int64_t fence;             /* embedded: the highest that a take has carried */
    int64_t taken_over_by; /* embedded: nothing is in flight under a fence older than this one */
} lane;

/* An engine with more state has this as the first member of its own struct. */
struct node_queue {
    const queue_engine *engine;
    node_queue_options options;
    cx_map *lanes;
    node_counts sum;
    node_totals totals;
    node_storage *storage;     /* embedded */
    struct event *purge_timer; /* embedded */
    struct queue_due *due;     /* embedded: see queue_due.c */
};

lane *queue_lane(node_queue *queue, const char *name); /* made when there is none */
void queue_add(node_queue *queue, const char *lane, node_message_state state, int64_t number);
void queue_tell(node_queue *queue, const char *lane); /* it has something to take */
/* Lanes `to:` are named by agents, so that an empty one must not stay for ever. */
void queue_forget_empty(node_queue *queue, const char *lane);
/* Tells the queue's owner that the lane has seen a newer fence, and says so in err. Returns false. */
bool queue_refuse_fence(node_queue *queue, const char *lane, int64_t fence, int64_t newest,
                        cx_err *err);
