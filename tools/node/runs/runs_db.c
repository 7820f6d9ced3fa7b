#include "runs_db.h"

#include <string.h>

#include "base/formats.h"
#include "base/time.h"
#include "runs/merge.h"

#define AUTHOR "coalesce(json_extract(fields, '$.author.name'), '')"

enum {
    WATCHED_AUTHORS = 3,
    BOUND_EVERY = 64, /* changes between two looks at the total; a large run is looked at at once */
    LARGE_BYTES = 16 * 1024,
    PAGE_BYTES = 512 * 1024,
};

/* seq grows with every change. order_ms: cx_run_order_ms. fields and details are JSON; the indexes cover all that a query
 * filters by. store.id is random: it tells other nodes that seq has begun anew. */
static const char *const migrations[] = {
    "CREATE TABLE run ("
    " seq INTEGER PRIMARY KEY AUTOINCREMENT,"
    " id TEXT NOT NULL UNIQUE,"
    " name TEXT NOT NULL,"
    " kind TEXT NOT NULL,"
    " service TEXT NOT NULL,"
    " order_ms INTEGER NOT NULL,"
    " attempt INTEGER NOT NULL,"
    " rev INTEGER NOT NULL,"
    " bad INTEGER NOT NULL,"
    " watched INTEGER NOT NULL,"
    " planned INTEGER NOT NULL,"
    " last_attempt INTEGER NOT NULL,"
    " size INTEGER NOT NULL,"
    " fields TEXT NOT NULL,"
    " details TEXT NOT NULL"
    ") STRICT;"
    "CREATE INDEX run_by_time ON run (order_ms, attempt, name, kind, service);"
    "CREATE INDEX run_by_series ON run (name, kind, bad, order_ms, size);"
    "CREATE INDEX run_watched ON run (name, order_ms, attempt, planned, bad, last_attempt)"
    " WHERE watched;"
    "CREATE TABLE store (id TEXT NOT NULL) STRICT;"
    "INSERT INTO store VALUES (lower(hex(randomblob(8))));"
    "CREATE TABLE peer (node_id TEXT PRIMARY KEY, store TEXT NOT NULL, seq INTEGER NOT NULL)"
    " STRICT, WITHOUT ROWID;",
};
_Static_assert(CX_COUNT(migrations) == CX_FORMAT_RUNS_DB, "base/formats.h");

/* ---- reading */

static bool parse_column(cx_statement *row, int at, json_t **json, cx_err *err)
{
    const char *text = cx_column_text(row, at);

    return cx_json_parse(cx_bytes_of(text != NULL ? text : ""), CX_JSON_DOCUMENT_MAX, "runs.db",
                         json, err);
}

/* The row begins with fields, details; the latter may be NULL. */
static bool add_row(cx_statement *row, json_t *runs, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *run = NULL;
    CX_AUTO(cx_json_free) json_t *details = NULL;

    if (!parse_column(row, 0, &run, err) ||
        (!cx_column_is_null(row, 1) && !parse_column(row, 1, &details, err)))
        return false;
    json_object_update(run, details);
    json_array_append(runs, run);
    return true;
}

static bool add_rows(cx_statement *rows, json_t *runs, cx_err *err)
{
    for (bool has_row = true;;) {
        if (!cx_step(rows, &has_row, err) || (has_row && !add_row(rows, runs, err)))
            return false;
        if (!has_row)
            return true;
    }
}

static bool read_store_id(cx_db *db, char **id, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *row = NULL;
    bool has_row = false;

    if (!cx_db_prepare(db, "SELECT id FROM store", &row, err) || !cx_step(row, &has_row, err))
        return false;
    *id = cx_strdup(has_row ? cx_column_text(row, 0) : "");
    return true;
}

/* A run of a wrong clock must hide no other. */
static int64_t latest_order_ms(void)
{
    return cx_wall_ms() + CX_RUN_AHEAD_MS;
}

static bool read_watched(cx_db *db, const char *name, json_t *watched, cx_err *err)
{
#define NEWEST(condition)                                                       \
    "SELECT (SELECT seq FROM known WHERE author = recent.author AND " condition \
    " ORDER BY order_ms DESC, attempt DESC LIMIT 1) FROM recent"
    static const char sql[] =
        "WITH known AS MATERIALIZED (SELECT seq, order_ms, attempt, planned, bad, "
        "last_attempt, json_extract(fields, '$.status') AS status, " AUTHOR
        " AS author FROM run WHERE watched AND name = ?1 AND order_ms <= ?2),"
        " recent AS MATERIALIZED (SELECT author FROM known GROUP BY author"
        "  ORDER BY max(order_ms) DESC LIMIT ?3)"
        " SELECT fields, NULL FROM run WHERE seq IN (" NEWEST(
            "status <> 'skipped'") " UNION " NEWEST("planned") " UNION " NEWEST("bad AND "
                                                                                "last_attempt") ")";
#undef NEWEST
    CX_AUTO(cx_statement_done) cx_statement *rows = NULL;
    CX_AUTO(cx_json_free) json_t *runs = json_array();

    if (!cx_db_prepare(db, sql, &rows, err))
        return false;
    cx_bind_text(rows, 1, name);
    cx_bind_int(rows, 2, latest_order_ms());
    cx_bind_int(rows, 3, WATCHED_AUTHORS);
    if (!add_rows(rows, runs, err))
        return false;
    json_object_set(watched, name, runs);
    return true;
}

/* ---- writing */

static bool is_within_bounds(cx_db *db, bool *is_within, bool *is_too_large, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *total = NULL;
    bool has_row;

    if (!cx_db_prepare(db, "SELECT count(*), sum(size) FROM run INDEXED BY run_by_series", &total,
                       err) ||
        !cx_step(total, &has_row, err))
        return false;
    *is_too_large = cx_column_int(total, 1) > NODE_RUNS_BYTES_MAX;
    *is_within = !*is_too_large && cx_column_int(total, 0) <= NODE_RUNS_MAX;
    return true;
}

/* A series gives up a tenth at a time. Its newest run goes only when no series has more than one. */
static bool keep_bounds(cx_db *db, cx_err *err)
{
    static const char shrink[] =
        "WITH largest AS MATERIALIZED (SELECT name, kind, bad, count(*) AS runs FROM run"
        "  GROUP BY name, kind, bad"
        "  ORDER BY count(*) > 1 DESC, CASE WHEN ? THEN sum(size) ELSE count(*) END DESC,"
        "   min(order_ms) LIMIT 1)"
        " DELETE FROM run WHERE seq IN (SELECT seq FROM run JOIN largest USING (name, kind, bad)"
        "  ORDER BY order_ms LIMIT (SELECT runs / 10 + 1 FROM largest))";

    for (bool is_within = false, is_too_large = false;;) {
        if (!is_within_bounds(db, &is_within, &is_too_large, err))
            return false;
        if (is_within)
            return true;
        if (!cx_db_run(db, shrink, CX_ARGS(cx_integer(is_too_large)), err))
            return false;
    }
}

/* The author with the most runs gives one up, so that nobody can push out those of another. */
static bool keep_series_bound(cx_db *db, const char *name, const char *kind, bool is_bad,
                              cx_err *err)
{
    static const char sql[] =
        "WITH series AS (SELECT seq, order_ms, fields FROM run"
        "  WHERE name = ?1 AND kind = ?2 AND bad = ?3)"
        " DELETE FROM run WHERE seq = CASE WHEN"
        "  (SELECT count(*) FROM run WHERE name = ?1 AND kind = ?2 AND bad = ?3) > ?4"
        " THEN (SELECT seq FROM (SELECT seq, min(order_ms), count(*) AS runs FROM series"
        "  GROUP BY " AUTHOR " ORDER BY runs DESC LIMIT 1)) END";

    return cx_db_run(
        db, sql,
        CX_ARGS(cx_text(name), cx_text(kind), cx_integer(is_bad), cx_integer(NODE_RUNS_SERIES_MAX)),
        err);
}

static bool put_run(cx_db *db, const json_t *given, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *run = json_copy((json_t *)given);
    CX_AUTO(cx_json_free) json_t *details = cx_run_take_details(run);
    const char *name = cx_json_text_or_empty(run, "name");
    const char *kind = cx_json_text_or_empty(run, "kind");
    bool is_bad = cx_run_is_bad(run);

    json_object_del(run, "alive");

    CX_AUTO(cx_free) char *fields_text = cx_json_line(run);
    CX_AUTO(cx_free) char *details_text = cx_json_line(details);
    int64_t size = (int64_t)(strlen(fields_text) + strlen(details_text));

    if (!cx_db_run(db,
                   "INSERT OR REPLACE INTO run (id, rev, name, kind, service, order_ms, attempt,"
                   " bad, watched, planned, last_attempt, size, fields, details)"
                   " VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)",
                   CX_ARGS(cx_text(cx_json_text_or_empty(run, "id")),
                           cx_integer(cx_json_int_or_zero(run, "rev")), cx_text(name),
                           cx_text(kind), cx_text(cx_json_text_or_empty(run, "service")),
                           cx_integer(cx_run_order_ms(run)),
                           cx_integer(cx_json_int_or_zero(run, "attempt")), cx_integer(is_bad),
                           cx_integer(cx_run_is_watched(run)),
                           cx_integer(cx_json_time_or_zero(run, "planned_at") != 0),
                           cx_integer(!cx_run_has_retries(run)), cx_integer(size),
                           cx_text(fields_text), cx_text(details_text)),
                   err))
        return false;

    bool is_total_due =
        size > LARGE_BYTES || sqlite3_last_insert_rowid(cx_db_handle(db)) % BOUND_EVERY == 0;

    return keep_series_bound(db, name, kind, is_bad, err) &&
           (!is_total_due || keep_bounds(db, err));
}

static bool update_run(cx_db *db, const json_t *run, bool is_pulled, json_t *touched, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *found = json_array(), *updated = NULL;

    if (!node_runs_db_get(db, cx_json_text_or_empty(run, "id"), found, err))
        return false;
    if (!cx_run_update(json_array_get(found, 0), run, &updated, err))
        return is_pulled;
    if (updated == NULL)
        return true;
    json_array_extend(touched, found);
    json_array_append(touched, updated);
    return put_run(db, updated, err);
}

static bool put_all(cx_db *db, const json_t *runs, const json_t *cursor, json_t *touched,
                    cx_err *err)
{
    size_t at;
    const json_t *run;

    json_array_foreach (runs, at, run)
        if (!update_run(db, run, cursor != NULL, touched, err))
            return false;
    return cursor == NULL || cx_db_run(db, "INSERT OR REPLACE INTO peer VALUES (?, ?, ?)",
                                       CX_ARGS(cx_text(cx_json_text_or_empty(cursor, "node_id")),
                                               cx_text(cx_json_text_or_empty(cursor, "store")),
                                               cx_integer(cx_json_int_or_zero(cursor, "seq"))),
                                       err);
}

/* ---- public */

bool node_runs_db_open(const char *path, cx_db **db, cx_err *err)
{
    return cx_db_open(path, migrations, CX_COUNT(migrations), false, db, err) &&
           cx_db_exec(*db, "PRAGMA cache_size = -512", err);
}

bool node_runs_db_put(cx_db *db, const json_t *runs, const json_t *cursor, json_t *touched,
                      cx_err *err)
{
    if (cx_db_begin(db, err) && put_all(db, runs, cursor, touched, err) && cx_db_commit(db, err))
        return true;
    cx_db_rollback(db);
    return false;
}

bool node_runs_db_get(cx_db *db, const char *id, json_t *runs, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *rows = NULL;

    if (!cx_db_prepare(db, "SELECT fields, details FROM run WHERE id = ?", &rows, err))
        return false;
    cx_bind_text(rows, 1, id);
    return add_rows(rows, runs, err);
}

bool node_runs_db_list(cx_db *db, const char *name, const char *kind, int64_t limit, json_t *runs,
                       cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *rows = NULL;

    if (!cx_db_prepare(db,
                       "SELECT fields, NULL FROM run INDEXED BY run_by_time"
                       " WHERE (?1 IS NULL OR ?1 IN (name, service, kind)"
                       "  OR name = service || '.' || ?1) AND (?2 IS NULL OR kind = ?2)"
                       " AND order_ms <= ?4"
                       " ORDER BY order_ms DESC, attempt DESC LIMIT ?3",
                       &rows, err))
        return false;
    cx_bind_text(rows, 1, name);
    cx_bind_text(rows, 2, kind);
    cx_bind_int(rows, 3, limit);
    cx_bind_int(rows, 4, latest_order_ms());
    return add_rows(rows, runs, err);
}

bool node_runs_db_newest(cx_db *db, int64_t limit, json_t *runs, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *rows = NULL;

    /* Beside max(), SQLite takes seq from the row that has the maximum. */
    if (!cx_db_prepare(
            db,
            "SELECT fields, NULL FROM (SELECT seq, max(order_ms) AS newest_ms FROM run"
            "  WHERE order_ms <= ?2 GROUP BY name, kind ORDER BY newest_ms DESC LIMIT ?1)"
            " CROSS JOIN run USING (seq) ORDER BY newest_ms DESC",
            &rows, err))
        return false;
    cx_bind_int(rows, 1, limit);
    cx_bind_int(rows, 2, latest_order_ms());
    return add_rows(rows, runs, err);
}

bool node_runs_db_changes(cx_db *db, json_t *cursor, json_t *runs, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *rows = NULL;
    CX_AUTO(cx_free) char *store = NULL;
    int64_t seq = cx_json_int_or_zero(cursor, "seq"), bytes = 0;
    bool has_row = false;

    if (!read_store_id(db, &store, err) ||
        !cx_db_prepare(db, "SELECT fields, details, seq, size FROM run WHERE seq > ? ORDER BY seq",
                       &rows, err))
        return false;
    if (!cx_json_has_text(cursor, "store", store))
        seq = 0;
    cx_bind_int(rows, 1, seq);
    for (;;) {
        if (!cx_step(rows, &has_row, err))
            return false;
        if (!has_row || (bytes > 0 && bytes + cx_column_int(rows, 3) > PAGE_BYTES))
            break;
        if (!add_row(rows, runs, err))
            return false;
        seq = cx_column_int(rows, 2);
        bytes += cx_column_int(rows, 3);
    }
    json_object_set_new(cursor, "store", json_string(store));
    json_object_set_new(cursor, "seq", json_integer(seq));
    json_object_set_new(cursor, "more", json_boolean(has_row));
    return true;
}

bool node_runs_db_cursor(cx_db *db, json_t *cursor, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *row = NULL;
    bool has_row = false;

    if (!cx_db_prepare(db, "SELECT store, seq FROM peer WHERE node_id = ?", &row, err))
        return false;
    cx_bind_text(row, 1, cx_json_text_or_empty(cursor, "node_id"));
    if (!cx_step(row, &has_row, err))
        return false;
    json_object_set_new(cursor, "store", cx_json_text(has_row ? cx_column_text(row, 0) : ""));
    json_object_set_new(cursor, "seq", json_integer(has_row ? cx_column_int(row, 1) : 0));
    return true;
}

bool node_runs_db_rolling(cx_db *db, json_t *watched, cx_err *err)
{
    /* The id of a rolling change begins with a time that is later than that of the change before. */
    static const char sql[] =
        "SELECT fields, NULL FROM (SELECT seq, max(id) AS last FROM run INDEXED BY run_by_series"
        "  WHERE kind GLOB 'rolling-*' AND id < strftime('%Y%m%dT%H%M%S', ?1 / 1000, 'unixepoch')"
        "  GROUP BY name, kind ORDER BY last DESC LIMIT ?2) CROSS JOIN run USING (seq)";
    CX_AUTO(cx_statement_done) cx_statement *rows = NULL;
    CX_AUTO(cx_json_free) json_t *runs = json_array();

    if (!cx_db_prepare(db, sql, &rows, err))
        return false;
    cx_bind_int(rows, 1, latest_order_ms());
    cx_bind_int(rows, 2, NODE_RUNS_ROLLING_MAX);
    if (!add_rows(rows, runs, err))
        return false;
    json_object_set(watched, "", runs);
    return true;
}

bool node_runs_db_watched(cx_db *db, const char *name, json_t *watched, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *names = NULL;

    if (name != NULL)
        return read_watched(db, name, watched, err);
    if (!cx_db_prepare(db,
                       "SELECT name FROM run WHERE watched GROUP BY name"
                       " ORDER BY max(order_ms) DESC LIMIT ?",
                       &names, err))
        return false;
    cx_bind_int(names, 1, NODE_RUNS_WATCHED_MAX);
    for (bool has_row = true;;) {
        if (!cx_step(names, &has_row, err) ||
            (has_row && !read_watched(db, cx_column_text(names, 0), watched, err)))
            return false;
        if (!has_row)
            return true;
    }
}
