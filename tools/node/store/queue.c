/* What is the same for every store: the counts that the loop knows, and the way to the store's engine. */
#include "queue_engine.h"

/* ---- counts, in the loop */

lane *queue_lane(node_queue *queue, const char *name)
{
    lane *found = cx_map_get(queue->lanes, name);

    if (found == NULL) {
        found = cx_alloc(1, sizeof *found);
        cx_map_put(queue->lanes, name, found);
    }
    return found;
}

void queue_forget_empty(node_queue *queue, const char *name)
{
    lane *found = cx_map_get(queue->lanes, name);
    const node_counts *counts = found == NULL ? NULL : &found->counts;

    if (counts == NULL || found->accepting != 0 || found->fence != 0 || counts->queued != 0 ||
        counts->in_flight != 0 || counts->done != 0 || counts->failed != 0 ||
        counts->delayed != 0 || counts->cancelled != 0)
        return;
    cx_map_remove(queue->lanes, name);
    cx_free(&found);
}

static int64_t *count_of(node_counts *counts, node_message_state state)
{
    switch (state) {
    case NODE_QUEUED: return &counts->queued;
    case NODE_IN_FLIGHT: return &counts->in_flight;
    case NODE_DONE: return &counts->done;
    case NODE_FAILED: return &counts->failed;
    case NODE_DELAYED: return &counts->delayed;
    case NODE_CANCELLED: return &counts->cancelled;
    }
    return NULL;
}

void queue_add(node_queue *queue, const char *name, node_message_state state, int64_t number)
{
    *count_of(&queue_lane(queue, name)->counts, state) += number;
    *count_of(&queue->sum, state) += number;
}

void queue_tell(node_queue *queue, const char *name)
{
    if (queue->options.queued != NULL)
        queue->options.queued(name, queue->options.arg);
}

bool queue_refuse_fence(node_queue *queue, const char *name, int64_t fence, int64_t newest,
                        cx_err *err)
{
    if (queue->options.fenced != NULL)
        queue->options.fenced(name, fence, newest, queue->options.arg);
    return cx_fail(err, CX_BUSY, "%s: fence %lld is refused, the queue has seen fence %lld", name,
                   (long long)fence, (long long)newest);
}

/* ---- public */

void node_queue_accept(node_queue *queue, node_message *messages, size_t count,
                       node_queue_accepted *done, void *arg)
{
    queue->engine->accept(queue, messages, count, done, arg);
}

void node_queue_take(node_queue *queue, const char *lane_name, int64_t fence, size_t limit,
                     bool in_order, node_queue_taken *done, void *arg)
{
    queue->engine->take(queue, lane_name, fence, limit, in_order, done, arg);
}

void node_queue_finish(node_queue *queue, const node_outcome *outcome, node_queue_changed *done,
                       void *arg)
{
    queue->engine->finish(queue, outcome, done, arg);
}

void node_queue_retry(node_queue *queue, const char *id, node_queue_changed *done, void *arg)
{
    queue->engine->retry(queue, id, done, arg);
}

void node_queue_free_id(node_queue *queue, const char *id, node_queue_changed *done, void *arg)
{
    queue->engine->free_id(queue, id, done, arg);
}

void node_queue_cancel(node_queue *queue, const char *id, node_queue_changed *done, void *arg)
{
    queue->engine->cancel(queue, id, done, arg);
}

bool node_queue_may_cancel(const node_message *message)
{
    return message->state == NODE_FAILED ||
           (message->node == NULL &&
            (message->state == NODE_QUEUED || message->state == NODE_DELAYED));
}

void node_queue_drop(node_queue *queue, const char *lane_name, const char *error,
                     node_queue_changed *done, void *arg)
{
    queue->engine->drop(queue, lane_name, error, done, arg);
}

void node_queue_find(node_queue *queue, const char *id, node_queue_found *done, void *arg)
{
    queue->engine->find(queue, id, done, arg);
}

void node_queue_list(node_queue *queue, const node_query *query, node_queue_found *done, void *arg)
{
    queue->engine->list(queue, query, done, arg);
}

void node_queue_measure(node_queue *queue, bool counts_lost, node_queue_measured *done, void *arg)
{
    queue->engine->measure(queue, counts_lost, done, arg);
}

void node_queue_close(node_queue **owner)
{
    node_queue *queue = *owner;
    size_t cursor = 0;
    void *value = NULL;

    if (queue == NULL)
        return;
    queue->engine->close(queue);
    while (cx_map_next(queue->lanes, &cursor, NULL, &value))
        cx_free(&value);
    cx_map_close(&queue->lanes);
    cx_free(owner);
}

void node_queue_set_limits(node_queue *queue, int64_t queue_max, int64_t retention_ms,
                           int64_t failed_retention_ms)
{
    queue->options.queue_max = queue_max;
    queue->options.retention_ms = retention_ms;
    queue->options.failed_retention_ms = failed_retention_ms;
}

json_t *node_counts_to_json(const node_counts *counts)
{
    return json_pack("{s:I, s:I, s:I, s:I, s:I, s:I}", "queued", (json_int_t)counts->queued,
                     "in_flight", (json_int_t)counts->in_flight, "done", (json_int_t)counts->done,
                     "failed", (json_int_t)counts->failed, "delayed", (json_int_t)counts->delayed,
                     "cancelled", (json_int_t)counts->cancelled);
}

node_counts node_queue_counts(const node_queue *queue, const char *lane_name)
{
    const lane *found = cx_map_get(queue->lanes, lane_name);

    if (found == NULL)
        return (node_counts){0};
    return found->counts;
}

bool node_queue_is_empty(const node_queue *queue, const char *lane_name)
{
    const lane *found = cx_map_get(queue->lanes, lane_name);

    return found == NULL || (found->accepting == 0 && found->counts.queued == 0 &&
                             found->counts.in_flight == 0 && found->counts.delayed == 0);
}

node_counts node_queue_sum(const node_queue *queue)
{
    return queue->sum;
}

node_totals node_queue_totals(const node_queue *queue)
{
    return queue->totals;
}

bool node_queue_next(const node_queue *queue, size_t *cursor, const char **lane_name,
                     node_counts *counts)
{
    void *value = NULL;

    if (!cx_map_next(queue->lanes, cursor, lane_name, &value))
        return false;
    *counts = ((const lane *)value)->counts;
    return true;
}
