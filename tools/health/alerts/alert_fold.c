/* Folding: a failing check follows from its host, or from the host that it is aimed at, when that host is lost or
 * silenced. An alert about a service is quiet when all of its failures follow from a host; else it is about the others.
 * The failure of a silenced site is left out in the same way. */
#include <string.h>

#include "alert_private.h"
#include "policy/checks.h"

struct folding {
    cx_alerts *alerts;
    const cx_alert_rules *rules;
    const cx_alert_rule *node_rule; /* NULL: no alert reports a lost host */
    const cx_silence *silences;
    size_t count;
    int64_t wall_ms;
};

static const char *silence_word(const cx_silence *silence)
{
    return silence->kind == CX_SILENCE_OF_MAINTENANCE ? "maintenance" : "silence";
}

/* A result from before the end of a silence says nothing of the time after it, so that end is noted. */
static void note_quiet_hosts(const struct folding *folding)
{
    const char *node_id;
    json_t *host;

    json_object_foreach (folding->alerts->hosts, node_id, host) {
        const cx_silence *silence =
            cx_silence_of_host(folding->silences, folding->count, "*", node_id, folding->wall_ms);

        if (silence != NULL)
            json_object_set_new(host, "quiet_by", json_string(silence_word(silence)));
        else if (json_is_true(json_object_get(host, "is_quiet")))
            json_object_set_new(host, "quiet_ms", json_integer(folding->wall_ms));
        json_object_set_new(host, "is_quiet", json_boolean(silence != NULL));
    }
}

/* Whether a check began before a time of the host, with some grace. A time in the future is from a wrong clock. */
static bool began_before(const json_t *failure, int64_t ms, int64_t grace_ms, int64_t wall_ms)
{
    return ms > 0 && ms <= wall_ms && cx_json_int_or_zero(failure, "started_ms") < ms + grace_ms;
}

/* What the failure follows from on this host, for inhibited_by; NULL: nothing. */
static const char *find_reason(const struct folding *folding, const cx_alert *alert,
                               const json_t *failure, const char *node_id)
{
    const json_t *host = json_object_get(folding->alerts->hosts, node_id);
    const cx_silence *silence = cx_silence_of_host(folding->silences, folding->count, alert->name,
                                                   node_id, folding->wall_ms);

    /* After a boot, services may need a moment longer than cx-node. */
    if (folding->node_rule != NULL && (json_is_true(json_object_get(host, "is_lost")) ||
                                       began_before(failure, cx_json_int_or_zero(host, "back_ms"),
                                                    CX_ALERT_LOOK_MS, folding->wall_ms)))
        return folding->node_rule->name;
    if (silence != NULL)
        return silence_word(silence);
    if (began_before(failure, cx_json_int_or_zero(host, "quiet_ms"), 0, folding->wall_ms))
        return json_string_value(json_object_get(host, "quiet_by"));
    return NULL;
}

/* Notes the cause in the alert, unless it has one. Returns node_id. */
static const char *note_cause(cx_alert *alert, const char *reason, const char *node_id)
{
    if (alert->inhibited_by[0] == '\0') {
        cx_alert_copy(alert->inhibited_by, sizeof alert->inhibited_by, reason);
        cx_alert_copy(alert->cause_subject, sizeof alert->cause_subject, node_id);
    }
    return node_id;
}

/* Returns the host that the failure follows from; NULL: none. A full disk hides only jobs and backups: an outage is news. */
static const char *fold_failure(const struct folding *folding, const cx_alert_rule *rule,
                                cx_alert *alert, const json_t *failure)
{
    static const char *const keys[] = {"target", "node_id"};
    bool is_backup = cx_check_named(rule->condition.name) == CX_CHECK_SERVICE_BACKUP;
    const char *worker = cx_json_text_or_empty(failure, is_backup ? "node_id" : "job_host");
    const cx_alert *disk =
        cx_alerts_find_full_disk(folding->alerts, folding->rules, rule, worker, folding->wall_ms);

    for (size_t i = 0; i < CX_COUNT(keys); i++) {
        const char *node_id = cx_json_text_or_empty(failure, keys[i]);
        const char *reason = find_reason(folding, alert, failure, node_id);

        if (reason != NULL)
            return note_cause(alert, reason, node_id);
    }
    return disk != NULL ? note_cause(alert, disk->name, worker) : NULL;
}

/* Returns the subject of the silence of the failure's site; NULL: it has none. */
static const char *fold_site(const struct folding *folding, cx_alert *alert, const json_t *failure)
{
    const cx_silence *silence =
        cx_silence_of_site(folding->silences, folding->count, alert, failure, folding->wall_ms);

    if (silence == NULL)
        return NULL;
    if (silence->kind == CX_SILENCE_OF_PERSON && !silence->until_over)
        cx_alerts_renew_part(folding->alerts, alert, cx_json_text_or_empty(failure, "part"));
    return silence->subject;
}

static void describe_alert(const struct folding *folding, const cx_alert_rule *rule,
                           cx_alert *alert, const json_t *failures)
{
    CX_AUTO(cx_json_free) json_t *sorted = cx_alert_sort_sites(alert, failures);
    CX_AUTO(cx_list_free) cx_list suspects = {0};

    cx_alerts_list_suspects(folding->alerts, folding->rules, alert, json_array_get(sorted, 0),
                            &suspects);
    cx_alert_describe_failures(alert, rule, sorted, &suspects);
}

static void fold_alert(const struct folding *folding, const cx_alert_rule *rule, cx_alert *alert)
{
    CX_AUTO(cx_json_free) json_t *own = json_array();
    bool is_due = false; /* a failure without a cause has lasted for the rule's duration */
    json_t *failure;
    size_t at;

    alert->inhibited_by[0] = alert->cause_subject[0] = '\0';
    json_array_foreach (alert->failures, at, failure) {
        const char *cause =
            fold_failure(folding, rule, alert, failure) ?: fold_site(folding, alert, failure);
        bool is_folded = cause != NULL;
        bool holds =
            cx_alert_fold_part(folding->alerts, alert, cx_json_text_or_empty(failure, "part"),
                               cause, folding->wall_ms);

        if (!is_folded)
            json_array_append(own, failure);
        is_due |= !is_folded && holds;
    }
    /* A site that has only begun to fail must not borrow the age of another site's alert. */
    for (size_t i = json_array_size(own); i-- > 0;)
        if (cx_alert_is_early_part(
                alert, json_object_get(alert->parts,
                                       cx_json_text_or_empty(json_array_get(own, i), "part"))))
            json_array_remove(own, i);
    if (is_due)
        alert->inhibited_by[0] = alert->cause_subject[0] = '\0';
    describe_alert(folding, rule, alert, is_due ? own : alert->failures);
}

const cx_silence *cx_silence_of_host(const cx_silence *silences, size_t count, const char *name,
                                     const char *node_id, int64_t wall_ms)
{
    for (size_t i = 0; i < count && node_id[0] != '\0'; i++) {
        const cx_silence *silence = &silences[i];

        if (!silence->until_over && silence->from_ms <= wall_ms && wall_ms < silence->until_ms &&
            strcmp(silence->subject, node_id) == 0 &&
            (strcmp(silence->name, "*") == 0 || strcmp(silence->name, name) == 0))
            return silence;
    }
    return NULL;
}

void cx_alerts_fold(cx_alerts *alerts, const cx_alert_rules *rules, const cx_silence *silences,
                    size_t count, int64_t wall_ms)
{
    const struct folding folding = {alerts,   rules, cx_alert_rule_about(rules, CX_ALERT_OF_NODE),
                                    silences, count, wall_ms};

    note_quiet_hosts(&folding);
    for (size_t i = 0; i < alerts->count; i++) {
        cx_alert *alert = alerts->items[i];
        const cx_alert_rule *rule = cx_alert_rule_find(rules, alert->name);

        /* An alert that is about to end keeps its cause. */
        if (rule == NULL || alert->state == CX_ALERT_RESOLVED || alert->clears > 0)
            continue;
        if (alert->failures != NULL)
            fold_alert(&folding, rule, alert);
    }
}
