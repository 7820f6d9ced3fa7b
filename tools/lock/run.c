/* run: run a command under a lease that is renewed while it runs. */
#include <string.h>
#include <unistd.h>

#include "base/text.h"
#include "base/time.h"
#include "command/hold.h"
#include "lease/grant.h"
#include "lease/supervise.h"
#include "lock.h"
#include "once.h"
#include "runs/client.h"
#include "runs/tap.h"

enum { HELD_LOOK_MS = 2000 };

struct run_options {
    lock_place place;
    int64_t ttl_ms;
    int64_t wait_ms;
    int64_t once_ms;
    int64_t limit_ms;
    const char *reason;
};

static const cx_option options[] = {
    {"once", CX_DURATION(struct run_options, once_ms), "DUR", NULL,
     "for the same cron line on every host: the command runs on one of them. The others skip it, "
     "with status 0 and a line in the system log. Each minute that cron plans is a run of its own. "
     "Other starts belong to the same run when they are less than DUR apart (1s to 1h); a schedule "
     "may repeat every DUR. A start is also skipped while an earlier run has not ended. "
     "`caxton runs NAME` lists the runs, and keeps the end of their output"},
    {"time-limit", CX_DURATION(struct run_options, limit_ms), "DUR", NULL,
     "end the command, and all that it has started, after this time; the exit status is then 75"},
    {"ttl", CX_DURATION(struct run_options, ttl_ms), "DUR", "30s",
     "how long the lease lasts without renewal (at least 1s; more than 1h counts as 1h); it is "
     "renewed after a third of this time"},
    {"wait", CX_DURATION(struct run_options, wait_ms), "DUR", "0s",
     "wait this long for another holder to end"},
    {"reason", CX_TEXT(struct run_options, reason), "TEXT", NULL,
     "shown to everybody who has a certificate, and kept in the audit log; default: the program's "
     "name, without its arguments"},
    LOCK_NODE_OPTION(struct run_options, place),
    {0},
};

struct locked_command {
    cx_run *run;
    cx_tap *tap;
};

static bool attach_tap(void *arg)
{
    cx_tap_attach(((const struct locked_command *)arg)->tap);
    return true;
}

static void remark_of_command(const char *text, void *arg)
{
    lock_remark(text, ((const struct locked_command *)arg)->run);
}

static bool supervise_command(struct locked_command locked, cx_lease_client *lease,
                              const struct run_options *option, cx_supervision *outcome,
                              cx_err *err)
{
    cx_run *run = locked.run;
    CX_AUTO(cx_free) const char **argv = cx_alloc(run->arg_count, sizeof *argv);
    const cx_supervised command = {.argv = argv,
                                   .name = run->args[0],
                                   .ttl_ms = option->ttl_ms,
                                   .limit_ms = option->limit_ms,
                                   .prepare = attach_tap,
                                   .remark = remark_of_command,
                                   .arg = &locked};
    char limit[CX_TIME_TEXT_SIZE];

    for (size_t i = 1; i < run->arg_count; i++) /* the last stays NULL */
        argv[i - 1] = run->args[i];
    if (!cx_supervise(lease, &command, outcome, err))
        return false;
    if (outcome->timed_out)
        return cx_fail(err, CX_TIMEOUT, "%s was ended at its time limit of %s", argv[0],
                       cx_duration_text(option->limit_ms, limit));
    run->exit_status = outcome->exit_status;
    return true;
}

/* Viewers and the audit log get the reason, and arguments may hold passwords. So may a first word with blanks or `=`,
 * which is a line for a shell that was given by mistake. */
static char *program_name_of(const cx_run *run)
{
    return cx_strndup(run->args[1], strcspn(run->args[1], " \t\r\n="));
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
    cx_supervision outcome;

    return cx_lease_acquire(lease, option->wait_ms, lock_remark, run, err) &&
           release_lease(
               run, lease,
               supervise_command((struct locked_command){run, NULL}, lease, option, &outcome, err));
}

static bool run_recorded(cx_run *run, cx_lease_client *lease, const struct run_options *option,
                         lock_once *once, cx_supervision *outcome, cx_err *err)
{
    bool has_terminal = isatty(STDOUT_FILENO) || isatty(STDERR_FILENO); /* the command keeps it */
    CX_AUTO(cx_tap_close) cx_tap *tap = has_terminal ? NULL : cx_tap_open(NULL);
    CX_AUTO(cx_json_free) json_t *record = lock_once_begin_run(once, cx_lease_fence(lease));
    bool done = supervise_command((struct locked_command){run, tap}, lease, option, outcome, err);
    cx_bytes output = cx_tap_finish(tap);

    done = done && (outcome->exit_status != 0 || cx_tap_check(tap, err));
    cx_run_end_supervised(record, outcome, done ? NULL : err, output);
    lock_once_save_run(once, record, CX_RUNS_CALL_MS);
    return done;
}

static cx_hold find_hold(const lock_once *once)
{
    return cx_hold_find(once->scope->api, (cx_work){.needs_majority = true});
}

/* Waits while the host has its turn. Another host may run the tick meanwhile, and its record lasts only minutes. */
static bool await_turn_end(lock_once *once, bool *has_run, cx_err *err)
{
    for (bool is_first = true;; is_first = false) {
        *has_run = lock_once_has_run(once);
        if (*has_run || find_hold(once).since_ms == 0)
            return true;
        if (is_first)
            lock_once_note_held(once);
        if (!cx_api_pause(HELD_LOOK_MS, err))
            return false;
    }
}

static bool run_once(cx_run *run, cx_lease_client *lease, const struct run_options *option,
                     lock_once *once, cx_err *err)
{
    cx_supervision outcome = {0};
    bool done;

    /* --once is for cron, which mails every line. */
    if (!cx_lease_acquire(lease, option->wait_ms, run->verbose ? lock_remark : NULL, run, err)) {
        if (err->code != CX_BUSY || !cx_lease_is_anothers(lease))
            return false;
        lock_once_note_busy(once, err);
        return true;
    }
    once->is_held = find_hold(once).since_ms != 0;
    done = once->is_held || lock_once_record(once, err);
    if (done && once->record != NULL)
        done = run_recorded(run, lease, option, once, &outcome, err);
    if (!outcome.has_started)
        lock_once_forget(once);
    return release_lease(run, lease, done);
}

static bool run_command(cx_run *run, const void *parsed, cx_err *err)
{
    const struct run_options *option = parsed;
    CX_AUTO(lock_close) lock_scope scope = {0};
    CX_AUTO(cx_lease_close) cx_lease_client *lease = NULL;
    CX_AUTO(cx_free) char *owner = NULL;
    CX_AUTO(cx_free) char *program = program_name_of(run);
    cx_lease_request request = {.name = run->args[0],
                                .reason = option->reason != NULL ? option->reason : program,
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
        return lock_await_data(&scope, request.name, option->wait_ms, err) &&
               run_leased(run, lease, option, err);

    CX_AUTO(lock_once_close)
    lock_once once = lock_once_open(run, &scope, &request, option->once_ms);

    if (!lock_await_data(&scope, request.name, option->wait_ms, err)) {
        lock_once_note_skipped(&once, err->message);
        return err->code == CX_BUSY;
    }
    for (bool has_run = false;;) {
        once.is_held = false;
        if (!await_turn_end(&once, &has_run, err) ||
            (!has_run && !run_once(run, lease, option, &once, err)))
            return false;
        if (!once.is_held)
            return true;
        cx_lease_close(&lease);
        if (!cx_lease_open(scope.api, &scope.nodes, scope.expected, &request, &lease, err))
            return false;
    }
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
