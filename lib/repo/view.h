/* What the backups of one timed run share about a destination, so that each name does not list it again. */
#pragma once

#include "repo/repo.h"

struct cx_view {
    cx_stored_backups backups; /* of all names */
    cx_buffer noted;           /* the names of the objects that have a note of damage */
    int64_t listed_ms;         /* of the monotonic clock; 0: not listed */
    bool is_recalled;          /* `backups` has only the newest of one name */
    bool has_known;            /* the ids of all backups that the host knows were seen there */
    bool is_prepared;          /* by cx_repo_prepare */
};

/* Lists the backups and the notes, unless that was done within the last minute. */
CX_MUST_CHECK bool cx_view_refresh(cx_view *view, cx_repo *repo, cx_err *err);
/* In place of a listing, whose cost grows with the backups: looks whether this backup of the repository's name is there. */
CX_MUST_CHECK bool cx_view_recall(cx_view *view, cx_repo *repo, const char *id, cx_err *err);
void cx_view_free(cx_view *view);
