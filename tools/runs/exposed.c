#include "exposed.h"

#include <string.h>

#include "base/text.h"
#include "lease/nesting.h"
#include "runs/run.h"

static const json_t *find_job_run(const json_t *runs, const json_t *lease)
{
    const json_t *run;
    size_t at;

    json_array_foreach (runs, at, run) {
        const json_t *own = json_object_get(run, "lease");

        if (cx_run_has_kind(run, "job") &&
            cx_json_has_text(own, "name", cx_json_text_or_empty(lease, "name")) &&
            cx_json_int_or_zero(own, "fence") == cx_json_int_or_zero(lease, "fence"))
            return run;
    }
    return NULL;
}

/* A node knows that a holder is alive only if it is a process of its own host. */
static bool is_on_host(const char *node_id, const json_t *lease, const json_t *run)
{
    if (run != NULL)
        return cx_json_has_text(run, "node_id", node_id);
    return cx_json_has_text(lease, "node_id", node_id) &&
           json_is_true(json_object_get(lease, "alive"));
}

static bool is_plain_command(const json_t *lease)
{
    return !cx_starts_with(cx_json_text_or_empty(lease, "name"), "cx-") &&
           cx_json_int_or_zero(lease, "pid") > 0;
}

/* A long name is cut in its lease, so the run has the say. */
static bool is_of_service(const char *service, const char *lease_name, const json_t *run)
{
    CX_AUTO(cx_free) char *start = cx_format(JOB_LEASE "%s.", service);

    return run != NULL ? cx_json_has_text(run, "service", service)
                       : cx_starts_with(lease_name, start);
}

/* NULL: the turn need not wait for this lease. */
static const char *name_work(const exposed_turn *turn, const json_t *lease, const json_t *run)
{
    const char *name = cx_json_text_or_empty(lease, "name");
    bool is_here = is_on_host(turn->node_id, lease, run);

    if (cx_json_int_or_zero(lease, "fence") == 0 || cx_lease_is_of_change(name))
        return NULL;
    if (turn->service != NULL && !is_of_service(turn->service, name, run))
        return NULL;
    if (cx_starts_with(name, CX_LEASE_WORK)) /* it goes on without a majority */
        return is_here ? cx_json_text_or_empty(lease, "reason") : NULL;
    if (!is_here && !turn->takes_majority)
        return NULL;
    if (cx_starts_with(name, JOB_LEASE))
        return name + strlen(JOB_LEASE);
    return run != NULL || (turn->reboots && is_plain_command(lease)) ? name : NULL;
}

bool exposed_goes_on(const json_t *work, const json_t *leases, int64_t now_ms)
{
    const char *name = cx_json_text_or_empty(work, "name");
    bool is_held = false;
    const json_t *lease;
    size_t at;

    if (json_is_true(json_object_get(work, "plain")) &&
        now_ms - cx_json_time_or_zero(work, "started_at") >= EXPOSED_DAEMON_MS)
        return false;
    json_array_foreach (leases, at, lease) {
        if (cx_nesting_reason_has(cx_json_text_or_empty(lease, "reason"), name))
            return false;
        if (!cx_json_has_text(lease, "name", name) ||
            cx_json_int_or_zero(lease, "fence") != cx_json_int_or_zero(work, "fence"))
            continue;
        if (json_is_false(json_object_get(lease, "alive")))
            return false;
        is_held = true;
    }
    return is_held;
}

json_t *exposed_find(const exposed_turn *turn, const json_t *leases, const json_t *runs)
{
    json_t *found = json_array(), *lease;
    size_t at;

    json_array_foreach (leases, at, lease) {
        const json_t *run = find_job_run(runs, lease);
        const char *name = name_work(turn, lease, run);
        const json_t *known = cx_json_find(found, "name", cx_json_text_or_empty(lease, "name"));

        /* A node that has missed a release still lists the holder before. */
        if (name == NULL ||
            cx_json_int_or_zero(known, "fence") >= cx_json_int_or_zero(lease, "fence"))
            continue;

        CX_AUTO(cx_json_free) json_t *work = json_copy(lease);

        json_object_set_new(work, "work", cx_json_text(name));
        json_object_set_new(work, "plain", json_boolean(run == NULL && is_plain_command(lease)));
        if (exposed_goes_on(work, leases, turn->now_ms))
            json_array_append(found, work);
    }
    return found;
}
