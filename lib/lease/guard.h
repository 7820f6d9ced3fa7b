/* Guard: a process of its own that ends what may run only under a lease when its time is over, even if the process that
 * holds the lease does nothing any more: stopped, in a debugger, or waiting for a disk that doesn't answer.
 *
 * The holder tells the guard what runs (guarded.h) and until when it may, and again with each renewal. At that time the
 * guard ends all of its processes by SIGKILL. It counts the time asleep, too. It needs no disk, and nothing of the
 * holder but the socket between them. It ends nothing that it was not told of.
 *
 * When the holder dies, the guard still ends what is left when its time is over, and then goes. When the guard dies or
 * does not answer, the holder starts another one, and tells it all. */
#pragma once

#include <event2/event.h>

#include "base/err.h"

typedef struct cx_guard cx_guard;

typedef struct cx_guard_options {
    struct event_base *loop;
    /* The guard ended the processes of a guarded run, since their time was over. */
    void (*ended)(const char *mark, void *arg);
    void (*lost)(const cx_err *why, void *arg); /* the guard is gone; another one is on its way */
    void *arg;
} cx_guard_options;

/* The program must have the command `guard`, which calls cx_guard_serve. Never fails: when no guard can be started, `lost` tells why, and it
 * is tried again. */
cx_guard *cx_guard_open(const cx_guard_options *options);
/* The guard goes on until the time of every guarded run that was not forgotten is over. */
void cx_guard_close(cx_guard **owner);
pid_t cx_guard_pid(const cx_guard *guard); /* our child; 0: none */

/* Before the first process is started, which has the mark in its environment: cx_guard_entry(). until_ms: as
 * cx_boot_ms(). below_holder: whatever else is our child, or will be, belongs to it. */
void cx_guard_watch(cx_guard *guard, const char *mark, int64_t until_ms, bool below_holder);
/* The first process, our child, which leads a process group of its own. */
void cx_guard_set_group(cx_guard *guard, const char *mark, pid_t leader);
void cx_guard_set_until(cx_guard *guard, const char *mark, int64_t until_ms);
/* Its first process has ended: the guard ends what is left of the others. */
void cx_guard_end(cx_guard *guard, const char *mark);
void cx_guard_forget(cx_guard *guard, const char *mark);
/* Takes what the guard has said until now, for who leaves the loop. */
void cx_guard_listen(cx_guard *guard);

char *cx_guard_mark(const char *name);  /* a new one, NAME/ULID; caller owns */
char *cx_guard_entry(const char *mark); /* for the environment; caller owns */

/* The guard itself: ends when it has nothing left to watch. USAGE when it was not started by cx_guard_open. */
CX_MUST_CHECK bool cx_guard_serve(cx_err *err);
