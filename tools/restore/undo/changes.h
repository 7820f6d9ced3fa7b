/* Writes into a restore's record (job/way_back.h) what a job is about to change, and finds what others have changed since. */
#pragma once

#include "restore/place/place.h"

/* Adds the uppermost paths of a compared job: all, or those with a change in them. Tells whether the job has PHP files. */
bool restore_list_tops(restore_job *job, bool takes_all, cx_list *paths);
/* Appends an item of `places` for each place of a staged job. */
void restore_note_places(restore_job *job, json_t *record);
/* After the swap: appends what the job has left alone to `stayed` and `untouched`. */
void restore_note_stayed(restore_job *job, json_t *record);

typedef struct restore_changes {
    json_t *files;     /* the inodes of those that were written since the restore, by their paths */
    cx_list uncovered; /* the first paths that have changed, and that no kept copy brings back */
    cx_list lost; /* files that had stayed, and have changed or gone: nothing has their content */
} restore_changes;

/* Fills empty `changes`. For a restore that was cut off, only the modification times of files can tell. */
void restore_find_changes(const json_t *record, restore_changes *changes);
/* BUSY: somebody has one of the restored SQLite databases open, and would go on writing to the copy of a take-back. */
CX_MUST_CHECK bool restore_check_closed(const json_t *record, cx_err *err);
void restore_changes_free(restore_changes *changes);
