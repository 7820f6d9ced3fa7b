/* Stopping and starting the node around a restore. */
#include <string.h>
#include <unistd.h>

#include "api/client.h"
#include "base/io.h"
#include "base/proc.h"
#include "base/time.h"
#include "config/workstation.h"
#include "services.h"

enum {
    STOP_TIMEOUT_MS = 120000, /* it drains first */
    START_TIMEOUT_MS = 60000,
    POLL_MS = 100,
    OUTPUT_MAX = 16 * 1024,
};

static const char unit[] = "cx-node.service";

/* is_start: it runs although this process was interrupted, so that the node does not stay stopped. */
static bool run_command(const char *const *argv, const char *what, bool is_start,
                        int64_t timeout_ms, cx_err *err)
{
    CX_AUTO(cx_proc_result_free) cx_proc_result result = {0};
    cx_proc_spec spec = {
        .argv = argv, .timeout_ms = timeout_ms, .output_max = OUTPUT_MAX, .is_repair = is_start};

    if (!cx_proc_run(&spec, &result, err))
        return cx_wrap(err, "%s", what);
    if (result.timed_out)
        return cx_fail(err, CX_TIMEOUT, "%s: no end after %lld s", what,
                       (long long)timeout_ms / 1000);
    if (result.status != 0)
        return cx_fail(err, CX_UNAVAILABLE, "%s: exit status %d: %.200s", what, result.status,
                       result.errors.size > 0 ? (const char *)result.errors.data : "");
    return true;
}

static bool run_shell(const char *command, const char *what, bool is_start, int64_t timeout_ms,
                      cx_err *err)
{
    const char *const argv[] = {"/bin/sh", "-c", command, NULL};

    return run_command(argv, what, is_start, timeout_ms, err);
}

static bool run_systemctl(const char *verb, int64_t timeout_ms, cx_err *err)
{
    const char *const argv[] = {"systemctl", verb, unit, NULL};
    CX_AUTO(cx_free) char *what = cx_format("systemctl %s %s", verb, unit);

    return run_command(argv, what, strcmp(verb, "start") == 0, timeout_ms, err);
}

static bool unit_is_active(void)
{
    const char *const argv[] = {"systemctl", "is-active", "--quiet", unit, NULL};
    cx_err ignored;

    return cx_exists("/run/systemd/system") && run_command(argv, "", false, 10000, &ignored);
}

/* The node has stopped when it has released its lock, not when systemctl returns. */
static bool wait_until_stopped(const cx_config *config, int64_t timeout_ms, cx_err *err)
{
    int64_t deadline_ms = cx_now_ms() + timeout_ms;

    for (;;) {
        bool runs = false;

        if (!restore_node_runs(config, &runs, err))
            return false;
        if (!runs)
            return true;
        if (cx_now_ms() >= deadline_ms)
            return cx_fail(err, CX_TIMEOUT, "the node still runs, %lld s after it was stopped",
                           (long long)timeout_ms / 1000);
        if (!cx_api_pause(POLL_MS, err))
            return false;
    }
}

bool restore_stop(const cx_run *run, const cx_config *config, const restore_services *services,
                  bool *stopped, cx_err *err)
{
    int64_t timeout_ms = restore_step_ms(run, STOP_TIMEOUT_MS);
    bool runs = false;

    *stopped = false;
    if (!restore_node_runs(config, &runs, err))
        return false;
    if (services->stop_command != NULL && !services->no_services) {
        *stopped = true;
        return run_shell(services->stop_command, "--stop-command", false, timeout_ms, err) &&
               wait_until_stopped(config, timeout_ms, err);
    }
    if (!runs)
        return true;
    if (services->no_services || !unit_is_active()) {
        cx_fail(err, CX_BUSY, "the node runs on %s", config->data_dir);
        return cx_hint(err, "stop it, or give --stop-command and --start-command");
    }
    *stopped = true;
    return run_systemctl("stop", timeout_ms, err) && wait_until_stopped(config, timeout_ms, err);
}

static bool node_answers(cx_api *api, const cx_api_node *node, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *answer = NULL;

    return cx_api_call(api, node, "GET", "/api/v1/node", NULL, 2000, &answer, err);
}

static bool wait_until_it_answers(const cx_config *config, int64_t timeout_ms, cx_err *err)
{
    CX_AUTO(cx_api_close) cx_api *api = NULL;
    CX_AUTO(cx_api_nodes_free) cx_api_nodes nodes = {0};
    int64_t deadline_ms = cx_now_ms() + timeout_ms;

    if (!cx_api_open_person(config, &api, err))
        return false;
    cx_api_nodes_add(&nodes, config->node_id, config->api_advertise_addr, "");
    while (!node_answers(api, &nodes.items[0], err)) {
        if (cx_now_ms() >= deadline_ms)
            return cx_wrap(err, "the node was started, but does not answer");
        if (!cx_api_pause(POLL_MS, err))
            return false;
    }
    return true;
}

/* A daemon's sandbox lets it write only to the directory that was there when it started. That holds whoever stops and starts
 * the node. The units serve only the host's own configuration. */
static void restart_writers(const cx_run *run, int64_t timeout_ms)
{
    const char *const argv[] = {"systemctl", "try-restart", "cx-gossip.service",
                                "cx-health-watch.service", NULL};
    cx_err err;

    if (!cx_config_uses_systemd(run->config_path))
        return;
    if (!run_command(argv, "systemctl try-restart cx-gossip cx-health-watch", true, timeout_ms,
                     &err))
        cx_remark(run, "two daemons can't save their state until they restart: %s", err.message);
}

bool restore_start(const cx_run *run, const cx_config *config, const restore_services *services,
                   bool stopped, bool *started, cx_err *err)
{
    int64_t timeout_ms = restore_step_ms(run, START_TIMEOUT_MS);
    bool must_start =
        services->start_command != NULL || (stopped && services->stop_command == NULL);

    *started = false;
    if (services->no_services)
        return true;
    if (services->start_command != NULL)
        *started = run_shell(services->start_command, "--start-command", true, timeout_ms, err);
    else if (must_start)
        *started = run_systemctl("start", timeout_ms, err);
    restart_writers(run, timeout_ms);
    return !must_start || (*started && wait_until_it_answers(config, timeout_ms, err));
}
