/* run-checks: runs the checks of this host's services, each on its own interval, and writes what came of them to a file that
 * the node publishes. It does not listen to the network, and runs only the commands of the descriptions. */
#include <stdlib.h>
#include <string.h>

#include "base/io.h"
#include "base/proc.h"
#include "loop/daemon.h"
#include "loop/timer.h"
#include "outcome.h"
#include "runner_private.h"
#include "services.h"

enum {
    RESULTS_MAX = 16 * 1024 * 1024,
    TRIAL_MS = 3600 * 1000, /* every check has its own time-out, too */
};

struct runner_options {
    bool once;
    bool here;
};

static const cx_option options[] = {
    {"once", CX_FLAG(struct runner_options, once), NULL, NULL,
     "run each check now, print the results, and end; with SERVICE: only those of this service"},
    {"here", CX_FLAG(struct runner_options, here), NULL, NULL,
     "with --once: don't ask the daemon; the checks run without its sandbox"},
    {0},
};

static void runner_close(struct runner *runner)
{
    size_t cursor = 0;
    void *value = NULL;

    service_trials_close(&runner->trials);
    host_watch_close(&runner->host);
    health_timers_close(&runner->timers);
    service_probers_close(&runner->probers);
    cx_pool_close(&runner->pool);
    while (runner->checks != NULL && cx_map_next(runner->checks, &cursor, NULL, &value))
        runner_free_check(value);
    cx_map_close(&runner->checks);
    if (runner->timer != NULL)
        event_free(runner->timer);
    if (runner->loop != NULL)
        event_base_free(runner->loop);
    cx_json_free(&runner->services);
    service_expected_close(&runner->expected);
    cx_json_free(&runner->published);
    cx_json_free(&runner->hosts);
    cx_json_free(&runner->texts);
    cx_json_free(&runner->copies);
    cx_json_free(&runner->site_programs);
    cx_free(&runner->settings_id);
    cx_free(&runner->program);
    cx_free(&runner->results_path);
    cx_config_free(&runner->config);
}

static bool runner_open(const cx_run *run, bool is_once, struct runner *runner, cx_err *err)
{
    CX_AUTO(cx_free) char *folder = NULL;

    if (run->arg_count > 0 && !is_once)
        return cx_fail(err, CX_USAGE, "the name of a service goes with --once");

    runner->log =
        (cx_log){.program = run->program, .level = is_once ? CX_ERROR : CX_INFO, .fd = cx_log_fd()};
    runner->is_once = is_once;
    runner->only = run->arg_count > 0 ? run->args[0] : NULL;
    if (!cx_config_load(run->config_path, run->config_is_default, &runner->config, err))
        return false;
    runner->results_path = cx_config_results(runner->config);
    folder = cx_strndup(runner->results_path,
                        (size_t)(strrchr(runner->results_path, '/') - runner->results_path));
    if (!is_once && !cx_make_folders(folder, 0755, NULL, err))
        return false;
    runner->program = realpath("/proc/self/exe", NULL);
    if (runner->program == NULL)
        return cx_fail_errno(err, "/proc/self/exe");
    service_expected_open(runner->config, &runner->expected);
    runner->checks = cx_map_open();
    runner->texts = json_object();
    runner->probers =
        service_probers_open(runner->program, runner->config->node_id, runner_end_probe, runner);
    runner->loop = event_base_new();
    if (runner->loop == NULL)
        return cx_fail(err, CX_INTERNAL, "no event loop");
    runner->timer = evtimer_new(runner->loop, runner_on_turn, runner);
    cx_timer_set(runner->timer, 0);
    return cx_pool_open(runner->loop, WORKERS, WORKERS, &runner->pool, err) &&
           (is_once ||
            health_timers_open(runner->loop, runner->config, &runner->log, &runner->timers, err));
}

static void read_published(struct runner *runner)
{
    cx_err ignored;

    cx_json_free(&runner->published);
    if (!cx_json_read_file(runner->results_path, RESULTS_MAX, &runner->published, &ignored))
        runner->published = NULL;
}

static bool run_here(struct runner *runner, json_t **document, cx_err *err)
{
    read_published(runner); /* the checks of units need its crash loops */
    event_base_dispatch(runner->loop);
    if (runner->read_error.code != CX_OK) {
        *err = runner->read_error;
        return false;
    }
    read_published(runner);
    *document = runner_describe(runner);
    return true;
}

/* A table can't show the lists within the document, so people get a row for each check. */
static json_t *rows_for_people(const json_t *document)
{
    json_t *rows = json_array();
    const json_t *service, *check;
    size_t i, j;

    json_array_foreach (json_object_get(document, "services"), i, service) {
        const char *name = cx_json_text_or_empty(service, "service");
        json_t *error = json_object_get(service, "error");

        if (error != NULL)
            json_array_append_new(rows, json_pack("{s:s, s:s, s:O}", "check", name, "status",
                                                  "error", "message", error));
        json_array_foreach (json_object_get(service, "checks"), j, check)
            json_array_append_new(
                rows, json_pack("{s:o, s:s, s:s}", "check",
                                json_sprintf("%s.%s", name, cx_json_text_or_empty(check, "name")),
                                "status", cx_json_text_or_empty(check, "status"), "message",
                                cx_json_text_or_empty(check, "message")));
    }
    return json_pack("{s:o}", "checks", rows);
}

static bool run_once(cx_run *run, struct runner *runner, bool is_here, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *document = NULL;
    CX_AUTO(cx_json_free) json_t *rows = NULL;
    bool is_by_daemon;

    if (!is_here && !service_trial_ask(runner->config, runner->only, cx_timeout_or(run, TRIAL_MS),
                                       &document, err))
        return false;
    is_by_daemon = document != NULL;
    if (!is_by_daemon && !run_here(runner, &document, err))
        return false;
    if (!is_by_daemon && !is_here)
        cx_remark(run, "cx-service-checks does not run: these checks ran without its sandbox, and "
                       "nothing repeats them");
    json_object_set_new(document, "by_daemon", json_boolean(is_by_daemon));
    run->answer_no = !service_all_ok(document);
    if (run->table)
        rows = rows_for_people(document);
    return cx_emit(run, rows != NULL ? rows : document, err);
}

static bool run_checks(cx_run *run, const void *parsed, cx_err *err)
{
    const struct runner_options *option = parsed;
    CX_AUTO(runner_close) struct runner runner = {0};
    cx_err problem;

    if (option->here && !option->once)
        return cx_fail(err, CX_USAGE, "--here goes with --once");
    if (!runner_open(run, option->once, &runner, err))
        return false;
    if (option->once)
        return run_once(run, &runner, option->here, err);
    if (!host_watch_open(runner.loop, runner.config, &runner.host, err))
        return false;
    /* The checks matter more than the way to try them. */
    if (!service_trials_open(runner.loop, runner.config, runner.program, &runner.trials, &problem))
        cx_log_error(&runner.log, CX_ERROR, "socket_not_opened", &problem);
    cx_proc_notify("READY=1");
    cx_daemon_dispatch(runner.loop);
    return true;
}

const cx_command health_run_checks = {
    .name = "run-checks",
    .arguments = "[SERVICE|-]",
    .arguments_max = 1,
    .ids = {.kind = "service", .needs_input = true},
    .summary = "run the checks of this host's services, each on its own interval",
    .description =
        "The daemon of cx-service-checks.service. Each check runs as the user of its service "
        "file. The results are shown by `caxton health services` on every node. --once "
        "tries new service files: the daemon starts the checks, so they have its sandbox. The "
        "daemon also watches the host's file systems, units and memory, if its configuration is "
        "/etc/caxton/config.yaml or its stdin is the host's root directory.",
    .options = options,
    .options_size = sizeof(struct runner_options),
    .is_daemon = true,
    .run = run_checks,
};
