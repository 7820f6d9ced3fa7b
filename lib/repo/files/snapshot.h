/* A SQLite database as one consistent file, taken while others write to it.
 *
 * By SQLite's backup API in a single step: a reader's view of one moment (in WAL mode nobody waits),
 * with every page in its place, so that what did not change stays the same byte for byte. VACUUM INTO
 * would move the pages.
 *
 * The source is never written to, but for the marks that every reader sets in the -shm of a database that is in use. What
 * needs recovery after a crash, or is locked by its program, is copied first and opened as that copy. */
#pragma once

#include <sqlite3.h>

#include "base/confined.h"

/* What SQLite appends to a database's name for the files beside it; NULL-terminated. */
extern const char *const cx_snapshot_companions[];

/* Whether path is the database's path with one of these. */
bool cx_snapshot_is_companion(const char *path, const char *database);
/* Whether the file begins as a SQLite database does. folder: as of openat(2). */
bool cx_snapshot_is_database(int folder, const char *name);
/* The same of a file's first bytes. */
bool cx_snapshot_is_header(cx_bytes head);
/* Copies path to copy, which must not be there; files named COPY.… are made and removed meanwhile. BUSY after 10 s of waiting
 * for a writer. */
CX_MUST_CHECK bool cx_snapshot_take(const char *path, const char *copy, cx_err *err);
/* For root: the same, but SQLite has only the user's rights. The database is `name` in the directory `folder`. */
CX_MUST_CHECK bool cx_snapshot_take_as(const cx_user *user, int folder, const char *name,
                                       const char *copy, cx_err *err);
extern const cx_confined_job cx_snapshot_job;
/* Whether a database that nobody uses is whole (PRAGMA quick_check): CORRUPT else. */
CX_MUST_CHECK bool cx_snapshot_check(const char *path, cx_err *err);
/* The same for one that is open; path names it in errors. */
CX_MUST_CHECK bool cx_snapshot_check_open(sqlite3 *database, const char *path, cx_err *err);
