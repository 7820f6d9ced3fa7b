/* The lock of a repository. Backups of different names share it; prune and copy hold it alone. A file, the mark, names
 * the holder and expires.
 *
 * CLUSTER/NODE/lock.json: {"owner","host","boot_id","pid","pid_namespace","started","reason",
 * "acquired_at","lease_seconds","token"}. Its age is that of the object, by the storage's clock. A
 * mark is dead when its lease is over, or when it is of this host and its process is gone (boot id,
 * process id and start time together name a process). Another writer takes over a dead mark.
 * So does a recovered host with the marks of the lost one (cx_repo_read_earlier_keys).
 *
 * The first writer holds lock.json, the only mark that releases up to 0.2 know. A backup adds its "name" there, and
 * "shared": true once others may join. These guests each hold locks/NAME.json. A guest checks after writing its mark
 * that the first writer is still there, and each new first writer looks for guests: so one of two always sees the other.
 *
 * The holder renews the mark while it works. Before each step that can't be undone it calls
 * cx_repo_lock_held: a process that slept for longer than its lease then sees that another one
 * has the lock, and stops. */
#pragma once

#include "repo/repo.h"

enum { CX_REPO_LEASE_MS = 10 * 60 * 1000 };

typedef struct cx_repo_lock cx_repo_lock;

/* Also clears away what a writer that was killed left half-written. owner: "cx-backup create". BUSY with the holder's name when it is held; waits for it up to wait_ms. */
CX_MUST_CHECK bool cx_repo_lock_take(cx_repo *repo, const char *owner, const char *reason,
                                     int64_t wait_ms, cx_repo_lock **lock, cx_err *err);
/* The same for a writer that removes no segment: it only waits for writers of the repository's name, and for those that
 * do not share. */
CX_MUST_CHECK bool cx_repo_lock_share(cx_repo *repo, const char *owner, const char *reason,
                                      int64_t wait_ms, cx_repo_lock **lock, cx_err *err);
/* Whether another writer holds lock.json. Only that writer may store segments under their usual names. */
bool cx_repo_lock_is_guest(const cx_repo_lock *lock);
/* Renews the lease when a third of it is over, by now_ms of the monotonic clock; BUSY when the lock
 * was taken over. */
CX_MUST_CHECK bool cx_repo_lock_renew(cx_repo_lock *lock, int64_t now_ms, cx_err *err);
/* Reads the mark again: BUSY when it is not ours any more. */
CX_MUST_CHECK bool cx_repo_lock_held(cx_repo_lock *lock, cx_err *err);
/* Gives it back, if it is still ours. */
void cx_repo_lock_release(cx_repo_lock **owner);
/* The mark of a guest with the repository's name, else lock.json, as it stands, with "alive"; NULL: none. */
CX_MUST_CHECK bool cx_repo_lock_show(cx_repo *repo, json_t **mark, cx_err *err);
