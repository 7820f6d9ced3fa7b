#include "storage.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/formats.h"
#include "base/io.h"
#include "base/text.h"
#include "base/time.h"
#include "loop/backoff.h"
#include "loop/pool.h"
#include "loop/timer.h"

enum {
    BATCH_MAX = 4096,
    /* A commit of one message writes four or five whole pages. Still smaller ones slow down many and large messages. */
    QUEUES_PAGE_BYTES = 2048,
    COUNTS_MAX = 16,        /* more than the table counter has rows */
    QUEUES_WITHOUT_DUE = 2, /* the last version of queues.db that had no due times */
    AGAIN_FIRST_MS = 100,   /* between the tries of a lasting job */
    AGAIN_MAX_MS = 2000,
};

/* message.lane says whose turn decides the order: an agent's id, or `to:RECEIVER` for what an agent
 * here sends to another node. Times are wall milliseconds, content, reply and hops JSON text. */
static const char *const queue_migrations[] = {
    "CREATE TABLE message ("
    " seq INTEGER PRIMARY KEY,"
    " id TEXT NOT NULL UNIQUE,"
    " lane TEXT NOT NULL,"
    " state TEXT NOT NULL CHECK (state IN ('queued', 'in_flight', 'done', 'failed')),"
    " receiver TEXT NOT NULL,"
    " sender TEXT NOT NULL,"
    " conversation_id TEXT,"
    " performative TEXT NOT NULL,"
    " content TEXT NOT NULL,"
    " reply TEXT,"
    " error TEXT,"
    " attempts INTEGER NOT NULL DEFAULT 0,"
    " accepted_at INTEGER NOT NULL,"
    " started_at INTEGER,"
    " done_at INTEGER,"
    " hops TEXT"
    ") STRICT;"
    "CREATE INDEX message_by_lane ON message (lane, state, seq);"
    "CREATE INDEX message_by_conversation ON message (conversation_id, seq)"
    " WHERE conversation_id IS NOT NULL;"
    "CREATE INDEX message_by_end ON message (done_at) WHERE done_at IS NOT NULL;"
    "CREATE TABLE counter (name TEXT PRIMARY KEY, value INTEGER NOT NULL) STRICT, WITHOUT ROWID;",
    /* node: where the message went, or may have gone: to no other, until that one says that it does
     * not have it. handed: it was for an agent of this node, which runs elsewhere now. */
    "ALTER TABLE message ADD COLUMN node TEXT;"
    "ALTER TABLE message ADD COLUMN handed INTEGER NOT NULL DEFAULT 0;",
    /* due_at, and the states 'delayed' and 'cancelled'. The CHECK of the state goes in the way that SQLite documents for
     * constraints, without a copy of the table; the state is checked where it is read. */
    "PRAGMA writable_schema = ON;"
    "UPDATE sqlite_schema SET sql = replace(sql,"
    " ' CHECK (state IN (''queued'', ''in_flight'', ''done'', ''failed''))', '')"
    " WHERE type = 'table' AND name = 'message';"
    "PRAGMA writable_schema = RESET;"
    "ALTER TABLE message ADD COLUMN due_at INTEGER;"
    "CREATE INDEX message_by_due ON message (due_at) WHERE state = 'delayed';"
    "DROP INDEX message_by_end;"
    "CREATE INDEX message_by_end ON message (state, done_at) WHERE done_at IS NOT NULL;",
};
_Static_assert(CX_COUNT(queue_migrations) == CX_FORMAT_QUEUES_DB, "base/formats.h");

static const char *const registry_migrations[] = {
    "CREATE TABLE agent ("
    " id TEXT PRIMARY KEY,"
    " spec TEXT NOT NULL,"
    " suspended INTEGER NOT NULL DEFAULT 0,"
    " deployed_at INTEGER NOT NULL"
    ") STRICT, WITHOUT ROWID;"
    "CREATE TABLE setting (name TEXT PRIMARY KEY, value TEXT NOT NULL) STRICT, WITHOUT ROWID;",
    /* The whole cluster's agents with placement any (placed.h); agent: the pinned ones of this node.
     * spec NULL: removed. */
    "CREATE TABLE placed ("
    " id TEXT PRIMARY KEY,"
    " version INTEGER NOT NULL,"
    " changed_by TEXT NOT NULL,"
    " spec TEXT,"
    " suspended INTEGER NOT NULL,"
    " changed_at INTEGER NOT NULL"
    ") STRICT, WITHOUT ROWID;",
};
_Static_assert(CX_COUNT(registry_migrations) == CX_FORMAT_REGISTRY_DB, "base/formats.h");

/* A name keeps its row while it is free, for its last fence. Times in milliseconds of the monotonic
 * clock of the boot boot_id. setting.floor: the highest fence of names whose row is gone.
 * (recovery.c adds a table of its own.) */
static const char *const lease_migrations[] = {
    "CREATE TABLE lease ("
    " name TEXT PRIMARY KEY,"
    " owner TEXT NOT NULL,"
    " about TEXT NOT NULL,"
    " fence INTEGER NOT NULL,"
    " ttl_ms INTEGER NOT NULL,"
    " granted_ms INTEGER NOT NULL,"
    " expires_ms INTEGER NOT NULL,"
    " boot_id TEXT NOT NULL,"
    " last_fence INTEGER NOT NULL,"
    " last_owner TEXT NOT NULL,"
    " closed INTEGER NOT NULL"
    ") STRICT, WITHOUT ROWID;"
    "CREATE TABLE setting (name TEXT PRIMARY KEY, value INTEGER NOT NULL) STRICT, WITHOUT ROWID;",
};
_Static_assert(CX_COUNT(lease_migrations) == CX_FORMAT_LEASES_DB, "base/formats.h");

/* What this node knows of the messages that began at placed agents (once.h). message: its name in the
 * cluster. */
static const char *const start_migrations[] = {
    "CREATE TABLE start ("
    " message TEXT PRIMARY KEY,"
    " delivery INTEGER NOT NULL,"
    " attempt INTEGER NOT NULL,"
    " finished INTEGER NOT NULL,"
    " changed_at INTEGER NOT NULL"
    ") STRICT, WITHOUT ROWID;"
    "CREATE INDEX start_by_change ON start (changed_at);",
};
_Static_assert(CX_COUNT(start_migrations) == CX_FORMAT_STARTS_DB, "base/formats.h");

/* The failed ones are looked through only where a restore has ever undone something. */
const char node_storage_lost_sql[] =
    "SELECT coalesce(sum(CASE name WHEN 'accepted' THEN value WHEN 'purged' THEN -value END), 0)"
    " - (SELECT count(*) FROM message)"
    " + CASE WHEN EXISTS (SELECT 1 FROM counter WHERE name = 'undone') THEN"
    " (SELECT count(*) FROM message WHERE state = 'failed' AND error = '" NODE_UNDONE "')"
    " ELSE 0 END FROM counter";

static const struct {
    const char *file;
    const char *const *migrations;
    size_t count;
} databases[NODE_DATABASES] = {
    [NODE_REGISTRY_DB] = {"registry.db", registry_migrations, CX_COUNT(registry_migrations)},
    [NODE_QUEUES_DB] = {"queues.db", queue_migrations, CX_COUNT(queue_migrations)},
    [NODE_LEASES_DB] = {"leases.db", lease_migrations, CX_COUNT(lease_migrations)},
    [NODE_STARTS_DB] = {"starts.db", start_migrations, CX_COUNT(start_migrations)},
};

struct node_storage {
    cx_pool *pool;
    struct event *sync_timer, *again_timer;
    const cx_log *log;
    cx_backoff backoff;
    node_job *refused, **refused_end; /* lasting jobs that wait for another try */
    int64_t again_ms;                 /* when the last wait began */
    size_t under_way;                 /* jobs that are not done yet */
    int64_t progress_ms;              /* when one was done last, or the first of them came */
    bool closing;
    struct storage_database {
        cx_db *db;
        bool open;        /* thread: a transaction is */
        bool syncs;       /* thread: commits are fsynced */
        bool unsynced;    /* thread: something committed may not be on disk yet */
        cx_err refusal;   /* why writes fail; CX_OK: they don't */
        int64_t failures; /* since then */
        int64_t refused_ms;
        struct storage_count {
            const char *name;
            int64_t number;
        } counts[COUNTS_MAX]; /* thread: what the transaction has still to add to the counters */
        size_t count_count;
    } databases[NODE_DATABASES];
    cx_err late; /* see node_storage_refusal */
};

/* Whether commits wait for the disk. Changed outside of transactions only. */
static bool set_sync(struct storage_database *database, bool syncs, cx_err *err)
{
    if (!cx_db_set_sync(database->db, syncs, err))
        return false;
    database->syncs = syncs;
    return true;
}

static bool begin_transaction(struct storage_database *database, bool syncs, cx_err *err)
{
    database->count_count = 0;
    return set_sync(database, syncs, err) && cx_db_begin(database->db, err);
}

static bool write_counts(struct storage_database *database, cx_err *err)
{
    for (size_t i = 0; i < database->count_count; i++)
        if (!node_storage_write_count(database->db, database->counts[i].name,
                                      database->counts[i].number, err))
            return false;
    return true;
}

/* What was not committed is rolled back. */
static bool commit_transaction(struct storage_database *database, cx_err *err)
{
    if (!write_counts(database, err) || !cx_db_commit(database->db, err)) {
        cx_db_rollback(database->db);
        return false;
    }
    database->unsynced = !database->syncs;
    return true;
}

static bool belongs_to(const node_job *job, node_database which)
{
    return !job->no_transaction && job->database == which;
}

/* All jobs of a database in the transaction that is open; false: nothing of it was committed. */
static bool run_together(node_storage *storage, node_database which, node_job **jobs, size_t count)
{
    struct storage_database *database = &storage->databases[which];
    cx_err err;

    for (size_t i = 0; i < count; i++) {
        node_job *job = jobs[i];

        if (!belongs_to(job, which))
            continue;
        job->ok = job->work(storage, job, &job->err);
        if (!job->ok) {
            cx_db_rollback(database->db);
            return false;
        }
    }
    return commit_transaction(database, &err);
}

static void run_alone(node_storage *storage, node_job *job)
{
    struct storage_database *database = &storage->databases[job->database];

    job->err = (cx_err){0};
    job->ok = begin_transaction(database, job->durable, &job->err) &&
              job->work(storage, job, &job->err) && commit_transaction(database, &job->err);
    if (!job->ok)
        cx_db_rollback(database->db);
}

/* Each database stands for itself: what one has committed is not repeated because another failed. */
static void work_database(node_storage *storage, node_database which, node_job **jobs, size_t count)
{
    bool any = false, durable = false;
    cx_err err;

    for (size_t i = 0; i < count; i++)
        if (belongs_to(jobs[i], which)) {
            any = true;
            durable |= jobs[i]->durable;
        }
    if (!any)
        return;
    if (!begin_transaction(&storage->databases[which], durable, &err)) {
        /* Another process has locked it, perhaps: that is waited for once, and not for each job. */
        for (size_t i = 0; i < count; i++)
            if (belongs_to(jobs[i], which)) {
                jobs[i]->ok = false;
                jobs[i]->err = err;
            }
        return;
    }
    if (run_together(storage, which, jobs, count))
        return;
    for (size_t i = 0; i < count; i++)
        if (belongs_to(jobs[i], which))
            run_alone(storage, jobs[i]);
}

static void work_batch(void **batch, size_t count, void *arg)
{
    node_storage *storage = arg;
    node_job **jobs = (node_job **)batch;

    for (size_t i = 0; i < NODE_DATABASES; i++)
        work_database(storage, (node_database)i, jobs, count);
    for (size_t i = 0; i < count; i++)
        if (jobs[i]->no_transaction)
            jobs[i]->ok = jobs[i]->work(storage, jobs[i], &jobs[i]->err);
}

/* While the loop answers, and the senders prepare their next messages. */
static void after_batch(void *arg)
{
    cx_db_checkpoint_if_due(node_storage_db(arg, NODE_QUEUES_DB));
}

/* ---- writes that fail */

/* A write that changes nothing: whether the database takes any. */
static bool test_work(node_storage *storage, node_job *job, cx_err *err)
{
    char text[64];

    snprintf(text, sizeof text, "PRAGMA user_version = %zu", databases[job->database].count);
    return cx_db_exec(node_storage_db(storage, job->database), text, err);
}

static void test_done(node_job *job)
{
    node_storage *storage = job->storage;
    struct storage_database *database = &storage->databases[job->database];

    if (job->ok) {
        cx_log_write(storage->log, CX_WARN, "storage_recovered", "{s:s, s:I, s:o}", "database",
                     databases[job->database].file, "failures", (json_int_t)database->failures,
                     "seconds",
                     cx_json_figure((double)(cx_now_ms() - database->refused_ms) / 1000));
        database->refusal = (cx_err){0};
    }
    cx_free(&job);
}

/* What was wrong with the job alone is no refusal. */
static bool is_refusal(const node_job *job)
{
    switch (job->err.code) {
    case CX_IO:
    case CX_BUSY:
    case CX_CORRUPT:
    case CX_CANT_CREATE:
    case CX_PERMISSION: return !job->no_transaction;
    default: return false;
    }
}

/* From the first failure on the database is tested until it takes writes again. */
static void note_refusal(node_storage *storage, const node_job *job)
{
    struct storage_database *database = &storage->databases[job->database];
    node_job *test;

    if (database->refusal.code != CX_OK) {
        database->failures++;
        return;
    }
    database->refusal = job->err;
    database->failures = 1;
    database->refused_ms = cx_now_ms();
    cx_log_error(storage->log, CX_ERROR, "storage_failed", &job->err);
    test = cx_alloc(1, sizeof *test);
    *test = (node_job){.work = test_work,
                       .done = test_done,
                       .database = job->database,
                       .durable = true,
                       .lasting = true};
    node_storage_add(storage, test);
}

static void try_again_later(node_storage *storage, node_job *job)
{
    int64_t now_ms = cx_now_ms();
    uint32_t random = 0;

    job->next = NULL;
    *storage->refused_end = job;
    storage->refused_end = &job->next;
    if (evtimer_pending(storage->again_timer, NULL))
        return;
    cx_random(&random, sizeof random);
    cx_timer_set(storage->again_timer,
                 cx_backoff_after(&storage->backoff, now_ms - storage->again_ms, random));
    storage->again_ms = now_ms;
}

static void try_again(node_storage *storage)
{
    node_job *job = storage->refused;

    storage->refused = NULL;
    storage->refused_end = &storage->refused;
    while (job != NULL) {
        node_job *next = job->next;

        node_storage_add(storage, job);
        job = next;
    }
}

static void on_again(evutil_socket_t fd, short what, void *arg)
{
    (void)fd;
    (void)what;
    try_again(arg);
}

static void end_job(node_storage *storage, node_job *job)
{
    if (!job->ok && !storage->closing) {
        if (is_refusal(job))
            note_refusal(storage, job);
        if (job->lasting) {
            try_again_later(storage, job);
            return;
        }
    }
    job->done(job);
}

static void batch_done(void *arg)
{
    node_job *job = arg;
    node_storage *storage = job->storage;

    storage->under_way--;
    storage->progress_ms = cx_now_ms();
    end_job(storage, job);
}

/* Brings what was only written to the disk: a commit that is fsynced covers all before it. */
static bool sync_work(node_storage *storage, node_job *job, cx_err *err)
{
    struct storage_database *database = &storage->databases[job->database];

    if (!database->unsynced)
        return true;
    return set_sync(database, true, err) &&
           cx_db_exec(database->db,
                      "INSERT INTO counter (name, value) VALUES ('synced', 1)"
                      " ON CONFLICT (name) DO UPDATE SET value = value + 1",
                      err) &&
           (database->unsynced = false, true);
}

static void sync_done(node_job *job)
{
    cx_free(&job);
}

static void on_sync(evutil_socket_t fd, short what, void *arg)
{
    node_job *job = cx_alloc(1, sizeof *job);

    (void)fd;
    (void)what;
    *job = (node_job){
        .work = sync_work, .done = sync_done, .database = NODE_QUEUES_DB, .no_transaction = true};
    node_storage_add(arg, job);
}

bool node_storage_open(struct event_base *loop, const char *data_dir, const cx_log *log,
                       node_storage **result, cx_err *err)
{
    CX_AUTO(node_storage_close) node_storage *storage = cx_alloc(1, sizeof *storage);

    storage->log = log;
    storage->refused_end = &storage->refused;
    storage->backoff = (cx_backoff){
        .first_ms = AGAIN_FIRST_MS, .max_ms = AGAIN_MAX_MS, .healthy_ms = AGAIN_MAX_MS * 5};
    for (size_t i = 0; i < NODE_DATABASES; i++) {
        CX_AUTO(cx_free) char *path = cx_path_join(data_dir, databases[i].file);

        if (i == NODE_QUEUES_DB && !cx_db_create(path, queue_migrations, CX_COUNT(queue_migrations),
                                                 QUEUES_PAGE_BYTES, err))
            return false;
        if (!cx_db_open(path, databases[i].migrations, databases[i].count, false,
                        &storage->databases[i].db, err))
            return false;
        storage->databases[i].syncs = true;
    }
    storage->sync_timer = event_new(loop, -1, EV_PERSIST, on_sync, storage);
    storage->again_timer = evtimer_new(loop, on_again, storage);
    if (storage->sync_timer == NULL || storage->again_timer == NULL)
        return cx_fail(err, CX_INTERNAL, "can't create a timer for storage");
    cx_timer_set(storage->sync_timer, NODE_SYNC_MS);
    if (!cx_pool_open_batch(loop, BATCH_MAX, NODE_JOBS_MAX, work_batch, batch_done, storage,
                            &storage->pool, err))
        return false;
    cx_db_defer_checkpoints(storage->databases[NODE_QUEUES_DB].db);
    cx_pool_after_batch(storage->pool, after_batch);
    *result = CX_TAKE(storage);
    return true;
}

bool node_storage_schema(const char *data_dir, json_t **document, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *list = json_array();
    bool ok = true;

    for (size_t i = 0; i < NODE_DATABASES; i++) {
        CX_AUTO(cx_free) char *path = cx_path_join(data_dir, databases[i].file);
        json_int_t known = (json_int_t)databases[i].count;
        bool exists = cx_exists(path);
        int64_t version = 0;

        if (exists && !cx_db_version(path, &version, err))
            return false;
        ok &= version <= known;
        json_array_append_new(list,
                              json_pack("{s:s, s:o, s:o, s:I, s:b}", "name", databases[i].file,
                                        "path", cx_json_text(path), "schema",
                                        exists ? json_integer(version) : json_null(), "known",
                                        known, "readable", version <= known));
    }
    *document = json_pack("{s:b, s:O}", "ok", ok, "databases", list);
    return true;
}

/* Whole: SQLite reads all of it, and every page is what the others say that it is. */
static bool check_whole(cx_db *db, const char *path, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    const char *answer;
    bool row = false;

    if (!cx_db_prepare(db, "PRAGMA quick_check(1)", &statement, err) ||
        !cx_step(statement, &row, err))
        return false;
    answer = row ? cx_column_text(statement, 0) : NULL;
    return (answer != NULL && strcmp(answer, "ok") == 0) ||
           cx_fail(err, CX_CORRUPT, "database %s: %s", path, answer != NULL ? answer : "?");
}

/* How many messages there are by state, and what was counted of them. */
static bool count_messages(cx_db *db, json_t *counts, cx_err *err)
{
    static const struct {
        const char *name, *sql;
    } rows[] = {
        {"queued", "SELECT count(*) FROM message WHERE state = 'queued'"},
        {"in_flight", "SELECT count(*) FROM message WHERE state = 'in_flight'"},
        {"done", "SELECT count(*) FROM message WHERE state = 'done'"},
        {"failed", "SELECT count(*) FROM message WHERE state = 'failed'"},
        {"delayed", "SELECT count(*) FROM message WHERE state = 'delayed'"},
        {"cancelled", "SELECT count(*) FROM message WHERE state = 'cancelled'"},
        {"accepted_total", "SELECT value FROM counter WHERE name = 'accepted'"},
        {"purged_total", "SELECT value FROM counter WHERE name = 'purged'"},
        {"lost", node_storage_lost_sql},
    };

    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
        bool row = false;

        if (!cx_db_prepare(db, rows[i].sql, &statement, err) || !cx_step(statement, &row, err))
            return false;
        json_object_set_new(counts, rows[i].name,
                            json_integer(row ? (json_int_t)cx_column_int(statement, 0) : 0));
    }
    return true;
}

/* Runs no migration. A backup of an earlier release has queues.db without due times, which is read as it is. */
static bool open_to_read(const char *path, size_t database, cx_db **db, cx_err *err)
{
    size_t count = databases[database].count;
    int64_t version = 0;

    if (database == NODE_QUEUES_DB && cx_db_version(path, &version, &(cx_err){0}) &&
        version == QUEUES_WITHOUT_DUE)
        count = QUEUES_WITHOUT_DUE;
    return cx_db_open(path, databases[database].migrations, count, true, db, err);
}

/* A data_dir that 0.1.0 has left has no starts.db. If a later release has run here, a missing one was lost. */
static bool is_not_made_yet(const char *data_dir, size_t database, const char *path)
{
    CX_AUTO(cx_db_close) cx_db *registry = NULL;
    bool has_orders = true;
    cx_err ignored; /* the check of registry.db reports it */

    return database == NODE_STARTS_DB && !cx_exists(path) &&
           node_storage_read_registry(data_dir, &registry, &has_orders, &ignored) && !has_orders;
}

bool node_storage_check(const char *data_dir, json_t **document, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *list = json_array();
    CX_AUTO(cx_json_free) json_t *counts = NULL;
    bool ok = true;

    if (!cx_exists(data_dir))
        return cx_fail(err, CX_NOT_FOUND, "%s is not there", data_dir);
    for (size_t i = 0; i < NODE_DATABASES; i++) {
        CX_AUTO(cx_free) char *path = cx_path_join(data_dir, databases[i].file);
        CX_AUTO(cx_db_close) cx_db *db = NULL;
        cx_err problem = {0};

        if (is_not_made_yet(data_dir, i, path))
            continue;

        bool intact = open_to_read(path, i, &db, &problem) && check_whole(db, path, &problem);

        if (!intact && problem.code != CX_CORRUPT && problem.code != CX_NOT_FOUND) {
            *err = problem; /* busy, no permission: that says nothing about the database */
            return false;
        }
        if (intact && i == NODE_QUEUES_DB) {
            counts = json_object();
            if (!count_messages(db, counts, err))
                return false;
        }
        ok &= intact;
        json_array_append_new(list,
                              json_pack("{s:s, s:o, s:b, s:o}", "name", databases[i].file, "path",
                                        cx_json_text(path), "whole", intact, "problem",
                                        intact ? json_null() : cx_json_text(problem.message)));
    }
    *document = json_pack("{s:b, s:O, s:o}", "ok", ok, "databases", list, "messages",
                          counts != NULL ? json_incref(counts) : json_null());
    return true;
}

bool node_storage_read_registry(const char *data_dir, cx_db **db, bool *has_orders, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_path_join(data_dir, databases[NODE_REGISTRY_DB].file);
    CX_AUTO(cx_statement_done) cx_statement *table = NULL;

    return cx_db_open(path, registry_migrations, CX_COUNT(registry_migrations), true, db, err) &&
           cx_db_prepare(*db, "SELECT 1 FROM sqlite_schema WHERE name = 'placed_order'", &table,
                         err) &&
           cx_step(table, has_orders, err);
}

bool node_storage_open_queues(const char *data_dir, bool read_only, cx_db **db, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_path_join(data_dir, databases[NODE_QUEUES_DB].file);

    return read_only
               ? open_to_read(path, NODE_QUEUES_DB, db, err)
               : cx_db_open(path, queue_migrations, CX_COUNT(queue_migrations), false, db, err);
}

void node_storage_close(node_storage **owner)
{
    node_storage *storage = *owner;

    if (storage == NULL)
        return;
    storage->closing = true;
    try_again(storage); /* for the last time */
    cx_pool_close(&storage->pool);
    if (storage->sync_timer != NULL)
        event_free(storage->sync_timer);
    if (storage->again_timer != NULL)
        event_free(storage->again_timer);
    for (size_t i = 0; i < NODE_DATABASES; i++)
        cx_db_close(&storage->databases[i].db);
    cx_free(owner);
}

void node_storage_add(node_storage *storage, node_job *job)
{
    job->storage = storage;
    job->ok = false;
    job->err = (cx_err){0};
    /* While it closes, the last ones' `done` may still ask for more: in vain. */
    if (storage->pool != NULL && cx_pool_add_batch(storage->pool, job)) {
        if (storage->under_way++ == 0)
            storage->progress_ms = cx_now_ms();
        return;
    }
    cx_fail(&job->err, CX_BUSY, "storage takes no more writes now");
    if (job->lasting && !storage->closing)
        try_again_later(storage, job);
    else
        job->done(job);
}

const cx_err *node_storage_refusal(node_storage *storage)
{
    int64_t waits_ms = cx_now_ms() - storage->progress_ms;

    for (size_t i = 0; i < NODE_DATABASES; i++)
        if (storage->databases[i].refusal.code != CX_OK)
            return &storage->databases[i].refusal;
    if (storage->under_way == 0 || waits_ms < NODE_STORAGE_LATE_MS)
        return NULL;
    cx_fail(&storage->late, CX_TIMEOUT, "a write to the databases has taken %lld s so far",
            (long long)waits_ms / 1000);
    return &storage->late;
}

size_t node_storage_waiting(const node_storage *storage)
{
    return storage->pool == NULL ? 0 : cx_pool_waiting(storage->pool);
}

bool node_storage_write_count(cx_db *db, const char *name, int64_t number, cx_err *err)
{
    return cx_db_run(db,
                     "INSERT INTO counter (name, value) VALUES (?1, ?2)"
                     " ON CONFLICT (name) DO UPDATE SET value = value + ?2",
                     CX_ARGS(cx_text(name), cx_integer(number)), err);
}

void node_storage_count(node_storage *storage, const char *name, int64_t number)
{
    struct storage_database *database = &storage->databases[NODE_QUEUES_DB];
    size_t at = 0;

    while (at < database->count_count && strcmp(database->counts[at].name, name) != 0)
        at++;
    assert(at < COUNTS_MAX);
    if (at == database->count_count)
        database->counts[database->count_count++] = (struct storage_count){.name = name};
    database->counts[at].number += number;
}

cx_db *node_storage_db(node_storage *storage, node_database database)
{
    return storage->databases[database].db;
}
