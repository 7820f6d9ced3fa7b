/* All that cx-restore does with SQLite, and how it has that done in a confined process. */
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "apart.h"
#include "base/db.h"
#include "base/db_files.h"
#include "base/io.h"
#include "host.h"
#include "repo/files/beneath.h"
#include "repo/files/snapshot.h"

/* In a database's header (sqlite.org/fileformat.html): two bytes that are 2 with a write-ahead log, else 1. */
enum { VERSIONS_AT = 18, HEADER_BYTES = 100 };

/* ---- in the confined process */

/* SQLite opens files only by name, and this user may have no right to. So it gets stdin, the file itself, as memory. */
static bool check_open_file(const char *name, json_t **result, cx_err *err)
{
    sqlite3 *database = NULL;
    struct stat info;
    uint8_t *bytes;
    bool is_whole;

    (void)result;
    if (fstat(STDIN_FILENO, &info) < 0 || !S_ISREG(info.st_mode))
        return cx_fail(err, CX_CORRUPT, "database %s: it is not a regular file", name);
    if (info.st_size < HEADER_BYTES)
        return cx_fail(err, CX_CORRUPT, "database %s: it ends in its header", name);
    bytes = mmap(NULL, (size_t)info.st_size, PROT_READ, MAP_PRIVATE, STDIN_FILENO, 0);
    if (bytes == MAP_FAILED || mprotect(bytes, HEADER_BYTES, PROT_READ | PROT_WRITE) < 0)
        return cx_fail_errno(err, "database %s", name);
    for (size_t i = VERSIONS_AT; i < VERSIONS_AT + 2; i++) /* memory has no log */
        bytes[i] = bytes[i] == 2 ? 1 : bytes[i];
    is_whole = cx_db_connect_memory(&database, err);
    if (is_whole) {
        int fault = sqlite3_deserialize(database, "main", bytes, info.st_size, info.st_size,
                                        SQLITE_DESERIALIZE_READONLY);

        sqlite3_db_config(database, SQLITE_DBCONFIG_TRUSTED_SCHEMA, 0, NULL);
        is_whole = fault == SQLITE_OK ? cx_snapshot_check_open(database, name, err)
                                      : cx_db_fail(database, fault, name, err);
    }
    sqlite3_close(database);
    munmap(bytes, (size_t)info.st_size);
    return is_whole;
}

/* A database that a node writes to is looked at as a snapshot of this moment. */
static bool check_in_use(const char *path, json_t **result, cx_err *err)
{
    CX_AUTO(cx_free) char *copy = cx_format("%s.cx-verify", path);
    cx_err ignored;
    bool is_whole;

    (void)result;
    if (!cx_remove_file(copy, err) || !cx_snapshot_take(path, copy, err))
        return false;
    is_whole = cx_snapshot_check(copy, err);
    (void)!cx_remove_file(copy, &ignored);
    return is_whole;
}

static bool has_table(sqlite3 *database, const char *name)
{
    sqlite3_stmt *statement = NULL;
    bool found = sqlite3_prepare_v2(database, "SELECT 1 FROM sqlite_master WHERE name = ?", -1,
                                    &statement, NULL) == SQLITE_OK &&
                 sqlite3_bind_text(statement, 1, name, -1, SQLITE_STATIC) == SQLITE_OK &&
                 sqlite3_step(statement) == SQLITE_ROW;

    sqlite3_finalize(statement);
    return found;
}

/* The cluster's agents (placed) are among them. Their signed orders would overrule that, and the scratch node does not know
 * the CA of their signers. */
static bool suspend_agents(const char *path, json_t **result, cx_err *err)
{
    static const struct {
        const char *table, *change;
    } tables[] = {
        {"agent", "UPDATE agent SET suspended = 1"},
        {"placed", "UPDATE placed SET suspended = 1"}, /* not in the oldest backups */
        {"placed_order", "DELETE FROM placed_order"},
    };
    CX_AUTO(cx_db_disconnect) sqlite3 *database = NULL;

    (void)result;
    if (!cx_db_connect(path, CX_DB_WRITE, &database, err))
        return false;
    for (size_t i = 0; i < CX_COUNT(tables); i++)
        if (has_table(database, tables[i].table) &&
            sqlite3_exec(database, tables[i].change, NULL, NULL, NULL) != SQLITE_OK)
            return cx_fail(err, CX_CORRUPT, "database %s: %s", path, sqlite3_errmsg(database));
    return true;
}

static const cx_confined_job check_open_job = {"check-open", check_open_file, "cx-restore"};
static const cx_confined_job check_in_use_job = {"check-in-use", check_in_use, "cx-restore"};
static const cx_confined_job suspend_job = {"suspend-agents", suspend_agents, "cx-restore"};

const cx_confined_job *const restore_database_jobs[] = {&check_open_job, &check_in_use_job,
                                                        &suspend_job, NULL};

/* ---- in the caller */

static bool run_job(const cx_confined_job *job, int fd, const char *name, const cx_user *user,
                    cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_beneath_path(STDIN_FILENO, name);

    if (cx_confined_run(job, user, fd, name, NULL, NULL, err))
        return true;
    cx_beneath_explain(path, name, err);
    return false;
}

/* For a database whose owner can't work in its directory. Nobody uses it there. */
static bool check_copy(int folder_fd, const char *name, cx_err *err)
{
    CX_AUTO(cx_user_free) cx_user user = apart_user();
    CX_AUTO(cx_scratch_close) cx_scratch scratch = {0};
    CX_AUTO(cx_fd_close) int fd = -1;

    if (!cx_scratch_open(NULL, "cx-restore-", &scratch, err))
        return false;
    fd = open(scratch.path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return (fd >= 0 || cx_fail_errno(err, "open %s", scratch.path)) &&
           apart_copy(folder_fd, fd, name, "", &user, err) &&
           apart_copy_journals(folder_fd, fd, name, &user, err) &&
           (fchown(fd, user.uid, user.gid) == 0 || cx_fail_errno(err, "chown %s", scratch.path)) &&
           run_job(&check_in_use_job, fd, name, &user, err);
}

bool restore_check_database(const char *path, cx_err *err)
{
    CX_AUTO(cx_user_free) cx_user user = apart_user();
    CX_AUTO(cx_fd_close)
    int fd = open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);

    if (fd < 0)
        return cx_fail_errno(err, "database %s", path);
    return run_job(&check_open_job, fd, path, &user, err);
}

bool restore_check_database_in_use(int folder_fd, const char *name, cx_err *err)
{
    CX_AUTO(cx_user_free) cx_user user = {0};
    struct stat folder, file;

    if (fstat(folder_fd, &folder) < 0 || fstatat(folder_fd, name, &file, AT_SYMLINK_NOFOLLOW) < 0)
        return cx_fail_errno(err, "database %s", name);
    if (geteuid() == 0 && file.st_uid != folder.st_uid)
        return check_copy(folder_fd, name, err);
    user = cx_user_by_id(geteuid() ?: file.st_uid, file.st_gid);
    return run_job(&check_in_use_job, folder_fd, name, &user, err);
}

bool restore_suspend_agents(int folder_fd, const cx_user *user, cx_err *err)
{
    static const char name[] = "registry.db";

    return faccessat(folder_fd, name, F_OK, AT_SYMLINK_NOFOLLOW) < 0 ||
           run_job(&suspend_job, folder_fd, name, user, err);
}
