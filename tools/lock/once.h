/* Once: what `run --once` adds to a lease, so that each tick of a job (tick.h) runs on one host.
 *
 * The lease NAME only says that the job runs now. Before the job starts, its holder also takes a
 * lease NAME.once-N, the record, whose owner names the tick. Nobody releases a record, so a majority
 * remembers the tick after the job has ended or its host has died. Every start that finds a record
 * of its own tick is skipped. Starts and skips are written to the host's system log. */
#pragma once

#include "lock.h"
#include "tick.h"

enum { LOCK_ONCE_MAX_MS = 60 * 60 * 1000 };

typedef struct lock_once {
    const cx_run *run;
    lock_scope *scope;
    const cx_lease_request *request; /* of the lease NAME */
    int64_t once_ms;
    lock_tick tick;
    cx_lease_client *record; /* NULL: this start has not recorded its tick */
    bool is_held;            /* a turn began while this start took the lease */
} lock_once;

/* The start that this process is. The arguments must outlive it. */
lock_once lock_once_open(const cx_run *run, lock_scope *scope, const cx_lease_request *request,
                         int64_t once_ms);
void lock_once_close(lock_once *once);

/* Before the lease NAME is asked for: true when the tick is known to have run. A host whose clock is
 * behind then stays out of the way of a host that starts the next tick. */
bool lock_once_has_run(lock_once *once);
/* With the lease NAME held: records the tick, unless it has run. once->record says which. */
CX_MUST_CHECK bool lock_once_record(lock_once *once, cx_err *err);
/* The job could not start: another host may take this tick. */
void lock_once_forget(lock_once *once);
/* Another holds the lease NAME; `busy` says who. If that is a run of an earlier tick, no host runs
 * this one, which is also said on stderr. */
void lock_once_note_busy(lock_once *once, const cx_err *busy);
/* Logs that this start waits for the turn of a host. */
void lock_once_note_held(const lock_once *once);
void lock_once_note_skipped(const lock_once *once, const char *reason);

/* Tells the cluster that a run starts under this fence of the lease NAME. New reference. */
json_t *lock_once_begin_run(const lock_once *once, int64_t fence);
/* The job does not depend on its record, so a failure is only logged. */
void lock_once_save_run(const lock_once *once, const json_t *record, int64_t timeout_ms);
