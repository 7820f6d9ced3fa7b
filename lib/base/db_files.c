#include "base/db_files.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/db.h"
#include "base/db_log.h"
#include "base/io.h"
#include "base/rights.h"
#include "base/text.h"

enum {
    BUSY_TIMEOUT_MS =
        10000, /* longer than any transaction of ours, shorter than a user's patience */
};

static const char *const companions[] = {"-journal", "-wal", "-shm"};

/* A file system for SQLite that has the files of one database. */
struct files {
    sqlite3_vfs vfs; /* the first member: SQLite passes its address */
    sqlite3_vfs *system;
    cx_db_log log;
    int folder; /* held open, so that nobody can put another one in its place */
    char name[32];
    char
        path[64 +
             NAME_MAX]; /* /proc/self/fd/FOLDER/NAME; SQLite takes no path of more than 512 bytes */
};

/* ---- what SQLite calls */

/* In the place of open(2) for all that SQLite opens in this process, since it opens the -shm file without asking its
 * VFS. A pipe would block for ever, and some devices do things when they are opened. */
static int open_regular(const char *path, int flags, int mode)
{
    struct stat file;
    int fd;

    if (strcmp(path, "/dev/null") != 0 && lstat(path, &file) == 0 && !S_ISREG(file.st_mode) &&
        (flags & O_NOFOLLOW) != 0) {
        errno = S_ISLNK(file.st_mode) ? ELOOP : ENXIO;
        return -1;
    }
    fd = open(path, flags | O_NONBLOCK | O_NOCTTY | O_CLOEXEC, (mode_t)mode);
    if (fd >= 0 && fstat(fd, &file) == 0 && S_ISFIFO(file.st_mode)) { /* a moment later */
        close(fd);
        errno = ENXIO;
        return -1;
    }
    return fd;
}

static void configure_sqlite(void)
{
    /* Nobody reads these statistics, and they take a lock for each allocation. */
    sqlite3_config(SQLITE_CONFIG_MEMSTATUS, 0);

    sqlite3_vfs *system = sqlite3_vfs_find("unix");

    system->xSetSystemCall(system, "open", (sqlite3_syscall_ptr)open_regular);
}

static void set_up_sqlite(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    pthread_once(&once, configure_sqlite);
}

static bool is_ours(const struct files *files, const char *path)
{
    size_t size = strlen(files->path);

    if (strncmp(path, files->path, size) != 0)
        return false;
    for (size_t i = 0; i < CX_COUNT(companions); i++)
        if (strcmp(path + size, companions[i]) == 0)
            return true;
    return path[size] == '\0';
}

/* DATABASE-mjXXXXXX9XX, as SQLite names them. */
static bool is_super_journal(const char *path)
{
    static const char form[] = "-mjXXXXXX9XX";
    size_t size = strlen(path), length = sizeof form - 1;

    if (size <= length)
        return false;
    path += size - length;
    for (size_t i = 0; i < length; i++)
        if (form[i] == 'X' ? strchr("0123456789ABCDEF", path[i]) == NULL : path[i] != form[i])
            return false;
    return true;
}

static int open_file(sqlite3_vfs *vfs, const char *path, sqlite3_file *file, int flags,
                     int *opened_flags)
{
    struct files *files = (struct files *)vfs;
    int fault;

    file->pMethods = NULL;
    if ((flags & SQLITE_OPEN_SUPER_JOURNAL) != 0 && (flags & SQLITE_OPEN_CREATE) == 0)
        path = "/dev/null"; /* it names no further journals */
    else if (path != NULL && !is_ours(files, path))
        return SQLITE_CANTOPEN;
    fault = files->system->xOpen(files->system, path, file, flags, opened_flags);
    if (fault == SQLITE_OK && (flags & SQLITE_OPEN_WAL) != 0)
        cx_db_log_wrap(&files->log, file);
    return fault;
}

/* SQLite deletes a super-journal once it has rolled back all that it names. One that stays does no harm. */
static int delete_file(sqlite3_vfs *vfs, const char *path, int sync_folder)
{
    const struct files *files = (const struct files *)vfs;

    return is_ours(files, path) ? files->system->xDelete(files->system, path, sync_folder)
                                : SQLITE_OK;
}

static int look_for_file(sqlite3_vfs *vfs, const char *path, int flags, int *found)
{
    const struct files *files = (const struct files *)vfs;

    *found = 0;
    return is_ours(files, path) || is_super_journal(path)
               ? files->system->xAccess(files->system, path, flags, found)
               : SQLITE_OK;
}

/* The path is the one that open_files() made. To resolve links in it would undo what it is for. */
static int full_path(sqlite3_vfs *vfs, const char *path, int size, char *full)
{
    (void)vfs;
    return snprintf(full, (size_t)size, "%s", path) < size ? SQLITE_OK : SQLITE_CANTOPEN;
}

/* ---- one database */

static struct files *files_of(sqlite3 *database)
{
    sqlite3_vfs *vfs = NULL;

    sqlite3_file_control(database, "main", SQLITE_FCNTL_VFS_POINTER, &vfs);
    return (struct files *)vfs;
}

static void close_files(struct files **owner)
{
    struct files *files = CX_TAKE(*owner);

    if (files == NULL)
        return;
    sqlite3_vfs_unregister(&files->vfs);
    cx_db_log_free(&files->log);
    cx_fd_close(&files->folder);
    cx_free(&files);
}

static bool open_folder(const char *path, int *folder, const char **name, cx_err *err)
{
    const char *slash = strrchr(path, '/');
    CX_AUTO(cx_free)
    char *above = slash == NULL ? cx_strdup(".") : cx_strndup(path, (size_t)(slash - path) + 1);

    *name = slash == NULL ? path : slash + 1;
    *folder = open(above, O_PATH | O_DIRECTORY | O_CLOEXEC);
    return *folder >= 0 || cx_fail_errno(err, "database %s", path);
}

static bool check_kinds(int folder, const char *name, const char *path, bool is_alone, cx_err *err)
{
    struct stat file;

    if (fstatat(folder, name, &file, AT_SYMLINK_NOFOLLOW) < 0)
        return cx_fail_errno(err, "database %s", path);
    if (S_ISLNK(file.st_mode)) {
        cx_fail(err, CX_PERMISSION, "database %s: a link", path);
        return cx_hint(err, "links to its directory are followed, links to the file are not");
    }
    if (S_ISDIR(file.st_mode)) {
        errno = EISDIR;
        return cx_fail_errno(err, "database %s", path);
    }
    if (!S_ISREG(file.st_mode))
        return cx_fail(err, CX_CORRUPT, "database %s: not a regular file", path);
    for (size_t i = 0; i < CX_COUNT(companions) && !is_alone; i++) {
        CX_AUTO(cx_free) char *companion = cx_format("%s%s", name, companions[i]);

        if (fstatat(folder, companion, &file, AT_SYMLINK_NOFOLLOW) == 0 && !S_ISREG(file.st_mode))
            return cx_fail(err, CX_CORRUPT, "database %s: its file %s is not a regular one", path,
                           companion);
    }
    return true;
}

static bool open_files(const char *path, bool is_alone, struct files **opened, cx_err *err)
{
    CX_AUTO(close_files) struct files *files = cx_alloc(1, sizeof *files);
    const char *name;

    set_up_sqlite();
    files->folder = -1;
    if (!open_folder(path, &files->folder, &name, err) ||
        !check_kinds(files->folder, name, path, is_alone, err))
        return false;
    snprintf(files->path, sizeof files->path, "/proc/self/fd/%d/%s", files->folder, name);
    snprintf(files->name, sizeof files->name, "cx-%p", (void *)files);
    files->system = sqlite3_vfs_find("unix");
    files->vfs = *files->system;
    files->vfs.pNext = NULL;
    files->vfs.zName = files->name;
    files->vfs.xOpen = open_file;
    files->vfs.xDelete = delete_file;
    files->vfs.xAccess = look_for_file;
    files->vfs.xFullPathname = full_path;
    sqlite3_vfs_register(&files->vfs, 0);
    *opened = CX_TAKE(files);
    return true;
}

bool cx_db_connect(const char *path, cx_db_access access, sqlite3 **database, cx_err *err)
{
    CX_AUTO(close_files) struct files *files = NULL;
    CX_AUTO(cx_buffer_free) cx_buffer uri = {0};
    int flags = SQLITE_OPEN_URI | SQLITE_OPEN_NOMUTEX | SQLITE_OPEN_EXRESCODE;
    sqlite3 *connection = NULL;
    int fault;

    if (!open_files(path, access == CX_DB_READ_ALONE, &files, err))
        return false;
    flags |= access == CX_DB_WRITE ? SQLITE_OPEN_READWRITE : SQLITE_OPEN_READONLY;
    cx_buffer_add_text(&uri, "file:");
    cx_percent_add(&uri, files->path, true);
    if (access == CX_DB_READ_ALONE)
        cx_buffer_add_text(&uri, "?immutable=1");
    fault = sqlite3_open_v2((const char *)uri.data, &connection, flags, files->name);
    if (fault != SQLITE_OK) {
        cx_db_fail(connection, fault, path, err);
        sqlite3_close(connection);
        return cx_advise_rights(err, path);
    }
    sqlite3_busy_timeout(connection, BUSY_TIMEOUT_MS);
    sqlite3_db_config(connection, SQLITE_DBCONFIG_TRUSTED_SCHEMA, 0, NULL);
    sqlite3_db_config(connection, SQLITE_DBCONFIG_ENABLE_LOAD_EXTENSION, 0, NULL);
    *database = connection;
    files = NULL; /* cx_db_disconnect() finds them */
    return true;
}

void cx_db_disconnect(sqlite3 **owner)
{
    sqlite3 *database = CX_TAKE(*owner);
    struct files *files;
    int fault;

    if (database == NULL)
        return;
    files = files_of(database);
    fault = sqlite3_close(database);
    assert(fault == SQLITE_OK);
    (void)fault;
    close_files(&files);
}

void cx_db_gather_writes(sqlite3 *database, bool gathers)
{
    cx_db_log_gather(&files_of(database)->log, gathers);
}

bool cx_db_has_companions(const char *path)
{
    for (size_t i = 0; i < CX_COUNT(companions); i++) {
        CX_AUTO(cx_free) char *companion = cx_format("%s%s", path, companions[i]);

        if (cx_exists(companion))
            return true;
    }
    return false;
}

bool cx_db_connect_memory(sqlite3 **database, cx_err *err)
{
    int fault;

    set_up_sqlite();
    fault = sqlite3_open(":memory:", database);
    return fault == SQLITE_OK || cx_db_fail(*database, fault, "in memory", err);
}
