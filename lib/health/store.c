#include "health/store.h"

#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/formats.h"
#include "base/io.h"
#include "base/time.h"

enum { DOCUMENT_MAX = 16 * 1024 * 1024 };

const int64_t cx_health_outbox_keep_ms = INT64_C(86400) * 1000;
/* How long changes and silences that are over are kept. */
static const int64_t history_ms = INT64_C(30) * 86400 * 1000;
static const int64_t silence_keep_ms = INT64_C(7) * 86400 * 1000;

static const char *const migrations[] = {
    "CREATE TABLE state (one INTEGER PRIMARY KEY CHECK (one = 1), document TEXT NOT NULL);"
    "CREATE TABLE history (id INTEGER PRIMARY KEY, at_ms INTEGER NOT NULL,"
    " document TEXT NOT NULL);"
    "CREATE INDEX history_at ON history (at_ms);"
    "CREATE TABLE outbox (id INTEGER PRIMARY KEY, action TEXT NOT NULL, notice_id TEXT NOT NULL,"
    " key TEXT NOT NULL, document TEXT NOT NULL, created_ms INTEGER NOT NULL,"
    " next_ms INTEGER NOT NULL DEFAULT 0, failures INTEGER NOT NULL DEFAULT 0,"
    " error TEXT NOT NULL DEFAULT '', UNIQUE (action, notice_id));"
    "CREATE TABLE silence (id TEXT PRIMARY KEY, ends_ms INTEGER NOT NULL,"
    " updated_ms INTEGER NOT NULL, document TEXT NOT NULL);",
};
_Static_assert(CX_COUNT(migrations) == CX_FORMAT_HEALTH_DB, "base/formats.h");

struct cx_health_store {
    cx_db *db;
};

bool cx_health_store_open(const char *data_dir, bool read_only, cx_health_store **store,
                          cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_path_join(data_dir, "health.db");
    CX_AUTO(cx_health_store_close) cx_health_store *new_store = cx_alloc(1, sizeof *new_store);

    if (read_only && !cx_exists(path)) {
        cx_fail(err, CX_NOT_FOUND, "%s: no watcher has run here", path);
        return cx_hint(err, "start it: sudo systemctl start cx-health-watch");
    }
    if (!cx_db_open(path, migrations, CX_COUNT(migrations), read_only, &new_store->db, err))
        return false;
    *store = CX_TAKE(new_store);
    return true;
}

void cx_health_store_close(cx_health_store **owner)
{
    if (*owner == NULL)
        return;
    cx_db_close(&(*owner)->db);
    cx_free(owner);
}

cx_db *cx_health_store_db(cx_health_store *store)
{
    return store->db;
}

/* ---- state and history */

static bool read_document(cx_statement *statement, int column, json_t **document, cx_err *err)
{
    const char *text = cx_column_text(statement, column);

    return cx_json_parse(cx_bytes_of(text != NULL ? text : ""), DOCUMENT_MAX, "health.db", document,
                         err);
}

bool cx_health_store_load(cx_health_store *store, json_t **state, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    bool row = false;

    if (!cx_db_prepare(store->db, "SELECT document FROM state", &statement, err) ||
        !cx_step(statement, &row, err))
        return false;
    return !row || read_document(statement, 0, state, err);
}

static bool save_state(cx_health_store *store, const json_t *state, cx_err *err)
{
    CX_AUTO(cx_free) char *text = cx_json_line(state);

    return cx_db_run(store->db, "INSERT OR REPLACE INTO state VALUES (1, ?)",
                     CX_ARGS(cx_text(text)), err);
}

static bool save_changes(cx_health_store *store, const json_t *changes, int64_t wall_ms,
                         cx_err *err)
{
    size_t at;
    json_t *change;

    json_array_foreach (changes, at, change) {
        CX_AUTO(cx_free) char *text = cx_json_line(change);

        if (!cx_db_run(store->db, "INSERT INTO history (at_ms, document) VALUES (?, ?)",
                       CX_ARGS(cx_integer(wall_ms), cx_text(text)), err))
            return false;
    }
    return true;
}

static bool count_outbox(cx_health_store *store, int64_t *count, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    bool row = false;

    if (!cx_db_prepare(store->db, "SELECT count(*) FROM outbox", &statement, err) ||
        !cx_step(statement, &row, err))
        return false;
    *count = cx_column_int(statement, 0);
    return true;
}

static bool save_notices(cx_health_store *store, const json_t *notices, int64_t wall_ms,
                         size_t *refused, cx_err *err)
{
    int64_t count = 0;
    size_t at;
    json_t *item;

    if (json_array_size(notices) > 0 && !count_outbox(store, &count, err))
        return false;
    json_array_foreach (notices, at, item) {
        const json_t *notice = json_object_get(item, "notice");
        CX_AUTO(cx_free) char *text = cx_json_line(notice);

        if (count++ >= CX_HEALTH_OUTBOX_MAX) {
            (*refused)++;
            continue;
        }
        /* If the first notice still waits to be sent, a reminder of it is not added. */
        if (!cx_db_run(store->db,
                       "INSERT OR IGNORE INTO outbox (action, notice_id, key, document,"
                       " created_ms) SELECT ?1, ?2, ?3, ?4, ?5 WHERE NOT ?6 OR NOT EXISTS"
                       " (SELECT 1 FROM outbox WHERE action = ?1 AND key = ?3)",
                       CX_ARGS(cx_text(cx_json_text_or_empty(item, "action")),
                               cx_text(cx_json_text_or_empty(notice, "id")),
                               cx_text(cx_json_text_or_empty(notice, "key")), cx_text(text),
                               cx_integer(wall_ms),
                               cx_integer(json_is_true(json_object_get(notice, "again")))),
                       err))
            return false;
    }
    return true;
}

static bool delete_before(cx_health_store *store, const char *sql, int64_t ms, cx_err *err)
{
    return cx_db_run(store->db, sql, CX_ARGS(cx_integer(ms)), err);
}

static bool save_turn(cx_health_store *store, const cx_health_turn *turn, size_t *refused,
                      cx_err *err)
{
    return save_state(store, turn->state, err) &&
           save_changes(store, turn->changes, turn->wall_ms, err) &&
           save_notices(store, turn->notices, turn->wall_ms, refused, err) &&
           delete_before(store, "DELETE FROM history WHERE at_ms < ?", turn->wall_ms - history_ms,
                         err) &&
           delete_before(store, "DELETE FROM silence WHERE ends_ms < ?",
                         turn->wall_ms - silence_keep_ms, err);
}

bool cx_health_store_save(cx_health_store *store, const cx_health_turn *turn, size_t *refused,
                          cx_err *err)
{
    *refused = 0;
    if (cx_db_begin(store->db, err) && save_turn(store, turn, refused, err) &&
        cx_db_commit(store->db, err))
        return true;
    cx_db_rollback(store->db);
    return cx_wrap(err, "health.db");
}

/* The documents of all rows of a statement that is bound. */
static bool read_rows(cx_statement *statement, json_t **list, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *read = json_array();
    bool row = false;

    for (;;) {
        json_t *document = NULL;

        if (!cx_step(statement, &row, err))
            return false;
        if (!row)
            break;
        if (!read_document(statement, 0, &document, err))
            return false;
        json_array_append_new(read, document);
    }
    *list = CX_TAKE(read);
    return true;
}

bool cx_health_store_history(cx_health_store *store, int64_t since_ms, size_t max, json_t **changes,
                             json_t **events, json_t **parts, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *rows = NULL;
    json_t *row;
    size_t at;
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;

    if (!cx_db_prepare(store->db,
                       "SELECT document FROM (SELECT id, document FROM history WHERE at_ms >= ?"
                       " ORDER BY id DESC LIMIT ?) ORDER BY id",
                       &statement, err))
        return false;
    cx_bind_int(statement, 1, since_ms);
    cx_bind_int(statement, 2, (int64_t)max);
    if (!read_rows(statement, &rows, err))
        return false;
    *changes = json_array();
    *events = json_array();
    *parts = json_array();
    json_array_foreach (rows, at, row) {
        bool has_ended = json_is_string(json_object_get(row, "resolved_at"));

        if (json_object_get(row, "part") == NULL) {
            json_array_append(cx_json_has_text(row, "state", "event") ? *events : *changes, row);
            continue;
        }
        json_object_set_new(row, "state", json_string(has_ended ? "resolved" : "firing"));
        json_array_append(*parts, row);
    }
    return true;
}

/* ---- outbox */

void cx_notice_batch_free(cx_notice_batch *batch)
{
    cx_json_free(&batch->notices);
    cx_free(&batch->ids);
    cx_free(&batch->late_error);
    *batch = (cx_notice_batch){0};
}

/* What is chosen while a lane is looked through, oldest first. */
struct choice {
    const cx_notice_query *query;
    int64_t wall_ms;
    json_t *blocked;         /* keys of alerts of which something earlier stays */
    int64_t *ids, *failures; /* chosen */
    size_t count;
    int64_t next_ms;     /* the earliest of what is not due; 0: none */
    bool has_all_clears; /* the chosen notices are all-clears */
};

/* Of the columns id, next_ms, failures, key, notice_id. */
static void choose_row(struct choice *choice, cx_statement *row)
{
    int64_t next_ms = cx_column_int(row, 1), failures = cx_column_int(row, 2);
    const char *key = cx_column_text(row, 3);
    /* A clock that was set back must not hold anything up. */
    bool is_due =
        next_ms <= choice->wall_ms || next_ms - choice->wall_ms > cx_health_outbox_keep_ms;
    bool is_free = json_object_get(choice->blocked, key) == NULL;
    bool is_all_clear = cx_ends_with(cx_column_text(row, 4), "-r");
    bool fits =
        choice->count == 0 || choice->query->is_alone || is_all_clear == choice->has_all_clears;
    size_t at = choice->count;

    if (!is_due && (choice->next_ms == 0 || next_ms < choice->next_ms))
        choice->next_ms = next_ms;
    if (!is_due || !fits || choice->query->is_alone)
        json_object_set_new(choice->blocked, key, json_true());
    if (!is_due || !fits || !is_free)
        return;
    if (choice->query->is_alone && choice->count == 1) {
        if (failures >= choice->failures[0])
            return;
        at = 0;
    }
    if (at >= choice->query->max)
        return;
    choice->ids[at] = cx_column_int(row, 0);
    choice->failures[at] = failures;
    choice->has_all_clears = is_all_clear;
    choice->count = at + 1;
}

static bool choose_rows(cx_health_store *store, struct choice *choice, cx_notice_batch *batch,
                        cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    bool row = false;

    if (!cx_db_prepare(store->db,
                       "SELECT id, next_ms, failures, key, notice_id, error FROM outbox"
                       " WHERE action = ? ORDER BY id",
                       &statement, err))
        return false;
    cx_bind_text(statement, 1, choice->query->action);
    for (;;) {
        if (!cx_step(statement, &row, err))
            return false;
        if (!row)
            return true;
        if (cx_json_list_has(choice->query->skip, cx_column_text(statement, 4)))
            continue;
        choose_row(choice, statement);
        if (cx_column_int(statement, 2) <= choice->query->retries)
            continue;
        batch->late++;
        cx_free(&batch->late_error);
        batch->late_error = cx_strdup(cx_column_text(statement, 5));
    }
}

/* The notice may be gone: another watcher has sent it meanwhile. */
static bool read_notice(cx_health_store *store, int64_t id, json_t *notices, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    json_t *notice = NULL;
    bool row = false;

    if (!cx_db_prepare(store->db, "SELECT document FROM outbox WHERE id = ?", &statement, err))
        return false;
    cx_bind_int(statement, 1, id);
    if (!cx_step(statement, &row, err) || (row && !read_document(statement, 0, &notice, err)))
        return false;
    if (row)
        json_array_append_new(notices, notice);
    return true;
}

bool cx_health_store_take(cx_health_store *store, const cx_notice_query *query, int64_t wall_ms,
                          cx_notice_batch *batch, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *blocked = json_object();
    CX_AUTO(cx_free) int64_t *failures = cx_alloc(query->max, sizeof *failures);
    struct choice choice = {.query = query, .wall_ms = wall_ms, .blocked = blocked};

    *batch =
        (cx_notice_batch){.action = query->action, .ids = cx_alloc(query->max, sizeof(int64_t))};
    choice.ids = batch->ids;
    choice.failures = failures;
    if (!choose_rows(store, &choice, batch, err))
        return false;
    batch->next_ms = choice.next_ms;
    if (choice.count == 0)
        return true;
    batch->notices = json_array();
    for (size_t i = 0; i < choice.count; i++) {
        if (!read_notice(store, choice.ids[i], batch->notices, err))
            return false;
        if (failures[i] > batch->failures)
            batch->failures = failures[i];
        batch->late -= failures[i] > query->retries;
    }
    batch->count = choice.count;
    if (json_array_size(batch->notices) == 0)
        cx_json_free(&batch->notices);
    return true;
}

/* Runs `sql` for each id (?1) of the batch, then `rest` for its action (?1); both get next_ms (?2). */
static bool change_lane(cx_health_store *store, const cx_notice_batch *batch, const char *sql,
                        const char *rest, int64_t next_ms, const char *why, cx_err *err)
{
    for (size_t i = 0; i <= batch->count; i++) {
        CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
        bool is_rest = i == batch->count;

        if (is_rest && rest == NULL)
            break;
        if (!cx_db_prepare(store->db, is_rest ? rest : sql, &statement, err))
            return false;
        if (is_rest)
            cx_bind_text(statement, 1, batch->action);
        else
            cx_bind_int(statement, 1, batch->ids[i]);
        if (why != NULL)
            cx_bind_int(statement, 2, next_ms);
        if (why != NULL && !is_rest)
            cx_bind_text(statement, 3, why);
        if (!cx_run_statement(statement, err))
            return false;
    }
    return true;
}

static bool change_batch(cx_health_store *store, const cx_notice_batch *batch, const char *sql,
                         const char *rest, int64_t next_ms, const char *why, cx_err *err)
{
    if (cx_db_begin(store->db, err) && change_lane(store, batch, sql, rest, next_ms, why, err) &&
        cx_db_commit(store->db, err))
        return true;
    cx_db_rollback(store->db);
    return false;
}

bool cx_health_store_done(cx_health_store *store, const cx_notice_batch *batch, cx_err *err)
{
    return change_batch(store, batch, "DELETE FROM outbox WHERE id = ?1",
                        "UPDATE outbox SET next_ms = 0 WHERE action = ?1 AND next_ms > 0", 0, NULL,
                        err);
}

bool cx_health_store_give_up(cx_health_store *store, const cx_notice_batch *batch, cx_err *err)
{
    return change_batch(store, batch, "DELETE FROM outbox WHERE id = ?1", NULL, 0, NULL, err);
}

bool cx_health_store_delay(cx_health_store *store, const cx_notice_batch *batch, int64_t next_ms,
                           const char *why, cx_err *err)
{
    return change_batch(store, batch,
                        "UPDATE outbox SET next_ms = ?2, error = ?3, failures = failures + 1"
                        " WHERE id = ?1",
                        "UPDATE outbox SET next_ms = ?2 WHERE action = ?1 AND next_ms < ?2",
                        next_ms, why, err);
}

bool cx_health_store_drop_over(cx_health_store *store, const char *action, int64_t before_ms,
                               cx_err *err)
{
    /* Ids of notices end with -f for a beginning and -r for an end. */
    return cx_db_run(store->db,
                     "DELETE FROM outbox WHERE id IN (SELECT gone.id FROM outbox AS began"
                     " JOIN outbox AS over ON over.action = ?1 AND over.key = began.key"
                     " AND over.id > began.id AND over.notice_id LIKE '%-r'"
                     " JOIN outbox AS gone ON gone.action = ?1 AND gone.key = began.key"
                     " AND gone.id BETWEEN began.id AND over.id"
                     " WHERE began.action = ?1 AND began.created_ms < ?2"
                     " AND began.notice_id LIKE '%-f'"
                     " AND NOT json_extract(began.document, '$.again'))",
                     CX_ARGS(cx_text(action), cx_integer(before_ms)), err);
}

bool cx_health_store_lane(cx_health_store *store, const char *action, size_t max, json_t **notices,
                          cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;

    if (!cx_db_prepare(store->db,
                       "SELECT document FROM outbox WHERE action = ? ORDER BY id LIMIT ?",
                       &statement, err))
        return false;
    cx_bind_text(statement, 1, action);
    cx_bind_int(statement, 2, (int64_t)max);
    return read_rows(statement, notices, err);
}

bool cx_health_store_forget(cx_health_store *store, const char *action, const json_t *ids,
                            cx_err *err)
{
    size_t at;
    json_t *id;

    json_array_foreach ((json_t *)ids, at, id) {
        if (!cx_db_run(store->db, "DELETE FROM outbox WHERE action = ? AND notice_id = ?",
                       CX_ARGS(cx_text(action), cx_text(json_string_value(id))), err))
            return false;
    }
    return true;
}

bool cx_health_store_drop(cx_health_store *store, const json_t *keys, cx_err *err)
{
    size_t at;
    json_t *key;

    json_array_foreach ((json_t *)keys, at, key) {
        if (!cx_db_run(store->db, "DELETE FROM outbox WHERE key = ?",
                       CX_ARGS(cx_text(json_string_value(key))), err))
            return false;
    }
    return true;
}

static bool count_by_action(cx_health_store *store, json_t **by_action, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    CX_AUTO(cx_json_free) json_t *counts = json_object();
    bool row = true;

    if (!cx_db_prepare(store->db, "SELECT action, count(*) FROM outbox GROUP BY action", &statement,
                       err))
        return false;
    while (row) {
        if (!cx_step(statement, &row, err))
            return false;
        if (row)
            json_object_set_new(counts, cx_column_text(statement, 0),
                                json_integer(cx_column_int(statement, 1)));
    }
    *by_action = CX_TAKE(counts);
    return true;
}

bool cx_health_store_waiting(cx_health_store *store, json_t **by_action, json_t **keys, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    CX_AUTO(cx_json_free) json_t *found = json_array();
    bool row = true;

    if (by_action != NULL && !count_by_action(store, by_action, err))
        return false;
    if (keys == NULL)
        return true;
    if (!cx_db_prepare(store->db, "SELECT DISTINCT key FROM outbox", &statement, err))
        return false;
    while (row) {
        if (!cx_step(statement, &row, err))
            return false;
        if (row)
            json_array_append_new(found, cx_json_text(cx_column_text(statement, 0)));
    }
    *keys = CX_TAKE(found);
    return true;
}

/* ---- from one file into another */

bool cx_health_store_outbox(cx_health_store *store, const json_t *sent, json_t **waiting,
                            cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    CX_AUTO(cx_json_free) json_t *list = json_array();
    bool row = true;

    if (!cx_db_prepare(store->db, "SELECT document, action, notice_id FROM outbox ORDER BY id",
                       &statement, err))
        return false;
    for (;;) {
        const char *action;
        json_t *notice = NULL;

        if (!cx_step(statement, &row, err))
            return false;
        if (!row)
            break;
        action = cx_column_text(statement, 1);
        if (cx_json_list_has(json_object_get(sent, action), cx_column_text(statement, 2)))
            continue;
        if (!read_document(statement, 0, &notice, err))
            return false;
        json_array_append_new(
            list, json_pack("{s:o, s:o}", "action", cx_json_text(action), "notice", notice));
    }
    *waiting = CX_TAKE(list);
    return true;
}

/* Numbers go as text: the columns make numbers of them again. */
static bool copy_rows(cx_health_store *from, const char *select, cx_health_store *to,
                      const char *insert, int columns, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *read = NULL;
    bool row = true;

    if (!cx_db_prepare(from->db, select, &read, err))
        return false;
    for (;;) {
        CX_AUTO(cx_statement_done) cx_statement *write = NULL;

        if (!cx_step(read, &row, err))
            return false;
        if (!row)
            return true;
        if (!cx_db_prepare(to->db, insert, &write, err))
            return false;
        for (int i = 0; i < columns; i++)
            cx_bind_text(write, i + 1, cx_column_text(read, i));
        if (!cx_run_statement(write, err))
            return false;
    }
}

static bool carry_tables(cx_health_store *from, cx_health_store *to, cx_err *err)
{
    return cx_db_exec(to->db, "DELETE FROM outbox", err) &&
           copy_rows(from, "SELECT document FROM state", to,
                     "INSERT OR REPLACE INTO state VALUES (1, ?1)", 1, err) &&
           copy_rows(from, "SELECT at_ms, document FROM history ORDER BY id", to,
                     "INSERT INTO history (at_ms, document) SELECT ?1, ?2 WHERE NOT EXISTS"
                     " (SELECT 1 FROM history WHERE at_ms = ?1 AND document = ?2)",
                     2, err) &&
           copy_rows(from, "SELECT id, ends_ms, updated_ms, document FROM silence", to,
                     "INSERT INTO silence VALUES (?1, ?2, ?3, ?4) ON CONFLICT (id) DO UPDATE SET"
                     " ends_ms = excluded.ends_ms, updated_ms = excluded.updated_ms,"
                     " document = excluded.document WHERE updated_ms < excluded.updated_ms",
                     4, err);
}

bool cx_health_store_carry(cx_health_store *from, cx_health_store *to, cx_err *err)
{
    if (cx_db_begin(to->db, err) && carry_tables(from, to, err) && cx_db_commit(to->db, err))
        return true;
    cx_db_rollback(to->db);
    return cx_wrap(err, "health.db");
}

/* ---- silences */

bool cx_health_store_silences(cx_health_store *store, bool all, int64_t wall_ms, json_t **silences,
                              cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;

    /* A health.db of 0.2.0 or older may have "handover-" silences, which kept only that release's watcher quiet. */
    if (!cx_db_prepare(store->db,
                       "SELECT document FROM silence WHERE ends_ms > ?"
                       " AND id NOT LIKE 'handover-%' ORDER BY ends_ms DESC, id LIMIT ?",
                       &statement, err))
        return false;
    cx_bind_int(statement, 1, all ? 0 : wall_ms);
    cx_bind_int(statement, 2, CX_HEALTH_SILENCES_MAX);
    return read_rows(statement, silences, err);
}

bool cx_health_store_silence(cx_health_store *store, const char *id, json_t **found, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    bool row = false;

    if (!cx_db_prepare(store->db, "SELECT document FROM silence WHERE id = ?", &statement, err))
        return false;
    cx_bind_text(statement, 1, id);
    if (!cx_step(statement, &row, err))
        return false;
    return !row || read_document(statement, 0, found, err);
}

bool cx_health_store_put_silence(cx_health_store *store, const json_t *silence, bool *changed,
                                 cx_err *err)
{
    CX_AUTO(cx_free) char *text = cx_json_line(silence);
    int64_t ends_ms = 0, updated_ms = 0;

    if (!cx_time_parse(cx_json_text_or_empty(silence, "ends_at"), &ends_ms, err) ||
        !cx_json_need_int(silence, "silence", "updated_ms", 0, INT64_MAX, &updated_ms, err))
        return false;
    if (!cx_db_run(store->db,
                   "INSERT INTO silence VALUES (?1, ?2, ?3, ?4) ON CONFLICT (id) DO UPDATE SET"
                   " ends_ms = ?2, updated_ms = ?3, document = ?4 WHERE updated_ms < ?3",
                   CX_ARGS(cx_text(cx_json_text_or_empty(silence, "id")), cx_integer(ends_ms),
                           cx_integer(updated_ms), cx_text(text)),
                   err))
        return false;
    if (changed != NULL)
        *changed = cx_db_changes(store->db) > 0;
    return true;
}
