/* The embedded store: the queue (queue.h) in queues.db, by SQLite through the storage thread. A message is on
 * this node's disk alone. So it is forwarded to the node of its receiver, and handed over when the receiver
 * moves: the calls for that stand here, and work only on a queue that was opened here. */
#pragma once

#include "queue.h"

/* Returns what was in flight when the last process ended to its lanes. Blocks: before the loop. */
CX_MUST_CHECK bool node_queue_open(struct event_base *loop, node_storage *storage,
                                   const node_queue_options *options, node_queue **queue,
                                   cx_err *err);

/* One that is in flight goes to another lane, queued or delayed, with its attempts forgotten. Tried again as
 * node_queue_finish is. */
void node_queue_move(node_queue *queue, const char *id, const char *to, node_queue_changed *done,
                     void *arg);
/* As node_queue_take, but of the delayed messages: they are to wait on another node. */
void node_queue_take_delayed(node_queue *queue, const char *lane, size_t limit,
                             node_queue_taken *done, void *arg);
/* All queued and delayed messages of a lane go to another one, in their order, with their attempts forgotten. The delayed
 * ones keep their due times. One that holds up the lane is due at once: so it stays ahead of the others. */
void node_queue_hand_over(node_queue *queue, const char *from, const char *to,
                          node_queue_changed *done, void *arg);
/* Before they are sent: messages in flight will have gone to this node. Durable. Copies ids. */
void node_queue_aim(node_queue *queue, const char *const *ids, size_t count, const char *node,
                    node_queue_changed *done, void *arg);
/* Another node has it after all (NULL: none has it). */
void node_queue_redirect(node_queue *queue, const char *id, const char *node,
                         node_queue_changed *done, void *arg);

/* ---- for another store that takes the messages over. No queue is open on this storage. */

/* Blocks: before the loop. */
CX_MUST_CHECK bool node_embedded_has_messages(node_storage *storage, bool *has_messages,
                                              cx_err *err);
/* The oldest few messages; `last` stands for the last of them. None: the embedded store is empty now. */
typedef void node_embedded_exported(const node_message *messages, size_t count, int64_t last,
                                    const cx_err *err, void *arg);
/* First removes the messages that the other store has: up to this `last` of an earlier answer; 0: none. */
void node_embedded_export(node_storage *storage, int64_t stored_up_to, node_embedded_exported *done,
                          void *arg);
