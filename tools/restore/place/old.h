/* Old copies, which hold what restores have replaced: where they go, and how they are noted. */
#pragma once

#include "place.h"

/* A merge by root keeps its old files where only root can enter. In another user's directory that would stop the user's `tar`
 * and `rm -r`. So they go up to the first directory that only root can change, or to the top of the mount.
 * Returns their path there, without ".old-…"; NULL: they stay in this directory, or with may_be_beside beside it. Caller owns. */
char *restore_find_old_home(const char *folder, bool may_be_beside);
int64_t restore_measure_room(const char *path); /* of the files there; 0 for NULL */
/* Adds place->old, if there is one, to the host's old copies and to the restore's record. */
void restore_note_old(const restore_job *job, const restore_place *place);
/* Adds a directory that has what the job fetches. `place` is NULL for its dumps. */
void restore_note_stage(const restore_job *job, const restore_place *place, const char *path);
CX_MUST_CHECK bool restore_remove_copy(const char *path, cx_err *err); /* with its journals */
