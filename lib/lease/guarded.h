/* Guarded runs: processes that may run only until a time, as those of an agent that runs under a lease, and which processes
 * of the host belong to each.
 *
 * A guarded run is known by its mark, a text that no other one ever had. Its first process gets the mark in its environment,
 * and all that it starts inherit it. A process may clear its environment, so those of a guarded run's process group and the
 * children of its processes belong to it, too.
 *
 * What changes is told as a JSON list, one object a guarded run: {"mark": …} and what is new of it: "until_ms" (as cx_boot_ms),
 * "group" (the process that leads a group of its own) and "started_ticks" (when that began: the number of a process is
 * used again), "below_holder" (all children of the process that holds the lease belong to it), "forget" (it may run for
 * as long as it likes). Fields that are unknown here are left out.
 *
 * Pure: no clock, no I/O. */
#pragma once

#include <sys/types.h>

#include "base/json.h"

#define CX_GUARDED_MARK "CX_RUN_ID" /* the variable that holds the mark */

typedef struct cx_guarded {
    char *mark;
    int64_t until_ms;
    pid_t group; /* 0: it has none */
    uint64_t started_ticks;
    bool below_holder;
    bool is_told; /* the caller's: that its time was over before its processes ended */
} cx_guarded;

typedef struct cx_guarded_set cx_guarded_set;

cx_guarded_set *cx_guarded_set_open(void);
void cx_guarded_set_close(cx_guarded_set **owner);
/* Applies a list of changes. PROTOCOL: it is malformed; the changes before the fault are applied. */
CX_MUST_CHECK bool cx_guarded_set_change(cx_guarded_set *guarded_set, const json_t *changes,
                                         cx_err *err);
size_t cx_guarded_set_count(const cx_guarded_set *guarded_set);
/* When the time of the next one is over; INT64_MAX: there are none. */
int64_t cx_guarded_set_next_ms(const cx_guarded_set *guarded_set);

/* A process of the host, as /proc tells of it. */
typedef struct cx_process {
    pid_t pid, parent, group;
    uint64_t started_ticks;
    bool is_over;        /* it has ended, and its parent has not asked for it yet */
    cx_guarded *guarded; /* to which it belongs; NULL: to none */
} cx_process;

/* The guarded run that an environment names (entries that end with a NUL each); NULL: none. */
cx_guarded *cx_guarded_set_find(const cx_guarded_set *guarded_set, cx_bytes environment);
/* Sets the guarded run of each process that belongs to one by its group or its parent. Guarded runs that environments name are set by
 * the caller before. Sorts the processes. holder: the process that holds the leases, which belongs to no guarded run; 0: it is
 * dead. Children of process 1 belong to no guarded run by that, even if it is the holder, as in a container. */
void cx_guarded_set_assign(const cx_guarded_set *guarded_set, cx_process *processes, size_t count,
                           pid_t holder);
/* Forgets the guarded runs whose time is over. Call it when none of their processes is left. */
void cx_guarded_set_forget_over(cx_guarded_set *guarded_set, int64_t now_ms);
