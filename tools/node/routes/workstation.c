/* What a workstation or another host asks of this host's gossip agent, watcher and reports: /api/v1/alerts,
 * /api/v1/silences, /api/v1/cluster/members and /api/v1/tasks. All of it may block, so a worker does it. */
#include <stdio.h>
#include <string.h>

#include "api/silences.h"
#include "base/time.h"
#include "gossip/control.h"
#include "health/report.h"
#include "health/silence.h"
#include "node/host/task_reports.h"
#include "routes.h"

enum { THREADS = 2, JOBS_MAX = 32, BODY_MAX = 4096, GOSSIP_MS = 8000 };

typedef struct workstation_job workstation_job;
typedef bool job_work(workstation_job *job);

/* The worker only reads what never changes in `call`. */
struct workstation_job {
    node_call *call;
    job_work *work;
    char *path; /* data_dir, log_dir, or the gossip agent's socket */
    json_t *request, *answer;
    cx_err err;
};

static void run_job(void *arg)
{
    workstation_job *job = arg;

    if (!job->work(job))
        cx_json_free(&job->answer);
}

static void end_job(void *arg)
{
    workstation_job *job = arg;
    node_call *call = job->call;

    if (call->id[0] == '\0') /* the audit log names a new silence */
        snprintf(call->id, sizeof call->id, "%s", cx_json_text_or_empty(job->answer, "id"));
    if (job->answer == NULL)
        node_answer_error(call, &job->err);
    else if (call->route->verb == NULL)
        node_answer(call, 200, job->answer);
    else
        node_answer_changed(call, json_is_true(json_object_get(job->answer, "changed")), 200,
                            job->answer);
    cx_json_free(&job->request);
    cx_free(&job->path);
    cx_free(&job);
}

/* Takes the request. The workers start with the first job: most nodes never get one. */
static void start_job(node_call *call, job_work *work, const char *path, json_t *request)
{
    node_self *node = call->node;
    workstation_job *job = cx_alloc(1, sizeof *job);

    *job =
        (workstation_job){.call = call, .work = work, .path = cx_strdup(path), .request = request};
    cx_fail(&job->err, CX_UNAVAILABLE, "%d such requests wait already", JOBS_MAX);
    if ((node->workstation_pool == NULL &&
         !cx_pool_open(node->loop, THREADS, JOBS_MAX, &node->workstation_pool, &job->err)) ||
        !cx_pool_add(node->workstation_pool, run_job, end_job, job))
        end_job(job);
}

static bool is_asked(const node_call *call, const char *name)
{
    const char *value = cx_exchange_query(call->exchange, name);

    return value != NULL && strcmp(value, "true") == 0;
}

/* ---- the gossip agent */

static bool ask_agent(workstation_job *job)
{
    return cx_control_once(job->path, job->request, GOSSIP_MS, &job->answer, &job->err);
}

void node_get_ping(node_call *call)
{
    start_job(call, ask_agent, call->node->gossip_socket,
              json_pack("{s:s, s:o}", "command", "ping", "node", cx_json_text(call->id)));
}

void node_delete_member(node_call *call)
{
    start_job(call, ask_agent, call->node->gossip_socket,
              json_pack("{s:s, s:o, s:b, s:b}", "command", "remove", "node", cx_json_text(call->id),
                        "prune", is_asked(call, "prune"), "dry_run", call->dry_run));
}

/* ---- the maintenance tasks */

static bool read_tasks(workstation_job *job)
{
    json_t *tasks = node_list_task_reports(job->path);

    for (size_t i = 0; i < json_array_size(tasks); i++)
        node_hide_task(job->call, json_array_get(tasks, i));
    job->answer = json_pack("{s:o}", "tasks", tasks);
    return true;
}

void node_get_tasks(node_call *call)
{
    start_job(call, read_tasks, call->node->config->log_dir, NULL);
}

/* ---- the watcher */

static bool read_alerts(workstation_job *job)
{
    return cx_health_report(job->path, json_integer_value(job->request), &job->answer, &job->err);
}

void node_get_alerts(node_call *call)
{
    const char *history = cx_exchange_query(call->exchange, "history");
    int64_t history_ms = 0;
    cx_err err;

    if (history != NULL && !cx_duration_parse(history, &history_ms, &err)) {
        cx_wrap(&err, "history");
        node_answer_error(call, &err);
        return;
    }
    start_job(call, read_alerts, call->node->data_dir, json_integer(history_ms));
}

static void spread_silence(workstation_job *job)
{
    if (!job->call->dry_run)
        json_object_set_new(job->answer, "unconfirmed_by",
                            cx_api_spread_silence_of_node(job->call->node->config, job->answer));
}

static bool add_silence(workstation_job *job)
{
    cx_health_silence_request request = {.owner = job->call->who.name, .reason = ""};
    const json_t *body = job->request;
    cx_err *err = &job->err;
    bool is_planned = false;

    if (!cx_json_need_text(body, "silence", "name", &request.name, err) ||
        !cx_json_get_text(body, "silence", "subject", &request.subject, err) ||
        !cx_json_get_text(body, "silence", "reason", &request.reason, err) ||
        !cx_json_need_int(body, "silence", "for_ms", 1, INT64_MAX, &request.for_ms, err) ||
        !cx_json_get_bool(body, "silence", "until_over", &request.until_over, err) ||
        !cx_json_get_bool(body, "silence", "planned", &is_planned, err))
        return false;
    request.kind = is_planned ? "procedure" : NULL;
    if (!cx_health_silence_add(job->path, &request, job->call->dry_run, &job->answer, err))
        return false;
    spread_silence(job);
    return true;
}

void node_post_silence(node_call *call)
{
    json_t *body = NULL;
    cx_err err;

    if (cx_json_parse(cx_exchange_body(call->exchange), BODY_MAX, "silence", &body, &err))
        start_job(call, add_silence, call->node->data_dir, body);
    else
        node_answer_error(call, &err);
}

static bool end_silence(workstation_job *job)
{
    const node_call *call = job->call;

    if (!cx_health_silence_end(job->path, call->id,
                               json_is_true(job->request) ? NULL : call->who.name, call->dry_run,
                               &job->answer, &job->err))
        return false;
    spread_silence(job);
    return true;
}

void node_delete_silence(node_call *call)
{
    start_job(call, end_silence, call->node->data_dir, json_boolean(is_asked(call, "force")));
}
