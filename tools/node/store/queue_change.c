/* The embedded queue's other writes: what operators and the node do to messages that stand in it. */
#include "base/time.h"
#include "queue_private.h"

typedef bool change_work(node_storage *storage, node_job *base, cx_err *err);

typedef struct change_job {
    node_job job;
    node_queue *queue;
    node_message_state from_state, to_state; /* of what is changed, for the counts */
    char *id;                                /* retry, cancel, free id, move */
    char *lane;                              /* from which it is changed */
    char *to;                                /* move, hand over */
    char *error;                             /* drop */
    cx_list ids;                             /* aim */
    char *node;                              /* aim */
    int64_t now_ms;
    int64_t due_at_ms; /* of a message that becomes delayed */
    int64_t changed;   /* rows, by the last step */
    /* Drop and hand over take a whole lane: its queued messages in one step, then its delayed ones in many. */
    bool is_whole_lane, has_changed;
    int64_t last_seq; /* what is accepted after the first step stays */
    node_totals delta;
    node_queue_changed *done;
    void *arg;
} change_job;

/* Notes where the job's message stands, and whether it is due. message->id stays NULL when there is none. */
static bool find_message(cx_db *db, change_job *job, node_message *message, cx_err *err)
{
    bool found = false;

    job->changed = 0;
    if (!queue_find_row(db, job->id, message, &found, err))
        return false;
    cx_free(&job->lane);
    job->lane = cx_strdup(message->lane);
    job->from_state = message->state;
    job->to_state = message->due_at_ms > job->now_ms ? NODE_DELAYED : NODE_QUEUED;
    job->due_at_ms = message->due_at_ms;
    return true;
}

static bool retry_work(node_storage *storage, node_job *base, cx_err *err)
{
    change_job *job = (change_job *)base;
    cx_db *db = node_storage_db(storage, NODE_QUEUES_DB);
    CX_AUTO(node_message_free) node_message message = {0};

    if (!find_message(db, job, &message, err))
        return false;
    if (message.id == NULL)
        return cx_fail(err, CX_NOT_FOUND, "no such message: %s", job->id);
    if (!cx_db_run(db,
                   "UPDATE message SET state = ?, attempts = 0, error = NULL,"
                   " reply = NULL, started_at = NULL, done_at = NULL, due_at = max(?, ?)"
                   " WHERE id = ? AND state = 'failed'",
                   CX_ARGS(cx_text(node_message_state_word(job->to_state)),
                           cx_integer(job->due_at_ms), cx_integer(job->now_ms), cx_text(job->id)),
                   err))
        return false;
    job->changed = cx_db_changes(db);
    job->delta = (node_totals){.retried = job->changed};
    return queue_write_totals(db, &job->delta, err);
}

static bool cancel_work(node_storage *storage, node_job *base, cx_err *err)
{
    change_job *job = (change_job *)base;
    cx_db *db = node_storage_db(storage, NODE_QUEUES_DB);
    CX_AUTO(node_message_free) node_message message = {0};

    if (!find_message(db, job, &message, err))
        return false;
    job->to_state = NODE_CANCELLED;
    job->changed = message.id != NULL && node_queue_may_cancel(&message);
    return job->changed == 0 ||
           cx_db_run(db, "UPDATE message SET state = 'cancelled', done_at = ? WHERE id = ?",
                     CX_ARGS(cx_integer(job->now_ms), cx_text(job->id)), err);
}

static bool free_id_work(node_storage *storage, node_job *base, cx_err *err)
{
    return cx_db_run(node_storage_db(storage, NODE_QUEUES_DB),
                     "UPDATE message SET id = " QUEUE_FREED_ID_SQL
                     " WHERE id = ? AND state = 'cancelled'",
                     CX_ARGS(cx_text(((change_job *)base)->id)), err);
}

static bool move_work(node_storage *storage, node_job *base, cx_err *err)
{
    change_job *job = (change_job *)base;
    cx_db *db = node_storage_db(storage, NODE_QUEUES_DB);
    CX_AUTO(node_message_free) node_message message = {0};

    if (!find_message(db, job, &message, err) ||
        !cx_db_run(db,
                   "UPDATE message SET lane = ?, state = ?, attempts = 0,"
                   " started_at = NULL, node = NULL, handed = 0"
                   " WHERE id = ? AND state = 'in_flight'",
                   CX_ARGS(cx_text(job->to), cx_text(node_message_state_word(job->to_state)),
                           cx_text(job->id)),
                   err))
        return false;
    job->changed = cx_db_changes(db);
    return true;
}

/* The rows of one step, by the parameters ?1 to ?4 of change_step. */
#define STEP_ROWS                                                                                \
    " WHERE seq IN (SELECT seq FROM message WHERE lane = ?1 AND state = ?2 AND seq <= ?3 LIMIT " \
    "?4)"

static bool find_last_seq(cx_db *db, int64_t *last_seq, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    bool row = false;

    if (!cx_db_prepare(db, "SELECT max(seq) FROM message", &statement, err) ||
        !cx_step(statement, &row, err))
        return false;
    *last_seq = cx_column_int(statement, 0);
    return true;
}

/* sql has `text` as ?5, and the time as ?6. */
static bool change_step(cx_db *db, change_job *job, const char *sql, const char *text, cx_err *err)
{
    int64_t limit = job->from_state == NODE_QUEUED ? -1 : QUEUE_STEP_ROWS;

    if ((job->last_seq == 0 && !find_last_seq(db, &job->last_seq, err)) ||
        !cx_db_run(db, sql,
                   CX_ARGS(cx_text(job->lane), cx_text(node_message_state_word(job->from_state)),
                           cx_integer(job->last_seq), cx_integer(limit), cx_text(text),
                           cx_integer(job->now_ms)),
                   err))
        return false;
    job->changed = cx_db_changes(db);
    return true;
}

static bool hand_over_work(node_storage *storage, node_job *base, cx_err *err)
{
    change_job *job = (change_job *)base;

    job->to_state = job->from_state;
    job->due_at_ms = INT64_MAX; /* they are expected already */
    return change_step(node_storage_db(storage, NODE_QUEUES_DB), job,
                       "UPDATE message SET lane = ?5, attempts = 0, started_at = NULL, handed = 1,"
                       " due_at = iif(state = 'queued', min(due_at, ?6), due_at)" STEP_ROWS,
                       job->to, err);
}

static bool set_node(cx_db *db, const char *id, const char *node, cx_err *err)
{
    return cx_db_run(db, "UPDATE message SET node = ? WHERE id = ?",
                     CX_ARGS(cx_text(node), cx_text(id)), err);
}

static bool aim_work(node_storage *storage, node_job *base, cx_err *err)
{
    change_job *job = (change_job *)base;

    for (size_t i = 0; i < job->ids.count; i++)
        if (!set_node(node_storage_db(storage, NODE_QUEUES_DB), job->ids.items[i], job->node, err))
            return false;
    return true;
}

static bool drop_work(node_storage *storage, node_job *base, cx_err *err)
{
    change_job *job = (change_job *)base;
    cx_db *db = node_storage_db(storage, NODE_QUEUES_DB);

    if (!change_step(db, job,
                     "UPDATE message SET state = 'failed', error = ?5, done_at = ?6" STEP_ROWS,
                     job->error, err))
        return false;
    job->delta = (node_totals){.failed = job->changed};
    return queue_write_totals(db, &job->delta, err);
}

/* After the delayed ones comes one more step, for those that have become queued meanwhile. */
static bool take_next_step(change_job *job)
{
    node_counts counts = node_queue_counts(job->queue, job->lane);
    bool was_delayed = job->from_state == NODE_DELAYED;

    if (!was_delayed && counts.delayed == 0)
        return false;
    job->from_state = was_delayed && job->changed < QUEUE_STEP_ROWS ? NODE_QUEUED : NODE_DELAYED;
    if (job->from_state == NODE_QUEUED)
        job->is_whole_lane = false;
    node_storage_add(job->queue->storage, &job->job);
    return true;
}

static void change_done(node_job *base)
{
    change_job *job = (change_job *)base;
    const char *target = job->to != NULL ? job->to : job->lane;

    if (base->ok && job->changed > 0) {
        job->has_changed = true;
        queue_add(job->queue, job->lane, job->from_state, -job->changed);
        queue_add(job->queue, target, job->to_state, job->changed);
        queue_add_totals(job->queue, &job->delta);
        if (job->to_state == NODE_DELAYED)
            queue_due_expect(job->queue, job->due_at_ms);
        if (job->to_state != NODE_FAILED)
            queue_tell(job->queue, target);
        queue_forget_empty(job->queue, job->lane);
    }
    if (base->ok && job->is_whole_lane && take_next_step(job))
        return;
    job->done(base->ok && job->has_changed, base->ok ? NULL : &base->err, job->arg);
    cx_free(&job->id);
    cx_free(&job->lane);
    cx_free(&job->to);
    cx_free(&job->error);
    cx_free(&job->node);
    cx_list_free(&job->ids);
    cx_free(&job);
}

static change_job *new_change(node_queue *queue, change_work *work, node_message_state from,
                              node_message_state to, node_queue_changed *done, void *arg)
{
    change_job *job = cx_alloc(1, sizeof *job);

    job->job =
        (node_job){.work = work, .done = change_done, .database = NODE_QUEUES_DB, .durable = true};
    job->queue = queue;
    job->from_state = from;
    job->to_state = to;
    job->now_ms = cx_wall_ms();
    job->done = done;
    job->arg = arg;
    return job;
}

void embedded_retry(node_queue *queue, const char *id, node_queue_changed *done, void *arg)
{
    change_job *job = new_change(queue, retry_work, NODE_FAILED, NODE_QUEUED, done, arg);

    job->id = cx_strdup(id);
    node_storage_add(queue->storage, &job->job);
}

void embedded_cancel(node_queue *queue, const char *id, node_queue_changed *done, void *arg)
{
    change_job *job = new_change(queue, cancel_work, NODE_QUEUED, NODE_CANCELLED, done, arg);

    job->id = cx_strdup(id);
    node_storage_add(queue->storage, &job->job);
}

void embedded_free_id(node_queue *queue, const char *id, node_queue_changed *done, void *arg)
{
    change_job *job = new_change(queue, free_id_work, NODE_CANCELLED, NODE_CANCELLED, done, arg);

    job->id = cx_strdup(id);
    node_storage_add(queue->storage, &job->job);
}

void node_queue_move(node_queue *queue, const char *id, const char *to, node_queue_changed *done,
                     void *arg)
{
    change_job *job = new_change(queue, move_work, NODE_IN_FLIGHT, NODE_QUEUED, done, arg);

    job->job.lasting = true;
    job->id = cx_strdup(id);
    job->to = cx_strdup(to);
    node_storage_add(queue->storage, &job->job);
}

void node_queue_hand_over(node_queue *queue, const char *from, const char *to,
                          node_queue_changed *done, void *arg)
{
    change_job *job = new_change(queue, hand_over_work, NODE_QUEUED, NODE_QUEUED, done, arg);

    job->is_whole_lane = true;
    job->lane = cx_strdup(from);
    job->to = cx_strdup(to);
    node_storage_add(queue->storage, &job->job);
}

void node_queue_aim(node_queue *queue, const char *const *ids, size_t count, const char *node,
                    node_queue_changed *done, void *arg)
{
    change_job *job = new_change(queue, aim_work, NODE_IN_FLIGHT, NODE_IN_FLIGHT, done, arg);

    for (size_t i = 0; i < count; i++)
        cx_list_add(&job->ids, ids[i]);
    job->node = cx_strdup(node);
    node_storage_add(queue->storage, &job->job);
}

void node_queue_redirect(node_queue *queue, const char *id, const char *node,
                         node_queue_changed *done, void *arg)
{
    node_queue_aim(queue, &id, 1, node, done, arg);
}

void embedded_drop(node_queue *queue, const char *lane_name, const char *error,
                   node_queue_changed *done, void *arg)
{
    change_job *job = new_change(queue, drop_work, NODE_QUEUED, NODE_FAILED, done, arg);

    job->is_whole_lane = true;
    job->lane = cx_strdup(lane_name);
    job->error = cx_strdup(error);
    node_storage_add(queue->storage, &job->job);
}
