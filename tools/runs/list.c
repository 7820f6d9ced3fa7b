/* list, show: read the cluster's runs. */
#include "base/text.h"
#include "commands.h"
#include "runs/client.h"
#include "view.h"

enum { TERMINAL_LIMIT = 20, JSON_LIMIT = 200, LIMIT_MAX = 9999 };

struct list_options {
    const char *kind;
    int64_t limit;
};

static const cx_option options[] = {
    {"kind", CX_TEXT(struct list_options, kind), "KIND", NULL,
     "only runs of this kind: job, backup, drill, patch, rolling-upgrade, rolling-restart or "
     "rolling-run"},
    {"limit", CX_INT(struct list_options, limit), "N", NULL,
     "the newest N runs, up to 9999; default: 200, on a terminal 20"},
    {0},
};

static char *query_of(const cx_run *run, const char *kind, int64_t limit)
{
    cx_buffer query = {0};

    cx_buffer_addf(&query, "limit=%lld", (long long)limit);
    if (run->arg_count > 0) {
        cx_buffer_add_text(&query, "&name=");
        cx_percent_add(&query, run->args[0], false);
    }
    if (kind != NULL) {
        cx_buffer_add_text(&query, "&kind=");
        cx_percent_add(&query, kind, false);
    }
    return cx_buffer_take_text(&query);
}

static void drop_removed(json_t *runs)
{
    for (size_t at = json_array_size(runs); at > 0; at--)
        if (cx_run_is_removed(json_array_get(runs, at - 1)))
            json_array_remove(runs, at - 1);
}

static bool list_runs(cx_run *run, const void *parsed, cx_err *err)
{
    const struct list_options *option = parsed;
    int64_t limit = option->limit > 0 ? option->limit : run->table ? TERMINAL_LIMIT : JSON_LIMIT;
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_api_close) cx_api *api = NULL;
    CX_AUTO(cx_json_free) json_t *runs = NULL;
    CX_AUTO(cx_json_free) json_t *document = NULL;
    CX_AUTO(cx_free) char *query = NULL;
    cx_runs_reach reach;
    bool has_more;

    if (limit > LIMIT_MAX)
        return cx_fail(err, CX_USAGE, "--limit: 1 to %d", LIMIT_MAX);
    query = query_of(run, option->kind, limit + 1);
    if (!cx_api_start(run->config_path, &config, &api, err) ||
        !cx_runs_list(api, query, cx_timeout_for(run, CX_RUNS_CALL_MS), &runs, &reach, err))
        return false;
    has_more = json_array_size(runs) > (size_t)limit;
    drop_removed(runs);
    while (json_array_size(runs) > (size_t)limit)
        json_array_remove(runs, json_array_size(runs) - 1);
    document =
        json_pack("{s:O, s:b, s:b}", "runs", runs, "more", has_more, "complete", reach.is_majority);
    if (!view_emit_list(run, document, err))
        return false;
    if (run->table && has_more)
        cx_remark(run, "there are older runs: give %s--limit",
                  run->arg_count > 0 ? "a higher " : "a NAME, or ");
    if (run->table && !reach.is_majority)
        cx_remark(run, "no majority of the nodes has answered with its runs: some may be missing");
    return true;
}

static bool show_run(cx_run *run, const void *parsed, cx_err *err)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_api_close) cx_api *api = NULL;
    CX_AUTO(cx_json_free) json_t *record = NULL;

    (void)parsed;
    return cx_api_start(run->config_path, &config, &api, err) &&
           cx_runs_get(api, run->args[0], cx_timeout_for(run, CX_RUNS_CALL_MS), &record, err) &&
           view_emit_run(run, record, err);
}

const cx_command runs_list = {
    .name = "list",
    .arguments = "[NAME|-]",
    .arguments_max = 1,
    .ids = {.kind = "job or service"},
    .summary = "list the runs of all hosts, the newest first",
    .description =
        "NAME is that of a job, a service or a lock, or a kind. The status is running, ok, failed, "
        "timeout, stopped, skipped, rolled_back, "
        "missed (no host has started it in time), or lost (it has started, "
        "but its host or its process has gone before the end).",
    .options = options,
    .options_size = sizeof(struct list_options),
    .run = list_runs,
};

const cx_command runs_show = {
    .name = "show",
    .arguments = "RUN_ID|-",
    .arguments_min = 1,
    .arguments_max = 1,
    .ids = {.kind = "run", .mode = CX_IDS_EACH},
    .summary = "show one run, with the end of its output",
    .description = "The JSON of a rolling change also has its parameters and its journal.",
    .run = show_run,
};
