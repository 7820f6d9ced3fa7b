#include "once.h"

#include <stdio.h>
#include <string.h>
#include <syslog.h>
#include <unistd.h>

#include "base/text.h"
#include "base/time.h"
#include "runs/client.h"

enum {
    MINUTE_MS = 60 * 1000,
    SKEW_MS =
        2 * MINUTE_MS,   /* a record outlives --once by this, for hosts whose clocks are behind */
    PLAIN_NAME_MAX = 52, /* leaves room for `.once-4096` in a lease's name */
};

/* What the cluster's leases say of this start. */
struct findings {
    const json_t *same_tick; /* the record of a run for this tick, or a later one */
    const json_t *running;   /* the lease NAME */
    cx_list taken;           /* the names of all records of the job */
};

static void findings_free(struct findings *found)
{
    cx_list_free(&found->taken);
}

static void log_event(const lock_once *once, int priority, const char *event, const char *reason)
{
    char time[CX_TIME_TEXT_SIZE];

    cx_time_text(once->tick.planned_ms > 0 ? once->tick.planned_ms : once->tick.started_ms, time);
    openlog("cx-lock", LOG_PID, LOG_CRON);
    syslog(priority, "%s for %s: %s: %s", once->request->name, time, event, reason);
    closelog();
    if (priority == LOG_WARNING || once->run->verbose)
        cx_remark(once->run, "%s: %s", event, reason);
}

static char *record_prefix(const char *name)
{
    uint8_t digest[CX_SHA256_SIZE];

    if (strlen(name) <= PLAIN_NAME_MAX)
        return cx_format("%s.once-", name);
    cx_sha256(cx_bytes_of(name), digest);
    return cx_format("%.*s-%02x%02x%02x%02x.once-", PLAIN_NAME_MAX - 9, name, digest[0], digest[1],
                     digest[2], digest[3]);
}

/* A node lists the owner as IDENTITY/tick:STARTED:PLANNED:PID. */
static bool read_tick(const json_t *record, lock_tick *tick)
{
    const char *part = strrchr(cx_json_text_or_empty(record, "owner"), '/');
    long long started, planned;

    if (part == NULL || sscanf(part, "/tick:%15lld:%15lld:", &started, &planned) != 2)
        return false;
    *tick = (lock_tick){.started_ms = started, .planned_ms = planned};
    return true;
}

static struct findings look_through(const lock_once *once, const json_t *leases)
{
    CX_AUTO(cx_free) char *prefix = record_prefix(once->request->name);
    struct findings found = {0};
    size_t at;
    json_t *lease;

    json_array_foreach (leases, at, lease) {
        const char *name = cx_json_text_or_empty(lease, "name");
        bool is_confirmed = cx_json_int_or_zero(lease, "fence") > 0;
        lock_tick ran;

        if (strcmp(name, once->request->name) == 0 && is_confirmed)
            found.running = lease;
        if (!cx_starts_with(name, prefix))
            continue;
        cx_list_add(&found.taken, name);
        if (is_confirmed && read_tick(lease, &ran) &&
            !lock_tick_is_later(once->tick, ran, once->once_ms))
            found.same_tick = lease;
    }
    return found;
}

/* Only a majority of answers is sure to include every record. */
static bool gather_leases(const lock_once *once, json_t **leases, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *errors = json_array();
    lock_scope *scope = once->scope;
    size_t answers;

    if (!lock_gather(scope, cx_timeout_for(once->run, CX_LEASE_CALL_MS), leases, &errors, err))
        return false;
    answers = scope->nodes.count - json_array_size(errors);
    return (int64_t)answers >= lock_majority(scope) ||
           cx_fail(err, CX_NO_MAJORITY,
                   "lease %s: %zu of %lld nodes say whether it has run, %lld are needed",
                   once->request->name, answers, (long long)scope->expected,
                   (long long)lock_majority(scope)) ||
           cx_lease_hint_majority(scope->expected, err);
}

static bool skips_for(const lock_once *once, const json_t *record)
{
    if (record == NULL)
        return false;

    CX_AUTO(cx_free)
    char *reason = cx_format("%s started it at %s", cx_json_text_or_empty(record, "host"),
                             cx_json_text_or_empty(record, "started_at"));

    log_event(once, LOG_INFO, "skipped", reason);
    return true;
}

/* Names are used again, since a node remembers each name that it has granted. */
static char *free_record_name(const lock_once *once, const cx_list *taken)
{
    CX_AUTO(cx_free) char *prefix = record_prefix(once->request->name);

    for (size_t number = 1;; number++) {
        CX_AUTO(cx_free) char *name = cx_format("%s%zu", prefix, number);

        if (!cx_list_has(taken, name))
            return CX_TAKE(name);
    }
}

static bool take_record(lock_once *once, const cx_list *taken, cx_err *err)
{
    CX_AUTO(cx_lease_close) cx_lease_client *record = NULL;
    CX_AUTO(cx_free) char *name = free_record_name(once, taken);
    CX_AUTO(cx_free)
    char *owner = cx_format("tick:%lld:%lld:%ld", (long long)once->tick.started_ms,
                            (long long)once->tick.planned_ms, (long)getpid());
    int64_t ttl_ms = once->once_ms + SKEW_MS;
    cx_lease_request request = {.name = name,
                                .owner = owner,
                                .reason = "it has run: --once",
                                .ttl_ms = ttl_ms < LOCK_ONCE_MAX_MS ? ttl_ms : LOCK_ONCE_MAX_MS,
                                .mark = once->request->mark};

    /* The record belongs to no process: `cx-lock clear` must not take it for a dead one's. */
    request.mark.pid = 0;
    if (!cx_lease_open(once->scope->api, &once->scope->nodes, once->scope->expected, &request,
                       &record, err) ||
        !cx_lease_acquire(record, 0, NULL, NULL, err))
        return false;
    once->record = CX_TAKE(record);
    return true;
}

lock_once lock_once_open(const cx_run *run, lock_scope *scope, const cx_lease_request *request,
                         int64_t once_ms)
{
    return (lock_once){.run = run,
                       .scope = scope,
                       .request = request,
                       .once_ms = once_ms,
                       .tick = {.started_ms = request->mark.started_at_ms,
                                .planned_ms = lock_cron_started_ms() / MINUTE_MS * MINUTE_MS}};
}

void lock_once_close(lock_once *once)
{
    cx_lease_close(&once->record);
}

bool lock_once_has_run(lock_once *once)
{
    CX_AUTO(cx_json_free) json_t *leases = NULL;
    cx_err unknown; /* lock_once_record asks again, and fails then */

    if (!gather_leases(once, &leases, &unknown))
        return false;

    CX_AUTO(findings_free) struct findings found = look_through(once, leases);

    return skips_for(once, found.same_tick);
}

bool lock_once_record(lock_once *once, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *leases = NULL;

    if (!gather_leases(once, &leases, err))
        return false;

    CX_AUTO(findings_free) struct findings found = look_through(once, leases);

    if (skips_for(once, found.same_tick))
        return true;
    if (!take_record(once, &found.taken, err))
        return false;
    log_event(once, LOG_INFO, "started", "no other host has run it");
    return true;
}

void lock_once_forget(lock_once *once)
{
    cx_err err;

    if (once->record != NULL && !cx_lease_release(once->record, &err))
        cx_remark(once->run, "%s", err.message);
}

void lock_once_note_busy(lock_once *once, const cx_err *busy)
{
    CX_AUTO(cx_json_free) json_t *leases = NULL;
    CX_AUTO(findings_free) struct findings found = {0};
    lock_tick holder = {0};
    cx_err unknown; /* the skip is logged all the same */
    bool is_missed;

    if (gather_leases(once, &leases, &unknown))
        found = look_through(once, leases);
    is_missed = found.same_tick == NULL && found.running != NULL &&
                cx_time_parse(cx_json_text_or_empty(found.running, "started_at"),
                              &holder.started_ms, &unknown) &&
                lock_tick_is_later(once->tick, holder,
                                   once->tick.planned_ms > 0 ? MINUTE_MS : once->once_ms);
    log_event(once, is_missed ? LOG_WARNING : LOG_INFO,
              is_missed ? "skipped, because an earlier run has not ended" : "skipped",
              busy->message);
}

void lock_once_note_skipped(const lock_once *once, const char *reason)
{
    log_event(once, LOG_WARNING, "skipped", reason);
}

void lock_once_note_held(const lock_once *once)
{
    log_event(once, LOG_INFO, "held back", "a host is drained for a change");
}

json_t *lock_once_begin_run(const lock_once *once, int64_t fence)
{
    CX_AUTO(cx_free) char *caller = cx_runs_caller();
    const cx_lease_request *request = once->request;
    json_t *record =
        cx_run_new("job", request->name, once->scope->config->node_id, caller, cx_wall_ms());
    int64_t spare_ms = request->ttl_ms / 4; /* nothing renews the lease meanwhile */

    if (once->tick.planned_ms > 0)
        json_object_set_new(record, "planned_at", cx_json_time(once->tick.planned_ms));
    cx_run_set_lease(record, request->name, fence);
    lock_once_save_run(once, record, spare_ms < CX_RUNS_CALL_MS ? spare_ms : CX_RUNS_CALL_MS);
    return record;
}

void lock_once_save_run(const lock_once *once, const json_t *record, int64_t timeout_ms)
{
    cx_runs_reach reach;
    cx_err err;

    if (!cx_runs_save(once->scope->api, record, timeout_ms, &reach, &err))
        log_event(once, LOG_INFO, "not recorded", err.message);
}
