/* Fewer writes to SQLite's write-ahead log; private to db_files.c.
 *
 * SQLite writes each page of a commit with two system calls, one for its header. These are gathered into one, but
 * only in a commit that is synced: SQLite tells other connections of the pages after the sync, and by then they are
 * written. The file gets the same bytes at the same places. */
#pragma once

#include <sqlite3.h>

#include "base/mem.h"

typedef struct cx_db_log {
    sqlite3_io_methods methods; /* the first member: SQLite keeps its address in the file */
    const sqlite3_io_methods *system;
    bool gathers;
    cx_buffer gathered;
    sqlite3_int64 offset; /* of what is gathered */
} cx_db_log;

/* file: the log, just opened by the system's VFS. `log` must outlive it. */
void cx_db_log_wrap(cx_db_log *log, sqlite3_file *file);
/* True: writes are gathered until the next sync. False: what a failed commit has left is dropped, since another
 * connection may write at its place by now. */
void cx_db_log_gather(cx_db_log *log, bool gathers);
void cx_db_log_free(cx_db_log *log);
