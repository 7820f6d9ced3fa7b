#include "base/db.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "base/db_files.h"
#include "base/io.h"
#include "base/rights.h"
#include "base/time.h"

enum {
    BUSY_TIMEOUT_MS =
        10000, /* longer than any transaction of ours, shorter than a user's patience */
    BUSY_RETRY_MS = 20,
    PAGE_BYTES = 4096,
    CHECKPOINT_PAGES = 1000,         /* as SQLite has it */
    WAL_SIZE_MAX = 64 * 1024 * 1024, /* what the -wal file is cut back to after a checkpoint */
    /* Two bytes of the header select the journal mode: sqlite.org/fileformat.html, 1.3.3. */
    FORMAT_OFFSET = 18,
    FORMAT_WAL = 2,
};

struct cx_statement {
    sqlite3_stmt *handle;
    cx_db *db;
    const char *sql;
    bool in_use;
    int bind_fault; /* the first bind that failed; reported by the next step */
};

struct cx_db {
    int log_pages; /* after the last commit, if checkpoints are deferred */
    bool is_copy;  /* in memory */
    bool syncs;    /* a file with synchronous=FULL */
    sqlite3 *handle;
    char *path;
    cx_statement **statements;
    size_t statement_count;
};

/* SQLite only says that it can't open the file. The code comes from errno. */
static cx_code code_of_open(sqlite3 *handle, int fault)
{
    int number = handle ? sqlite3_system_errno(handle) : 0;

    if (fault == SQLITE_CANTOPEN_SYMLINK)
        return CX_PERMISSION;
    return number != 0 ? cx_code_from_errno(number) : CX_CANT_CREATE;
}

static cx_code code_of(sqlite3 *handle, int fault)
{
    switch (fault & 0xff) {
    case SQLITE_BUSY:
    case SQLITE_LOCKED: return CX_BUSY;
    case SQLITE_FULL:
    case SQLITE_IOERR: return CX_IO;
    case SQLITE_CORRUPT:
    case SQLITE_NOTADB: return CX_CORRUPT;
    case SQLITE_CANTOPEN: return code_of_open(handle, fault);
    case SQLITE_PERM:
    case SQLITE_AUTH:
    case SQLITE_READONLY: return CX_PERMISSION;
    case SQLITE_TOOBIG: return CX_TOO_LARGE;
    case SQLITE_INTERRUPT: return CX_INTERRUPTED;
    case SQLITE_CONSTRAINT:
        if (fault == SQLITE_CONSTRAINT_UNIQUE || fault == SQLITE_CONSTRAINT_PRIMARYKEY)
            return CX_EXISTS;
        return CX_INTERNAL;
    default: return CX_INTERNAL;
    }
}

static bool fail_db(const cx_db *db, int fault, cx_err *err)
{
    return cx_db_fail(db->handle, fault, db->path, err);
}

static bool run_sql(cx_db *db, const char *sql, cx_err *err)
{
    int fault = sqlite3_exec(db->handle, sql, NULL, NULL, NULL);

    return fault == SQLITE_OK || fail_db(db, fault, err);
}

static bool read_version(cx_db *db, int64_t *version, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    bool row = false;

    if (!cx_db_prepare(db, "PRAGMA user_version", &statement, err) ||
        !cx_step(statement, &row, err))
        return false;
    *version = row ? cx_column_int(statement, 0) : 0;
    return true;
}

static bool check_version(cx_db *db, size_t known, bool read_only, cx_err *err)
{
    int64_t version = 0;

    if (!read_version(db, &version, err))
        return false;
    if (version > (int64_t)known) {
        cx_fail(err, CX_CONFIG, "database %s has version %" PRId64 ", this program knows up to %zu",
                db->path, version, known);
        return cx_hint(err, "a newer release wrote it: use that release");
    }
    if (read_only && version < (int64_t)known) {
        cx_fail(err, CX_CONFIG, "database %s has version %" PRId64 ", this program reads %zu",
                db->path, version, known);
        return cx_hint(err, "the daemon that owns the database updates it at its next start");
    }
    return true;
}

/* SQLite does not ask the busy handler while two connections change the journal mode at once. */
static bool enter_wal(cx_db *db, cx_err *err)
{
    int64_t deadline_ms = cx_now_ms() + BUSY_TIMEOUT_MS;

    for (;;) {
        sqlite3_stmt *statement = NULL;
        int fault = sqlite3_prepare_v2(db->handle, "PRAGMA journal_mode=WAL", -1, &statement, NULL);
        bool is_wal = false;

        if (fault == SQLITE_OK) {
            fault = sqlite3_step(statement);
            is_wal = fault == SQLITE_ROW &&
                     strcmp((const char *)sqlite3_column_text(statement, 0), "wal") == 0;
            sqlite3_finalize(statement);
        }
        if (is_wal)
            return true;
        if (fault == SQLITE_ROW)
            return cx_fail(err, CX_IO,
                           "database %s: this file system does not support a write-ahead log",
                           db->path);
        if (code_of(db->handle, fault) != CX_BUSY || cx_now_ms() >= deadline_ms)
            return fail_db(db, fault, err);
        sqlite3_sleep(BUSY_RETRY_MS);
    }
}

static bool migrate_once(cx_db *db, const char *const *migrations, int64_t version, cx_err *err)
{
    char stamp[64];
    int64_t now_at = 0;

    snprintf(stamp, sizeof(stamp), "PRAGMA user_version = %" PRId64, version + 1);
    if (!read_version(db, &now_at, err))
        return false;
    if (now_at != version) /* another process was faster */
        return true;
    return run_sql(db, migrations[version], err) && run_sql(db, stamp, err);
}

static bool migrate_db(cx_db *db, const char *const *migrations, size_t count, cx_err *err)
{
    int64_t version = 0;

    if (!read_version(db, &version, err))
        return false;
    for (; version < (int64_t)count; version++) {
        if (!cx_db_begin(db, err))
            return false;
        if (!migrate_once(db, migrations, version, err) || !cx_db_commit(db, err)) {
            cx_db_rollback(db);
            return cx_wrap(err, "migration %" PRId64, version + 1);
        }
    }
    return true;
}

/* Only a file that is still empty can take it (see db_compact.h); in any other one it would be written at
 * each opening, which costs an fsync and fails on a full disk. */
static bool enter_auto_vacuum(cx_db *db, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    bool row = false;
    int64_t pages;

    if (!cx_db_prepare(db, "PRAGMA page_count", &statement, err) || !cx_step(statement, &row, err))
        return false;
    pages = row ? cx_column_int(statement, 0) : 0;
    cx_statement_done(&statement);
    return pages > 0 || run_sql(db, "PRAGMA auto_vacuum=INCREMENTAL", err);
}

static bool prepare_connection(cx_db *db, const char *const *migrations, size_t count,
                               bool read_only, cx_err *err)
{
    char limit[64];

    /* Before anything is written: a newer program's file stays as it is. */
    if (!check_version(db, count, read_only, err))
        return false;
    if (read_only)
        return true;
    snprintf(limit, sizeof(limit), "PRAGMA journal_size_limit=%d", WAL_SIZE_MAX);
    return enter_auto_vacuum(db, err) && enter_wal(db, err) && cx_db_set_sync(db, true, err) &&
           run_sql(db, limit, err) && migrate_db(db, migrations, count, err) &&
           /* After the migrations: one that rebuilds a table must be able to drop the old one. */
           run_sql(db, "PRAGMA foreign_keys=ON", err);
}

static void free_statements(cx_db *db)
{
    for (size_t i = 0; i < db->statement_count; i++) {
        sqlite3_finalize(db->statements[i]->handle);
        cx_free(&db->statements[i]);
    }
    cx_free(&db->statements);
}

static void close_draft(cx_db *draft)
{
    free_statements(draft);
    sqlite3_close(draft->handle);
    cx_free(&draft->path);
}

/* The bytes of a new database that has seen all migrations. It is built in memory, because on disk
 * the same steps take a dozen fsyncs. */
static bool build_content(const char *path, const char *const *migrations, size_t count,
                          int page_bytes, cx_buffer *content, cx_err *err)
{
    CX_AUTO(close_draft) cx_db draft = {.path = cx_strdup(path)};
    sqlite3_int64 size = 0;
    uint8_t *data;
    char page_size[64];

    snprintf(page_size, sizeof(page_size), "PRAGMA page_size=%d", page_bytes);
    if (!cx_db_connect_memory(&draft.handle, err) || !run_sql(&draft, page_size, err) ||
        !enter_auto_vacuum(&draft, err) || !migrate_db(&draft, migrations, count, err))
        return false;
    data = sqlite3_serialize(draft.handle, "main", &size, 0);
    if (data == NULL)
        return cx_db_fail(NULL, SQLITE_NOMEM, path, err);
    data[FORMAT_OFFSET] = data[FORMAT_OFFSET + 1] = FORMAT_WAL;
    cx_buffer_add(content, data, (size_t)size);
    sqlite3_free(data);
    return true;
}

/* The file is made here and not by SQLite, whose mode would depend on the umask, and its name is on
 * disk before anything is committed to it. The -wal and -shm files take over its mode. */
static bool make_empty_file(const char *path, cx_err *err)
{
    CX_AUTO(cx_fd_close) int fd = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    CX_AUTO(cx_free) char *folder = NULL;
    const char *slash = strrchr(path, '/');

    if (fd < 0)
        return errno == EEXIST || cx_fail_errno(err, "create %s", path) ||
               cx_advise_rights(err, path);
    if (!cx_give_to_owner(fd, path, err))
        return false;
    if (fsync(fd) < 0)
        return cx_fail_errno(err, "fsync %s", path);
    if (!slash)
        folder = cx_strdup(".");
    else
        folder = cx_strndup(path, slash == path ? 1 : (size_t)(slash - path));
    return cx_sync_folder(folder, err);
}

static cx_statement *find_free(cx_db *db, const char *sql)
{
    for (size_t i = 0; i < db->statement_count; i++) {
        cx_statement *statement = db->statements[i];

        if (!statement->in_use && (statement->sql == sql || strcmp(statement->sql, sql) == 0))
            return statement;
    }
    return NULL;
}

static void note_bind(cx_statement *statement, int fault)
{
    assert(fault != SQLITE_RANGE && fault != SQLITE_MISUSE);
    if (fault != SQLITE_OK && statement->bind_fault == SQLITE_OK)
        statement->bind_fault = fault;
}

/* A new file is written in one piece where that is possible. Otherwise it begins empty, and is migrated on disk: where
 * the file system has no hard links, and where a removed database has left its log, which SQLite discards only then. */
bool cx_db_create(const char *path, const char *const *migrations, size_t count, int page_bytes,
                  cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer content = {0};
    cx_err unused;

    if (cx_exists(path))
        return true;
    if (cx_db_has_companions(path))
        return make_empty_file(path, err);
    if (!build_content(path, migrations, count, page_bytes, &content, err))
        return false;
    return cx_create(path, 0600, cx_buffer_bytes(&content), &unused) || make_empty_file(path, err);
}

bool cx_db_open(const char *path, const char *const *migrations, size_t count, bool read_only,
                cx_db **db, cx_err *err)
{
    CX_AUTO(cx_db_close) cx_db *new_db = NULL;

    if (!read_only && !cx_db_create(path, migrations, count, PAGE_BYTES, err))
        return false;
    new_db = cx_alloc(1, sizeof(*new_db));
    new_db->path = cx_strdup(path);
    if (!cx_db_connect(path, read_only ? CX_DB_READ : CX_DB_WRITE, &new_db->handle, err) ||
        !prepare_connection(new_db, migrations, count, read_only, err))
        return false;
    *db = CX_TAKE(new_db);
    return true;
}

bool cx_db_open_copy(const char *path, const char *const *migrations, size_t count, cx_db **db,
                     cx_err *err)
{
    CX_AUTO(cx_db_close) cx_db *file = cx_alloc(1, sizeof(*file));
    CX_AUTO(cx_db_close) cx_db *copy = cx_alloc(1, sizeof(*copy));
    sqlite3_backup *backup;
    int fault;

    file->path = cx_strdup(path);
    *copy = (cx_db){.is_copy = true, .path = cx_strdup(path)};
    if (!cx_db_connect(path, CX_DB_READ, &file->handle, err) ||
        !check_version(file, count, false, err) || !cx_db_connect_memory(&copy->handle, err))
        return false;
    sqlite3_db_config(copy->handle, SQLITE_DBCONFIG_TRUSTED_SCHEMA, 0, NULL);
    backup = sqlite3_backup_init(copy->handle, "main", file->handle, "main");
    fault = backup != NULL ? sqlite3_backup_step(backup, -1) : sqlite3_errcode(copy->handle);
    sqlite3_backup_finish(backup);
    if (fault != SQLITE_DONE)
        return fail_db(copy, fault, err);
    if (!migrate_db(copy, migrations, count, err))
        return false;
    *db = CX_TAKE(copy);
    return true;
}

void cx_db_close(cx_db **owner)
{
    cx_db *db = CX_TAKE(*owner);

    if (!db)
        return;
    free_statements(db);
    if (db->is_copy)
        sqlite3_close(db->handle);
    else
        cx_db_disconnect(&db->handle);
    cx_free(&db->path);
    cx_free(&db);
}

bool cx_db_version(const char *path, int64_t *version, cx_err *err)
{
    CX_AUTO(cx_db_close) cx_db *db = cx_alloc(1, sizeof(*db));

    db->path = cx_strdup(path);
    return cx_db_connect(path, CX_DB_READ, &db->handle, err) && read_version(db, version, err);
}

bool cx_db_exec(cx_db *db, const char *sql, cx_err *err)
{
    return run_sql(db, sql, err);
}

bool cx_db_run(cx_db *db, const char *sql, const cx_db_arg *args, size_t count, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;

    if (!cx_db_prepare(db, sql, &statement, err))
        return false;
    assert(count == (size_t)sqlite3_bind_parameter_count(statement->handle));
    for (size_t i = 0; i < count; i++) {
        if (args[i].is_integer)
            cx_bind_int(statement, (int)i + 1, args[i].integer);
        else
            note_bind(statement, sqlite3_bind_text(statement->handle, (int)i + 1, args[i].text, -1,
                                                   SQLITE_STATIC));
    }
    return cx_run_statement(statement, err);
}

bool cx_db_begin(cx_db *db, cx_err *err)
{
    return cx_db_run(db, "BEGIN IMMEDIATE", NULL, 0, err);
}

bool cx_db_commit(cx_db *db, cx_err *err)
{
    bool ok;

    if (db->syncs)
        cx_db_gather_writes(db->handle, true);
    ok = cx_db_run(db, "COMMIT", NULL, 0, err);
    if (db->syncs)
        cx_db_gather_writes(db->handle, false);
    return ok;
}

bool cx_db_set_sync(cx_db *db, bool syncs, cx_err *err)
{
    if (db->syncs != syncs &&
        !run_sql(db, syncs ? "PRAGMA synchronous=FULL" : "PRAGMA synchronous=NORMAL", err))
        return false;
    db->syncs = syncs;
    return true;
}

static int note_log_pages(void *db, sqlite3 *handle, const char *name, int pages)
{
    (void)handle;
    (void)name;
    ((cx_db *)db)->log_pages = pages;
    return SQLITE_OK;
}

void cx_db_defer_checkpoints(cx_db *db)
{
    sqlite3_wal_hook(db->handle, note_log_pages, db);
}

void cx_db_checkpoint_if_due(cx_db *db)
{
    if (db->log_pages >= CHECKPOINT_PAGES)
        sqlite3_wal_checkpoint(db->handle, NULL);
    db->log_pages = 0;
}

void cx_db_rollback(cx_db *db)
{
    /* Some faults (a full disk) have rolled back already. */
    if (!sqlite3_get_autocommit(db->handle))
        sqlite3_exec(db->handle, "ROLLBACK", NULL, NULL, NULL);
}

bool cx_db_prepare(cx_db *db, const char *sql, cx_statement **statement, cx_err *err)
{
    cx_statement *found = find_free(db, sql);

    if (!found) {
        sqlite3_stmt *handle = NULL;
        int fault =
            sqlite3_prepare_v3(db->handle, sql, -1, SQLITE_PREPARE_PERSISTENT, &handle, NULL);

        if (fault != SQLITE_OK)
            return fail_db(db, fault, err);
        found = cx_alloc(1, sizeof(*found));
        *found = (cx_statement){.handle = handle, .db = db, .sql = sql};
        db->statements =
            cx_realloc(db->statements, db->statement_count + 1, sizeof(*db->statements));
        db->statements[db->statement_count++] = found;
    }
    found->in_use = true;
    *statement = found;
    return true;
}

void cx_statement_done(cx_statement **owner)
{
    cx_statement *statement = CX_TAKE(*owner);

    if (!statement)
        return;
    sqlite3_reset(statement->handle); /* its fault was told by the step already */
    sqlite3_clear_bindings(statement->handle);
    statement->bind_fault = SQLITE_OK;
    statement->in_use = false;
}

void cx_bind_text(cx_statement *statement, int at, const char *text)
{
    note_bind(statement, text ? sqlite3_bind_text64(statement->handle, at, text, strlen(text),
                                                    SQLITE_TRANSIENT, SQLITE_UTF8)
                              : sqlite3_bind_null(statement->handle, at));
}

void cx_bind_int(cx_statement *statement, int at, int64_t value)
{
    note_bind(statement, sqlite3_bind_int64(statement->handle, at, value));
}

void cx_bind_null(cx_statement *statement, int at)
{
    note_bind(statement, sqlite3_bind_null(statement->handle, at));
}

bool cx_step(cx_statement *statement, bool *row, cx_err *err)
{
    int fault = statement->bind_fault;

    if (fault == SQLITE_OK)
        fault = sqlite3_step(statement->handle);
    *row = fault == SQLITE_ROW;
    if (fault == SQLITE_ROW || fault == SQLITE_DONE)
        return true;
    fail_db(statement->db, fault, err);
    /* A statement that failed must not keep its read lock until it is given back. */
    sqlite3_reset(statement->handle);
    return false;
}

bool cx_run_statement(cx_statement *statement, cx_err *err)
{
    bool row = true;

    while (row)
        if (!cx_step(statement, &row, err))
            return false;
    return true;
}

const char *cx_column_text(cx_statement *statement, int at)
{
    return (const char *)sqlite3_column_text(statement->handle, at);
}

int64_t cx_column_int(cx_statement *statement, int at)
{
    return sqlite3_column_int64(statement->handle, at);
}

bool cx_column_is_null(cx_statement *statement, int at)
{
    return sqlite3_column_type(statement->handle, at) == SQLITE_NULL;
}

int64_t cx_db_changes(cx_db *db)
{
    return sqlite3_changes64(db->handle);
}

sqlite3 *cx_db_handle(cx_db *db)
{
    return db->handle;
}

bool cx_db_fail(sqlite3 *handle, int fault, const char *path, cx_err *err)
{
    const char *reason = handle ? sqlite3_errmsg(handle) : sqlite3_errstr(fault);
    int number = handle && (fault & 0xff) == SQLITE_IOERR ? sqlite3_system_errno(handle) : 0;

    if (number == ENOSPC || number == EDQUOT) /* SQLite says only "disk I/O error" */
        reason = strerror(number);
    return cx_fail(err, code_of(handle, fault), "database %s: %s", path, reason);
}
