/* Stopping and starting the node around a restore. */
#include "api/client.h"
#include "base/io.h"
#include "base/time.h"
#include "config/workstation.h"
#include "services.h"

enum {
    STOP_TIMEOUT_MS = 120000, /* it drains first */
    START_TIMEOUT_MS = 60000,
    POLL_MS = 100,
};

static const char unit[] = "cx-node.service";

/* A start runs although this process was interrupted, so that the node does not stay stopped. `command` may be NULL. */
static bool switch_node(const cx_run *run, const char *command, bool starts, int64_t timeout_ms,
                        cx_err *err)
{
    const char *const argv[] = {"systemctl", starts ? "start" : "stop", unit, NULL};

    return restore_call_words(run, command, argv, starts, timeout_ms, err) ||
           cx_wrap(err, command != NULL ? "--%s-command" : "systemctl %s cx-node.service", argv[1]);
}

static bool unit_is_active(const cx_run *run)
{
    const char *const argv[] = {"systemctl", "is-active", "--quiet", unit, NULL};
    cx_err ignored;

    return cx_exists("/run/systemd/system") &&
           restore_call_words(run, NULL, argv, false, 10000, &ignored);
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
    if (services->stop_command == NULL || services->no_services) {
        if (!runs)
            return true;
        if (services->no_services || !unit_is_active(run))
            return cx_fail(err, CX_BUSY, "the node runs on %s", config->data_dir) ||
                   cx_hint(err, "stop it, or give --stop-command and --start-command");
    }
    *stopped = true;
    return switch_node(run, services->stop_command, false, timeout_ms, err) &&
           wait_until_stopped(config, timeout_ms, err);
}

static bool wait_until_it_answers(const cx_config *config, int64_t timeout_ms, cx_err *err)
{
    CX_AUTO(cx_api_close) cx_api *api = NULL;
    CX_AUTO(cx_api_nodes_free) cx_api_nodes nodes = {0};
    CX_AUTO(cx_json_free) json_t *answer = NULL;
    int64_t deadline_ms = cx_now_ms() + timeout_ms;

    if (!cx_api_open_person(config, &api, err))
        return false;
    cx_api_nodes_add(&nodes, config->node_id, config->api_advertise_addr, "");
    while (!cx_api_call(api, &nodes.items[0], "GET", "/api/v1/node", NULL, 2000, &answer, err)) {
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

    if (cx_config_uses_systemd(run->config_path) &&
        !restore_call_words(run, NULL, argv, true, timeout_ms, &err))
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
    *started = must_start && switch_node(run, services->start_command, true, timeout_ms, err);
    restart_writers(run, timeout_ms);
    return !must_start || (*started && wait_until_it_answers(config, timeout_ms, err));
}
