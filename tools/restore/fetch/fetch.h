/* Fetches the files of a job into its stages, and checks them. Live data is untouched. */
#pragma once

#include "restore/job/job.h"
#include "resume.h"

/* ---- stage.c */

/* Restores into the stages and checks what came. */
CX_MUST_CHECK bool restore_fill_stages(restore_job *job, cx_err *err);
/* Opens `folder` with the rules for owners and rights that hold in the place. */
CX_MUST_CHECK bool restore_open_extract(const restore_job *job, const restore_place *place,
                                        const char *folder, cx_extract **extract, cx_err *err);
/* Adds what the extract has withheld or lost to the job. */
void restore_note_faults(restore_job *job, const cx_extract *extract);
bool restore_is_never_restored(const char *path); /* in data_dir */
