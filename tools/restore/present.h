/* Finds the files of a restore that this host has already: in their place, or in the stage of a restore that was cut off.
 * Those are not fetched. Only their size and SHA-256 say so, or the list of a move (placed.h); the times of a backup prove nothing.
 *
 * A file with other rights that is open for writing is fetched all the same. */
#pragma once

#include "base/map.h"
#include "repo/read/extract.h"

typedef struct restore_job restore_job;

typedef enum restore_state {
    RESTORE_TO_FETCH,
    RESTORE_IN_PLACE,
    RESTORE_IN_EARLIER, /* stage */
    RESTORE_STAGED,
    RESTORE_LEFT_OUT, /* by a drill, or because somebody holds it */
} restore_state;

/* What this host has of an entry. */
typedef struct restore_present_entry {
    ino_t inode;
    int64_t changed_ns;
    restore_state state;
    cx_fit fit;
    bool has_names;  /* several */
    bool is_settled; /* any write from now on moves changed_ns */
} restore_present_entry;

typedef struct restore_present {
    restore_present_entry *entries; /* one for each of the index, once they are tracked */
    size_t count;
    cx_map *unchanged;          /* those that stay in place, by their path in the backup */
    int64_t fetched_bytes;      /* of the files that must be fetched */
    int64_t fetched_file_bytes; /* the same without the dumps */
} restore_present;

/* Gives each of so many entries a state of its own, at first RESTORE_TO_FETCH. Without that, all are fetched. */
void restore_track_entries(restore_present *present, size_t count);
bool restore_tracks_entries(const restore_present *present);
restore_state restore_state_of(const restore_present *present, size_t number);
bool restore_is_unchanged(const restore_present *present, const char *path);
size_t restore_count_unchanged(const restore_present *present);
size_t restore_count_adjusted(const restore_present *present);
void restore_present_free(restore_present *present);

/* Sets job->present, before the stages are made. Changes nothing. */
CX_MUST_CHECK bool restore_find_present(restore_job *job, cx_err *err);
/* The service ran while its files were compared. Fetches those that have changed since. */
CX_MUST_CHECK bool restore_recheck_present(restore_job *job, cx_err *err);
/* Gives the files that stay the owner, mode and time of the backup. */
CX_MUST_CHECK bool restore_adjust_present(restore_job *job, cx_err *err);
