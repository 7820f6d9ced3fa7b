#include "database.h"

#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "base/time.h"
#include "cause.h"

enum { ANSWER_MS = 3000 };

/* The schemas are files of SQL beside this one. The Makefile knows that this object depends on them. */
__asm__(".pushsection .rodata\n"
        ".hidden shared_schema_1\n"
        "shared_schema_1: .incbin \"tools/node/shared/schema_1.sql\"\n"
        ".byte 0\n"
        ".hidden shared_schema_2\n"
        "shared_schema_2: .incbin \"tools/node/shared/schema_2.sql\"\n"
        ".byte 0\n"
        ".popsection");
extern const char shared_schema_1[] __attribute__((visibility("hidden")));
extern const char shared_schema_2[] __attribute__((visibility("hidden")));

/* Query plans are cached, and a table may be empty now and large later. So no plan may read a whole table.
 * synchronous_commit is set here, so that the server's own setting can't weaken what "accepted" promises. */
static const char settings_sql[] =
    "SET enable_seqscan = off; SET enable_bitmapscan = off; SET enable_hashjoin = off;"
    "SET enable_mergejoin = off; SET jit = off; SET plan_cache_mode = force_generic_plan;"
    "SET synchronous_commit = on; SET default_transaction_isolation = 'read committed';"
    "SET client_min_messages = warning; SET lock_timeout = '2s'; SET statement_timeout = 0;"
    "SET tcp_keepalives_idle = 10; SET tcp_keepalives_interval = 2; SET tcp_keepalives_count = 5;";

/* A node that hangs while it reads its answers still holds its locks. Another node that times out on these locks
 * connects again, and ends the hanging transaction with this statement. */
static const char unblock_sql[] =
    "SELECT pg_terminate_backend(pid) FROM pg_stat_activity"
    " WHERE datname = current_database() AND usename = current_user"
    " AND application_name LIKE 'cx-node %' AND wait_event_type = 'Client'"
    " AND backend_xid IS NOT NULL AND xact_start < now() - interval '2s'";

/* A store that 0.2.0 has made lacks the column `label`, and so does a new one. */
static const char store_sql[] = "SELECT schema, cluster, to_json(s) ->> 'label' FROM cx.store s";
static const char add_label_sql[] = "ALTER TABLE cx.store ADD COLUMN IF NOT EXISTS label text";

/* The first lock stops nobody, and makes an autovacuum give way. Each request begins with cx.store, so the second lock
 * lets those under way end, and makes later ones wait. */
static const char migration_begin_sql[] =
    "LOCK cx.lane, cx.waiting, cx.outcome IN SHARE UPDATE EXCLUSIVE MODE; LOCK cx.store";
/* In a store of schema 1, the rows "upgraded:NODE" say which nodes were ready for schema 2. */
static const char migration_end_sql[] =
    "UPDATE cx.store SET schema = 2; DELETE FROM cx.node WHERE id LIKE 'upgraded:%'";

static const char progress_sql[] =
    "SELECT session, " SHARED_CHANGES_SQL ","
    " (SELECT last_value FROM cx.lane_version),"
    " (SELECT sum(queued + in_flight + coalesce((to_json(l) ->> 'delayed')::bigint, 0))"
    "  FROM cx.lane l)"
    " FROM (SELECT) one LEFT JOIN cx.node ON id = $1";

/* A running node writes every second. */
static const char namesake_sql[] =
    "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database()"
    " AND application_name = 'cx-node ' || $1 AND pid <> pg_backend_pid()"
    " AND query LIKE '%cx.work(%' AND query_start > now() - interval '3s'";

/* A restore may replace the tables under a connection. If the store is behind what this node has seen ($5, $6), the
 * session is not valid, and the checks of the next connection say why. */
static const char write_sql[] =
    "SELECT * FROM cx.work($1, $3::integer,"
    " CASE WHEN"
    " coalesce((SELECT " SHARED_CHANGES_SQL " FROM cx.node WHERE id = $1), 0) >= $5 AND"
    " (SELECT last_value FROM cx.lane_version) >= $6 THEN $4::bigint ELSE -1 END, $2)";

/* One connection, on its way to being used. */
typedef struct opening {
    PGconn *pg;
    const char *cluster, *node_id;
    const shared_checks *checks;
    cx_list authorities; /* the node's */
    int64_t schema;      /* 0: the database is empty */
    shared_label label;
    int64_t session, waiting;
} opening;

static void free_opening(opening *store)
{
    cx_list_free(&store->authorities);
    shared_label_free(&store->label);
}

/* ---- statements with a deadline */

static void clear_result(PGresult **owner)
{
    libpq->clear(CX_TAKE(*owner));
}

static bool await_result(PGconn *pg, int64_t deadline_ms, cx_err *err)
{
    for (;;) {
        int unsent = libpq->flush(pg);
        struct pollfd watched = {libpq->socket(pg), unsent > 0 ? POLLIN | POLLOUT : POLLIN, 0};
        int64_t left_ms = deadline_ms - cx_now_ms();

        if (unsent < 0)
            return shared_fail(err, libpq->errorMessage(pg));
        if (!libpq->isBusy(pg))
            return true;
        if (poll(&watched, 1, left_ms > 0 ? (int)left_ms : 0) == 0)
            return cx_fail(err, CX_UNAVAILABLE, SHARED_SAYS_LATE " %d s", ANSWER_MS / 1000);
        if (!libpq->consumeInput(pg))
            return shared_fail(err, libpq->errorMessage(pg));
    }
}

/* is_sent: what the call that has sent the statements returned. */
static bool take_results(PGconn *pg, bool is_sent, PGresult **rows, cx_err *err)
{
    CX_AUTO(clear_result) PGresult *last = NULL;
    int64_t deadline_ms = cx_now_ms() + ANSWER_MS;

    if (!is_sent)
        return shared_fail(err, libpq->errorMessage(pg));
    for (;;) {
        PGresult *next;

        if (!await_result(pg, deadline_ms, err))
            return false;
        if ((next = libpq->getResult(pg)) == NULL)
            break;
        clear_result(&last);
        last = next;
        if (libpq->resultStatus(last) == PGRES_FATAL_ERROR)
            return shared_fail(err, libpq->resultErrorMessage(last));
    }
    if (rows != NULL)
        *rows = CX_TAKE(last);
    return true;
}

/* Several statements are one transaction. *rows: the result of the last statement; rows may be NULL. */
static bool run_sql(PGconn *pg, const char *sql, PGresult **rows, cx_err *err)
{
    return take_results(pg, libpq->sendQuery(pg, sql), rows, err);
}

/* One statement, with `value` as its $1. */
static bool run_with(PGconn *pg, const char *sql, const char *value, PGresult **rows, cx_err *err)
{
    return take_results(pg, libpq->sendQueryParams(pg, sql, 1, NULL, &value, NULL, NULL, 0), rows,
                        err);
}

static int64_t number_at(const PGresult *rows, int column)
{
    return libpq->ntuples(rows) == 0 ? 0 : strtoll(libpq->getvalue(rows, 0, column), NULL, 10);
}

/* ---- what is there */

static bool read_progress(opening *store, cx_err *err)
{
    CX_AUTO(clear_result) PGresult *rows = NULL;

    if (!run_with(store->pg, progress_sql, store->node_id, &rows, err))
        return false;
    store->session = number_at(rows, 0);
    store->label.mark.changes = number_at(rows, 1);
    store->label.mark.lane_version = number_at(rows, 2);
    store->waiting = number_at(rows, 3);
    return true;
}

static bool read_store(opening *store, cx_err *err)
{
    CX_AUTO(clear_result) PGresult *tables = NULL;
    CX_AUTO(clear_result) PGresult *row = NULL;

    store->schema = 0;
    shared_label_free(&store->label);
    if (!run_sql(store->pg,
                 "SELECT count(*) FROM pg_tables WHERE schemaname = 'cx' AND tablename = 'store'",
                 &tables, err))
        return false;
    if (number_at(tables, 0) == 0)
        return true;
    if (!run_sql(store->pg, store_sql, &row, err))
        return false;
    store->schema = number_at(row, 0);
    if (store->schema > SHARED_SCHEMA) {
        cx_fail(err, CX_CONFIG, SHARED_SAYS_NEWER " %lld, this program knows up to %d",
                (long long)store->schema, SHARED_SCHEMA);
        return cx_hint(err, "a newer release wrote it: use that release");
    }
    if (store->schema < 1) {
        cx_fail(err, CX_UNAVAILABLE, SHARED_SAYS_REPLACED ": the table cx.store is empty");
        return cx_hint(
            err, "let a restore end; else drop the schema cx, then: caxton node store accept");
    }
    if (strcmp(libpq->getvalue(row, 0, 1), store->cluster) != 0) {
        cx_fail(err, CX_CONFIG, SHARED_SAYS_FOREIGN " to cluster %s", store->cluster);
        return cx_hint(err, "each cluster needs a database of its own");
    }
    return (libpq->getisnull(row, 0, 2) ||
            shared_label_parse(cx_bytes_of(libpq->getvalue(row, 0, 2)), "the label of the database",
                               &store->label, err)) &&
           read_progress(store, err);
}

/* A store that 0.2.0 has made does not say whose it is. But no cluster has two nodes of one name. */
static bool check_no_namesake(const opening *store, cx_err *err)
{
    CX_AUTO(clear_result) PGresult *rows = NULL;

    if (!run_with(store->pg, namesake_sql, store->node_id, &rows, err))
        return false;
    if (number_at(rows, 0) == 0)
        return true;
    cx_fail(err, CX_UNAVAILABLE, SHARED_SAYS_FOREIGN " to this cluster: another %s uses it",
            store->node_id);
    return cx_hint(err, "each cluster needs a database of its own");
}

static bool read_and_check(opening *store, cx_err *err)
{
    const shared_checks *checks = store->checks;

    if (!read_store(store, err) ||
        (!checks->takes_over &&
         !shared_check_owner(&store->label, &checks->seen, &store->authorities, err)))
        return false;
    return (checks->purpose == SHARED_TO_ACCEPT ||
            shared_check_history(&store->label.mark, &checks->seen, err)) &&
           (store->label.mark.id[0] != '\0' || checks->seen.id[0] != '\0' || checks->takes_over ||
            check_no_namesake(store, err));
}

/* ---- changes */

/* Makes schema 1 in an empty database, which is then migrated like any other. */
static bool make_tables(opening *store, cx_err *err)
{
    if (store->schema > 0)
        return true;
    store->schema = 1;
    return run_sql(store->pg, shared_schema_1, NULL, err) &&
           run_with(store->pg, "INSERT INTO cx.store VALUES (1, $1)", store->cluster, NULL, err);
}

static bool migrate_tables(const opening *store, cx_err *err)
{
    return store->schema == SHARED_SCHEMA || (run_sql(store->pg, migration_begin_sql, NULL, err) &&
                                              run_sql(store->pg, shared_schema_2, NULL, err) &&
                                              run_sql(store->pg, migration_end_sql, NULL, err));
}

static void note_acceptance(opening *store)
{
    shared_mark *mark = &store->label.mark;
    int64_t seen_ms = store->checks->seen.accepted_at_ms, now_ms = cx_wall_ms();
    int64_t last_ms = mark->accepted_at_ms > seen_ms ? mark->accepted_at_ms : seen_ms;

    /* Nodes follow only a later acceptance, also if the clock of this host is behind. */
    mark->accepted_at_ms = now_ms > last_ms ? now_ms : last_ms + 1;
}

static bool write_label(opening *store, cx_err *err)
{
    shared_label *label = &store->label;
    CX_AUTO(cx_free) char *text = NULL;
    cx_err foreign;

    if (label->mark.id[0] == '\0' && !run_sql(store->pg, add_label_sql, NULL, err))
        return false;
    if (label->mark.id[0] == '\0' ||
        !shared_check_owner(label, &store->checks->seen, &store->authorities, &foreign)) {
        cx_ulid(cx_wall_ms(), label->mark.id);
        cx_list_free(&label->authorities);
    }
    if (store->checks->purpose == SHARED_TO_ACCEPT)
        note_acceptance(store);
    shared_label_add(label, &store->authorities);
    text = shared_label_text(label);
    return run_with(store->pg, "UPDATE cx.store SET label = $1", text, NULL, err);
}

/* Nodes that start together take turns, and only the first finds something to do. */
static bool bring_up_to_date(opening *store, cx_err *err)
{
    if (!read_and_check(store, err))
        return false;
    if (store->checks->dry_run ||
        (store->checks->purpose == SHARED_TO_WRITE && store->schema == SHARED_SCHEMA &&
         !shared_label_add(&store->label, &store->authorities)))
        return true;
    return run_sql(store->pg, "BEGIN; SELECT pg_advisory_xact_lock(25464, -1)", NULL, err) &&
           read_and_check(store, err) && make_tables(store, err) && migrate_tables(store, err) &&
           write_label(store, err) && run_sql(store->pg, "COMMIT", NULL, err);
}

static void ignore_notice(void *arg, const PGresult *notice)
{
    (void)arg;
    (void)notice;
}

/* ---- public */

bool shared_database_prepare(const char *cluster, const char *node_id, const shared_checks *checks,
                             shared_connection *connection, cx_err *err)
{
    PGconn *pg = connection->pg;
    CX_AUTO(free_opening)
    opening store = {.pg = pg, .cluster = cluster, .node_id = node_id, .checks = checks};
    const char *encoding = libpq->parameterStatus(pg, "server_encoding");

    if (encoding == NULL || strcmp(encoding, "UTF8") != 0) {
        cx_fail(err, CX_CONFIG, "the encoding of the database is not UTF8");
        return cx_hint(err, "createdb --encoding UTF8 --template template0");
    }
    libpq->setNoticeReceiver(pg, ignore_notice, NULL);
    if (libpq->setnonblocking(pg, 1) != 0)
        return shared_fail(err, libpq->errorMessage(pg));
    if (!run_sql(pg, settings_sql, NULL, err))
        return false;
    if (checks->purpose == SHARED_TO_READ)
        return true;
    shared_list_authorities(checks->trust, &store.authorities);
    if ((!checks->dry_run && !run_sql(pg, unblock_sql, NULL, err)) ||
        !bring_up_to_date(&store, err) ||
        (checks->purpose == SHARED_TO_WRITE &&
         !take_results(pg, libpq->sendPrepare(pg, SHARED_WRITE, write_sql, 0, NULL), NULL, err)))
        return false;
    connection->session = store.session + 1;
    connection->found = store.label.mark;
    connection->waiting = store.waiting;
    return true;
}
