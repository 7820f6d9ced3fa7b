#include "starts_db.h"

#include "base/time.h"

enum { PURGE_MAX = 1000 }; /* rows in one go */

/* ---- learning */

typedef struct learn_job {
    node_job job;
    const node_start_news *news;
    node_start_answer *answers;
    int64_t now_ms;
    node_starts_learned *done;
    void *arg;
} learn_job;

static bool read_started(cx_db *db, const char *message, node_started *known, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    bool row = false;

    if (!cx_db_prepare(db, "SELECT delivery, attempt, finished FROM start WHERE message = ?",
                       &statement, err))
        return false;
    cx_bind_text(statement, 1, message);
    if (!cx_step(statement, &row, err))
        return false;
    if (row)
        *known = (node_started){.delivery = cx_column_int(statement, 0),
                                .attempt = cx_column_int(statement, 1),
                                .finished = cx_column_int(statement, 2) != 0};
    return true;
}

static bool write_started(cx_db *db, const char *message, const node_started *known, int64_t now_ms,
                          cx_err *err)
{
    return cx_db_run(db,
                     "INSERT OR REPLACE INTO start"
                     " (message, delivery, attempt, finished, changed_at) VALUES (?, ?, ?, 0, ?)",
                     CX_ARGS(cx_text(message), cx_integer(known->delivery),
                             cx_integer(known->attempt), cx_integer(now_ms)),
                     err);
}

static bool learn_start(cx_db *db, const learn_job *job, size_t at, cx_err *err)
{
    const node_start *start = &job->news->starts[at];
    node_started known = {0};

    if (!read_started(db, start->message, &known, err))
        return false;
    job->answers[at] = node_started_begin(&known, start);
    return known.finished || write_started(db, start->message, &known, job->now_ms, err);
}

/* Also a message whose start this node was not told. */
static bool learn_finished(cx_db *db, const char *message, int64_t now_ms, cx_err *err)
{
    return cx_db_run(db,
                     "INSERT INTO start (message, delivery, attempt, finished, changed_at)"
                     " VALUES (?, 0, 1, 1, ?2) ON CONFLICT (message)"
                     " DO UPDATE SET finished = 1, changed_at = ?2",
                     CX_ARGS(cx_text(message), cx_integer(now_ms)), err);
}

static bool learn_work(node_storage *storage, node_job *base, cx_err *err)
{
    const learn_job *job = (const learn_job *)base;
    cx_db *db = node_storage_db(storage, NODE_STARTS_DB);

    for (size_t i = 0; i < job->news->finished.count; i++)
        if (!learn_finished(db, job->news->finished.items[i], job->now_ms, err))
            return false;
    for (size_t i = 0; i < job->news->start_count; i++)
        if (!learn_start(db, job, i, err))
            return false;
    return true;
}

static void learn_done(node_job *base)
{
    learn_job *job = (learn_job *)base;

    job->done(base->ok ? job->answers : NULL, base->ok ? NULL : &base->err, job->arg);
    cx_free(&job->answers);
    cx_free(&job);
}

/* ---- purging */

typedef struct purge_job {
    node_job job;
    int64_t before_ms, purged;
    node_starts_purged *done;
    void *arg;
} purge_job;

static bool purge_work(node_storage *storage, node_job *base, cx_err *err)
{
    purge_job *job = (purge_job *)base;
    cx_db *db = node_storage_db(storage, NODE_STARTS_DB);

    if (!cx_db_run(db,
                   "DELETE FROM start WHERE message IN (SELECT message FROM start"
                   " WHERE changed_at < ? ORDER BY changed_at LIMIT ?)",
                   CX_ARGS(cx_integer(job->before_ms), cx_integer(PURGE_MAX)), err))
        return false;
    job->purged = cx_db_changes(db);
    return true;
}

static void purge_done(node_job *base)
{
    purge_job *job = (purge_job *)base;

    job->done(base->ok && job->purged == PURGE_MAX, job->arg);
    cx_free(&job);
}

/* ---- public */

void node_starts_db_learn(node_storage *storage, const node_start_news *news,
                          node_starts_learned *done, void *arg)
{
    learn_job *job = cx_alloc(1, sizeof *job);

    /* Not durable: it survives this process; a host that crashes has others that know. */
    job->job = (node_job){.work = learn_work, .done = learn_done, .database = NODE_STARTS_DB};
    job->news = news;
    job->answers = cx_alloc(news->start_count + 1, sizeof *job->answers);
    job->now_ms = cx_wall_ms();
    job->done = done;
    job->arg = arg;
    node_storage_add(storage, &job->job);
}

void node_starts_db_purge(node_storage *storage, int64_t before_ms, node_starts_purged *done,
                          void *arg)
{
    purge_job *job = cx_alloc(1, sizeof *job);

    job->job = (node_job){.work = purge_work, .done = purge_done, .database = NODE_STARTS_DB};
    job->before_ms = before_ms;
    job->done = done;
    job->arg = arg;
    node_storage_add(storage, &job->job);
}
