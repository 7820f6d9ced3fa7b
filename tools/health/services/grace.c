#include "grace.h"

#include <stdlib.h>

enum {
    QUEUED_MAX_MS = 5 * 60 * 1000, /* a start may wait for something that never comes */
    TOGETHER_MS = 15 * 1000,       /* one outage is seen by all checks within this time */
    CALM_MS = 5 * 60 * 1000,       /* so long without a failure ends a row of outages */
    DEPLOYS_MAX = 4,               /* more outages in a row are taken for a fault */
};

static int64_t since_ms_of(const json_t *outcome)
{
    return cx_json_time_or_zero(outcome, "since");
}

static bool is_site(const json_t *outcome)
{
    return json_object_get(outcome, "site") != NULL;
}

static bool is_crashed_unit(const json_t *outcome)
{
    return json_object_get(outcome, "running_ms") != NULL &&
           json_object_get(outcome, "stopped") == NULL;
}

/* Compares the time of the check, and not the present: only a failure that is seen after the grace may page. */
static bool has_failed_within(const json_t *outcome, int64_t from_ms, int64_t span_ms)
{
    return cx_json_has_text(outcome, "status", "critical") &&
           llabs(cx_json_time_or_zero(outcome, "checked_at") - from_ms) < span_ms;
}

/* Tells whether `outcome` waits for `other`, which may be itself. Sites that fail together wait for each other, and so share
 * one message. */
static bool waits_for(const json_t *outcome, const json_t *other, int64_t ready_ms, int64_t boot_ms)
{
    if (json_object_get(other, "queued") != NULL)
        return has_failed_within(other, since_ms_of(other), QUEUED_MAX_MS);
    /* Its first result is only a warning, when other checks may be critical already. */
    if (json_object_get(other, "stopped") != NULL)
        return json_object_get(other, "keeps_failing") == NULL && !is_crashed_unit(outcome) &&
               llabs(cx_json_time_or_zero(other, "checked_at") - since_ms_of(other)) < ready_ms;
    if (!is_site(outcome) || !is_site(other) || json_object_get(outcome, "keeps_failing") != NULL ||
        llabs(since_ms_of(outcome) - since_ms_of(other)) > TOGETHER_MS)
        return false;
    return has_failed_within(other, since_ms_of(other), ready_ms) ||
           has_failed_within(other, boot_ms + ready_ms, ready_ms);
}

void service_count_outages(service_outages *outages, json_t *outcome, int64_t now_ms)
{
    bool was_down = outages->is_down;

    outages->is_down = cx_json_has_text(outcome, "status", "critical");
    if (!outages->is_down)
        return;
    if (!was_down)
        outages->count = now_ms - outages->failed_ms < CALM_MS ? outages->count + 1 : 1;
    outages->failed_ms = now_ms;
    if (outages->count > DEPLOYS_MAX)
        json_object_set_new(outcome, "keeps_failing", json_true());
}

void service_give_grace(json_t *outcomes, int64_t ready_ms, int64_t boot_ms)
{
    json_t *outcome, *other;
    size_t i, j;

    json_array_foreach (outcomes, i, outcome) {
        bool waits;

        if (!cx_json_has_text(outcome, "status", "critical"))
            continue;
        waits = has_failed_within(outcome, boot_ms, ready_ms);
        json_array_foreach (outcomes, j, other)
            waits |= waits_for(outcome, other, ready_ms, boot_ms);
        if (waits)
            json_object_set_new(outcome, "may_be_starting", json_true());
    }
}
