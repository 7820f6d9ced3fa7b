/* jobs: list the cluster's jobs with their next times. */
#include "catalog.h"
#include "commands.h"
#include "plan.h"
#include "runs/client.h"
#include "runs/request.h"

static void add_state(json_t *job, const json_t *runs)
{
    const char *name = cx_json_text_or_empty(job, "name");
    const json_t *pause = cx_request_find(runs, CX_REQUEST_PAUSE, name);
    const json_t *last = plan_last_run(runs, name);
    bool is_paused = cx_request_pauses(pause);

    json_object_set_new(job, "paused", json_boolean(is_paused));
    if (is_paused)
        json_object_set_new(job, "pause",
                            json_pack("{s:s, s:O, s:O?}", "by", cx_request_caller(pause), "since",
                                      json_object_get(pause, "started_at"), "reason",
                                      json_object_get(pause, "summary")));
    if (is_paused || json_is_false(json_object_get(job, "enabled")))
        json_object_set_new(job, "next_at", json_null());
    json_object_set_new(job, "last_run",
                        last == NULL
                            ? json_null()
                            : json_pack("{s:O, s:O, s:O?, s:O}", "id", json_object_get(last, "id"),
                                        "status", json_object_get(last, "status"), "node_id",
                                        json_object_get(last, "node_id"), "started_at",
                                        json_object_get(last, "started_at")));
}

static json_t *row_of(const json_t *job)
{
    const char *next = json_is_false(json_object_get(job, "enabled")) ? "disabled"
                       : json_is_true(json_object_get(job, "paused"))
                           ? "paused"
                           : cx_json_text_or_empty(job, "next_at");

    return json_pack("{s:O, s:O, s:s, s:O?}", "job", json_object_get(job, "name"), "schedule",
                     json_object_get(job, "schedule"), "next", next, "last",
                     json_object_get(json_object_get(job, "last_run"), "status"));
}

static bool choose_jobs(const cx_run *run, json_t *catalog, cx_list *names, cx_err *err)
{
    const json_t *none;
    const char *name;
    json_t *job;

    json_object_foreach (catalog, name, job)
        if (run->arg_count == 0 || catalog_is_named(job, run->args[0]) ||
            cx_json_has_text(job, "service", run->args[0]))
            cx_list_add(names, name);
    cx_list_sort(names);
    return run->arg_count == 0 || names->count > 0 ||
           catalog_find(catalog, run->args[0], &none, err);
}

static bool list_jobs(cx_run *run, const void *parsed, cx_err *err)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_api_close) cx_api *api = NULL;
    CX_AUTO(cx_json_free) json_t *catalog = NULL, *runs = NULL;
    CX_AUTO(cx_json_free) json_t *document = json_pack("{s:[]}", "jobs");
    CX_AUTO(cx_list_free) cx_list names = {0};
    cx_runs_reach reach;

    (void)parsed;
    if (!cx_api_start(run->config_path, &config, &api, err) || !catalog_load(api, &catalog, err) ||
        !choose_jobs(run, catalog, &names, err) ||
        !cx_runs_list(api, "watched=true", cx_timeout_for(run, CX_RUNS_CALL_MS), &runs, &reach,
                      err))
        return false;
    for (size_t i = 0; i < names.count; i++) {
        json_t *job = json_object_get(catalog, names.items[i]);

        add_state(job, runs);
        json_array_append_new(json_object_get(document, "jobs"),
                              run->table ? row_of(job) : json_incref(job));
    }
    if (!run->table)
        json_object_set_new(document, "complete", json_boolean(reach.is_majority));
    else if (!reach.is_majority)
        cx_remark(run,
                  "no majority of the nodes has answered: no job starts, and some may be missing");
    if (run->table && names.count == 0)
        return cx_emit_text(run, "no jobs\n", err);
    return cx_emit(run, document, err);
}

const cx_command runs_jobs = {
    .name = "jobs",
    .arguments = "[NAME|-]",
    .arguments_max = 1,
    .ids = {.kind = "job or service"},
    .summary = "list the jobs of all living hosts, with their next times",
    .description =
        "NAME is that of a job or a service. A job that is paused or disabled has no next time.",
    .run = list_jobs,
};
