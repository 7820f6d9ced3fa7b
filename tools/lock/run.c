/* run: run a command under a lease that is renewed while it runs. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include <event2/event.h>

#include "base/interrupt.h"
#include "base/io.h"
#include "base/proc.h"
#include "base/text.h"
#include "base/time.h"
#include "family.h"
#include "lease/grant.h"
#include "lease/guard.h"
#include "lease/guarded.h"
#include "lock.h"
#include "once.h"

enum { SIGNALLED = 128, LOOK_MS = 200, RENEW_MAX_MS = 1000 };

struct run_options {
    lock_place place;
    int64_t ttl_ms;
    int64_t wait_ms;
    int64_t once_ms;
    const char *reason;
};

static const cx_option options[] = {
    {"once", CX_DURATION(struct run_options, once_ms), "DUR", NULL,
     "for the same cron line on every host: the command runs on one of them. The others skip it, "
     "with status 0 and a line in the system log. Each minute that cron plans is a run of its own. "
     "Other starts belong to the same run when they are less than DUR apart (1s to 1h); a schedule "
     "may repeat every DUR. A start is also skipped while an earlier run has not ended"},
    {"ttl", CX_DURATION(struct run_options, ttl_ms), "DUR", "30s",
     "how long the lease lasts without renewal (at least 1s; more than 1h counts as 1h); it is "
     "renewed after a third of this time"},
    {"wait", CX_DURATION(struct run_options, wait_ms), "DUR", "0s",
     "wait this long for another holder to end"},
    {"reason", CX_TEXT(struct run_options, reason), "TEXT", NULL,
     "shown to others who wait for the lease; default: the command"},
    LOCK_NODE_OPTION(struct run_options, place),
    {0},
};

/* The command while it runs under the lease. */
struct job {
    cx_lease_client *lease;
    struct event_base *loop;
    struct event *signals, *killer, *renewer;
    cx_guard *guard;
    char *mark; /* of the command's processes, for the guard */
    cx_run *run;
    int signal_fd;
    pid_t pid;
    bool ended;
    int status; /* as waitpid gives it */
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
    cx_guard_close(&job->guard);
    cx_free(&job->mark);
    cx_fd_close(&job->signal_fd);
}

/* ---- the command */

static void set_environment(const struct job *job, const char *name)
{
    CX_AUTO(cx_free) char *fence = cx_format("%lld", (long long)cx_lease_fence(job->lease));

    setenv("CX_LOCK_NAME", name, 1);
    setenv("CX_LOCK_FENCE", fence, 1);
    setenv(CX_GUARDED_MARK, job->mark, 1);
}

/* In the child. If this process dies, nobody renews the lease. So the command must end with it. */
_Noreturn static void become(char *const *argv, const sigset_t *mask, pid_t parent, int report)
{
    int failure;

    signal(SIGPIPE, SIG_DFL);
    sigprocmask(SIG_SETMASK, mask, NULL);
    if (cx_proc_end_with_parent(parent, SIGTERM))
        execvp(argv[0], argv);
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

static bool start_command(struct job *job, const cx_run *run, const sigset_t *mask, cx_err *err)
{
    CX_AUTO(cx_free) char **argv = cx_alloc(run->arg_count, sizeof *argv);
    CX_AUTO(cx_fd_close) int reader = -1;
    CX_AUTO(cx_fd_close) int writer = -1;
    pid_t parent = getpid();
    int ends[2];

    for (size_t i = 1; i < run->arg_count; i++) /* the last stays NULL */
        argv[i - 1] = (char *)run->args[i];
    if (pipe2(ends, O_CLOEXEC) < 0)
        return cx_fail_errno(err, "make a pipe");
    reader = ends[0];
    writer = ends[1];
    set_environment(job, run->args[0]);
    cx_guard_watch(job->guard, job->mark, cx_lease_end_at_ms(job->lease), true);
    job->pid = fork();
    if (job->pid < 0)
        return cx_fail_errno(err, "fork");
    if (job->pid == 0)
        become(argv, mask, parent, writer);
    cx_fd_close(&writer);
    return has_started(reader, argv[0], err);
}

/* Processes that the command leaves behind become our children. Only the command's own end
 * counts. */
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
    if (job->ended && (!job->lost || !family_has_children(getpid(), cx_guard_pid(job->guard))))
        event_base_loopbreak(job->loop);
}

/* ---- signals, and the end of the lease */

/* A terminal's signals reach the command by themselves: it is in our process group. */
static void on_signals(evutil_socket_t fd, short what, void *arg)
{
    struct job *job = arg;
    struct signalfd_siginfo info;

    (void)what;
    while (read(fd, &info, sizeof info) == (ssize_t)sizeof info) {
        if (info.ssi_signo == SIGCHLD)
            reap_children(job);
        else if (info.ssi_code != SI_KERNEL && !job->ended)
            kill(job->pid, (int)info.ssi_signo);
    }
}

/* The lease is over: kills all processes, again and again until none is left. */
static void on_kill(evutil_socket_t fd, short what, void *arg)
{
    struct job *job = arg;
    struct timeval again = {0, LOOK_MS * 1000};

    (void)fd;
    (void)what;
    family_signal(getpid(), cx_guard_pid(job->guard), SIGKILL);
    event_add(job->killer, &again);
}

static void on_lost(const cx_err *why, int64_t stop_within_ms, void *arg)
{
    struct job *job = arg;
    struct timeval grace = {stop_within_ms / 1000, stop_within_ms % 1000 * 1000};

    job->lost = true;
    job->why = *why;
    family_signal(getpid(), cx_guard_pid(job->guard), SIGTERM);
    family_signal(getpid(), cx_guard_pid(job->guard), SIGCONT); /* a stopped one could not end */
    event_add(job->killer, &grace);
}

/* ---- the guard: it ends the command with its lease when we hang */

static void on_renew(evutil_socket_t fd, short what, void *arg)
{
    struct job *job = arg;

    (void)fd;
    (void)what;
    cx_guard_set_until(job->guard, job->mark, cx_lease_end_at_ms(job->lease));
}

static void on_guard_ended(const char *mark, void *arg)
{
    struct job *job = arg;

    (void)mark;
    if (!job->lost)
        cx_fail(&job->why, CX_NO_MAJORITY,
                "lease %s is lost: cx-lock could not renew it in time, and its command was ended",
                job->run->args[0]);
    job->lost = true;
}

static void on_guard_lost(const cx_err *why, void *arg)
{
    cx_remark(((struct job *)arg)->run, "%s: another one is started", why->message);
}

static void open_guard(struct job *job, int64_t ttl_ms)
{
    int64_t every_ms = ttl_ms / 10 < RENEW_MAX_MS ? ttl_ms / 10 : RENEW_MAX_MS;
    struct timeval every = {every_ms / 1000, every_ms % 1000 * 1000};

    job->mark = cx_guard_mark(job->run->args[0]);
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
    if (job->signals == NULL || job->killer == NULL || event_add(job->signals, NULL) < 0)
        return cx_fail(err, CX_INTERNAL, "no events");
    /* One that came before it was blocked. */
    return !cx_interrupted() || cx_fail(err, CX_INTERRUPTED, "interrupted");
}

static bool supervise_command(cx_run *run, cx_lease_client *lease, int64_t ttl_ms, bool *started,
                              cx_err *err)
{
    CX_AUTO(job_close)
    struct job job = {.lease = lease, .loop = cx_lease_loop(lease), .signal_fd = -1, .run = run};
    sigset_t before;

    prctl(PR_SET_CHILD_SUBREAPER, 1);
    if (!watch_signals(&job, &before, err))
        return false;
    open_guard(&job, ttl_ms);
    cx_lease_on_lost(lease, on_lost, &job);
    if (!start_command(&job, run, &before, err))
        return false;
    *started = true;
    if (event_base_dispatch(job.loop) < 0)
        return cx_fail(err, CX_INTERNAL, "the event loop failed");
    cx_guard_listen(job.guard); /* the guard may have ended the command */
    if (job.lost) {
        *err = job.why;
        return false;
    }
    cx_guard_forget(job.guard, job.mark); /* what the command has left behind may go on */
    run->exit_status =
        WIFSIGNALED(job.status) ? SIGNALLED + WTERMSIG(job.status) : WEXITSTATUS(job.status);
    return true;
}

/* ---- the whole */

static char *words_of(const cx_run *run)
{
    cx_buffer text = {0};

    for (size_t i = 1; i < run->arg_count; i++)
        cx_buffer_addf(&text, "%s%s", i > 1 ? " " : "", run->args[i]);
    return cx_buffer_take_text(&text);
}

static bool release_lease(const cx_run *run, cx_lease_client *lease, bool done)
{
    cx_err late;

    /* The command's status is ours, whatever becomes of the lease: it expires by itself. */
    if (!cx_lease_release(lease, &late))
        cx_remark(run, "%s", late.message);
    return done;
}

static bool run_leased(cx_run *run, cx_lease_client *lease, const struct run_options *option,
                       cx_err *err)
{
    bool started;

    return cx_lease_acquire(lease, option->wait_ms, lock_remark, run, err) &&
           release_lease(run, lease, supervise_command(run, lease, option->ttl_ms, &started, err));
}

/* Hosts of release 0.2.0 skip a job only while its lease is held. The same owner takes the lease
 * anew, without a gap in which another host could have it. */
static bool keep_for_old_hosts(lock_once *once)
{
    CX_AUTO(cx_lease_close) cx_lease_client *lease = NULL;
    cx_lease_request rest = *once->request;
    lock_scope *scope = once->scope;
    cx_err err;

    rest.reason = "it has run: --once";
    rest.ttl_ms = once->tick.started_ms + once->once_ms * 3 / 4 - cx_wall_ms();
    return rest.ttl_ms >= CX_LEASE_TTL_MIN_MS && lock_has_old_member(scope) &&
           cx_lease_open(scope->api, &scope->nodes, scope->expected, &rest, &lease, &err) &&
           cx_lease_acquire(lease, 0, NULL, NULL, &err);
}

static bool run_once(cx_run *run, cx_lease_client *lease, const struct run_options *option,
                     lock_once *once, cx_err *err)
{
    bool started = false, done;

    if (lock_once_has_run(once))
        return true;
    /* --once is for cron, which mails every line. */
    if (!cx_lease_acquire(lease, option->wait_ms, run->verbose ? lock_remark : NULL, run, err)) {
        if (err->code != CX_BUSY || !cx_lease_is_anothers(lease))
            return false;
        lock_once_note_busy(once, err);
        return true;
    }
    done = lock_once_record(once, err);
    if (done && once->record != NULL)
        done = supervise_command(run, lease, option->ttl_ms, &started, err);
    if (!started)
        lock_once_forget(once);
    else if (done && keep_for_old_hosts(once))
        return true;
    return release_lease(run, lease, done);
}

static bool run_command(cx_run *run, const void *parsed, cx_err *err)
{
    const struct run_options *option = parsed;
    CX_AUTO(lock_close) lock_scope scope = {0};
    CX_AUTO(cx_lease_close) cx_lease_client *lease = NULL;
    CX_AUTO(cx_free) char *owner = NULL;
    CX_AUTO(cx_free) char *words = words_of(run);
    cx_lease_request request = {.name = run->args[0],
                                .reason = option->reason != NULL ? option->reason : words,
                                .ttl_ms = option->ttl_ms};

    if (option->once_ms != 0 &&
        (option->once_ms < CX_LEASE_TTL_MIN_MS || option->once_ms > LOCK_ONCE_MAX_MS))
        return cx_fail(err, CX_USAGE, "--once: 1s to 1h") ||
               cx_hint(err, "5m is right for every line of cron");
    if (!cx_check_id("lease name", request.name, err) || !cx_mark_of(getpid(), &request.mark, err))
        return false;
    owner = cx_mark_owner(&request.mark);
    request.owner = owner;
    if (!lock_open(run, &option->place, &scope, err))
        return false;
    if (run->dry_run)
        return lock_peek(run, &scope, request.name, owner, err);
    /* It is renewed anyway, and a longer one would only keep others waiting after a crash. */
    if (request.ttl_ms > CX_LEASE_TTL_SAFE_MS && request.ttl_ms <= CX_LEASE_TTL_MAX_MS)
        request.ttl_ms = CX_LEASE_TTL_SAFE_MS;
    if (!cx_lease_open(scope.api, &scope.nodes, scope.expected, &request, &lease, err))
        return false;
    if (option->once_ms == 0)
        return run_leased(run, lease, option, err);

    CX_AUTO(lock_once_close)
    lock_once once = lock_once_open(run, &scope, &request, option->once_ms);

    return run_once(run, lease, option, &once, err);
}

const cx_command lock_run = {
    .name = "run",
    .arguments = "NAME|- -- CMD…",
    .arguments_min = 2,
    .arguments_max = 0,
    .ids = {.kind = "lock", .mode = CX_IDS_ONE},
    .summary = "run a command under a lease that is renewed while it runs",
    .description =
        "The exit status is that of the command (128 + N when signal N ended it). Signals are "
        "passed on to the command. It finds the lease's name and fence in $CX_LOCK_NAME and "
        "$CX_LOCK_FENCE. When the lease is lost (too few nodes renew it in time, or it was "
        "cleared), the command and all that it started get SIGTERM, at most 10 s later SIGKILL, "
        "before anybody else can have the lease, and the exit status is 75. They also end in time "
        "when cx-lock itself is stopped or killed. When another holds the lease, the exit status "
        "is 75, too; --wait waits for it.",
    .options = options,
    .options_size = sizeof(struct run_options),
    .changes = true,
    .run = run_command,
};
