/* Who is told when a receiver refuses its notices or can't be reached.
 *
 * A notice waits for its own action for as long as its alert fires. When none of its actions
 * works, another action of the policy sends it meanwhile: the first one that works, in the order
 * of the policy; if there is none, the notice goes to the log. Whoever was told that an alert
 * fires is also told when it is over.
 *
 * This is remembered in outbox->stand_ins and saved with the notices: {KEY: {"id": the last
 * notice of the alert, "tried": the actions that got this notice ("": the log), "told": the
 * actions that got any notice of the alert}}. */
#include <string.h>

#include "action.h"
#include "action_words.h"
#include "outbox_private.h"

static const json_t *actions_of(const watch_outbox *outbox)
{
    return watch_policies_actions(outbox->policies);
}

static const watch_action *find_action(const watch_outbox *outbox, const char *name)
{
    for (size_t i = 0; i < outbox->action_count; i++)
        if (strcmp(outbox->actions[i]->name, name) == 0)
            return outbox->actions[i];
    return NULL;
}

/* Whether an action reaches a person. The log does not count: maybe nobody reads it. */
static bool reaches_somebody(const watch_outbox *outbox, const char *name)
{
    const watch_action *action = find_action(outbox, name);

    return action != NULL && !watch_action_is_failing(action) &&
           !cx_json_has_text(action->definition, "type", "log");
}

static bool is_refresh(const json_t *notice)
{
    return json_is_true(json_object_get(notice, "refresh"));
}

void watch_queue_notice(watch_outbox *outbox, const char *action, const json_t *notice)
{
    json_t *copy = json_deep_copy(notice);

    cx_notice_set_link(copy, outbox->policies->alerts);
    json_array_append_new(outbox->notices,
                          json_pack("{s:o, s:o}", "action", cx_json_text(action), "notice", copy));
}

static void queue_if_wanted(watch_outbox *outbox, const char *action, const json_t *notice)
{
    const json_t *definition = json_object_get(actions_of(outbox), action);

    if (definition != NULL && cx_notice_is_wanted(notice, definition))
        watch_queue_notice(outbox, action, notice);
}

/* ---- standing in */

/* The entry of this alert in stand_ins. A new notice begins a new list of tried actions. */
static json_t *entry_of(watch_outbox *outbox, const json_t *notice)
{
    const char *key = cx_json_text_or_empty(notice, "key");
    const char *id = cx_json_text_or_empty(notice, "id");
    json_t *entry = json_object_get(outbox->stand_ins, key);

    if (entry == NULL) {
        entry = json_pack("{s:[]}", "told");
        json_object_set_new(outbox->stand_ins, key, entry);
    }
    if (!cx_json_has_text(entry, "id", id)) {
        json_object_set_new(entry, "id", cx_json_text(id));
        json_object_set_new(entry, "tried", json_array());
    }
    return entry;
}

static void put_and_remember(watch_outbox *outbox, json_t *entry, const char *action,
                             const json_t *notice)
{
    json_t *told = json_object_get(entry, "told");

    if (!cx_json_list_has(told, action))
        json_array_append_new(told, cx_json_text(action));
    queue_if_wanted(outbox, action, notice);
}

static const char *find_stand_in(const watch_outbox *outbox, const json_t *notice,
                                 const json_t *tried)
{
    const char *name;
    json_t *definition;

    json_object_foreach ((json_t *)actions_of(outbox), name, definition)
        if (reaches_somebody(outbox, name) && !cx_json_list_has(tried, name) &&
            !cx_json_list_has(json_object_get(notice, "actions"), name))
            return name;
    return "";
}

static void write_to_log(const watch_outbox *outbox, const json_t *notice)
{
    CX_AUTO(cx_json_free) json_t *definition = json_pack("{s:s}", "type", "log");
    CX_AUTO(cx_json_free) json_t *notices = json_pack("[O]", notice);
    cx_action_outcome outcome;
    cx_err ignored;

    if (!cx_action_send("log", definition, notices, outbox->options.log, &outcome, &ignored))
        return; /* that one can't fail */
}

/* Whether none of the actions reaches a person, and at least one is failing. */
static bool all_fail(const watch_outbox *outbox, const json_t *actions)
{
    bool fails = false;
    size_t at;
    json_t *name;

    json_array_foreach ((json_t *)actions, at, name) {
        const watch_action *action = find_action(outbox, json_string_value(name));

        if (reaches_somebody(outbox, json_string_value(name)))
            return false;
        fails |= action != NULL && watch_action_is_failing(action);
    }
    return fails;
}

static void stand_in(watch_outbox *outbox, const json_t *notice)
{
    json_t *entry, *tried;
    const char *chosen;

    if (!all_fail(outbox, json_object_get(notice, "actions")))
        return;
    entry = entry_of(outbox, notice);
    tried = json_object_get(entry, "tried");
    if (json_array_size(tried) > 0 && !all_fail(outbox, tried))
        return;
    chosen = find_stand_in(outbox, notice, tried);
    if (cx_json_list_has(tried, chosen))
        return;
    json_array_append_new(tried, cx_json_text(chosen));
    if (chosen[0] == '\0') {
        write_to_log(outbox, notice);
        return;
    }
    put_and_remember(outbox, entry, chosen, notice);
}

void watch_stand_in(watch_outbox *outbox, const json_t *notices)
{
    size_t at;
    json_t *notice;

    json_array_foreach ((json_t *)notices, at, notice)
        if (cx_json_has_text(notice, "status", "firing") && !is_refresh(notice))
            stand_in(outbox, notice);
}

/* ---- new notices */

/* Actions that told of the alert in place of others also tell that it is over. */
static void end_stand_in(watch_outbox *outbox, const json_t *notice)
{
    const char *key = cx_json_text_or_empty(notice, "key");
    const json_t *told = json_object_get(json_object_get(outbox->stand_ins, key), "told");
    size_t at;
    json_t *name;

    json_array_foreach ((json_t *)told, at, name)
        queue_if_wanted(outbox, json_string_value(name), notice);
    json_object_del(outbox->stand_ins, key);
}

/* The alert that a receiver refuses notices goes to the actions that work. */
static void distribute_delivery(watch_outbox *outbox, const json_t *notice)
{
    size_t at;
    json_t *name;

    json_array_foreach (json_object_get(notice, "actions"), at, name) {
        const watch_action *action = find_action(outbox, json_string_value(name));

        if (action != NULL && !watch_action_is_failing(action))
            put_and_remember(outbox, entry_of(outbox, notice), action->name, notice);
    }
}

static void distribute_refresh(watch_outbox *outbox, const json_t *notice)
{
    const json_t *entry = json_object_get(outbox->stand_ins, cx_json_text_or_empty(notice, "key"));
    const char *name;
    json_t *definition;

    json_object_foreach ((json_t *)actions_of(outbox), name, definition)
        if (cx_action_needs_refresh(definition) &&
            (cx_json_list_has(json_object_get(notice, "actions"), name) ||
             cx_json_list_has(json_object_get(entry, "told"), name)))
            queue_if_wanted(outbox, name, notice);
}

static void distribute_notice(watch_outbox *outbox, const json_t *notice)
{
    const cx_alert_rule *rule =
        cx_alert_rule_find(&outbox->policies->rules, cx_json_text_or_empty(notice, "name"));
    bool resolved = cx_json_has_text(notice, "status", "resolved");
    size_t at;
    json_t *name;

    if (rule == NULL || strcmp(rule->condition.name, cx_check_name(CX_CHECK_DELIVERY)) != 0)
        json_array_foreach (json_object_get(notice, "actions"), at, name)
            queue_if_wanted(outbox, json_string_value(name), notice);
    else if (!resolved)
        distribute_delivery(outbox, notice);
    if (resolved)
        end_stand_in(outbox, notice);
    else
        stand_in(outbox, notice);
}

void watch_distribute(watch_outbox *outbox, const json_t *notices)
{
    size_t at;
    json_t *notice;

    json_array_foreach ((json_t *)notices, at, notice)
        if (is_refresh(notice))
            distribute_refresh(outbox, notice);
        else
            distribute_notice(outbox, notice);
}
