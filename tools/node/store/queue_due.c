/* The embedded queue's delayed messages become queued when they are due. The loop knows only when the next one is, however
 * many wait. */
#include "base/time.h"
#include "loop/timer.h"
#include "queue_private.h"

enum {
    LOOK_MS =
        5000, /* a timer does not follow the wall clock when that is set, or the host sleeps */
    AGAIN_MS = 1000, /* after the disk has refused */
};

typedef struct queue_due {
    node_job job;
    node_queue *queue;
    struct event *timer;
    int64_t next_ms; /* no delayed message is due earlier, but for those that the job finds */
    bool is_working;
    /* The job's own, while it is under way. */
    int64_t now_ms, found_ms;
    cx_list lanes; /* of each message that it has queued */
} queue_due;

static bool find_next(cx_db *db, int64_t *next_ms, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    bool row = false;

    if (!cx_db_prepare(db,
                       "SELECT due_at FROM message INDEXED BY message_by_due WHERE state = "
                       "'delayed' ORDER BY due_at LIMIT 1",
                       &statement, err) ||
        !cx_step(statement, &row, err))
        return false;
    *next_ms = row ? cx_column_int(statement, 0) : INT64_MAX;
    return true;
}

static bool due_work(node_storage *storage, node_job *base, cx_err *err)
{
    queue_due *due = (queue_due *)base;
    cx_db *db = node_storage_db(storage, NODE_QUEUES_DB);
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    bool row = true;

    cx_list_free(&due->lanes);
    if (!cx_db_prepare(db,
                       "UPDATE message SET state = 'queued' WHERE seq IN (SELECT seq FROM message"
                       " INDEXED BY message_by_due WHERE state = 'delayed' AND due_at <= ?"
                       " ORDER BY due_at LIMIT ?) RETURNING lane",
                       &statement, err))
        return false;
    cx_bind_int(statement, 1, due->now_ms);
    cx_bind_int(statement, 2, QUEUE_STEP_ROWS);
    while (row) {
        if (!cx_step(statement, &row, err))
            return false;
        if (row)
            cx_list_add(&due->lanes, cx_column_text(statement, 0));
    }
    return find_next(db, &due->found_ms, err);
}

static void set_timer(queue_due *due)
{
    int64_t wait_ms = due->next_ms - cx_wall_ms();

    if (!due->is_working && due->next_ms != INT64_MAX)
        cx_timer_set(due->timer, wait_ms < 0 ? 0 : wait_ms < LOOK_MS ? wait_ms : LOOK_MS);
}

static void due_done(node_job *base)
{
    queue_due *due = (queue_due *)base;
    int64_t found_ms = base->ok ? due->found_ms : cx_wall_ms() + AGAIN_MS;

    if (!base->ok)
        cx_list_free(&due->lanes);
    for (size_t i = 0; i < due->lanes.count; i++) {
        queue_add(due->queue, due->lanes.items[i], NODE_DELAYED, -1);
        queue_add(due->queue, due->lanes.items[i], NODE_QUEUED, 1);
    }
    for (size_t i = 0; i < due->lanes.count; i++)
        queue_tell(due->queue, due->lanes.items[i]);
    cx_list_free(&due->lanes);
    if (found_ms < due->next_ms)
        due->next_ms = found_ms;
    due->is_working = false;
    set_timer(due);
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
    queue_due *due = arg;

    (void)fd;
    (void)what;
    due->now_ms = cx_wall_ms();
    if (due->now_ms < due->next_ms) {
        set_timer(due);
        return;
    }
    due->next_ms = INT64_MAX;
    due->is_working = true;
    /* Not durable: after a crash they are found due again. */
    due->job = (node_job){.work = due_work, .done = due_done, .database = NODE_QUEUES_DB};
    node_storage_add(due->queue->storage, &due->job);
}

void queue_due_open(struct event_base *loop, node_queue *queue)
{
    queue_due *due = cx_alloc(1, sizeof *due);

    due->queue = queue;
    due->timer = evtimer_new(loop, on_timer, due);
    due->next_ms = queue->sum.delayed > 0 ? 0 : INT64_MAX;
    queue->due = due;
    set_timer(due);
}

void queue_due_close(node_queue *queue)
{
    if (queue->due != NULL)
        event_free(queue->due->timer);
    cx_free(&queue->due);
}

void queue_due_expect(node_queue *queue, int64_t due_at_ms)
{
    if (due_at_ms >= queue->due->next_ms)
        return;
    queue->due->next_ms = due_at_ms;
    set_timer(queue->due);
}
