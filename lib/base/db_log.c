#include "base/db_log.h"

/* SQLite's own write takes less than 128 KiB, and a page has at most 64 KiB. */
enum { GATHERED_MAX = 127 * 1024 };
enum { HEADER_BYTES = 32 };

static cx_db_log *log_of(const sqlite3_file *file)
{
    return (cx_db_log *)file->pMethods;
}

static int write_gathered(sqlite3_file *file)
{
    cx_db_log *log = log_of(file);
    int size = (int)log->gathered.size;

    log->gathered.size = 0;
    return size == 0 ? SQLITE_OK : log->system->xWrite(file, log->gathered.data, size, log->offset);
}

static int write_log(sqlite3_file *file, const void *data, int size, sqlite3_int64 offset)
{
    cx_db_log *log = log_of(file);
    int fault = SQLITE_OK;

    if (!log->gathers)
        return log->system->xWrite(file, data, size, offset);
    if (offset != log->offset + (sqlite3_int64)log->gathered.size ||
        log->gathered.size + (size_t)size > GATHERED_MAX)
        fault = write_gathered(file);
    if (fault != SQLITE_OK)
        return fault;
    if (log->gathered.size == 0)
        log->offset = offset;
    cx_buffer_add(&log->gathered, data, (size_t)size);
    return SQLITE_OK;
}

/* What follows a sync is written at once: SQLite may pad a commit, and does not sync that. But when the log begins anew,
 * its header has a sync of its own, before that of the commit. */
static int sync_log(sqlite3_file *file, int flags)
{
    bool is_header = log_of(file)->offset == 0 && log_of(file)->gathered.size == HEADER_BYTES;
    int fault = write_gathered(file);

    log_of(file)->gathers &= is_header;
    return fault != SQLITE_OK ? fault : log_of(file)->system->xSync(file, flags);
}

static int read_log(sqlite3_file *file, void *data, int size, sqlite3_int64 offset)
{
    int fault = write_gathered(file);

    return fault != SQLITE_OK ? fault : log_of(file)->system->xRead(file, data, size, offset);
}

static int truncate_log(sqlite3_file *file, sqlite3_int64 size)
{
    int fault = write_gathered(file);

    return fault != SQLITE_OK ? fault : log_of(file)->system->xTruncate(file, size);
}

static int measure_log(sqlite3_file *file, sqlite3_int64 *size)
{
    int fault = write_gathered(file);

    return fault != SQLITE_OK ? fault : log_of(file)->system->xFileSize(file, size);
}

void cx_db_log_wrap(cx_db_log *log, sqlite3_file *file)
{
    log->system = file->pMethods;
    log->methods = *file->pMethods;
    log->methods.xWrite = write_log;
    log->methods.xSync = sync_log;
    log->methods.xRead = read_log;
    log->methods.xTruncate = truncate_log;
    log->methods.xFileSize = measure_log;
    file->pMethods = &log->methods;
}

void cx_db_log_gather(cx_db_log *log, bool gathers)
{
    log->gathers = gathers;
    log->gathered.size = 0;
}

void cx_db_log_free(cx_db_log *log)
{
    cx_buffer_free(&log->gathered);
}
