/* The figures of the last 30 days: collected in the loop, written and read in the folder's thread. */
#include "figures.h"

#include <stdio.h>

#include "base/time.h"
#include "pki/identity.h"

enum {
    MINUTE_MS = 60 * 1000,
    DAY_MINUTES = 24 * 60,
    MONTH_MINUTES = 30 * DAY_MINUTES,
    FLUSH_MS = 10 * 1000, /* the disk is not written to more often */
    BATCH_MAX = 1000,
    SCALE = 1000, /* values are stored as thousandths */
    NOT_MEASURED = -1,
};

static const double value_max = 1e12; /* so that the sum of all nodes can't overflow */

/* Where a node's document has them, in the order of the table's columns. */
static const struct {
    const char *part, *key;
} columns[] = {
    {"latency_ms", "p50"},        {"latency_ms", "p99"},        {"messages", "queued"},
    {"system", "cpu_percent"},    {"system", "memory_percent"}, {"system", "fullest_percent"},
    {NULL, "error_rate_percent"},
};

#define STATEMENTS(table)                                                                       \
    "CREATE TABLE IF NOT EXISTS " table                                                         \
    " (minute INT, node_id TEXT, p50 INT, p99 INT, queued INT,"                                 \
    " cpu INT, memory INT, disk INT, errors INT, PRIMARY KEY (minute, node_id)) WITHOUT ROWID", \
        "INSERT INTO " table " VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9)"                     \
        " ON CONFLICT DO UPDATE SET p50 = max(p50, ?3), p99 = max(p99, ?4),"                    \
        " queued = max(queued, ?5), cpu = max(cpu, ?6), memory = max(memory, ?7),"              \
        " disk = max(disk, ?8), errors = max(errors, ?9)",                                      \
        "DELETE FROM " table " WHERE minute < ?",                                               \
        "SELECT minute * 60, max(p50), max(p99), sum(max(queued, 0)), max(cpu),"                \
        " max(memory), max(disk), max(errors) FROM " table                                      \
        " WHERE minute BETWEEN ?1 AND ?2 AND (?3 IS NULL OR node_id = ?3)"                      \
        " GROUP BY minute ORDER BY minute"

/* Each sample goes into both tables. No migration makes them: that would raise the version of health.db, which prevents a rollback. */
static const struct period {
    int64_t step_minutes, kept_minutes;
    const char *create, *save, *remove, *read;
} periods[] = {{1, DAY_MINUTES, STATEMENTS("figure")},
               {10, MONTH_MINUTES, STATEMENTS("month_figure")}};

struct sample {
    char node_id[CX_ID_SIZE];
    int64_t minute, values[CX_COUNT(columns)];
};

struct batch {
    watch_figures *figures;
    struct sample samples[BATCH_MAX];
    size_t count;
    bool failed;
    cx_err err;
};

struct watch_figures {
    watch_folder *folder;
    const cx_log *log;
    struct batch *waiting; /* NULL: nothing waits */
    int64_t flushed_ms;    /* monotonic */
    size_t saving;         /* batches that the thread has */
    bool is_failing;       /* and the log says so */
};

/* ---- in the folder's thread */

static bool save_sample(cx_db *db, const struct period *period, const struct sample *sample,
                        cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;

    if (!cx_db_prepare(db, period->save, &statement, err))
        return false;
    cx_bind_int(statement, 1, sample->minute - sample->minute % period->step_minutes);
    cx_bind_text(statement, 2, sample->node_id);
    for (size_t i = 0; i < CX_COUNT(columns); i++)
        cx_bind_int(statement, 3 + (int)i, sample->values[i]);
    return cx_run_statement(statement, err);
}

static bool save_samples(cx_db *db, const struct period *period, const struct batch *batch,
                         cx_err *err)
{
    if (!cx_db_exec(db, period->create, err))
        return false;
    for (size_t i = 0; i < batch->count; i++)
        if (!save_sample(db, period, &batch->samples[i], err))
            return false;
    return cx_db_run(db, period->remove,
                     CX_ARGS(cx_integer(batch->samples[0].minute - period->kept_minutes)), err);
}

static void save_batch(void *job)
{
    struct batch *batch = job;
    cx_err *err = &batch->err;
    cx_health_store *store;
    cx_db *db;

    batch->failed = !watch_folder_store(batch->figures->folder, &store, err);
    if (batch->failed)
        return;
    db = cx_health_store_db(store);
    batch->failed = !cx_db_begin(db, err) || !save_samples(db, &periods[0], batch, err) ||
                    !save_samples(db, &periods[1], batch, err) || !cx_db_commit(db, err);
    if (batch->failed)
        cx_db_rollback(db);
}

static json_t *read_row(cx_statement *statement)
{
    json_t *row = json_pack("[I]", (json_int_t)cx_column_int(statement, 0));

    for (size_t i = 0; i < CX_COUNT(columns); i++) {
        int64_t value = cx_column_int(statement, 1 + (int)i);

        json_array_append_new(row, value < 0 ? json_null() : cx_json_figure((double)value / SCALE));
    }
    return row;
}

/* ---- in the loop */

static void on_saved(void *job)
{
    struct batch *batch = job;
    watch_figures *figures = batch->figures;

    if (batch->failed && !figures->is_failing)
        cx_log_error(figures->log, CX_WARN, "figures_not_saved", &batch->err);
    figures->is_failing = batch->failed;
    figures->saving--;
    cx_free(&batch);
}

static int64_t read_value(const json_t *node, const char *part, const char *key)
{
    const json_t *json = json_object_get(part != NULL ? json_object_get(node, part) : node, key);
    double value = json_number_value(json);

    return json_is_number(json) && value >= 0 && value <= value_max ? (int64_t)(value * SCALE + 0.5)
                                                                    : NOT_MEASURED;
}

/* ---- public */

watch_figures *watch_figures_open(watch_folder *folder, const cx_log *log)
{
    watch_figures *figures = cx_alloc(1, sizeof *figures);

    *figures = (watch_figures){.folder = folder, .log = log};
    return figures;
}

void watch_figures_close(watch_figures **owner)
{
    if (*owner != NULL)
        cx_free(&(*owner)->waiting);
    cx_free(owner);
}

void watch_figures_see(watch_figures *figures, const char *node_id, const json_t *node,
                       int64_t wall_ms)
{
    if (figures->waiting == NULL)
        figures->waiting = cx_alloc(1, sizeof *figures->waiting);
    if (figures->waiting->count < BATCH_MAX) {
        struct sample *sample = &figures->waiting->samples[figures->waiting->count++];

        snprintf(sample->node_id, sizeof sample->node_id, "%s", node_id);
        sample->minute = wall_ms / MINUTE_MS;
        for (size_t i = 0; i < CX_COUNT(columns); i++)
            sample->values[i] = read_value(node, columns[i].part, columns[i].key);
    }
    /* One batch at a time: on a slow disk the alerts need the thread more. */
    if (figures->saving == 0 && cx_now_ms() - figures->flushed_ms >= FLUSH_MS)
        watch_figures_flush(figures);
}

void watch_figures_flush(watch_figures *figures)
{
    if (figures->waiting == NULL)
        return;
    figures->waiting->figures = figures;
    if (!watch_folder_add(figures->folder, save_batch, on_saved, figures->waiting))
        return;
    figures->waiting = NULL;
    figures->saving++;
    figures->flushed_ms = cx_now_ms();
}

bool watch_figures_read(cx_health_store *store, const char *node_id, bool of_month, int64_t wall_ms,
                        json_t **rows, cx_err *err)
{
    const struct period *period = &periods[of_month];
    cx_db *db = cx_health_store_db(store);
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    CX_AUTO(cx_json_free) json_t *list = json_array();
    bool has_row = false;

    if (!cx_db_exec(db, period->create, err) || !cx_db_prepare(db, period->read, &statement, err))
        return false;
    cx_bind_int(statement, 1, wall_ms / MINUTE_MS - period->kept_minutes);
    cx_bind_int(statement, 2, wall_ms / MINUTE_MS);
    cx_bind_text(statement, 3, node_id);
    while (cx_step(statement, &has_row, err)) {
        if (!has_row) {
            *rows = CX_TAKE(list);
            return true;
        }
        json_array_append_new(list, read_row(statement));
    }
    return false;
}
