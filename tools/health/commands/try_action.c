/* test-action: send a test alert to one receiver, then resolve it. */
#include "try_action.h"

#include <string.h>

#include "api/local.h"
#include "base/text.h"
#include "base/time.h"
#include "commands.h"
#include "config/config.h"
#include "config/workstation.h"
#include "health/alerts/alert.h"
#include "health/notify/action.h"
#include "health/notify/action_words.h"
#include "health/notify/heartbeat.h"
#include "health/watcher.h"

enum {
    ANSWER_MS = 10 * 1000,
    SEND_MS = 30 * 60 * 1000, /* two mails; the action's own time-outs end it earlier */
};

struct test_options {
    const char *alerts;
};

static const cx_option options[] = {
    {"alerts", CX_TEXT(struct test_options, alerts), "FILE", NULL,
     "actions from this file instead of policies/alerts.yaml"},
    {0},
};

json_t *health_make_notice(const cx_config *config, const char *name, const char *status)
{
    char key[CX_ALERT_KEY_SIZE], ulid[CX_ULID_SIZE];
    int64_t wall_ms = cx_wall_ms();

    cx_alert_key(config->cluster, name, config->node_id, key);
    cx_ulid(wall_ms, ulid);
    return json_pack("{s:s, s:s, s:s, s:s, s:s, s:s, s:s, s:s, s:o, s:o, s:n, s:s, s:s, s:s, s:s, "
                     "s:[], s:b}",
                     "id", ulid, "key", key, "name", name, "severity", "info", "status", status,
                     "subject", config->node_id, "cluster", config->cluster, "watcher",
                     config->node_id, "since", cx_json_time(wall_ms), "at", cx_json_time(wall_ms),
                     "value", "unit", "", "message", "this is a test, sent by caxton alerts test",
                     "description", "", "runbook", "", "actions", "again", 0);
}

static const json_t *heartbeat_of(const json_t *policy)
{
    return json_object_get(json_object_get(policy, "alerts"), "heartbeat");
}

bool health_find_action(const json_t *policy, const char *name, const json_t **definition,
                        cx_err *err)
{
    json_t *actions = json_object_get(json_object_get(policy, "alerts"), "actions");
    CX_AUTO(cx_buffer_free) cx_buffer names = {0};
    const char *known;
    json_t *unused;

    *definition = json_object_get(actions, name);
    if (json_object_get(*definition, "replaced_by") != NULL)
        *definition = json_object_get(actions, cx_json_text_or_empty(*definition, "replaced_by"));
    if (*definition != NULL)
        return true;
    if (strcmp(name, "heartbeat") == 0) {
        *definition = heartbeat_of(policy);
        if (*definition != NULL)
            return true;
        cx_fail(err, CX_NOT_FOUND, "the alerts policy has no heartbeat");
        return cx_hint(err, "`caxton edit alerts` sets one: heartbeat: {url: URL}");
    }
    json_object_foreach (actions, known, unused)
        cx_buffer_addf(&names, "%s%s", names.size > 0 ? ", " : "", known);
    cx_fail(err, CX_NOT_FOUND, "no action is named \"%.64s\"", name);
    return cx_hint(err, "there are: %s", names.size > 0 ? (const char *)names.data : "none");
}

/* Sends the test alert, and its all-clear if the action wants those. */
static bool send_test(const cx_log *log, const cx_config *config, const json_t *policy,
                      const char *name, const json_t *definition, cx_action_outcome *outcome,
                      cx_err *err)
{
    static const char *const statuses[] = {"firing", "resolved"};
    size_t count = json_is_true(json_object_get(definition, "send_resolved")) ? 2 : 1;

    for (size_t i = 0; i < count; i++) {
        CX_AUTO(cx_json_free)
        json_t *notices = json_pack("[o]", health_make_notice(config, "test", statuses[i]));

        cx_notice_set_link(json_array_get(notices, 0), policy);
        if (!cx_action_send(name, definition, notices, log, outcome, err))
            return cx_wrap(err, "action %s", name);
    }
    return true;
}

bool health_try_action(const cx_config *config, const json_t *policy, const char *name,
                       bool is_dry_run, const cx_log *log, json_t **result, cx_err *err)
{
    const json_t *definition = NULL;
    cx_action_outcome outcome = {0};
    int64_t started_ms = cx_now_ms();

    if (!health_find_action(policy, name, &definition, err))
        return false;

    bool is_heartbeat = definition == heartbeat_of(policy);
    const char *type = is_heartbeat ? "heartbeat" : cx_json_text_or_empty(definition, "type");
    bool resolves = json_is_true(json_object_get(definition, "send_resolved"));

    if (!is_dry_run &&
        !(is_heartbeat ? watch_heartbeat_try(definition, &outcome.status, err)
                       : send_test(log, config, policy, name, definition, &outcome, err)))
        return false;
    *result = json_pack(
        "{s:b, s:o, s:s, s:b, s:b, s:s, s:o, s:o, s:o}", "changed", !is_dry_run, "action",
        cx_json_text(name), "type", type, "delivered", !is_dry_run && strcmp(type, "log") != 0,
        "resolved", resolves && !is_dry_run, "source", cx_json_text_or_empty(policy, "source"),
        "receiver_status", outcome.status > 0 ? json_integer(outcome.status) : json_null(),
        "refused", cx_json_text_or_null(outcome.refused), "duration_ms",
        json_integer((json_int_t)(cx_now_ms() - started_ms)));
    if (is_dry_run)
        json_object_set_new(*result, "dry_run", json_true());
    return true;
}

static const char *action_name(const cx_run *run)
{
    return run->arg_count > 0 ? run->args[0] : "page_oncall";
}

/* *result stays NULL when no watcher runs. `policy` NULL: the watcher's own. */
static bool try_in_watcher(const cx_run *run, const cx_config *config, const json_t *policy,
                           json_t **result, cx_err *err)
{
    CX_AUTO(cx_json_free)
    json_t *request = json_pack("{s:s, s:o, s:b, s:O*}", "command", "test_action", "action",
                                cx_json_text(action_name(run)), "dry_run", 1, "policy", policy);

    /* A dry run first: a watcher that hangs is not waited for as long as a slow receiver. */
    if (!cx_watcher_ask(config->run_dir, request, cx_timeout_or(run, ANSWER_MS), result, err))
        return false;
    if (*result == NULL || run->dry_run)
        return true;
    cx_json_free(result);
    json_object_del(request, "dry_run");
    return cx_watcher_ask(config->run_dir, request, cx_timeout_or(run, SEND_MS), result, err) ||
           (cx_local_show_role(run->config_path, request, err) &&
            cx_watcher_ask(config->run_dir, request, cx_timeout_or(run, SEND_MS), result, err));
}

static const char *find_warning(const json_t *result, bool is_by_watcher)
{
    if (cx_json_has_text(result, "type", "log"))
        return "this action only writes to the log: nobody is notified";
    return is_by_watcher ? NULL
                         : "no watcher answers on this host: this test does not show that real "
                           "alerts arrive";
}

static bool test_action(cx_run *run, const void *parsed, cx_err *err)
{
    const struct test_options *option = parsed;
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_json_free) json_t *policy = NULL;
    CX_AUTO(cx_json_free) json_t *result = NULL;
    cx_log log = {.program = run->program, .level = CX_INFO, .fd = 2};
    bool is_by_watcher;

    if ((option->alerts == NULL && !cx_need_host(run->config_path, err)) ||
        !cx_config_load(run->config_path, run->config_is_default, &config, err) ||
        !cx_policy_load("alerts", option->alerts, config, &policy, err) ||
        !try_in_watcher(run, config, option->alerts != NULL ? policy : NULL, &result, err))
        return false;
    is_by_watcher = result != NULL;
    if (!is_by_watcher &&
        !health_try_action(config, policy, action_name(run), run->dry_run, &log, &result, err))
        return false;
    json_object_set_new(result, "by_watcher", json_boolean(is_by_watcher));
    json_object_set_new(result, "warning", cx_json_text(find_warning(result, is_by_watcher)));
    run->answer_no = json_is_string(json_object_get(result, "refused"));
    return cx_emit(run, result, err);
}

const cx_command health_test_action = {
    .name = "test-action",
    .arguments = "[NAME]",
    .arguments_max = 1,
    .summary = "send a test alert to one receiver, then resolve it",
    .description =
        "Sends an alert named `test` about this node by the action NAME of alerts.actions, and "
        "then that it is resolved (unless send_resolved is false), once each, with the action's "
        "time-out. The running watcher of this host sends it, with its own user and sandbox, as it "
        "sends real alerts. Without a watcher this command sends it, and `warning` says so. An "
        "action of type log notifies nobody: `delivered` is false. If the mail server refuses a "
        "recipient, `refused` says why, and the exit status is 1. The NAME `heartbeat` calls the "
        "heartbeat once, unless an action has that name. The default is page_oncall.",
    .options = options,
    .options_size = sizeof(struct test_options),
    .changes = true,
    .run = test_action,
};
