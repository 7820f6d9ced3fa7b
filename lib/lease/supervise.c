#include "lease/supervise.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/interrupt.h"
#include "base/io.h"
#include "base/proc.h"
#include "lease/family.h"
#include "lease/guard.h"
#include "lease/guarded.h"
#include "lease/nesting.h"
#include "loop/timer.h"

enum { SIGNALLED = 128, LOOK_MS = 200, RENEW_MAX_MS = 1000, LIMIT_GRACE_MS = 10000 };

/* The command while it runs under the lease. */
struct job {
    cx_lease_client *lease;
    struct event_base *loop;
    struct event *signals, *killer, *renewer, *limiter;
    cx_guard *guard;
    char *mark;  /* of the command's processes, for the guard */
    char *locks; /* the leases around the command */
    const cx_supervised *command;
    cx_supervision *outcome;
    int signal_fd;
    pid_t pid;
    bool ended;
    int status;     /* as waitpid gives it */
    bool is_ending; /* all its processes were told to end */
    bool lost;
    cx_err why;
};

static const int passed_on[] = {SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2};

static void job_close(struct job *job)
{
    if (job->signals != NULL)
        event_free(job->signals);
    if (job->killer != NULL)
        event_free(job->killer);
    if (job->renewer != NULL)
        event_free(job->renewer);
    if (job->limiter != NULL)
        event_free(job->limiter);
    cx_guard_close(&job->guard);
    cx_free(&job->mark);
    cx_free(&job->locks);
    cx_fd_close(&job->signal_fd);
}

/* ---- the command */

static void set_environment(const struct job *job)
{
    CX_AUTO(cx_free) char *fence = cx_format("%lld", (long long)cx_lease_fence(job->lease));

    setenv("CX_LOCK_NAME", job->command->name, 1);
    setenv("CX_LOCK_FENCE", fence, 1);
    setenv("CX_LOCKS", job->locks, 1);
    setenv(CX_GUARDED_MARK, job->mark, 1);
}

/* In the child. If this process dies, nobody renews the lease. So the command must end with it. */
_Noreturn static void become(const struct job *job, const sigset_t *mask, pid_t parent, int report)
{
    const cx_supervised *command = job->command;
    int failure;

    signal(SIGPIPE, SIG_DFL);
    sigprocmask(SIG_SETMASK, mask, NULL);
    if ((command->prepare == NULL || command->prepare(command->arg)) &&
        cx_proc_end_with_parent(parent, SIGTERM)) {
        set_environment(job);
        execvp(command->argv[0], (char *const *)command->argv);
    }
    failure = errno;
    if (write(report, &failure, sizeof failure) < 0)
        _exit(126);
    _exit(127);
}

/* True when the program runs; its own failures come later. */
static bool has_started(int report, const char *program, cx_err *err)
{
    int failure = 0;
    ssize_t size;

    do
        size = read(report, &failure, sizeof failure);
    while (size < 0 && errno == EINTR);
    if (size != (ssize_t)sizeof failure)
        return true;
    errno = failure;
    return cx_fail_errno(err, "run %s", program);
}

static bool start_command(struct job *job, const sigset_t *mask, cx_err *err)
{
    CX_AUTO(cx_fd_close) int reader = -1;
    CX_AUTO(cx_fd_close) int writer = -1;
    pid_t parent = getpid();
    int ends[2];

    if (pipe2(ends, O_CLOEXEC) < 0)
        return cx_fail_errno(err, "make a pipe");
    reader = ends[0];
    writer = ends[1];
    cx_guard_watch(job->guard, job->mark, cx_lease_end_at_ms(job->lease), true);
    job->pid = fork();
    if (job->pid < 0)
        return cx_fail_errno(err, "fork");
    if (job->pid == 0)
        become(job, mask, parent, writer);
    cx_fd_close(&writer);
    return has_started(reader, job->command->argv[0], err);
}

/* Processes that the command leaves behind become our children. Only the command's own exit
 * status counts. */
static void reap_children(struct job *job)
{
    int status;
    pid_t pid;

    while ((pid = waitpid(-1, &status, WNOHANG)) > 0) {
        if (pid != job->pid)
            continue;
        job->ended = true;
        job->status = status;
    }
    if (job->ended && ((!job->lost && !job->is_ending && !job->command->awaits_all) ||
                       !cx_family_has_children(getpid(), cx_guard_pid(job->guard))))
        event_base_loopbreak(job->loop);
}

/* ---- signals, and the end of the lease */

static void end_family(struct job *job, int64_t grace_ms)
{
    job->is_ending = true;
    cx_family_signal(getpid(), cx_guard_pid(job->guard), SIGTERM);
    cx_family_signal(getpid(), cx_guard_pid(job->guard), SIGCONT); /* a stopped one could not end */
    cx_timer_set(job->killer, grace_ms);
}

/* Ends what a signalled command has left behind. That work is not done, whatever the command's own status was. */
static void end_leftovers(struct job *job)
{
    if (job->is_ending || !cx_family_has_children(getpid(), cx_guard_pid(job->guard)))
        return;
    if (job->status == 0)
        job->status = W_EXITCODE(0, SIGTERM);
    end_family(job, LIMIT_GRACE_MS);
}

/* A daemon such as ssh-agent would never end. It may detach itself only after the command has ended, so this is asked often. */
static void end_daemons(struct job *job)
{
    CX_AUTO(cx_free) char *names = NULL, *text = NULL;

    if (!job->ended || job->is_ending || !job->command->awaits_all ||
        (names = cx_family_name_daemons(cx_guard_pid(job->guard))) == NULL)
        return;
    text =
        cx_format("the command has ended; the daemons that it has left are ended, too: %s", names);
    job->command->remark(text, job->command->arg);
    end_family(job, LIMIT_GRACE_MS);
}

/* A terminal's signals reach the command by themselves: it is in our process group. */
static void on_signals(evutil_socket_t fd, short what, void *arg)
{
    struct job *job = arg;
    struct signalfd_siginfo info;

    (void)what;
    while (read(fd, &info, sizeof info) == (ssize_t)sizeof info) {
        job->outcome->was_signalled |= info.ssi_signo != SIGCHLD;
        if (info.ssi_signo == SIGCHLD)
            reap_children(job);
        else if (info.ssi_code != SI_KERNEL && !job->ended)
            kill(job->pid, (int)info.ssi_signo);
        if (job->command->awaits_all && job->ended && job->outcome->was_signalled)
            end_leftovers(job);
    }
}

/* The time is over: kills all processes, again and again until none is left. */
static void on_kill(evutil_socket_t fd, short what, void *arg)
{
    struct job *job = arg;
    struct timeval again = {0, LOOK_MS * 1000};

    (void)fd;
    (void)what;
    cx_family_signal(getpid(), cx_guard_pid(job->guard), SIGKILL);
    event_add(job->killer, &again);
}

static void on_lost(const cx_err *why, int64_t stop_within_ms, void *arg)
{
    struct job *job = arg;

    job->lost = true;
    job->why = *why;
    end_family(job, stop_within_ms);
}

static void on_limit(evutil_socket_t fd, short what, void *arg)
{
    struct job *job = arg;

    (void)fd;
    (void)what;
    job->outcome->timed_out = !job->lost && !job->is_ending;
    if (job->outcome->timed_out)
        end_family(job, LIMIT_GRACE_MS);
}

/* ---- the guard: it ends the command with its lease when we hang */

static void on_renew(evutil_socket_t fd, short what, void *arg)
{
    struct job *job = arg;

    (void)fd;
    (void)what;
    cx_guard_set_until(job->guard, job->mark, cx_lease_end_at_ms(job->lease));
    end_daemons(job);
    if (!job->is_ending && job->command->is_to_stop != NULL &&
        job->command->is_to_stop(job->command->arg)) {
        job->outcome->was_stopped = true;
        end_family(job, LIMIT_GRACE_MS);
    }
}

static void on_guard_ended(const char *mark, void *arg)
{
    struct job *job = arg;

    (void)mark;
    if (!job->lost)
        cx_fail(&job->why, CX_NO_MAJORITY,
                "lease %s is lost: cx-lock could not renew it in time, and its command was ended",
                job->command->name);
    job->lost = true;
}

static void on_guard_lost(const cx_err *why, void *arg)
{
    const cx_supervised *command = ((struct job *)arg)->command;
    CX_AUTO(cx_free) char *text = cx_format("%s: another one is started", why->message);

    command->remark(text, command->arg);
}

static void open_guard(struct job *job, int64_t ttl_ms)
{
    int64_t every_ms = ttl_ms / 10 < RENEW_MAX_MS ? ttl_ms / 10 : RENEW_MAX_MS;
    struct timeval every = {every_ms / 1000, every_ms % 1000 * 1000};

    job->mark = cx_guard_mark(job->command->name);
    job->guard = cx_guard_open(&(cx_guard_options){
        .loop = job->loop, .ended = on_guard_ended, .lost = on_guard_lost, .arg = job});
    job->renewer = event_new(job->loop, -1, EV_PERSIST, on_renew, job);
    event_add(job->renewer, &every);
}

/* Blocks the signals, so that from here on they come through the loop. */
static bool watch_signals(struct job *job, sigset_t *before, cx_err *err)
{
    sigset_t set;

    sigemptyset(&set);
    sigaddset(&set, SIGCHLD);
    for (size_t i = 0; i < CX_COUNT(passed_on); i++)
        sigaddset(&set, passed_on[i]);
    sigprocmask(SIG_BLOCK, &set, before);
    job->signal_fd = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
    if (job->signal_fd < 0)
        return cx_fail_errno(err, "watch for signals");
    job->signals = event_new(job->loop, job->signal_fd, EV_READ | EV_PERSIST, on_signals, job);
    job->killer = evtimer_new(job->loop, on_kill, job);
    job->limiter = evtimer_new(job->loop, on_limit, job);
    if (job->signals == NULL || job->killer == NULL || job->limiter == NULL ||
        event_add(job->signals, NULL) < 0)
        return cx_fail(err, CX_INTERNAL, "no events");
    /* A signal may have arrived before we blocked it. */
    return !cx_interrupted() || cx_fail(err, CX_INTERRUPTED, "interrupted");
}

bool cx_supervise(cx_lease_client *lease, const cx_supervised *command, cx_supervision *outcome,
                  cx_err *err)
{
    CX_AUTO(job_close)
    struct job job = {.lease = lease,
                      .loop = cx_lease_loop(lease),
                      .signal_fd = -1,
                      .locks = cx_nesting_with(command->name),
                      .command = command,
                      .outcome = outcome};
    sigset_t before;
    bool has_looped;

    *outcome = (cx_supervision){0};
    prctl(PR_SET_CHILD_SUBREAPER, 1);
    if (!watch_signals(&job, &before, err))
        return false;
    open_guard(&job, command->ttl_ms);
    if (!start_command(&job, &before, err))
        return false;
    outcome->has_started = true;
    if (command->limit_ms > 0)
        cx_timer_set(job.limiter, command->limit_ms);
    cx_lease_on_lost(lease, on_lost, &job);
    has_looped = event_base_dispatch(job.loop) >= 0;
    cx_lease_on_lost(lease, NULL, NULL);
    if (!has_looped)
        return cx_fail(err, CX_INTERNAL, "the event loop failed");
    cx_guard_listen(job.guard); /* the guard may have ended the command */
    if (job.lost) {
        *err = job.why;
        return false;
    }
    cx_guard_forget(job.guard, job.mark); /* what the command has left behind may go on */
    outcome->exit_status =
        WIFSIGNALED(job.status) ? SIGNALLED + WTERMSIG(job.status) : WEXITSTATUS(job.status);
    return true;
}
