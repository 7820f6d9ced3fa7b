/* Finds the files of a restore that this host has already: in their place, or in the stage of a restore that was cut off.
 * Those are not fetched. Only their size and SHA-256 say so, or the list of a move (placed.h); the times of a backup prove nothing.
 *
 * A file with other rights that is open for writing is fetched all the same. */
#pragma once

#include "restore/job/job.h"

/* Sets job->present, before the stages are made. Changes nothing. */
CX_MUST_CHECK bool restore_find_present(restore_job *job, cx_err *err);
/* The service ran while its files were compared. Fetches those that have changed since. */
CX_MUST_CHECK bool restore_recheck_present(restore_job *job, cx_err *err);
/* Gives the files that stay the owner, mode and time of the backup. */
CX_MUST_CHECK bool restore_adjust_present(restore_job *job, cx_err *err);
/* Lists the first files that a job in place is going to replace, once they are compared and the held ones are spared. */
void restore_list_replaced(restore_job *job);
