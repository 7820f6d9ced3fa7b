/* Compares a job with what is there, makes its stages, and puts them in the place of the live data. */
#pragma once

#include "added.h"
#include "open_files.h"
#include "present.h"
#include "restore/fetch/fetch.h"
#include "restore/job/read_only.h"

/* ---- place.c */

void restore_job_close(restore_job *job);
/* Keeps other restores out of the places. */
CX_MUST_CHECK bool restore_lock(restore_job *job, cx_err *err);
/* Sets `earlier` of each place. */
CX_MUST_CHECK bool restore_find_earlier(restore_job *job, cx_err *err);
/* Locks, clears up what a crash left, makes the stages. Nothing that is in use is touched. */
CX_MUST_CHECK bool restore_make_stages(restore_job *job, cx_err *err);
/* Notes in the stage which backup it is of, and that it is a stage. */
CX_MUST_CHECK bool restore_write_mark(const restore_job *job, const restore_place *place,
                                      cx_err *err);
/* Whether a process has the node's lock. */
CX_MUST_CHECK bool restore_node_runs(const cx_config *config, bool *runs, cx_err *err);
/* Adds the old copies of one of the node's own directories or files. The node's user may have made them, who keeps no notes. */
CX_MUST_CHECK bool restore_list_old_of_node(const char *path, cx_list *copies, cx_err *err);

/* ---- safe_parent.c */

/* For root: makes the folder above the place, and holds it open if another user can change the way there. PERMISSION: the
 * way leads through a link that such a user can change. */
CX_MUST_CHECK bool restore_hold_parent(restore_place *place, cx_err *err);
/* Sets place->inside for a stage that was made just now. PERMISSION: somebody has put another folder there. */
CX_MUST_CHECK bool restore_hold_stage(restore_place *place, const char *stage, cx_err *err);
/* Replaces the paths of held folders in a message by those that people know. */
void restore_explain(const restore_job *job, cx_err *err);

/* ---- swap.c */

/* Takes the node's lock (of a target too: a node may run on it), carries over what is not restored, and
 * exchanges new and old. */
CX_MUST_CHECK bool restore_swap(restore_job *job, cx_err *err);

/* ---- merge.c */

/* Moves the stage's entries into place. Other files stay, except in a restore of a whole service or component: there they
 * join the replaced files, unless the description excludes them or they are mounted. With --exact, those of job->added do.
 * For a take-back, the entries come from the open directory `source` (else -1), and the paths in `removed` (may be NULL) go first. */
CX_MUST_CHECK bool restore_merge(restore_job *job, restore_place *place, int source,
                                 const cx_list *removed, cx_err *err);
/* Whether root would open a closed file or directory to another user, by giving it the owner and mode of `wanted`. */
bool restore_would_open(const struct stat *live, const struct stat *wanted);
typedef bool restore_visit(void *arg, restore_place *place, const char *path, cx_err *err);
/* If that merge moves newer files away: visits each file that it would move or replace, by its path in the backup. */
CX_MUST_CHECK bool restore_visit_newer(restore_job *job, restore_place *place, restore_visit *visit,
                                       void *arg, cx_err *err);

/* ---- merge_plan.c */

/* Adds the places for a merge into `folder`, which is `prefix` in the backup. EXISTS: a directory stands where the backup
 * has a file, or the other way round. */
CX_MUST_CHECK bool restore_plan_merge(restore_job *job, const char *folder, const char *prefix,
                                      cx_err *err);

/* ---- carry_over.c */

/* Whether a path in data_dir belongs to a component that is restored. */
bool restore_covers_data(const restore_job *job, const char *path);
/* Copies into a stage what stays as it is, and names what can't be read. */
CX_MUST_CHECK bool restore_carry_over(restore_job *job, restore_place *place, cx_err *err);
/* Gives a stage to whom its folder belongs, who could enter it: nothing is done in it after that. */
CX_MUST_CHECK bool restore_hand_over(restore_job *job, const restore_place *place, cx_err *err);

/* ---- undone.c */

/* Messages that the old queues have accepted and the restored ones do not know are added to these, as
 * failed ones (cx-node keep-undone). Queues that can't be read do not stop the restore: job->messages
 * says why nobody can tell. */
CX_MUST_CHECK bool restore_keep_undone(restore_job *job, const restore_place *place, cx_err *err);
void restore_tell_undone(const cx_run *run,
                         const restore_job *job); /* a remark, when there are any */

/* ---- room.c */

/* IO unless all fits that is not in place; with `dumps` (it may have no path yet), the streams too. Sets job->present.fetched_bytes. */
CX_MUST_CHECK bool restore_check_room(const cx_run *run, restore_job *job, const cx_scratch *dumps,
                                      cx_err *err);
