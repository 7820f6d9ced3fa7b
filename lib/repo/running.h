/* Backups and copies that are under way. Each leaves objects in v2/running/, and only prune removes them: see "Backups beside
 * prune" in doc/contributing/backup-format.md. */
#pragma once

#include "repo/repo.h"

typedef struct cx_running cx_running;

/* id: of the backup, or any other that is new. `seen` are marks (repo/marks.h) whose objects the run will not use. */
CX_MUST_CHECK bool cx_running_begin(cx_repo *repo, const char *id, const char *owner,
                                    const char *reason, const cx_list *seen, cx_running **running,
                                    cx_err *err);
bool cx_running_is_due(const cx_running *running, int64_t now_ms);
/* Says that it is still at work, when that is due by now_ms of the monotonic clock. */
CX_MUST_CHECK bool cx_running_renew(cx_running *running, int64_t now_ms, cx_err *err);
/* BUSY when prune has taken the run for dead. */
CX_MUST_CHECK bool cx_running_check(cx_running *running, cx_err *err);
/* Says that it has ended, unless is_silent: a signature of this id says the same, and a run that says nothing expires. */
void cx_running_end(cx_running **owner, bool is_silent);

typedef struct cx_writer {
    char *id;
    json_t *holder; /* as in repo/holder.h, with "seen"; NULL: it has ended */
    bool is_alive;  /* it may still store a manifest */
    bool is_gone;   /* else it may still look for its first object, also after its signature */
    int64_t began_ms, renewed_ms;
    cx_list keys; /* of its objects */
} cx_writer;

typedef struct cx_writers {
    cx_writer *items;
    size_t count;
} cx_writers;

/* Which runs are read. Each costs a round trip, and nearly all have ended with a backup. */
typedef enum cx_writers_scope {
    CX_WRITERS_ALL,
    CX_WRITERS_UNFINISHED, /* those of the repository's name that have no backup */
} cx_writers_scope;

/* The runs that have left an object. `stored` are the backups of the scope, and now_ms is of the storage's clock. */
CX_MUST_CHECK bool cx_writers_read(cx_repo *repo, const cx_stored_backups *stored,
                                   cx_writers_scope scope, int64_t now_ms, cx_writers *writers,
                                   cx_err *err);
/* Removes the objects of those that are gone. None of these can finish a backup afterwards. */
CX_MUST_CHECK bool cx_writers_clear(cx_repo *repo, const cx_writers *writers, cx_err *err);
/* Whether all that are alive have seen this mark; NULL: whether none is alive. */
bool cx_writers_have_seen(const cx_writers *writers, const char *mark);
bool cx_writers_is_alive(const cx_writers *writers, const char *id);
void cx_writers_free(cx_writers *writers);
