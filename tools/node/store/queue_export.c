/* The embedded queue's messages leave for another store. */
#include <string.h>

#include "queue_private.h"

enum { EXPORT_MAX = 200, EXPORT_BYTES_MAX = 1024 * 1024 };

typedef struct export_job {
    node_job job;
    int64_t stored_up_to, last;
    node_message messages[EXPORT_MAX];
    size_t count;
    node_embedded_exported *done;
    void *arg;
} export_job;

/* They count as purged, so that none counts as lost. */
static bool remove_rows(cx_db *db, int64_t up_to, cx_err *err)
{
    return cx_db_run(db, "DELETE FROM message WHERE seq <= ?1", CX_ARGS(cx_integer(up_to)), err) &&
           queue_write_totals(db, &(node_totals){.purged = cx_db_changes(db)}, err);
}

static void free_messages(export_job *job)
{
    while (job->count > 0)
        node_message_free(&job->messages[--job->count]);
}

static bool export_work(node_storage *storage, node_job *base, cx_err *err)
{
    export_job *job = (export_job *)base;
    cx_db *db = node_storage_db(storage, NODE_QUEUES_DB);
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    size_t size = 0;
    bool row = true;

    free_messages(job);
    /* What went on to another node is that node's message. */
    if (!remove_rows(db, job->stored_up_to, err) ||
        !cx_db_prepare(db,
                       "SELECT " QUEUE_COLUMNS ", seq FROM message WHERE NOT (state = 'done' AND"
                       " substr(lane, 1, 3) = '" NODE_LANE_OUT "') AND seq > ?1 ORDER BY seq",
                       &statement, err))
        return false;
    cx_bind_int(statement, 1, job->stored_up_to);
    while (job->count < EXPORT_MAX && size < EXPORT_BYTES_MAX) {
        node_message *message = &job->messages[job->count];

        if (!cx_step(statement, &row, err) || (row && !queue_read_row(statement, message, err)))
            return false;
        if (!row)
            break;
        job->count++;
        job->last = cx_column_int(statement, QUEUE_COLUMN_COUNT);
        size += strlen(message->content) + (message->reply == NULL ? 0 : strlen(message->reply));
    }
    cx_statement_done(&statement);
    return job->count > 0 || remove_rows(db, INT64_MAX, err);
}

static void export_done(node_job *base)
{
    export_job *job = (export_job *)base;

    job->done(job->messages, base->ok ? job->count : 0, job->last, base->ok ? NULL : &base->err,
              job->arg);
    free_messages(job);
    cx_free(&job);
}

bool node_embedded_has_messages(node_storage *storage, bool *has_messages, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;

    return cx_db_prepare(node_storage_db(storage, NODE_QUEUES_DB), "SELECT 1 FROM message LIMIT 1",
                         &statement, err) &&
           cx_step(statement, has_messages, err);
}

void node_embedded_export(node_storage *storage, int64_t stored_up_to, node_embedded_exported *done,
                          void *arg)
{
    export_job *job = cx_alloc(1, sizeof *job);

    job->job = (node_job){
        .work = export_work, .done = export_done, .database = NODE_QUEUES_DB, .durable = true};
    job->stored_up_to = stored_up_to;
    job->done = done;
    job->arg = arg;
    node_storage_add(storage, &job->job);
}
