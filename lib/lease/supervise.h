/* Supervise: runs a command under a lease that is held, and renews the lease meanwhile. The command and all that it has started
 * end before anybody else can have the lease, also when this process is stopped or killed (guard.h). */
#pragma once

#include "lease/client.h"

typedef struct cx_supervised {
    const char *const *argv; /* ends with NULL */
    const char *name;        /* of the lease */
    int64_t ttl_ms;          /* of the lease */
    int64_t limit_ms; /* then all its processes get SIGTERM, and 10 s later SIGKILL; 0: none */
    bool
        awaits_all; /* the command lasts until its background processes have ended; its daemons are ended then */
    /* Is asked about once a second. True: all its processes end, as at the limit. May be NULL. */
    bool (*is_to_stop)(void *arg);
    /* Runs in the command's process, before exec. False, with errno: it can't start. May be NULL. */
    bool (*prepare)(void *arg);
    cx_lease_remark *remark;
    void *arg;
} cx_supervised;

typedef struct cx_supervision {
    bool has_started;
    bool timed_out;
    bool was_stopped;   /* by is_to_stop */
    bool was_signalled; /* this process was asked to end, and has passed that on */
    int exit_status;    /* 128 + N when signal N ended it */
} cx_supervision;

/* The command finds the lease in $CX_LOCK_NAME and $CX_LOCK_FENCE. Fails when it can't start, and when the lease was lost. The
 * signals that are passed on stay blocked afterwards, so that the caller can finish. */
CX_MUST_CHECK bool cx_supervise(cx_lease_client *lease, const cx_supervised *command,
                                cx_supervision *outcome, cx_err *err);
