/* Which silence keeps an alert quiet. */
#include <string.h>

#include "alert_private.h"
#include "policy/checks.h"

enum {
    BOOT_MS = 30 * 1000,      /* a host that is back has started its daemons and checks by then */
    GRACE_MAX_MS = 60 * 1000, /* a result that does not come must not prolong a silence */
};

/* Whether the alert's last result may still show the planned work that has just ended. */
static bool awaits_result(const cx_alerts *alerts, const cx_alert *alert, const cx_silence *silence,
                          int64_t wall_ms)
{
    int64_t back_ms =
        cx_json_int_or_zero(json_object_get(alerts->hosts, alert->subject), "back_ms");

    return silence->kind != CX_SILENCE_OF_PERSON && wall_ms < silence->until_ms + GRACE_MAX_MS &&
           (alert->observed_ms < silence->until_ms + CX_ALERT_LOOK_MS ||
            alert->observed_ms < back_ms + BOOT_MS);
}

static bool is_covered(const cx_alert *alert, const cx_silence *silence)
{
    /* A maintenance must not hide the reminder of itself. */
    if (silence->kind == CX_SILENCE_OF_MAINTENANCE &&
        strcmp(alert->name, cx_checks[CX_CHECK_DRAINED].alerts[0].name) == 0)
        return false;
    return (!silence->until_over ||
            (alert->since_ms <= silence->from_ms && alert->worse_ms <= silence->from_ms)) &&
           (strcmp(silence->name, "*") == 0 || strcmp(silence->name, alert->name) == 0) &&
           (silence->subject[0] == '\0' || strcmp(silence->subject, alert->subject) == 0);
}

/* The last of two hosts sees a split while the other reboots. That is planned if the missing host is silenced. */
static const cx_silence *find_silence_of_split(const cx_alerts *alerts, const cx_alert *alert,
                                               const cx_silence *silences, size_t count,
                                               int64_t wall_ms)
{
    const cx_silence *silence = NULL;
    const char *node_id;
    json_t *host;

    json_object_foreach (alerts->hosts, node_id, host) {
        int64_t back_ms = cx_json_int_or_zero(host, "back_ms");
        bool is_away = cx_json_int_or_zero(host, "silent_ms") > 0;

        if (!is_away && alert->observed_ms > back_ms)
            continue;
        /* A recent result counts for its own time: the silence may have ended since. */
        silence = cx_silence_of_host(
            silences, count, "*", node_id,
            wall_ms - alert->observed_ms < GRACE_MAX_MS ? alert->observed_ms : wall_ms);
        if (silence == NULL)
            return NULL;
    }
    return silence;
}

static const cx_silence *find_silence(const cx_alerts *alerts, const cx_alert *alert,
                                      const cx_silence *silences, size_t count, int64_t wall_ms)
{
    for (size_t i = 0; i < count; i++)
        if (silences[i].from_ms <= wall_ms && is_covered(alert, &silences[i]) &&
            (wall_ms < silences[i].until_ms || awaits_result(alerts, alert, &silences[i], wall_ms)))
            return &silences[i];
    if (strcmp(alert->name, "cluster_split_brain") == 0 && json_object_size(alerts->hosts) == 2)
        return find_silence_of_split(alerts, alert, silences, count, wall_ms);
    if (alert->failures == NULL)
        return cx_silence_of_visitors(silences, count, alert, wall_ms);
    return cx_silence_of_host(silences, count, alert->name, alert->cause_subject, wall_ms);
}

bool cx_alerts_uses_silence(const cx_alerts *alerts, const char *silence_id)
{
    for (size_t i = 0; i < alerts->count; i++)
        if (alerts->items[i]->state != CX_ALERT_RESOLVED &&
            (strcmp(alerts->items[i]->silence_id, silence_id) == 0 ||
             cx_json_find(alerts->items[i]->failures, "silence_id", silence_id) != NULL))
            return true;
    return false;
}

void cx_alerts_mute(cx_alerts *alerts, const cx_silence *silences, size_t count, int64_t wall_ms)
{
    for (size_t i = 0; i < alerts->count; i++) {
        cx_alert *alert = alerts->items[i];
        const cx_silence *silence = find_silence(alerts, alert, silences, count, wall_ms);
        const cx_silence *of_sites = cx_alert_mute_sites(alert, silences, count, wall_ms);

        alert->is_silenced_by_person = silence != NULL && silence->kind == CX_SILENCE_OF_PERSON;
        alert->is_silenced_by_sites = silence == NULL && of_sites != NULL;
        if (silence == NULL)
            silence = of_sites;
        cx_alert_copy(alert->silence_id, sizeof alert->silence_id,
                      silence != NULL ? silence->id : "");
    }
}
