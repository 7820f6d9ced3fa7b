/* Who is at work in a repository: what the lock (repo/lock.h) and the mark of a run (repo/running.h) say of their process.
 *
 * {"owner","host","boot_id","pid","pid_namespace","started","reason","acquired_at","lease_seconds"}. The holder is dead when its
 * lease is over, by the storage's clock, or when it is of this host and its process is gone: boot id, process id and start time
 * together name a process. To a recovered host, those of the lost one are dead too (cx_repo_read_earlier_keys). */
#pragma once

#include "repo/repo.h"

/* Of this process; new reference. owner: "cx-backup create". */
json_t *cx_holder_describe(const char *owner, const char *reason, int64_t lease_ms);
CX_MUST_CHECK bool cx_holder_put(cx_repo *repo, const char *key, const json_t *holder, cx_put how,
                                 cx_err *err);
/* *holder is NULL when there is no such object. One that can't be parsed is empty: it belongs to nobody we know. */
CX_MUST_CHECK bool cx_holder_read(cx_repo *repo, const char *key, json_t **holder, cx_err *err);
/* lease_ms counts where the holder names none. */
bool cx_holder_is_dead(const cx_repo *repo, const json_t *holder, int64_t lease_ms,
                       int64_t renewed_ms, int64_t now_ms);
