/* The alert about the errors of visitors is quiet about a site that is down or silenced. Its findings and parts have "hosts":
 * the names of the sites that they may be about.
 *
 * Sites that share a log without host names are one part. A site keeps that part quiet only for a day, so that a forgotten site
 * does not hide the errors of the others. */
#include <string.h>

#include "alert_private.h"
#include "service/service.h"

enum { SHARED_QUIET_MS = 24 * 3600 * 1000 };

/* Tells whether the part may be about the site, which may have a port and a path. */
static bool has_host_of(const json_t *part, const char *site)
{
    CX_AUTO(cx_free) char *host = cx_strndup(site, strcspn(site, ":/"));

    return cx_json_list_has(json_object_get(part, "hosts"), host);
}

/* Tells whether what began at `since_ms` for one site still explains the part. The part of a shared log is named by its path. */
static bool still_explains(const char *part_name, int64_t since_ms, int64_t wall_ms)
{
    return part_name[0] != '/' || wall_ms - since_ms < SHARED_QUIET_MS;
}

static bool has_down_site(const cx_alert *alert, const json_t *finding)
{
    const json_t *failure;
    size_t at;

    json_array_foreach (alert->failures, at, failure) {
        const json_t *part = json_object_get(alert->parts, cx_json_text_or_empty(failure, "part"));

        if (cx_json_has_text(failure, "status", "critical") &&
            has_host_of(finding, cx_json_text_or_empty(failure, "website")) &&
            still_explains(cx_json_text_or_empty(finding, "part"),
                           cx_json_int_or_zero(part, "since_ms"), alert->observed_ms))
            return true;
    }
    return false;
}

static bool is_site_down(const cx_alerts *alerts, const json_t *finding)
{
    for (size_t i = 0; i < alerts->count; i++)
        if (alerts->items[i]->state == CX_ALERT_FIRING && has_down_site(alerts->items[i], finding))
            return true;
    return false;
}

void cx_alert_drop_down_sites(const cx_alerts *alerts, const cx_alert *alert, json_t *check)
{
    CX_AUTO(cx_json_free) json_t *findings = json_array();
    CX_AUTO(cx_json_free) json_t *parts = json_array();
    CX_AUTO(cx_buffer_free) cx_buffer message = {0};
    bool has_dropped = false;
    json_t *finding;
    size_t at;

    json_array_foreach (json_object_get(check, "findings"), at, finding) {
        const char *part = cx_json_text_or_empty(finding, "part");
        /* What was sent stays: its end would read as good news. */
        bool was_sent = alert != NULL && alert->state == CX_ALERT_FIRING &&
                        json_is_true(json_object_get(json_object_get(alert->parts, part), "holds"));

        if (json_object_get(finding, "hosts") != NULL && !was_sent &&
            is_site_down(alerts, finding)) {
            has_dropped = true;
            continue;
        }
        json_array_append(findings, finding);
        if (!cx_json_list_has(json_object_get(check, "parts"), part))
            continue;
        json_array_append_new(parts, cx_json_text(part));
        cx_buffer_addf(&message, "%s%s", message.size > 0 ? "; " : "",
                       cx_json_text_or_empty(finding, "message"));
    }
    if (!has_dropped)
        return;
    json_object_set(check, "findings", findings);
    json_object_set(check, "parts", parts);
    if (message.size > 0)
        json_object_set_new(check, "message", cx_json_text((const char *)message.data));
    else
        json_object_set_new(check, "excused", json_true());
}

bool cx_alert_has_visitors_of(const cx_alert *alert, const char *site)
{
    const char *name;
    json_t *part;

    json_object_foreach (alert->parts, name, part)
        if (has_host_of(part, site))
            return true;
    return false;
}

static bool covers_part(const cx_silence *silence, const cx_alert *alert, const char *name,
                        int64_t wall_ms)
{
    const json_t *part = json_object_get(alert->parts, name);
    bool names_alert = strcmp(silence->name, alert->name) == 0;

    if (json_object_get(part, "hosts") == NULL ||
        !(names_alert || strcmp(silence->name, "*") == 0) ||
        (silence->until_over && cx_json_int_or_zero(part, "since_ms") > silence->from_ms))
        return false;
    if (strcmp(silence->subject, CX_SERVICE_WEBSITES) == 0)
        return true;
    return has_host_of(part, silence->subject) &&
           (names_alert || still_explains(name, silence->from_ms, wall_ms));
}

const cx_silence *cx_silence_of_visitors(const cx_silence *silences, size_t count,
                                         const cx_alert *alert, int64_t wall_ms)
{
    const cx_silence *found = NULL;
    const char *name;
    json_t *part;

    json_object_foreach (alert->parts, name, part) {
        if (!json_is_true(json_object_get(part, "holds")))
            continue;
        found = NULL;
        for (size_t i = 0; i < count && found == NULL; i++)
            if (silences[i].from_ms <= wall_ms && wall_ms < silences[i].until_ms &&
                covers_part(&silences[i], alert, name, wall_ms))
                found = &silences[i];
        if (found == NULL)
            return NULL;
    }
    return found;
}
