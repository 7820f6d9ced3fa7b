/* The order in which the watchers send an alert.
 *
 * Each waits one turn longer than the one before it, so a failure that only the last of fifty sees waits for 25 minutes. A
 * watcher that hangs for 25 seconds counts as gone. Watchers that can't reach each other may all send. So a watcher sends
 * nothing about other hosts if CX_ALERT_COPIES_MAX before it are out of its reach. If only some hosts can't reach a receiver,
 * another host steps in after about 90 seconds. */
#include <string.h>

#include "alert_private.h"
#include "base/rendezvous.h"
#include "health/checks/check.h"

/* When all certificates have expired, each watcher sees only its own host. So it is never far back in the order for that. */
enum { OWN_HOST_WAIT_MS = CX_ALERT_TURN_MS * 3 / 2 };

static cx_alert_ability ability_of_action(const cx_alert_rules *rules, const char *action,
                                          const cx_list *failing)
{
    const json_t *receiver = json_object_get(rules->receivers, action);

    if (receiver == NULL)
        return CX_ALERT_LOGS;
    return json_is_true(json_object_get(receiver, "usable")) && !cx_list_has(failing, action)
               ? CX_ALERT_SENDS
               : CX_ALERT_FAILS;
}

json_t *cx_alert_abilities(const cx_alert_rules *rules, const cx_list *failing)
{
    json_t *abilities = json_object();

    for (size_t i = 0; i < rules->count; i++) {
        cx_alert_ability best = CX_ALERT_LOGS;
        size_t at;
        json_t *action;

        json_array_foreach (rules->items[i].actions, at, action) {
            cx_alert_ability ability = ability_of_action(rules, json_string_value(action), failing);

            best = ability > best ? ability : best;
        }
        json_object_set_new(abilities, rules->items[i].name, json_integer(best));
    }
    return abilities;
}

cx_alert_ability cx_alerts_ability(const cx_alerts *alerts, const char *node_id, const char *name)
{
    const json_t *abilities = json_object_get(alerts->abilities, node_id);
    int64_t ability = cx_json_int_or_zero(abilities, name);

    if (abilities == NULL) /* it has not said yet whether it has a receiver */
        return CX_ALERT_LOGS;
    return ability >= 0 && ability <= CX_ALERT_SENDS ? (cx_alert_ability)ability : CX_ALERT_NO_RULE;
}

bool cx_alerts_is_watching(const cx_alerts *alerts, const cx_list *watchers, const char *node_id)
{
    return strcmp(node_id, alerts->self) == 0 || cx_list_has(watchers, node_id);
}

/* The higher, the better. A host that lacks the newest settings may have old receivers, so an alert about that is
 * sent by another host if one is just as able. */
static int suitability(const cx_alerts *alerts, const cx_alert_rule *rule, const cx_alert *alert,
                       const char *node_id)
{
    bool is_in_doubt = rule != NULL && strcmp(node_id, alert->subject) == 0 &&
                       strcmp(rule->condition.name, cx_check_name(CX_CHECK_SETTINGS)) == 0;

    return 2 * (int)cx_alerts_ability(alerts, node_id, alert->name) - is_in_doubt;
}

/* Whether that watcher comes before this one. The previous release must choose the same order. */
static bool is_ahead(const cx_alerts *alerts, const cx_alert_rule *rule, const cx_alert *alert,
                     const char *node_id)
{
    const char *const names[] = {alerts->self, node_id};
    int lead =
        suitability(alerts, rule, alert, node_id) - suitability(alerts, rule, alert, alerts->self);
    bool is_self_judged = rule != NULL && rule->about == CX_ALERT_OF_WATCHER;

    if (strcmp(node_id, alerts->self) == 0 ||
        (is_self_judged && strcmp(alert->subject, alerts->self) == 0))
        return false;
    if (lead != 0)
        return lead > 0;
    return (is_self_judged && strcmp(alert->subject, node_id) == 0) ||
           cx_rendezvous(alert->subject, names, CX_COUNT(names)) == 1;
}

int64_t cx_alerts_wait_ms(const cx_alerts *alerts, const cx_alert_rule *rule, const cx_alert *alert,
                          const cx_list *watchers)
{
    const cx_alert_notice *notice = cx_alerts_notice(alerts, alert->key);
    int64_t wait_ms = 0;

    /* The watcher that sent the beginning may see a failure that the others don't. */
    if (alert->state == CX_ALERT_RESOLVED && notice != NULL && notice->firing &&
        cx_alerts_is_watching(alerts, watchers, notice->by))
        return strcmp(notice->by, alerts->self) == 0 ? 0 : INT64_MAX;
    /* A host that can't deliver adds nothing to another host's report of that: it would be sent in its place, again and again. */
    if (rule != NULL && strcmp(rule->condition.name, cx_check_name(CX_CHECK_DELIVERY)) == 0 &&
        strcmp(alert->subject, alerts->self) == 0 && alert->state == CX_ALERT_FIRING &&
        notice != NULL && notice->firing && strcmp(notice->by, alerts->self) != 0)
        return INT64_MAX;
    for (size_t i = 0; i < watchers->count; i++)
        if (is_ahead(alerts, rule, alert, watchers->items[i]))
            wait_ms += CX_ALERT_TURN_MS;
    return strcmp(alert->subject, alerts->self) == 0 && wait_ms > OWN_HOST_WAIT_MS
               ? OWN_HOST_WAIT_MS
               : wait_ms;
}

bool cx_alerts_has_enough_senders(const cx_alerts *alerts, const cx_alert_rule *rule,
                                  const cx_alert *alert, const cx_list *watchers)
{
    size_t count = 0;

    for (size_t i = 0; i < watchers->count; i++)
        count += !cx_list_has(&alerts->poll.answered, watchers->items[i]) &&
                 is_ahead(alerts, rule, alert, watchers->items[i]);
    return count >= CX_ALERT_COPIES_MAX && strcmp(alert->subject, alerts->self) != 0;
}
