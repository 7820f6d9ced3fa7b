#include "attempt.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/io.h"
#include "base/text.h"
#include "base/time.h"
#include "base/user.h"
#include "exposed.h"
#include "runs/request.h"
#include "runs/tap.h"
#include "service/service.h"

enum {
    TTL_MS = 30 * 1000,
    PLAIN_NAME_MAX = 57, /* leaves room for `cx-job.` in a lease's name */
    STOP_LOOK_MS = 2000,
    STOP_CALL_MS = 1000, /* nothing renews the lease meanwhile */
    CANNOT_RUN = 126,    /* as in a shell */
    END_TRIES = 20,
    END_PAUSE_US = 500 * 1000,
};

struct launch {
    const job_holder *holder;
    const char *run_id, *directory;
    int64_t looked_ms; /* for a request to stop */
    char *stopped_by;
    cx_list argv, environment;
    cx_user user;
    cx_tap *tap;
};

static void launch_free(struct launch *launch)
{
    cx_list_free(&launch->argv);
    cx_list_free(&launch->environment);
    cx_free(&launch->stopped_by);
    cx_user_free(&launch->user);
    cx_tap_close(&launch->tap);
}

static char *lease_name_of(const char *name)
{
    uint8_t digest[CX_SHA256_SIZE];

    if (strlen(name) <= PLAIN_NAME_MAX)
        return cx_format(JOB_LEASE "%s", name);
    cx_sha256(cx_bytes_of(name), digest);
    return cx_format(JOB_LEASE "%.*s-%02x%02x%02x%02x", PLAIN_NAME_MAX - 9, name, digest[0],
                     digest[1], digest[2], digest[3]);
}

static bool choose_user(const described_job *job, struct launch *launch, cx_err *err)
{
    const json_t *keys = cx_json_has_text(job->keys, "user", "") ? job->service : job->keys;
    const char *name = cx_json_text_or_empty(keys, "user");
    cx_user *user = &launch->user;

    if (geteuid() != 0)
        *user = cx_user_by_id(geteuid(), getegid());
    else if (!cx_user_by_name(name, user, err))
        return false;
    if (user->name == NULL)
        return cx_fail(err, CX_NOT_FOUND, "this host has no user with the id %u", user->uid);
    cx_list_take(&launch->environment, cx_format("HOME=%s", user->home));
    cx_list_take(&launch->environment, cx_format("USER=%s", user->name));
    cx_list_take(&launch->environment, cx_format("LOGNAME=%s", user->name));
    return true;
}

/* Of two entries with one name, the later counts. */
static void add_environment(const job_holder *holder, const json_t *record, cx_list *environment)
{
    const char *name;
    json_t *value;

    cx_list_add(environment, "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin");
    cx_list_add(environment, "LANG=C.UTF-8");
    json_object_foreach (json_object_get(holder->job->keys, "env"), name, value)
        cx_list_take(environment, cx_format("%s=%s", name, json_string_value(value)));
    cx_list_take(environment, cx_format("CX_SERVICE=%s", cx_json_text_or_empty(record, "service")));
    cx_list_take(environment, cx_format("CX_NODE=%s", cx_json_text_or_empty(record, "node_id")));
    cx_list_take(environment, cx_format("CX_JOB=%s", holder->job->name));
    cx_list_take(environment,
                 cx_format("CX_PLANNED_AT=%s", cx_json_text_or_empty(record, "planned_at")));
    cx_list_take(environment,
                 cx_format("CX_ATTEMPT=%lld", (long long)cx_json_int_or_zero(record, "attempt")));
}

static bool prepare_launch(const job_holder *holder, const json_t *record, struct launch *launch,
                           cx_err *err)
{
    const json_t *words = json_object_get(holder->job->keys, "run");
    CX_AUTO(cx_free) char *program = NULL;

    if (!choose_user(holder->job, launch, err) ||
        !cx_service_program(json_string_value(json_array_get(words, 0)), &program, err) ||
        (launch->user.uid == 0 && !cx_service_check_safe(program, err)))
        return false;
    launch->directory = json_string_value(json_object_get(holder->job->keys, "directory"));
    cx_list_add(&launch->argv, program);
    for (size_t i = 1; i < json_array_size(words); i++)
        cx_list_add(&launch->argv, json_string_value(json_array_get(words, i)));
    add_environment(holder, record, &launch->environment);
    launch->tap = cx_tap_open(holder->copies_to_log ? holder->job->name : NULL);
    return true;
}

/* In the command's process. */
static bool become_job(void *arg)
{
    const struct launch *launch = arg;
    cx_err ignored; /* the caller reports errno */

    cx_tap_attach(launch->tap);
    clearenv();
    for (size_t i = 0; i < launch->environment.count; i++)
        putenv(launch->environment.items[i]);
    if (freopen("/dev/null", "r", stdin) == NULL || chdir("/") < 0 ||
        (geteuid() == 0 && !cx_become_user(&launch->user, &ignored)))
        return false;
    /* The user's rights decide. The caller would blame the program for this error. */
    if (launch->directory != NULL && chdir(launch->directory) < 0) {
        dprintf(STDERR_FILENO, "directory %s: %s\n", launch->directory, strerror(errno));
        _exit(CANNOT_RUN);
    }
    return true;
}

/* Asks only this host's node, which gets every request and knows its author. */
static bool is_to_stop(void *arg)
{
    struct launch *launch = arg;
    const job_holder *holder = launch->holder;
    CX_AUTO(cx_api_nodes_free) cx_api_nodes own = {0};
    CX_AUTO(cx_free) char *query = cx_request_query(CX_REQUEST_STOP, holder->job->name);
    CX_AUTO(cx_free) char *path = cx_format("/api/v1/runs?%s", query);
    CX_AUTO(cx_json_free) json_t *answer = NULL;
    const json_t *request;
    cx_err ignored; /* the next look may work */

    if (cx_now_ms() - launch->looked_ms < STOP_LOOK_MS)
        return false;
    launch->looked_ms = cx_now_ms();
    if (!cx_api_targets(holder->api, &(cx_target){0}, NULL, &own, &ignored) ||
        !cx_api_call(holder->api, &own.items[0], "GET", path, NULL, STOP_CALL_MS, &answer,
                     &ignored))
        return false;
    request = cx_request_find(json_object_get(answer, "runs"), CX_REQUEST_STOP, holder->job->name);
    if (cx_json_has_text(request, "stops", launch->run_id))
        launch->stopped_by = cx_strdup(cx_request_caller(request));
    return launch->stopped_by != NULL;
}

static void mark_stopped(json_t *record, const char *by)
{
    CX_AUTO(cx_free) char *summary = cx_format("%s has stopped it", by);

    json_object_set_new(record, "status", json_string("stopped"));
    json_object_set(record, "attempts", json_object_get(record, "attempt")); /* no retry */
    cx_run_set_summary(record, cx_bytes_of(summary));
}

static void remark(const char *text, void *launch)
{
    cx_remark(((const struct launch *)launch)->holder->run, "%s", text);
}

static void run_command(job_holder *holder, json_t *record)
{
    CX_AUTO(launch_free)
    struct launch launch = {.holder = holder, .run_id = cx_json_text_or_empty(record, "id")};
    double limit_seconds = json_number_value(json_object_get(holder->job->keys, "timeout_seconds"));
    cx_supervision outcome = {0};
    cx_err problem;
    bool ok = prepare_launch(holder, record, &launch, &problem);
    const cx_supervised command = {.argv = (const char *const *)launch.argv.items,
                                   .name = holder->lease_name,
                                   .ttl_ms = TTL_MS,
                                   .limit_ms = (int64_t)(limit_seconds * 1000),
                                   .awaits_all = true,
                                   .is_to_stop = is_to_stop,
                                   .prepare = become_job,
                                   .remark = remark,
                                   .arg = &launch};

    ok = ok && cx_supervise(holder->lease, &command, &outcome, &problem);
    holder->was_signalled |= outcome.was_signalled;
    cx_run_end_supervised(record, &outcome, ok ? NULL : &problem, cx_tap_finish(launch.tap));
    if (outcome.was_stopped)
        mark_stopped(record, launch.stopped_by);
}

/* The next holder takes the run for lost unless it hears of the end. A single node passes it on later. */
static void save_end(const job_holder *holder, const json_t *record)
{
    cx_runs_reach reach;
    cx_err err;

    for (int i = 0; i < END_TRIES; i++) {
        if (cx_runs_save_for_host(holder->api, record, CX_RUNS_CALL_MS, &reach, &err) &&
            (reach.is_majority || cx_fail(&err, CX_NO_MAJORITY, "no majority has answered")))
            return;
        if (holder->was_signalled)
            break;
        usleep(END_PAUSE_US);
    }
    cx_remark(holder->run, "the end of the run can't be saved: %s", err.message);
}

bool job_holder_open(const cx_run *run, cx_api *api, const described_job *job, job_holder *holder,
                     cx_err *err)
{
    CX_AUTO(cx_api_nodes_free) cx_api_nodes nodes = {0};
    CX_AUTO(cx_lease_close) cx_lease_client *lease = NULL;
    CX_AUTO(cx_free) char *owner = NULL;
    cx_lease_request request = {.reason = "the job runs", .ttl_ms = TTL_MS};
    int64_t expected;

    *holder =
        (job_holder){.run = run, .api = api, .job = job, .lease_name = lease_name_of(job->name)};
    if (!cx_mark_of(getpid(), &request.mark, err))
        return false;
    owner = cx_mark_owner(&request.mark);
    request.owner = owner;
    request.name = holder->lease_name;
    if (!cx_lease_granters(api, CX_LEASE_CALL_MS, &nodes, &expected, err) ||
        !cx_lease_open(api, &nodes, expected, &request, &lease, err) ||
        !cx_lease_acquire(lease, 0, NULL, NULL, err))
        return false;
    holder->lease = CX_TAKE(lease);
    return true;
}

void job_holder_close(job_holder *holder)
{
    cx_err ignored; /* it expires by itself */

    if (holder->lease != NULL)
        (void)!cx_lease_release(holder->lease, &ignored);
    cx_lease_close(&holder->lease);
    cx_free(&holder->lease_name);
}

json_t *job_new_run(const job_holder *holder, plan_step step)
{
    const described_job *job = holder->job;
    CX_AUTO(cx_free) char *caller = cx_runs_caller();
    /* A dot, because the job NAME-2 may exist, too. */
    CX_AUTO(cx_free) char *attempt = cx_format(".%lld", (long long)step.attempt);
    CX_AUTO(cx_free)
    char *id = cx_run_id(step.planned_ms, job->name, step.attempt > 1 ? attempt : NULL);
    json_t *record = cx_run_new("job", job->name, cx_api_config(holder->api)->node_id,
                                step.planned_ms > 0 ? "schedule" : caller, cx_wall_ms());

    json_object_set(record, "service", json_object_get(job->service, "service"));
    if (step.planned_ms > 0) {
        json_object_set_new(record, "id", json_string(id));
        json_object_set_new(record, "planned_at", cx_json_time(step.planned_ms));
    }
    json_object_set_new(record, "attempt", json_integer(step.attempt));
    json_object_set_new(
        record, "attempts",
        json_integer(step.planned_ms > 0 && step.action == PLAN_START ? job->plan.attempts : 1));
    cx_run_set_lease(record, holder->lease_name, cx_lease_fence(holder->lease));
    return record;
}

/* Anybody can foresee the id of a planned run, and store a run under it first. */
static void change_id(json_t *record)
{
    uint8_t random[3];

    cx_random(random, sizeof random);
    json_object_set_new(record, "id",
                        json_sprintf("%s-%02x%02x%02x", cx_json_text_or_empty(record, "id"),
                                     random[0], random[1], random[2]));
}

bool job_save_run(job_holder *holder, json_t *record, cx_err *err)
{
    cx_runs_reach reach;
    bool ok = cx_runs_save_for_host(holder->api, record, CX_RUNS_CALL_MS, &reach, err);

    if (reach.was_refused && !reach.is_majority && !cx_run_is_given_up(record) &&
        cx_json_time_or_zero(record, "planned_at") != 0) {
        change_id(record);
        ok = cx_runs_save_for_host(holder->api, record, CX_RUNS_CALL_MS, &reach, err);
    }
    if (!ok)
        return false;
    if (!reach.is_majority)
        return cx_fail(err, CX_NO_MAJORITY, "job %s: only %zu of the nodes have recorded the run",
                       holder->job->name, reach.nodes);
    return cx_lease_tend(holder->lease, err);
}

bool job_attempt(job_holder *holder, json_t *record, cx_err *err)
{
    CX_AUTO(cx_fd_close) int out = fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    sigset_t signals;

    if (out < 0)
        return cx_fail_errno(err, "keep stdout");
    if (!job_save_run(holder, record, err))
        return false;
    sigprocmask(SIG_SETMASK, NULL, &signals);
    dup2(STDERR_FILENO, STDOUT_FILENO);
    run_command(holder, record);
    dup2(out, STDOUT_FILENO);
    save_end(holder, record);
    sigprocmask(SIG_SETMASK, &signals, NULL); /* the next command must get its signals */
    return true;
}
