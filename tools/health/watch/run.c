/* watch: watch the cluster in the foreground, and tell people when something is wrong. */
#include "health/commands/commands.h"
#include "watch.h"

static const cx_option options[] = {
    {"policy", CX_LIST(watch_options, policy), "FILE", NULL,
     "health.yaml or alerts.yaml (its top-level key says which) instead of policies/; may be given "
     "for both"},
    {"alerts", CX_TEXT(watch_options, alerts), "FILE", NULL,
     "alerts from this file instead of policies/alerts.yaml"},
    {"listen", CX_TEXT(watch_options, listen), "HOST:PORT", NULL,
     "serve the dashboard, /metrics and /api/v1/state there (plain HTTP)"},
    {"token-file", CX_TEXT(watch_options, token_file), "FILE", NULL,
     "a token (mode 0600, at least 16 bytes) with which a proxy or a script views the dashboard "
     "and silences alerts. People get links from `caxton dashboard`"},
    {"allow-host", CX_LIST(watch_options, allow_host), "NAME", NULL,
     "a name by which browsers may call the dashboard, besides addresses, localhost, this host's "
     "name and that of --listen; may be given more than once"},
    {"peer-listen", CX_TEXT(watch_options, peer_listen), "HOST:PORT", NULL,
     "where other watchers reach this one (mutual TLS); default: port 9181 beside the node API, or "
     "a free one"},
    {"once", CX_FLAG(watch_options, once), NULL, NULL,
     "run every check once, send the alerts, and end"},
    {0},
};

static bool run_watch(cx_run *run, const void *parsed, cx_err *err)
{
    const watch_options *option = parsed;
    CX_AUTO(watch_close) watch_self *watch = NULL;
    CX_AUTO(cx_json_free) json_t *document = NULL;
    bool ended = false;

    if (!watch_open(run, option, &watch, err) || !watch_run(watch, &ended, err))
        return false;
    if (!option->once || ended)
        return true;
    return watch_result(watch, &document, &run->answer_no, err) && cx_emit(run, document, err);
}

const cx_command health_watch = {
    .name = "watch",
    .summary = "watch the cluster in the foreground, and notify people when something is wrong",
    .description =
        "Every group of checks of health.yaml is made on its own interval against all members. An "
        "alert of alerts.yaml is pending while its condition holds for less than its duration, "
        "then firing, then resolved; it is sent when it fires and when it is resolved. Every host "
        "may run a watcher: every alert is sent once, by one of them. State, silences and what is "
        "still to be sent are in data_dir/health.db and survive a crash. When a receiver refuses "
        "an alert or can't be reached, the alert alerts_not_delivered fires, and another action of "
        "the policy sends both alerts; the comment in alerts.yaml says how. If a policy can't be "
        "read, its last good version stays in force, even after a restart, and configuration_bad "
        "fires. Logs NDJSON on stderr. Changed policies and secrets are in force within seconds. "
        "SIGHUP reads them at once, and reopens its log file after a rotation. With --once the "
        "exit status is 1 when an alert fires. --listen serves a dashboard, which needs the link "
        "that `caxton dashboard` prints, or the token of --token-file. On an address that is not "
        "loopback, /metrics needs no token, and nobody can silence alerts without --token-file.",
    .options = options,
    .options_size = sizeof(watch_options),
    .is_daemon = true,
    .run = run_watch,
};
