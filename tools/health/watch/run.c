/* watch: watch the cluster in the foreground, and tell people when something is wrong. */
#include "health/checks/commands.h"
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
     "a token (mode 0600, at least 16 bytes) with which everybody who knows it silences from the "
     "dashboard; needed where --listen is not loopback. Else `cx-health dashboard` gives out "
     "links"},
    {"allow-host", CX_LIST(watch_options, allow_host), "NAME", NULL,
     "a name by which browsers may call the dashboard, besides addresses, localhost, this host's "
     "name and that of --listen; may be given more than once"},
    {"peer-listen", CX_TEXT(watch_options, peer_listen), "HOST:PORT", NULL,
     "where other watchers reach this one (mutual TLS); default: port 9181 beside the node API, or "
     "a free one"},
    {"once", CX_FLAG(watch_options, once), NULL, NULL,
     "every check once, tell what is to be told, and end"},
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
    .summary = "watch the cluster in the foreground, and tell people when something is wrong",
    .description =
        "Every group of checks of health.yaml is made on its own interval against all members. An "
        "alert of alerts.yaml is pending while its condition holds for less than its duration, "
        "then "
        "firing, then resolved; its actions are told of the last two. Every host may run a "
        "watcher: "
        "every alert is sent once, by one of them. State, silences and what is still to be sent "
        "are in "
        "data_dir/health.db and survive any end. When a receiver refuses an alert or can't be "
        "reached, the alert alerts_not_delivered fires, and another action of the policy tells "
        "both; the comment in alerts.yaml says how. Of a policy that can't be read the last good "
        "version stays in force, over a restart too, and configuration_bad fires. Logs NDJSON on "
        "stderr. SIGHUP reads the "
        "policies "
        "again, and opens its log file anew after a rotation. With --once the exit status is 1 "
        "when an alert fires. --listen serves a dashboard, which everybody who reaches it may "
        "read. "
        "To silence alerts there, on this host too, takes the link that `cx-health dashboard` "
        "prints, or the token of --token-file; on an address that is not loopback only the "
        "latter opens it.",
    .options = options,
    .options_size = sizeof(watch_options),
    .is_daemon = true,
    .run = run_watch,
};
