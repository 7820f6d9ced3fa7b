/* pause, resume, stop: store a request for a job, which its hosts obey (runs/request.h). */
#include <string.h>
#include <unistd.h>

#include "base/time.h"
#include "catalog.h"
#include "commands.h"
#include "runs/client.h"
#include "runs/request.h"

enum { STOP_MS = 60 * 1000, LOOK_MS = 500 };

struct pause_options {
    const char *reason;
};

static const cx_option pause_options[] = {
    {"reason", CX_TEXT(struct pause_options, reason), "TEXT", NULL,
     "shown with the pause, also to viewers"},
    {0},
};

struct control {
    cx_run *run;
    cx_config *config;
    cx_api *api;
    json_t *catalog;
};

static void control_close(struct control *control)
{
    cx_json_free(&control->catalog);
    cx_api_close(&control->api);
    cx_config_free(&control->config);
}

/* Nodes would store another person's request, but no host would obey it. */
static bool check_rights(const struct control *control, cx_err *err)
{
    CX_AUTO(cx_free) char *key = cx_config_cert(control->config, "node.key");
    cx_identity caller;

    if (!cx_api_identity(control->api, &caller, err))
        return false;
    return caller.is_owner ||
           (cx_runs_own_node(control->config)[0] != '\0' && access(key, R_OK) == 0) ||
           cx_fail(err, CX_PERMISSION, "only an owner, or root on a host, may %s a job",
                   control->run->command->name) ||
           cx_hint(err, "use sudo on any host");
}

static bool control_open(cx_run *run, struct control *control, cx_err *err)
{
    control->run = run;
    return cx_api_start(run->config_path, &control->config, &control->api, err) &&
           check_rights(control, err) && catalog_load(control->api, &control->catalog, err);
}

static bool need_majority(cx_runs_reach reach, cx_err *err)
{
    return reach.is_majority ||
           cx_fail(err, CX_NO_MAJORITY, "only %zu of the nodes have answered", reach.nodes) ||
           cx_hint(err, "try again when more hosts answer; no job runs until then");
}

static bool read_runs(const struct control *control, const char *query, json_t **runs, cx_err *err)
{
    cx_runs_reach reach;

    return cx_runs_list(control->api, query, CX_RUNS_CALL_MS, runs, &reach, err) &&
           need_majority(reach, err);
}

/* Makes a request that is newer than `last`, also if that came from a clock that is ahead. */
static bool begin_request(const struct control *control, const char *kind, const char *name,
                          json_t **last, json_t **request, cx_err *err)
{
    CX_AUTO(cx_free) char *query = cx_request_query(kind, name), *caller = cx_runs_caller();
    CX_AUTO(cx_json_free) json_t *runs = NULL;
    int64_t now_ms = cx_wall_ms();

    if (!read_runs(control, query, &runs, err))
        return false;
    *last = json_incref((json_t *)cx_request_find(runs, kind, name));
    if (now_ms <= cx_run_order_ms(*last))
        now_ms = cx_run_order_ms(*last) + 1;
    *request = cx_request_new(kind, name, cx_runs_own_node(control->config), caller, now_ms);
    return true;
}

static bool send_request(const struct control *control, const json_t *request, cx_err *err)
{
    cx_runs_reach reach;

    return control->run->dry_run ||
           (cx_runs_save_for_host(control->api, request, CX_RUNS_CALL_MS, &reach, err) &&
            need_majority(reach, err));
}

static bool set_pause(cx_run *run, bool pauses, const char *reason, cx_err *err)
{
    CX_AUTO(control_close) struct control control = {0};
    CX_AUTO(cx_json_free) json_t *last = NULL, *request = NULL, *document = NULL;
    const json_t *job = NULL;

    if (!control_open(run, &control, err) ||
        !catalog_find(control.catalog, run->args[0], &job, err))
        return false;

    const char *name = cx_json_text_or_empty(job, "name");

    if (!begin_request(&control, CX_REQUEST_PAUSE, name, &last, &request, err))
        return false;
    json_object_set_new(request, "paused", json_boolean(pauses));
    cx_run_set_summary(request, cx_bytes_of(reason != NULL ? reason : ""));

    bool changes = cx_request_pauses(last) != pauses;

    if (changes && !send_request(&control, request, err))
        return false;
    if (!pauses && json_is_false(json_object_get(job, "enabled")))
        cx_remark(run, "%s still does not run: its service file has `enabled: false`", name);
    document = json_pack("{s:b, s:s, s:b}", "changed", changes, "name", name, "paused", pauses);
    return cx_emit(run, document, err);
}

static bool pause_job(cx_run *run, const void *parsed, cx_err *err)
{
    return set_pause(run, true, ((const struct pause_options *)parsed)->reason, err);
}

static bool resume_job(cx_run *run, const void *parsed, cx_err *err)
{
    (void)parsed;
    return set_pause(run, false, NULL, err);
}

/* *found stays NULL for a job that does not run. A run may outlast the description of its job. */
static bool find_run(const struct control *control, const char **name, json_t **found, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *runs = NULL;
    const json_t *job = NULL;
    json_t *each;
    cx_err unknown;
    size_t at;

    if (catalog_find(control->catalog, *name, &job, &unknown))
        *name = cx_json_text_or_empty(job, "name");
    if (!read_runs(control, "watched=true", &runs, err))
        return false;
    json_array_foreach (runs, at, each)
        if (*found == NULL && cx_json_has_text(each, "name", *name) &&
            cx_run_has_status(each, "running"))
            *found = json_incref(each);
    if (*found == NULL && job == NULL &&
        !cx_runs_get(control->api, *name, CX_RUNS_CALL_MS, found, err)) {
        *err = unknown;
        return false;
    }
    if (*found == NULL)
        return true;
    *name = cx_json_text_or_empty(*found, "name");
    return (cx_run_has_kind(*found, "job") && cx_run_is_watched(*found)) ||
           cx_fail(err, CX_USAGE, "%s is no run of a job in a service file",
                   cx_json_text_or_empty(*found, "id")) ||
           cx_hint(err, "send SIGTERM to its process, which caxton lock list names");
}

static bool stop_run(const struct control *control, const json_t *running, json_t **ended,
                     cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *last = NULL, *request = NULL;
    const char *id = cx_json_text_or_empty(running, "id"),
               *name = cx_json_text_or_empty(running, "name");

    if (!begin_request(control, CX_REQUEST_STOP, name, &last, &request, err))
        return false;
    json_object_set_new(request, "stops", json_string(id));
    if (!send_request(control, request, err))
        return false;
    do {
        cx_json_free(ended);
        if (cx_timeout_or(control->run, STOP_MS) <= 1)
            return cx_fail(err, CX_TIMEOUT, "%s still runs on %s", name,
                           cx_json_text_or_empty(running, "node_id")) ||
                   cx_hint(err, "on that host: sudo systemctl stop 'cx-job-%s-[0-9]*'", name);
        if (!cx_api_pause(LOOK_MS, err) ||
            !cx_runs_get(control->api, id, CX_RUNS_CALL_MS, ended, err))
            return false;
    } while (cx_run_has_status(*ended, "running"));
    return true;
}

static bool stop_job(cx_run *run, const void *parsed, cx_err *err)
{
    CX_AUTO(control_close) struct control control = {0};
    CX_AUTO(cx_json_free) json_t *found = NULL, *ended = NULL, *document = NULL;
    const char *name = run->args[0];

    (void)parsed;
    if (!control_open(run, &control, err) || !find_run(&control, &name, &found, err))
        return false;

    bool changes = cx_run_has_status(found, "running");

    if (changes && !run->dry_run && !stop_run(&control, found, &ended, err))
        return false;
    document = json_pack("{s:b, s:s, s:O?, s:O?}", "changed", changes, "name", name, "run_id",
                         json_object_get(found, "id"), "status",
                         json_object_get(ended != NULL ? ended : found, "status"));
    return cx_emit(run, document, err);
}

const cx_command runs_pause = {
    .name = "pause",
    .arguments = "SERVICE.JOB|-",
    .arguments_min = 1,
    .arguments_max = 1,
    .ids = {.kind = "job"},
    .summary = "keep all hosts from starting a job, until it is resumed",
    .description = "A run that is under way goes on, and a start by hand still works. The job's "
                   "check warns while it is paused.",
    .options = pause_options,
    .options_size = sizeof(struct pause_options),
    .changes = true,
    .run = pause_job,
};

const cx_command runs_resume = {
    .name = "resume",
    .arguments = "SERVICE.JOB|-",
    .arguments_min = 1,
    .arguments_max = 1,
    .ids = {.kind = "job"},
    .summary = "let a paused job run again, from its next planned time",
    .changes = true,
    .run = resume_job,
};

const cx_command runs_stop = {
    .name = "stop",
    .arguments = "SERVICE.JOB|-",
    .arguments_min = 1,
    .arguments_max = 1,
    .ids = {.kind = "job"},
    .summary = "end the run of a job, on whichever host it is",
    .description = "It also takes the id of the run. All its processes get SIGTERM, and 10 s later "
                   "SIGKILL. The command waits for their end. The run is not retried, and the next "
                   "planned time starts as usual.",
    .changes = true,
    .run = stop_job,
};
