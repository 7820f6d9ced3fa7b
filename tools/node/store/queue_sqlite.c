/* The embedded queue: a message's way through it, and the counts. Each call is a job for the storage
 * thread: `work` runs there and touches only the job and the database, `done` runs in the loop and keeps
 * the counts. */
#include <assert.h>
#include <string.h>

#include "base/time.h"
#include "loop/timer.h"
#include "queue_private.h"

/* ---- counts, in the loop */

static void move_count(node_queue *queue, const char *name, node_message_state from,
                       node_message_state to, int64_t number)
{
    queue_add(queue, name, from, -number);
    queue_add(queue, name, to, number);
}

/* ---- totals, in the storage thread and mirrored in the loop */

static const struct {
    const char *name;
    size_t offset;
} totals_table[] = {
    {"accepted", offsetof(node_totals, accepted)},
    {"processed", offsetof(node_totals, processed)},
    {"failed", offsetof(node_totals, failed)},
    {"duplicates", offsetof(node_totals, duplicates)},
    {"forwarded", offsetof(node_totals, forwarded)},
    {"retried", offsetof(node_totals, retried)},
    {"purged", offsetof(node_totals, purged)},
    {"handed_over", offsetof(node_totals, handed_over)},
};

static int64_t *total_at(node_totals *totals, size_t row)
{
    return (int64_t *)((char *)totals + totals_table[row].offset);
}

bool queue_write_totals(cx_db *db, node_totals *delta, cx_err *err)
{
    for (size_t i = 0; i < CX_COUNT(totals_table); i++) {
        if (*total_at(delta, i) != 0 &&
            !node_storage_write_count(db, totals_table[i].name, *total_at(delta, i), err))
            return false;
    }
    return true;
}

/* For the jobs of which a transaction has many. */
void queue_count_totals(node_storage *storage, node_totals *delta)
{
    for (size_t i = 0; i < CX_COUNT(totals_table); i++)
        if (*total_at(delta, i) != 0)
            node_storage_count(storage, totals_table[i].name, *total_at(delta, i));
}

void queue_add_totals(node_queue *queue, node_totals *delta)
{
    for (size_t i = 0; i < CX_COUNT(totals_table); i++)
        *total_at(&queue->totals, i) += *total_at(delta, i);
}

/* ---- rows */

bool queue_read_row(cx_statement *row, node_message *message, cx_err *err)
{
    node_message_state state;

    if (!node_message_state_parse(cx_column_text(row, 2), &state, err))
        return cx_wrap(err, "queues.db");
    *message = (node_message){
        .id = cx_strdup(cx_column_text(row, 0)),
        .lane = cx_strdup(cx_column_text(row, 1)),
        .state = state,
        .receiver = cx_strdup(cx_column_text(row, 3)),
        .sender = cx_strdup(cx_column_text(row, 4)),
        .conversation_id = cx_strdup(cx_column_text(row, 5)),
        .performative = cx_strdup(cx_column_text(row, 6)),
        .content = cx_strdup(cx_column_text(row, 7)),
        .reply = cx_strdup(cx_column_text(row, 8)),
        .error = cx_strdup(cx_column_text(row, 9)),
        .attempts = cx_column_int(row, 10),
        .accepted_at_ms = cx_column_int(row, 11),
        .started_at_ms = cx_column_int(row, 12),
        .done_at_ms = cx_column_int(row, 13),
        .hops = cx_strdup(cx_column_text(row, 14)),
        .node = cx_strdup(cx_column_text(row, 15)),
        .due_at_ms = cx_column_int(row, 16),
    };
    return true;
}

bool queue_find_row(cx_db *db, const char *id, node_message *message, bool *found, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;

    if (!cx_db_prepare(db, "SELECT " QUEUE_COLUMNS " FROM message WHERE id = ?", &statement, err))
        return false;
    cx_bind_text(statement, 1, id);
    return cx_step(statement, found, err) && (!*found || queue_read_row(statement, message, err));
}

/* ---- take */

/* The fences are kept in memory: this process alone uses the database, and the next one begins with nothing
 * in flight. */
static bool is_outdated(const node_queue *queue, const char *lane_name, int64_t fence)
{
    const lane *found = fence == 0 ? NULL : cx_map_get(queue->lanes, lane_name);

    return found != NULL && fence < found->fence;
}

typedef struct take_job {
    node_job job;
    node_queue *queue;
    char *lane;
    int64_t fence;
    bool is_refused;         /* the lane knows a newer fence */
    bool takes_over;         /* the first take with this fence: what is in flight comes again */
    int64_t returned;        /* so many were in flight */
    node_message_state from; /* QUEUED or DELAYED */
    bool in_order;
    size_t limit;
    int64_t now_ms;
    node_message *messages;
    size_t count;
    node_queue_taken *done;
    void *arg;
} take_job;

static bool mark_taken(cx_db *db, const node_message *message, cx_err *err)
{
    return cx_db_run(db,
                     "UPDATE message SET state = 'in_flight', attempts = ?, started_at = ?"
                     " WHERE id = ?",
                     CX_ARGS(cx_integer(message->attempts), cx_integer(message->started_at_ms),
                             cx_text(message->id)),
                     err);
}

static bool return_in_flight(cx_db *db, take_job *job, cx_err *err)
{
    if (!cx_db_run(db, "UPDATE message SET state = 'queued' WHERE lane = ? AND state = 'in_flight'",
                   CX_ARGS(cx_text(job->lane)), err))
        return false;
    job->returned = cx_db_changes(db);
    return true;
}

static bool take_work(node_storage *storage, node_job *base, cx_err *err)
{
    take_job *job = (take_job *)base;
    cx_db *db = node_storage_db(storage, NODE_QUEUES_DB);
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    bool row = false;

    for (size_t i = 0; i < job->count; i++)
        node_message_free(&job->messages[i]);
    job->count = 0;
    if (job->is_refused)
        return true;
    if (job->takes_over && !return_in_flight(db, job, err))
        return false;
    /* Without the +, SQLite would prepare the statement anew for each value, to see whether message_by_due fits. */
    if (!cx_db_prepare(db,
                       "SELECT " QUEUE_COLUMNS " FROM message"
                       " WHERE lane = ? AND state = +? ORDER BY seq LIMIT ?",
                       &statement, err))
        return false;
    cx_bind_text(statement, 1, job->lane);
    cx_bind_text(statement, 2, node_message_state_word(job->from));
    cx_bind_int(statement, 3, (int64_t)job->limit);
    while (job->count < job->limit) {
        node_message *message = &job->messages[job->count];

        if (!cx_step(statement, &row, err))
            return false;
        if (!row)
            break;
        if (!queue_read_row(statement, message, err))
            return false;
        if (job->in_order && message->due_at_ms > job->now_ms) {
            node_message_free(message);
            break;
        }
        message->state = NODE_IN_FLIGHT;
        message->attempts++;
        message->started_at_ms = job->now_ms;
        job->count++;
    }
    cx_statement_done(&statement); /* an index must not be walked while it is changed */
    for (size_t i = 0; i < job->count; i++)
        if (!mark_taken(db, &job->messages[i], err))
            return false;
    return true;
}

static void take_done(node_job *base)
{
    take_job *job = (take_job *)base;

    if (job->is_refused)
        base->ok = queue_refuse_fence(job->queue, job->lane, job->fence,
                                      queue_lane(job->queue, job->lane)->fence, &base->err);
    if (base->ok && job->takes_over) {
        queue_lane(job->queue, job->lane)->taken_over_by = job->fence;
        move_count(job->queue, job->lane, NODE_IN_FLIGHT, NODE_QUEUED, job->returned);
    }
    if (base->ok && job->count > 0)
        move_count(job->queue, job->lane, job->from, NODE_IN_FLIGHT, (int64_t)job->count);
    job->done(job->messages, base->ok ? job->count : 0, base->ok ? NULL : &base->err, job->arg);
    node_messages_free(job->messages, job->count);
    cx_free(&job->lane);
    cx_free(&job);
}

static void start_take(node_queue *queue, const char *lane_name, node_message_state state,
                       int64_t fence, size_t limit, bool in_order, node_queue_taken *done,
                       void *arg)
{
    take_job *job = cx_alloc(1, sizeof *job);

    job->job = (node_job){.work = take_work, .done = take_done, .database = NODE_QUEUES_DB};
    job->queue = queue;
    job->lane = cx_strdup(lane_name);
    job->fence = fence;
    job->is_refused = is_outdated(queue, lane_name, fence);
    if (fence != 0 && !job->is_refused) {
        lane *from = queue_lane(queue, lane_name);

        /* At the first fence nothing is in flight but what a pinned copy still finishes. */
        if (from->fence == 0)
            from->taken_over_by = fence;
        from->fence = fence;
        job->takes_over = from->taken_over_by != fence;
    }
    job->from = state;
    job->in_order = in_order;
    job->limit = limit;
    job->now_ms = cx_wall_ms();
    job->messages = cx_alloc(limit, sizeof *job->messages);
    job->done = done;
    job->arg = arg;
    node_storage_add(queue->storage, &job->job);
}

static void embedded_take(node_queue *queue, const char *lane_name, int64_t fence, size_t limit,
                          bool in_order, node_queue_taken *done, void *arg)
{
    start_take(queue, lane_name, NODE_QUEUED, fence, limit, in_order, done, arg);
}

void node_queue_take_delayed(node_queue *queue, const char *lane_name, size_t limit,
                             node_queue_taken *done, void *arg)
{
    start_take(queue, lane_name, NODE_DELAYED, 0, limit, false, done, arg);
}

/* ---- finish */

typedef struct finish_job {
    node_job job;
    node_queue *queue;
    node_message_state state;
    bool forwarded, aimed, done_before, undelivered;
    bool is_refused; /* the lane knows a newer fence */
    char *id, *lane, *reply, *error;
    int64_t now_ms, due_at_ms;
    bool changed;
    node_totals delta;
    node_queue_changed *done;
    void *arg;
} finish_job;

/* Not by RETURNING, for which SQLite makes a table and a journal in each statement. */
static bool read_handed(cx_db *db, const char *id, bool *handed, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;

    if (!cx_db_prepare(db, "SELECT 1 FROM message WHERE id = ? AND handed", &statement, err))
        return false;
    cx_bind_text(statement, 1, id);
    return cx_step(statement, handed, err);
}

static bool finish_work(node_storage *storage, node_job *base, cx_err *err)
{
    finish_job *job = (finish_job *)base;
    cx_db *db = node_storage_db(storage, NODE_QUEUES_DB);
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    bool handed = false;

    job->delta = (node_totals){0};
    if (job->is_refused)
        return true;
    if (!cx_db_prepare(db,
                       "UPDATE message SET state = ?, reply = ?, error = ?, done_at = ?,"
                       " node = CASE WHEN ? THEN node END, attempts = attempts - ?,"
                       " due_at = coalesce(nullif(?, 0), due_at)"
                       " WHERE id = ? AND state = 'in_flight'",
                       &statement, err))
        return false;
    cx_bind_text(statement, 1, node_message_state_word(job->state));
    cx_bind_text(statement, 2, job->reply);
    cx_bind_text(statement, 3, job->error);
    if (!node_message_is_over(job->state))
        cx_bind_null(statement, 4);
    else
        cx_bind_int(statement, 4, job->now_ms);
    cx_bind_int(statement, 5, job->aimed || job->forwarded);
    cx_bind_int(statement, 6, job->undelivered);
    cx_bind_int(statement, 7, job->due_at_ms);
    cx_bind_text(statement, 8, job->id);
    if (!cx_run_statement(statement, err))
        return false;
    job->changed = cx_db_changes(db) == 1;
    if (!job->changed)
        return true;
    if (job->forwarded && !read_handed(db, job->id, &handed, err))
        return false;
    switch (job->state) {
    case NODE_DELAYED:
    case NODE_QUEUED: job->delta.retried = 1; break;
    case NODE_FAILED: job->delta.failed = 1; break;
    case NODE_DONE:
        *(job->forwarded     ? &job->delta.forwarded
          : job->done_before ? &job->delta.duplicates
                             : &job->delta.processed) = 1;
        job->delta.handed_over = handed;
        break;
    case NODE_CANCELLED:
    case NODE_IN_FLIGHT: break;
    }
    queue_count_totals(storage, &job->delta);
    return true;
}

static void finish_done(node_job *base)
{
    finish_job *job = (finish_job *)base;

    if (base->ok && job->changed) {
        move_count(job->queue, job->lane, NODE_IN_FLIGHT, job->state, 1);
        queue_add_totals(job->queue, &job->delta);
        if (job->state == NODE_DELAYED)
            queue_due_expect(job->queue, job->due_at_ms);
        if (job->state == NODE_QUEUED)
            queue_tell(job->queue, job->lane);
    }
    job->done(base->ok && job->changed, base->ok ? NULL : &base->err, job->arg);
    cx_free(&job->id);
    cx_free(&job->lane);
    cx_free(&job->reply);
    cx_free(&job->error);
    cx_free(&job);
}

static void embedded_finish(node_queue *queue, const node_outcome *outcome,
                            node_queue_changed *done, void *arg)
{
    finish_job *job = cx_alloc(1, sizeof *job);

    assert(outcome->state != NODE_IN_FLIGHT && outcome->state != NODE_CANCELLED);
    job->job = (node_job){.work = finish_work,
                          .done = finish_done,
                          .database = NODE_QUEUES_DB,
                          .durable = outcome->durable,
                          .lasting = true};
    job->queue = queue;
    job->state = outcome->state;
    job->is_refused = is_outdated(queue, outcome->lane, outcome->fence);
    job->forwarded = outcome->forwarded && outcome->state == NODE_DONE;
    job->aimed = outcome->aimed;
    job->done_before = outcome->done_before;
    job->undelivered = outcome->undelivered && !node_message_is_over(outcome->state);
    job->due_at_ms = outcome->due_at_ms;
    job->id = cx_strdup(outcome->id);
    job->lane = cx_strdup(outcome->lane);
    job->reply = cx_strdup(outcome->reply);
    job->error = cx_strdup(outcome->error);
    job->now_ms = cx_wall_ms();
    job->done = done;
    job->arg = arg;
    node_storage_add(queue->storage, &job->job);
}

/* ---- open */

static bool load_counts(node_queue *queue, cx_db *db, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    node_message_state state;
    bool row = false;

    if (!cx_db_prepare(db, "SELECT lane, state, count(*) FROM message GROUP BY lane, state",
                       &statement, err))
        return false;
    for (;;) {
        if (!cx_step(statement, &row, err))
            return false;
        if (!row)
            return true;
        if (!node_message_state_parse(cx_column_text(statement, 1), &state, err))
            return cx_wrap(err, "queues.db");
        queue_add(queue, cx_column_text(statement, 0), state, cx_column_int(statement, 2));
    }
}

static bool load_totals(node_queue *queue, cx_db *db, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    bool row = false;

    if (!cx_db_prepare(db, "SELECT name, value FROM counter", &statement, err))
        return false;
    for (;;) {
        if (!cx_step(statement, &row, err))
            return false;
        if (!row)
            return true;
        for (size_t i = 0; i < CX_COUNT(totals_table); i++)
            if (strcmp(totals_table[i].name, cx_column_text(statement, 0)) == 0)
                *total_at(&queue->totals, i) = cx_column_int(statement, 1);
    }
}

static void embedded_close(node_queue *queue)
{
    if (queue->purge_timer != NULL)
        event_free(queue->purge_timer);
    queue_due_close(queue);
}

static const queue_engine engine = {
    .accept = embedded_accept,
    .take = embedded_take,
    .finish = embedded_finish,
    .retry = embedded_retry,
    .cancel = embedded_cancel,
    .free_id = embedded_free_id,
    .drop = embedded_drop,
    .find = embedded_find,
    .list = embedded_list,
    .measure = embedded_measure,
    .close = embedded_close,
};

bool node_queue_open(struct event_base *loop, node_storage *storage,
                     const node_queue_options *options, node_queue **result, cx_err *err)
{
    CX_AUTO(node_queue_close) node_queue *queue = cx_alloc(1, sizeof *queue);
    cx_db *db = node_storage_db(storage, NODE_QUEUES_DB);

    queue->engine = &engine;
    queue->storage = storage;
    queue->options = *options;
    queue->lanes = cx_map_open();
    queue->purge_timer = evtimer_new(loop, queue_on_purge, queue);
    if (queue->purge_timer == NULL)
        return cx_fail(err, CX_INTERNAL, "can't create a timer for the queue");
    /* One that is not due was on its way to another node. */
    if (!cx_db_run(db,
                   "UPDATE message SET state = iif(due_at > ?, 'delayed', 'queued')"
                   " WHERE state = 'in_flight'",
                   CX_ARGS(cx_integer(cx_wall_ms())), err) ||
        !load_counts(queue, db, err) || !load_totals(queue, db, err))
        return false;
    cx_timer_set(queue->purge_timer, QUEUE_PURGE_AGAIN_MS);
    queue_due_open(loop, queue);
    *result = CX_TAKE(queue);
    return true;
}
