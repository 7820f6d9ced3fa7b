/* Opening a SQLite database that may belong to somebody else.
 *
 * A database tells the library that opens it what to do: a rollback journal may name a further file, which SQLite
 * deletes; a link, pipe or device may stand in the place of a companion. A connection from here opens, looks for and
 * deletes nothing but NAME, NAME-journal, NAME-wal and NAME-shm in the database's own folder, and each only if it is
 * a regular file; its temporary files aside. It attaches no other database, and loads no extension.
 *
 * A super-journal (sqlite.org/atomiccommit.html, section 5) is looked for where SQLite itself would have put one,
 * since a database whose owner crashed in the middle of a commit is whole only if the journal is rolled back. It is
 * neither read nor deleted. */
#pragma once

#include <sqlite3.h>

#include "base/err.h"

typedef enum cx_db_access {
    CX_DB_WRITE,
    CX_DB_READ,
    CX_DB_READ_ALONE, /* nobody else uses it: what is beside it is neither looked at nor made */
} cx_db_access;

/* The file must be there (NOT_FOUND). A link is refused (PERMISSION); so is a file that is no regular one, or that has
 * such a companion (CORRUPT). Extended result codes are on, trusted_schema is off; a lock is waited for for 10 s.
 * A connection belongs to one thread at a time. */
CX_MUST_CHECK bool cx_db_connect(const char *path, cx_db_access access, sqlite3 **database,
                                 cx_err *err);
/* All of its statements have been finalized. */
void cx_db_disconnect(sqlite3 **owner);
/* True before and false after a COMMIT with synchronous=FULL, and no other: its pages take fewer writes (db_log.h). */
void cx_db_gather_writes(sqlite3 *database, bool gathers);

/* Whether NAME-journal, NAME-wal or NAME-shm is there. */
bool cx_db_has_companions(const char *path);
/* An empty database without a file. The caller ends it with sqlite3_close, also after a failure. */
CX_MUST_CHECK bool cx_db_connect_memory(sqlite3 **database, cx_err *err);
