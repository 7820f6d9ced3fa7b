#include "failed_messages.h"

#include <string.h>

#include "base/text.h"
#include "judge.h"

enum {
    NAMED_MAX = 5,
    AT_A_TIME = 1000, /* of `cx-queue messages retry --failed` and `cancel --failed` */
};

/* People paste the commands, and the names come from another host. */
static bool is_id(const char *name)
{
    return cx_check_id("name", name, &(cx_err){0});
}

/* ": 2 for mail, 1 for hook (not on this node)" */
static void add_receivers(const json_t *receivers, json_int_t total, cx_buffer *text, json_t *parts)
{
    const json_t *receiver;
    size_t at;

    json_array_foreach (receivers, at, receiver) {
        const char *name = cx_json_text_or_empty(receiver, "receiver");
        json_int_t count = cx_json_int_or_zero(receiver, "failed");

        json_array_append_new(parts, cx_json_text(name));
        if (at >= NAMED_MAX || count < 0 || count > total)
            continue;
        cx_buffer_addf(text, "%s%lld for %s%s", at == 0 ? ": " : ", ", (long long)count,
                       is_id(name) ? name : "a capability",
                       json_is_true(json_object_get(receiver, "here")) ? ""
                                                                       : " (not on this node)");
        total -= count;
    }
    if (at > 0 && total > 0)
        cx_buffer_addf(text, ", %lld for others", (long long)total);
}

/* --agent finds only the lane of that name, and not what was on its way to another node. Caller owns. */
static char *format_selection(const char *node_id, const json_t *receivers)
{
    const json_t *only = json_array_size(receivers) == 1 ? json_array_get(receivers, 0) : NULL;
    const char *name = cx_json_text_or_empty(only, "receiver");
    bool has_agent = is_id(name) && cx_json_int_or_zero(only, "outgoing") == 0;

    return cx_format("--node %s%s%s", is_id(node_id) ? node_id : "NODE",
                     has_agent ? " --agent " : "", has_agent ? name : "");
}

static void add_commands(const char *node_id, const json_t *messages, cx_buffer *text)
{
    CX_AUTO(cx_free)
    char *selection = format_selection(node_id, json_object_get(messages, "failed_for"));

    cx_buffer_addf(text,
                   ". See why: `caxton messages list --state failed %s` Try again: `caxton "
                   "messages retry --failed %s`",
                   selection, selection);
    cx_buffer_addf(text, " Give up: `caxton messages cancel --failed %s`", selection);
    if (cx_json_int_or_zero(messages, "failed") > AT_A_TIME)
        cx_buffer_addf(text, " Each run takes %d.", AT_A_TIME);
}

void cx_health_check_failed_messages(const cx_health_policy *policy, const cx_health_node *node,
                                     json_t *checks)
{
    const cx_condition *healthy = &policy->rules[CX_CHECK_FAILED_MESSAGES].healthy;
    const json_t *messages = json_object_get(node->node, "messages");
    json_int_t count = cx_json_int_or_zero(messages, "failed");
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    CX_AUTO(cx_json_free) json_t *parts = json_array();

    if (!json_is_integer(json_object_get(messages, "failed")))
        return;
    if (count > 0) {
        cx_buffer_addf(&text, "%lld failed message%s", (long long)count, count == 1 ? "" : "s");
        add_receivers(json_object_get(messages, "failed_for"), count, &text, parts);
        add_commands(node->node_id, messages, &text);
    }
    cx_judge_parts(policy, (cx_judged){"node", node->node_id, CX_CHECK_FAILED_MESSAGES},
                   json_integer(count), healthy->threshold,
                   cx_condition_holds(healthy, (double)count, 0) ? CX_HEALTH_OK : CX_HEALTH_WARNING,
                   count > 0 ? (const char *)text.data : "no failed message is kept", parts,
                   checks);
}
