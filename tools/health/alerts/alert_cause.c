/* Which alert follows from another one, and is therefore not sent. */
#include <stdlib.h>
#include <string.h>

#include "alert_private.h"
#include "policy/checks.h"

cx_alert_about cx_alert_about_of(const cx_alert_rules *rules, const cx_alert *alert)
{
    const cx_alert_rule *rule = cx_alert_rule_find(rules, alert->name);

    return rule != NULL ? rule->about : CX_ALERT_OF_CHECK;
}

static cx_check_kind check_of(const cx_alert_rules *rules, const cx_alert *alert)
{
    const cx_alert_rule *rule = cx_alert_rule_find(rules, alert->name);

    return rule != NULL ? cx_check_named(rule->condition.name) : CX_CHECKS;
}

/* The cluster's own complaints about a node that is down. */
static bool is_about_members(const cx_alert_rules *rules, const cx_alert *alert)
{
    cx_check_kind kind = check_of(rules, alert);

    return kind == CX_CHECK_MEMBERSHIP || kind == CX_CHECK_CONVERGENCE;
}

/* Whether two built-in pages have one cause. All nodes have the same CA, and their certificates end with it. */
static bool repeats_page(const cx_alert *alert, const cx_alert *cause)
{
    enum { TOGETHER_MS = 2 * 60 * 1000 };
    int order = strcmp(cause->subject, alert->subject);

    if (llabs(alert->observed_ms - cause->observed_ms) > TOGETHER_MS)
        return false;
    if (strcmp(cause->name, "ca_about_to_expire") == 0)
        return strcmp(alert->name, cause->name) == 0
                   ? order < 0
                   : order == 0 && strcmp(alert->name, "certificate_about_to_expire") == 0 &&
                         alert->value >= cause->value;
    return order == 0 && strcmp(cause->name, "filesystem_readonly") == 0 &&
           strcmp(alert->name, "disk_not_writable") == 0 &&
           llabs(alert->since_ms - cause->since_ms) <= TOGETHER_MS;
}

static bool follows_from(const cx_alert_rules *rules, const cx_alert *alert, const cx_alert *cause)
{
    bool members = is_about_members(rules, alert);

    switch (cx_alert_about_of(rules, cause)) {
    case CX_ALERT_OF_SPLIT:
        return members || cx_alert_about_of(rules, alert) == CX_ALERT_OF_NODE ||
               check_of(rules, alert) == CX_CHECK_GOSSIP_SILENT;
    case CX_ALERT_OF_NODE:
        return cx_alert_about_of(rules, alert) == CX_ALERT_OF_CHECK &&
               (members || strcmp(alert->subject, cause->subject) == 0);
    case CX_ALERT_OF_CHECK:
        if (repeats_page(alert, cause))
            return true;
        return strcmp(alert->subject, cause->subject) == 0 &&
               check_of(rules, cause) == CX_CHECK_SERVICES_UNCHECKED &&
               check_of(rules, alert) == CX_CHECK_HOST_WATCH;
    case CX_ALERT_OF_SERVICE:
    case CX_ALERT_OF_WATCHER: return false;
    }
    return false;
}

/* A cause that is over still inhibits the alerts that have not been looked at since. A look that
 * was under way then ends within its deadline. */
static bool is_in_force(const cx_alert *cause, const cx_alert *alert)
{
    return cause->state != CX_ALERT_RESOLVED ||
           alert->observed_ms <= cause->resolved_ms + CX_ALERT_LOOK_MS;
}

/* Planned work on one host must not hide what other hosts find, unless that was sent before. */
static bool is_hidden_elsewhere(const cx_alerts *alerts, const cx_alert *cause,
                                const cx_alert *alert)
{
    const cx_alert_notice *notice = cx_alerts_notice(alerts, cause->key);

    return repeats_page(alert, cause) && strcmp(cause->subject, alert->subject) != 0 &&
           cause->silence_id[0] != '\0' && !cause->is_silenced_by_person &&
           (notice == NULL || !notice->firing);
}

static void find_cause(const cx_alerts *alerts, const cx_alert_rules *rules, cx_alert *alert,
                       int64_t wall_ms)
{
    const cx_alert *disk = cx_alerts_find_full_disk(
        alerts, rules, cx_alert_rule_find(rules, alert->name), alert->subject, wall_ms);

    cx_alert_copy(alert->inhibited_by, sizeof alert->inhibited_by, disk != NULL ? disk->name : "");
    alert->cause_subject[0] = '\0';
    for (size_t i = 0; i < alerts->count && alert->inhibited_by[0] == '\0'; i++) {
        const cx_alert *cause = alerts->items[i];

        if (cause == alert || !follows_from(rules, alert, cause) || !is_in_force(cause, alert) ||
            is_hidden_elsewhere(alerts, cause, alert))
            continue;
        cx_alert_copy(alert->inhibited_by, sizeof alert->inhibited_by, cause->name);
        if (cx_alert_about_of(rules, cause) == CX_ALERT_OF_NODE)
            cx_alert_copy(alert->cause_subject, sizeof alert->cause_subject, cause->subject);
    }
}

/* Another alert may be the cause of this one, but not be noticed yet. So this one waits until
 * the cause has been looked for. Else the first look after a failure or a restart would report
 * every consequence, but not the cause. */
static void wait_for_cause(const cx_alerts *alerts, const cx_alert_rules *rules, cx_alert *alert)
{
    const cx_alert_rule *node = cx_alert_rule_about(rules, CX_ALERT_OF_NODE);
    const cx_alert_rule *split = cx_alert_rule_about(rules, CX_ALERT_OF_SPLIT);
    bool members = is_about_members(rules, alert);
    const cx_alert_rule *cause = NULL;

    if (node != NULL && members && alerts->nodes_looked_ms < alert->since_ms)
        cause = node;
    if (split != NULL && (members || cx_alert_about_of(rules, alert) == CX_ALERT_OF_NODE) &&
        alerts->split_looked_ms < alert->since_ms)
        cause = split;
    if (cause != NULL)
        cx_alert_copy(alert->inhibited_by, sizeof alert->inhibited_by, cause->name);
}

/* Drops alerts that were resolved long ago, with their notices. Their end has been reported by
 * now, by this watcher or by another one. */
static void drop_old(cx_alerts *alerts, int64_t wall_ms)
{
    for (size_t i = alerts->count; i-- > 0;) {
        cx_alert *alert = alerts->items[i];

        /* The clock was set back: an alert that is over must not inhibit others until that time
         * has come again. */
        if (alert->resolved_ms > wall_ms)
            alert->resolved_ms = wall_ms;
        if (alert->state != CX_ALERT_RESOLVED || wall_ms - alert->resolved_ms < CX_ALERT_KEEP_MS)
            continue;
        cx_alerts_notice_remove(alerts, alert->key);
        cx_alerts_remove(alerts, alert);
    }
    for (size_t i = alerts->notice_count; i-- > 0;) {
        cx_alert_notice *notice = alerts->notices[i];
        int64_t keep_ms = notice->firing ? CX_ALERT_FORGET_MS : CX_ALERT_KEEP_MS;

        /* A notice from a clock that was ahead must not count as newer than later ones. */
        if (notice->at_ms > wall_ms)
            notice->at_ms = wall_ms;
        if (wall_ms - notice->at_ms >= keep_ms && cx_alerts_at(alerts, notice->key) == NULL)
            cx_alerts_notice_remove(alerts, notice->key);
    }
}

void cx_alerts_looked_for(cx_alerts *alerts, cx_alert_about cause, int64_t wall_ms)
{
    switch (cause) {
    case CX_ALERT_OF_NODE: alerts->nodes_looked_ms = wall_ms; return;
    case CX_ALERT_OF_SPLIT: alerts->split_looked_ms = wall_ms; return;
    case CX_ALERT_OF_SERVICE:
    case CX_ALERT_OF_CHECK:
    case CX_ALERT_OF_WATCHER: return;
    }
}

/* Other watchers may have said since the last look that they reach a node. A split takes along what its hosts would. */
static void describe_hosts(const cx_alerts *alerts, const cx_alert_rule *rule, cx_alert *alert)
{
    CX_AUTO(cx_list_free) cx_list missed = {0};

    if (rule == NULL || alert->state == CX_ALERT_RESOLVED || alert->clears > 0 ||
        (rule->about != CX_ALERT_OF_NODE && rule->about != CX_ALERT_OF_SPLIT))
        return;
    if (rule->about == CX_ALERT_OF_SPLIT)
        cx_alerts_list_missed(alerts, &missed);
    else if (!cx_alerts_is_path_blocked(alerts, alert->subject))
        cx_list_add(&missed, alert->subject);
    cx_json_free(&alert->affected);
    alert->affected = cx_alerts_affected(alerts, &missed);
    cx_alert_describe(alerts, alert, rule, NULL);
}

void cx_alerts_sift(cx_alerts *alerts, const cx_alert_rules *rules, const cx_silence *silences,
                    size_t count, int64_t wall_ms)
{
    drop_old(alerts, wall_ms);
    cx_alerts_fold(alerts, rules, silences, count, wall_ms);
    cx_alerts_mute(alerts, silences, count, wall_ms);
    for (size_t i = 0; i < alerts->count; i++) {
        if (alerts->items[i]->failures != NULL)
            continue;
        describe_hosts(alerts, cx_alert_rule_find(rules, alerts->items[i]->name), alerts->items[i]);
        find_cause(alerts, rules, alerts->items[i], wall_ms);
        if (alerts->items[i]->inhibited_by[0] == '\0')
            wait_for_cause(alerts, rules, alerts->items[i]);
    }
}
