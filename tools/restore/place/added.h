/* The files in a restored directory that its backup lacks. A restore in place names them, and --exact moves them into the kept copy.
 *
 * A file counts as added only if the backup would have had it. Where that is in doubt, or where the file is not the directory's
 * to lose, it is spared (added_rules.h). */
#pragma once

#include "restore/job/job.h"

typedef struct restore_amount {
    size_t count; /* an empty directory counts, too */
    int64_t bytes;
} restore_amount;

/* USAGE: the path is /, or a directory directly below it or in /home. */
CX_MUST_CHECK bool restore_check_exact_path(const char *typed, cx_err *err);
/* Before the job is laid out. USAGE: --exact is not for what the job restores. */
CX_MUST_CHECK bool restore_prepare_added(restore_job *job, cx_err *err);
/* Sets job->added anew, once the files are compared. Changes nothing. EXISTS: something that is spared stands in the way. */
CX_MUST_CHECK bool restore_find_added(restore_job *job, cx_err *err);
/* Counts them, without the databases that somebody holds. `first` (may be NULL) gets up to `max` absolute paths. */
restore_amount restore_count_added(const restore_job *job, cx_list *first, size_t max);

/* ---- added_tell.c */

/* Returns "3 files (1.2 kB) that the backup lacks"; NULL: there are none. Caller owns. */
char *restore_describe_added(const restore_job *job);
/* Says what --exact is going to move, before anything changes. */
void restore_announce_added(const cx_run *run, const restore_job *job);
void restore_remark_added(const cx_run *run, const restore_job *job);
void restore_tell_added(const restore_job *job, json_t *document);
