/* Goes on where a restore was cut off: its stage stays, and the next restore takes from it what is right.
 *
 * A note in the stage says how far the large file under way has come. It is only a hint: the file's SHA-256 decides. */
#pragma once

#include "restore/job/job.h"

/* Says so if an earlier stage is of another backup. */
void restore_remark_earlier(const cx_run *run, const restore_job *job);
/* Moves what is right from the earlier stages into the extracts of the places, and removes the rest. */
CX_MUST_CHECK bool restore_take_earlier(restore_job *job, cx_extract *const *extracts, cx_err *err);
void restore_note_head(restore_job *job, const restore_place *place, const cx_content_head *head);
void restore_remove_note(const restore_place *place);
void restore_close_head(restore_resume *resume);
/* After a failure to fill the stages: they stay if only the way to the storage was cut, and the hint says so. Returns false. */
bool restore_keep_stages(restore_job *job, cx_err *err);
