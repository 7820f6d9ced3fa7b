/* The lock of a repository. Whoever removes something holds it, and so does every writer of format 1. Backups take none: see
 * repo/running.h.
 *
 * It is CLUSTER/NODE/lock.json: a holder (repo/holder.h) with a random "token". A dead one is taken over.
 *
 * The holder renews it while it works. Before each step that can't be undone it calls cx_repo_lock_held: a process that slept
 * for longer than its lease then sees that another one has the lock, and stops. */
#pragma once

#include "repo/repo.h"

enum { CX_REPO_LEASE_MS = 10 * 60 * 1000 };

typedef struct cx_repo_lock cx_repo_lock;

/* owner: "cx-backup prune". BUSY with the holder's name when it is held; waits for it up to wait_ms. */
CX_MUST_CHECK bool cx_repo_lock_take(cx_repo *repo, const char *owner, const char *reason,
                                     int64_t wait_ms, cx_repo_lock **lock, cx_err *err);
/* The same, but it only waits until nobody holds it. */
CX_MUST_CHECK bool cx_repo_lock_await(cx_repo *repo, int64_t wait_ms, cx_err *err);
/* Renews the lease when a third of it is over, by now_ms of the monotonic clock; BUSY when the lock
 * was taken over. */
CX_MUST_CHECK bool cx_repo_lock_renew(cx_repo_lock *lock, int64_t now_ms, cx_err *err);
/* Reads the mark again: BUSY when it is not ours any more. */
CX_MUST_CHECK bool cx_repo_lock_held(cx_repo_lock *lock, cx_err *err);
/* Gives it back, if it is still ours. */
void cx_repo_lock_release(cx_repo_lock **owner);
/* The holder, with "alive"; NULL: none. */
CX_MUST_CHECK bool cx_repo_lock_show(cx_repo *repo, json_t **mark, cx_err *err);
