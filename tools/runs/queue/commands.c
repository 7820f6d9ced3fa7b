#include "commands.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/io.h"
#include "base/proc.h"
#include "base/text.h"
#include "base/time.h"
#include "leases.h"
#include "rivals.h"
#include "runs/journal/lookup.h"
#include "runs/journal/rules.h"

enum {
    LOOK_MS = 500,
    REMARK_MS = 30000,           /* between two remarks about the same wait */
    LOCK_WAIT_MAX_MS = 86400000, /* of `cx-lock run` */
    REFUSALS_MAX = 30,           /* of a lock that nobody is seen to hold */
    HOLDER_FILE_MAX = 256,
};

struct queue_options {
    const char *reason;
    int64_t wait_ms, ttl_ms;
    const char *behind;
    const char *hint;
};

#define REASON_OPTION                                                        \
    {                                                                        \
        "reason", CX_TEXT(struct queue_options, reason), "TEXT", "a change", \
            "shown to those who wait"                                        \
    }

static const cx_option run_options[] = {
    REASON_OPTION,
    {"wait", CX_DURATION(struct queue_options, wait_ms), "DUR", "0s",
     "wait this long for earlier changes"},
    {"ttl", CX_DURATION(struct queue_options, ttl_ms), "DUR", QUEUE_LEASE_TTL,
     "how long the lock lasts without a renewal"},
    {"behind", CX_TEXT(struct queue_options, behind), "RUN", NULL,
     "wait longer while another process works on this run"},
    {"hint", CX_TEXT(struct queue_options, hint), "TEXT", "try again when it has ended",
     "the hint of the error when the time is up"},
    {0},
};

static const cx_option hold_options[] = {REASON_OPTION, {0}};

static bool pause_between_looks(cx_err *err)
{
    if (!cx_interrupted())
        poll(NULL, 0, LOOK_MS);
    return !cx_interrupted() ||
           cx_fail(err, CX_INTERRUPTED, "interrupted while waiting for a lock");
}

static void tell_of_wait(const cx_run *run, const json_t *rival, int64_t *next_remark_ms)
{
    CX_AUTO(cx_free) char *text = queue_describe_lease(rival);

    if (cx_now_ms() < *next_remark_ms)
        return;
    *next_remark_ms = cx_now_ms() + REMARK_MS;
    cx_remark(run, "waiting: %s", text);
}

/* ---- queue run */

static bool is_under_way(const char *config_path, const char *id)
{
    CX_AUTO(cx_free) char *procedure = journal_procedure_of(id);
    CX_AUTO(journal_close_lookup)
    journal_lookup lookup = journal_open_lookup(config_path, procedure);
    CX_AUTO(journal_run_free) journal_run found = {0};
    cx_err ignored;

    return journal_load_run(&lookup, id, &found, &ignored) && found.is_running;
}

/* A run releases its lock a moment after its end, so the wait begins anew whenever it is found under way. */
static bool check_patience(const cx_run *run, const struct queue_options *option,
                           const json_t *rival, int64_t *since_ms, cx_err *err)
{
    CX_AUTO(cx_free) char *text = queue_describe_lease(rival);

    if (cx_now_ms() - *since_ms < option->wait_ms)
        return true;
    *since_ms = cx_now_ms();
    return (option->behind != NULL && is_under_way(run->config_path, option->behind)) ||
           cx_fail(err, CX_BUSY, "%s", text) || cx_hint(err, "%s", option->hint);
}

/* Returns when the lock is free, and all who came earlier have had it. *holder keeps our place, if we had to wait. */
static bool await_turn(const cx_run *run, const struct queue_options *option, pid_t *holder,
                       cx_err *err)
{
    const char *lock = run->args[0];
    CX_AUTO(cx_json_free) json_t *at_arrival = queue_list_leases();
    CX_AUTO(cx_json_free) json_t *leases = json_incref(at_arrival);
    CX_AUTO(cx_free) char *reason = cx_format("%s for %s", lock, option->reason);
    CX_AUTO(cx_free) char *place = NULL;
    char unique[CX_ULID_SIZE];
    int64_t next_remark_ms = 0, since_ms = run->started_ms;
    const json_t *rival;

    cx_ulid(cx_wall_ms(), unique);
    place = cx_format(QUEUE_PLACE_PREFIX "%s", unique);
    while ((rival = queue_find_rival(lock, leases, at_arrival)) != NULL) {
        CX_AUTO(cx_json_free) json_t *latest = NULL;
        cx_err ignored;

        if (!check_patience(run, option, rival, &since_ms, err))
            return false;
        if (*holder == 0)
            (void)!queue_start_holder(place, reason, holder,
                                      &ignored); /* the next round tries again */
        tell_of_wait(run, rival, &next_remark_ms);
        if (!pause_between_looks(err))
            return false;
        latest = queue_list_leases();
        if (queue_is_holding(*holder) && cx_json_find(latest, "name", place) == NULL)
            continue; /* too few nodes have answered */
        cx_json_free(&leases);
        leases = CX_TAKE(latest);
    }
    return !cx_interrupted() ||
           cx_fail(err, CX_INTERRUPTED, "interrupted while waiting for a lock");
}

static char *name_process(pid_t pid)
{
    return cx_format("%ld %llu", (long)pid, (unsigned long long)cx_process_started(pid));
}

static bool exec_under_lock(const cx_run *run, const struct queue_options *option, pid_t holder,
                            cx_err *err)
{
    int64_t left_ms = option->wait_ms - (cx_now_ms() - run->started_ms);
    int64_t wait_ms = left_ms < 0 ? 0 : left_ms > LOCK_WAIT_MAX_MS ? LOCK_WAIT_MAX_MS : left_ms;
    CX_AUTO(cx_free) char *wait = cx_format("%lldms", (long long)wait_ms);
    CX_AUTO(cx_free) char *ttl = cx_format("%lldms", (long long)option->ttl_ms);
    CX_AUTO(cx_free) char *own = name_process(getpid());
    CX_AUTO(cx_free) char *held = cx_format("%s %s", run->args[0], own);
    CX_AUTO(cx_free) char *place = holder > 0 ? name_process(holder) : cx_strdup("");
    CX_AUTO(cx_list_free) cx_list argv = {0};
    const char *const words[] = {"cx-lock", "run", run->args[0], "--ttl",        ttl,
                                 "--wait",  wait,  "--reason",   option->reason, "--"};

    for (size_t i = 0; i < CX_COUNT(words); i++)
        cx_list_add(&argv, words[i]);
    for (size_t i = 1; i < run->arg_count; i++)
        cx_list_add(&argv, run->args[i]);
    setenv("CX_LOCK_HELD", held, true);
    setenv("CX_LOCK_PLACE", place, true);
    signal(SIGPIPE, SIG_DFL);
    execvp(argv.items[0], argv.items);
    return cx_fail(err, CX_UNAVAILABLE, "cx-lock is missing: the cluster can't be locked");
}

static bool run_in_turn(cx_run *run, const void *parsed, cx_err *err)
{
    CX_AUTO(queue_stop_holder) pid_t holder = 0;

    return cx_check_id("lock", run->args[0], err) && await_turn(run, parsed, &holder, err) &&
           exec_under_lock(run, parsed, holder, err);
}

/* ---- queue hold */

static bool take_lock(const cx_run *run, const char *reason, pid_t *holder, cx_err *err)
{
    const char *lock = run->args[0];
    int64_t next_remark_ms = 0;
    int refusals = 0;

    while (!queue_start_holder(lock, reason, holder, err)) {
        CX_AUTO(cx_json_free) json_t *leases = queue_list_leases();
        const json_t *rival = queue_find_rival(lock, leases, NULL);

        refusals = rival == NULL ? refusals + 1 : 0;
        if (refusals == REFUSALS_MAX)
            return false;
        if (json_is_false(json_object_get(rival, "alive")) && queue_clear_lease(lock))
            continue;
        if (rival != NULL)
            tell_of_wait(run, rival, &next_remark_ms);
        if (!pause_between_looks(err))
            return false;
    }
    return true;
}

static bool hold_lock(cx_run *run, const void *parsed, cx_err *err)
{
    const struct queue_options *option = parsed;
    CX_AUTO(queue_stop_holder) pid_t holder = 0;
    CX_AUTO(cx_json_free) json_t *document = NULL;
    cx_err refusal;

    if (!cx_check_id("lock", run->args[0], err))
        return false;
    signal(SIGTERM, SIG_DFL); /* a script that is cleaning up ignores it */
    cx_interrupt_catch();
    if (!cx_proc_end_with_parent(getppid(), SIGTERM))
        return cx_fail(err, CX_INTERRUPTED, "the caller has ended");
    run->answer_no = !take_lock(run, option->reason, &holder, &refusal);
    document = json_pack("{s:b, s:o}", "held", !run->answer_no, "problem",
                         cx_json_text(run->answer_no ? refusal.message : NULL));
    if (!cx_interrupted() && !cx_emit(run, document, err))
        return false;
    while (queue_is_holding(holder) && !cx_interrupted())
        poll(NULL, 0, LOOK_MS);
    return true;
}

/* ---- queue clear */

/* Returns the lease that the run in this directory still has, although all its processes have ended; NULL: none. */
static char *find_left_lease(const char *directory)
{
    CX_AUTO(cx_free) char *holder_path = cx_path_join(directory, "holder");
    CX_AUTO(cx_free) char *lock_path = cx_path_join(directory, "lock");
    CX_AUTO(cx_fd_close) int fd = open(lock_path, O_RDONLY | O_CLOEXEC);
    CX_AUTO(cx_buffer_free) cx_buffer holder = {0};
    CX_AUTO(cx_json_free) json_t *leases = NULL;
    CX_AUTO(cx_free) char *owner = NULL;
    char name[65], pid[21], started[21];

    cx_read_plain_file(holder_path, HOLDER_FILE_MAX, &holder);
    if (holder.size == 0 ||
        sscanf((const char *)holder.data, "%64s %20s %20s", name, pid, started) != 3 ||
        flock(fd, LOCK_EX | LOCK_NB) < 0)
        return NULL;
    cx_fd_close(&fd);
    leases = queue_list_leases();
    owner = cx_format(":%s:%s", pid, started);
    if (!cx_ends_with(cx_json_text_or_empty(cx_json_find(leases, "name", name), "owner"), owner))
        return NULL;
    return cx_strdup(name);
}

static bool clear_left_lease(cx_run *run, const void *parsed, cx_err *err)
{
    CX_AUTO(cx_free) char *name = find_left_lease(run->args[0]);
    bool changed = name != NULL && (run->dry_run || queue_clear_lease(name));
    CX_AUTO(cx_json_free) json_t *document = json_pack("{s:b}", "changed", changed);

    (void)parsed;
    return cx_emit(run, document, err);
}

const cx_command runs_queue_run = {
    .name = "queue run",
    .arguments = "LOCK -- CMD…",
    .arguments_min = 2,
    .summary = "wait behind earlier changes, then run a command under a lock; procedures call it",
    .description = "This process becomes `cx-lock run`. The exit status is that of the command, or "
                   "75 when the time is up.",
    .options = run_options,
    .options_size = sizeof(struct queue_options),
    .run = run_in_turn,
};

const cx_command runs_queue_hold = {
    .name = "queue hold",
    .arguments = "LOCK",
    .arguments_min = 1,
    .arguments_max = 1,
    .summary = "wait for the lock of a host, and hold it for the caller; procedures call it",
    .description = "It prints its answer when it has the lock, and keeps that until SIGTERM or the "
                   "end of the caller. The exit "
                   "status is 1 when the nodes keep refusing a lock that nobody holds.",
    .options = hold_options,
    .options_size = sizeof(struct queue_options),
    .run = hold_lock,
};

const cx_command runs_queue_clear = {
    .name = "queue clear",
    .arguments = "DIR",
    .arguments_min = 1,
    .arguments_max = 1,
    .summary = "release the lock of an interrupted run before it expires; procedures call it",
    .description = "DIR is the directory of the run. The lock stays while a command of that run is "
                   "still at work.",
    .changes = true,
    .run = clear_left_lease,
};
