/* Whether backups are safe from their hosts, and what a bucket's history says when somebody has harmed them. */
#pragma once

#include "backup/common/backup.h"

extern const cx_command backup_safety, backup_history;

/* Tries what this host can destroy there, and notes that in the record of findings. *safety (may be NULL) gets
 * {"at","kind","reason","days","grows"}. */
CX_MUST_CHECK bool backup_try_safety(const cx_run *run, cx_repo *repo, bool is_pruned_elsewhere,
                                     json_t **safety, cx_err *err);
/* Looks in a bucket's history for harm to the backups that this host knows, and notes it. */
CX_MUST_CHECK bool backup_look_for_harm(const cx_run *run, cx_repo *repo, cx_err *err);
/* Whether the record has the finding `harmed`. */
bool backup_is_harmed(const cx_run *run, const cx_repo *repo);
/* Ends the findings that no longer hold, after a bucket has got back its backups of that time. */
void backup_note_put_back(const cx_run *run, cx_repo *repo, const cx_minisign_public *key,
                          int64_t as_of_ms);
/* Starts the timers' backups whose last run has failed, and tells whether it has. It waits a minute for each at most. */
bool backup_retry_failed_timers(const cx_run *run, bool waits);
