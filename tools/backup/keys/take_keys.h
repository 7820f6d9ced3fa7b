/* Takes the keys of the backups from the node's user, who owns the key files that 0.3.0 or older has left on a host.
 *
 * That user may have kept copies, so all of them are replaced. The old signing key counts only for the manifests that are
 * listed now (repo/earlier_keys.h). Each function can run again after a crash. */
#pragma once

#include "backup/common/backup.h"

/* Two timers and the follower of the settings may come at once. Hold this around the functions below that change keys. */
CX_MUST_CHECK bool backup_lock_keys(const char *folder, int *fd, cx_err *err);
/* Whether root must take them: the directory is root's, and sign.key is not. */
bool backup_keys_are_exposed(const char *folder);
/* Leaves the directory without sign.key, sign.pub and naming.key: the caller makes new ones. */
CX_MUST_CHECK bool backup_take_keys(const cx_config *config, const char *folder, cx_err *err);
/* Lists the old key's backups at the destinations that have not answered since the change, and at `more` (may be NULL). One that
 * does not answer is a remark. is_late: another process has made the change. */
CX_MUST_CHECK bool backup_list_old_backups(const cx_run *run, const cx_config *config,
                                           const char *folder, const cx_list *more, bool is_late,
                                           bool *changed, cx_err *err);
/* For each `run`: finishes what a change of keys has left open. */
CX_MUST_CHECK bool backup_finish_taking_keys(const cx_run *run, const cx_config *config,
                                             const char *folder, cx_err *err);
/* Replaces an identity that the node's user has known. The file keeps the old one, for the older backups. Unless is_forced, it
 * waits for a kit of the cluster: any other kit has only the old identity, and must go on opening new backups. */
CX_MUST_CHECK bool backup_renew_identity(const cx_run *run, const cx_config *config,
                                         const char *folder, bool is_forced, bool *changed,
                                         cx_err *err);
