/* page: tells people that this host is down, where no watcher runs that could. */
#include "commands.h"
#include "config/config.h"
#include "health/alerts/alert.h"
#include "health/notify/action.h"
#include "try_action.h"

static const char alert_name[] = "node_down";

struct page_options {
    const char *headline, *message, *runbook;
    bool resolved;
};

static const cx_option options[] = {
    {"headline", CX_TEXT(struct page_options, headline), "TEXT", "", "what is broken"},
    {"message", CX_TEXT(struct page_options, message), "TEXT", "", "why"},
    {"runbook", CX_TEXT(struct page_options, runbook), "CMD", "", "the command that helps"},
    {"resolved", CX_FLAG(struct page_options, resolved), NULL, NULL, "send the all-clear instead"},
    {0},
};

/* Lists the actions of the alert, or page_oncall for a policy without it. New reference. */
static json_t *list_actions(const json_t *alerts)
{
    const json_t *rule = cx_json_find(json_object_get(alerts, "critical"), "name", alert_name);

    return json_incref(json_object_get(rule, "actions")) ?: json_pack("[s]", "page_oncall");
}

static bool send_page(cx_run *run, const void *parsed, cx_err *err)
{
    const struct page_options *option = parsed;
    const cx_log log = {.program = run->program, .level = CX_INFO, .fd = 2};
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_json_free) json_t *policy = NULL, *notices = NULL, *names = NULL, *result = NULL;
    json_t *sent, *name;
    size_t at;

    if (!cx_config_load(run->config_path, false, &config, err) ||
        !cx_policy_load("alerts", NULL, config, &policy, err))
        return false;
    notices = json_pack(
        "[o]", health_make_notice(config, alert_name, option->resolved ? "resolved" : "firing"));
    json_object_update_new(json_array_get(notices, 0),
                           json_pack("{s:s, s:o, s:o, s:o}", "severity", "critical", "headline",
                                     cx_json_text(option->headline), "message",
                                     cx_json_text(option->message), "runbook",
                                     cx_json_text(option->runbook)));
    names = list_actions(json_object_get(policy, "alerts"));
    result = json_pack("{s:b, s:o}", "changed", !run->dry_run, "actions", sent = json_array());
    json_array_foreach (names, at, name) {
        const json_t *action = NULL;
        cx_action_outcome outcome = {0};
        cx_err failure;

        if (!health_find_action(policy, json_string_value(name), &action, err))
            return false;
        if (option->resolved && !json_is_true(json_object_get(action, "send_resolved")))
            continue;
        if (run->dry_run ||
            cx_action_send(json_string_value(name), action, notices, &log, &outcome, &failure)) {
            json_array_append(sent, name);
        } else {
            cx_remark(run, "action %s: %s", json_string_value(name), failure.message);
            run->answer_no = true;
        }
    }
    return cx_emit(run, result, err);
}

const cx_command health_page = {
    .name = "page",
    .summary = "say that this host is down, without a watcher; for caxton move",
    .description =
        "Sends the alert node_down about this node to the receivers of that alert, once. "
        "No silence holds it back, and nothing is stored. Exit status 1: a receiver has "
        "not taken it.",
    .options = options,
    .options_size = sizeof(struct page_options),
    .changes = true,
    .run = send_page,
};
