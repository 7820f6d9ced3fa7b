/* The embedded queue forgets the messages that were kept long enough. */
#include "base/time.h"
#include "loop/timer.h"
#include "queue_private.h"

enum { PURGE_MS = 10000 };

typedef struct purge_job {
    node_job job;
    node_queue *queue;
    int64_t before_ms, failed_before_ms;
    struct purged {
        char *lane;
        node_message_state state;
    } rows[QUEUE_STEP_ROWS];
    size_t count;
    node_totals delta;
} purge_job;

static bool purge_state(cx_db *db, purge_job *job, node_message_state state, int64_t before_ms,
                        cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    bool row = false;

    if (!cx_db_prepare(db,
                       "DELETE FROM message WHERE seq IN (SELECT seq FROM message WHERE state = ?"
                       " AND done_at IS NOT NULL AND done_at < ? ORDER BY done_at LIMIT ?)"
                       " RETURNING lane",
                       &statement, err))
        return false;
    cx_bind_text(statement, 1, node_message_state_word(state));
    cx_bind_int(statement, 2, before_ms);
    cx_bind_int(statement, 3, QUEUE_STEP_ROWS - (int64_t)job->count);
    for (;;) {
        if (!cx_step(statement, &row, err))
            return false;
        if (!row)
            return true;
        job->rows[job->count++] = (struct purged){cx_strdup(cx_column_text(statement, 0)), state};
    }
}

static bool purge_work(node_storage *storage, node_job *base, cx_err *err)
{
    purge_job *job = (purge_job *)base;
    cx_db *db = node_storage_db(storage, NODE_QUEUES_DB);

    while (job->count > 0)
        cx_free(&job->rows[--job->count].lane);
    if (!purge_state(db, job, NODE_DONE, job->before_ms, err) ||
        !purge_state(db, job, NODE_CANCELLED, job->before_ms, err) ||
        !purge_state(db, job, NODE_FAILED, job->failed_before_ms, err))
        return false;
    job->delta = (node_totals){.purged = (int64_t)job->count};
    return queue_write_totals(db, &job->delta, err);
}

static void purge_done(node_job *base)
{
    purge_job *job = (purge_job *)base;
    node_queue *queue = job->queue;

    for (size_t i = 0; i < job->count; i++) {
        if (base->ok) {
            queue_add(queue, job->rows[i].lane, job->rows[i].state, -1);
            queue_forget_empty(queue, job->rows[i].lane);
        }
        cx_free(&job->rows[i].lane);
    }
    if (base->ok)
        queue_add_totals(queue, &job->delta);
    cx_timer_set(queue->purge_timer,
                 job->count == QUEUE_STEP_ROWS ? QUEUE_PURGE_AGAIN_MS : PURGE_MS);
    cx_free(&job);
}

void queue_on_purge(evutil_socket_t fd, short what, void *arg)
{
    node_queue *queue = arg;
    purge_job *job = cx_alloc(1, sizeof *job);

    (void)fd;
    (void)what;
    job->job = (node_job){.work = purge_work, .done = purge_done, .database = NODE_QUEUES_DB};
    job->queue = queue;
    job->before_ms = cx_wall_ms() - queue->options.retention_ms;
    job->failed_before_ms = cx_wall_ms() - queue->options.failed_retention_ms;
    node_storage_add(queue->storage, &job->job);
}
