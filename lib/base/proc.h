/* Child processes with a deadline: run a command, feed it, take its output, within bounds.
 * Root's children do not get its controlling terminal. */
#pragma once

#include <sys/types.h>

#include "base/err.h"

typedef struct cx_proc_spec {
    const char *const *argv; /* NULL-terminated; argv[0] is looked up in PATH */
    const char *folder;      /* working folder, NULL: ours */
    const char *const
        *env;           /* "K=V" is added or replaced, "K" removed; NULL-terminated; NULL: none */
    cx_bytes input;     /* for its stdin, which is then closed */
    int input_fd;       /* its stdin instead, when it is above 0 */
    int64_t timeout_ms; /* then its process group gets SIGTERM, 2 s later SIGKILL; 0: none */
    size_t output_max;  /* bytes of stdout and of stderr each; more is read and dropped */
    /* Runs to its end although this process was interrupted: for what must be put right, such as a service that was
     * stopped. */
    bool is_repair;
    /* Gets all of stdout, piece by piece, instead of the result; NULL: none. While the command is silent, it gets an empty
     * piece several times a second. When it fails, the command is ended, and cx_proc_run fails with its error. */
    bool (*take)(void *arg, cx_bytes piece, cx_err *err);
    void (*started)(void *arg, pid_t pid); /* gets the leader of its group; NULL: none */
    void *arg;
} cx_proc_spec;

typedef struct cx_proc_result {
    int status; /* exit status; 128 + N when signal N ended it */
    bool timed_out;
    cx_buffer output;
    cx_buffer errors;
} cx_proc_result;

/* True when it could be started, whatever its status was. Without input stdin is /dev/null. What the
 * command leaves running (with its stdout or stderr open) is killed 1 s after it; a daemon that has
 * detached itself from them is not. SIGINT and SIGTERM to us end the child
 * too and fail with INTERRUPTED. */
CX_MUST_CHECK bool cx_proc_run(const cx_proc_spec *spec, cx_proc_result *result, cx_err *err);
void cx_proc_result_free(cx_proc_result *result);

/* Starts a command in a process group of its own; `fds` become its descriptors 0, 1, 2 and so on. The caller ends and reaps it.
 * For a command of another user, none of them may be a terminal. */
CX_MUST_CHECK bool cx_proc_start(const char *const *argv, const int *fds, int fd_count, pid_t *pid,
                                 cx_err *err);
/* The same with changes to the environment and a working folder, as in cx_proc_spec. */
CX_MUST_CHECK bool cx_proc_start_with(const char *const *argv, const char *const *env,
                                      const char *folder, const int *fds, int fd_count, pid_t *pid,
                                      cx_err *err);

/* Signals the process group that `leader` leads, if leader_fd, the leader's pidfd, proves that the number is still its
 * own. False: nobody was signalled. */
bool cx_proc_signal_group(pid_t leader, int leader_fd, int number);

/* For a child: the kernel sends it the signal `number` when the thread that forked it ends (prctl(2), PR_SET_PDEATHSIG).
 * `parent` is the parent's process id, read while it was alive. False: the parent has ended already, or prctl failed; the
 * child should exit. A change of user or group cancels the signal, so call this afterwards. It is async-signal-safe. */
CX_MUST_CHECK bool cx_proc_end_with_parent(pid_t parent, int number);

/* The path of a process's control group, by the text of its /proc/PID/cgroup (cgroups(7)): for a controller of version 1, or
 * "" for version 2. Caller owns the path; NULL: there is none. */
char *cx_proc_cgroup(const char *groups, const char *controller);

/* A program of ours: the one in the folder of this executable when it is there, else its bare name,
 * which execvp looks up in PATH. Caller owns. */
char *cx_proc_sibling(const char *name);

/* Tells systemd the state of this daemon, such as "READY=1", by the protocol of sd_notify(3). Does nothing without
 * $NOTIFY_SOCKET. Failures are ignored: systemd notices a missing message itself. */
void cx_proc_notify(const char *state);
