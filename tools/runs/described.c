#include "described.h"

#include <string.h>

#include "base/text.h"
#include "runs/run.h"
#include "service/notes.h"
#include "service/service.h"

enum { MINUTE_MS = 60 * 1000, NOTES_VERSION = 1 };

/* Without the file, each job counts as new. The runs that the cluster has still keep it from running twice. */
static json_t *read_notes(const cx_config *config)
{
    CX_AUTO(cx_json_free) json_t *notes = cx_note_read(config, "jobs", ".json");
    json_t *jobs = json_object_get(notes, "jobs");

    return json_is_object(jobs) ? json_incref(jobs) : json_object();
}

/* A description that can't be used for a while has not lost its jobs. */
static void keep_notes_of(const json_t *service, json_t *before, json_t *noted)
{
    CX_AUTO(cx_free) char *prefix = cx_format("%s.", cx_json_text_or_empty(service, "service"));
    const char *name;
    json_t *note;

    json_object_foreach (before, name, note)
        if (cx_starts_with(name, prefix))
            json_object_set(noted, name, note);
}

static json_t *note_of(const described_job *job, const json_t *before, int64_t now_ms)
{
    json_t *known = json_object_get(before, job->name);
    json_t *note = json_pack("{s:O, s:O*}", "schedule", json_object_get(job->keys, "schedule"),
                             "timezone", json_object_get(job->keys, "timezone"));
    int64_t since_ms = cx_json_time_or_zero(known, "since");
    bool is_same = since_ms > 0 && since_ms <= now_ms + MINUTE_MS &&
                   cx_json_has_text(known, "schedule", cx_json_text_or_empty(note, "schedule")) &&
                   cx_json_has_text(known, "timezone", cx_json_text_or_empty(note, "timezone"));

    json_object_set_new(note, "since",
                        cx_json_time(is_same ? since_ms : now_ms / MINUTE_MS * MINUTE_MS));
    return note;
}

static bool add_jobs_of(json_t *service, const json_t *before, int64_t now_ms, described_jobs *jobs,
                        cx_err *err)
{
    const char *name;
    json_t *keys;

    json_object_foreach (json_object_get(service, "jobs"), name, keys) {
        described_job *job;
        json_t *note;

        jobs->items = cx_realloc(jobs->items, jobs->count + 1, sizeof *jobs->items);
        job = &jobs->items[jobs->count++];
        *job = (described_job){
            .name = cx_format("%s.%s", cx_json_text_or_empty(service, "service"), name),
            .service = json_incref(service),
            .keys = keys};
        note = note_of(job, before, now_ms);
        json_object_set_new(jobs->noted, job->name, note);
        job->plan.since_ms = cx_json_time_or_zero(note, "since");
        job->plan.attempts = 1 + cx_json_int_or_zero(keys, "retries");
        job->plan.skips = cx_json_has_text(keys, "overlap", "skip");
        job->plan.is_off = json_is_false(json_object_get(keys, "enabled"));
        if (job->plan.is_off) /* it counts as new when it is enabled */
            json_object_del(jobs->noted, job->name);
        if (!cx_cron_parse(cx_json_text_or_empty(keys, "schedule"),
                           json_string_value(json_object_get(keys, "timezone")), &job->plan.cron,
                           err))
            return cx_wrap(err, "job %s", job->name);
    }
    return true;
}

bool described_jobs_load(const cx_config *config, int64_t now_ms, described_jobs *jobs, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *before = read_notes(config);
    CX_AUTO(cx_json_free) json_t *services = NULL;
    json_t *service;
    size_t at;

    if (!cx_services_load(config, &services, err))
        return false;
    jobs->noted = json_object();
    json_array_foreach (services, at, service) {
        if (json_object_get(service, "error") != NULL)
            keep_notes_of(service, before, jobs->noted);
        else if (!add_jobs_of(service, before, now_ms, jobs, err))
            return false;
    }
    if (json_equal(before, jobs->noted))
        cx_json_free(&jobs->noted);
    return true;
}

bool described_jobs_note(const cx_config *config, const described_jobs *jobs, cx_err *err)
{
    if (jobs->noted == NULL)
        return true;

    CX_AUTO(cx_json_free)
    json_t *notes = json_pack("{s:i, s:O}", "version", NOTES_VERSION, "jobs", jobs->noted);

    return cx_note_write(config, "jobs", ".json", notes, true, err);
}

bool described_jobs_find(const described_jobs *jobs, const char *name, const described_job **job,
                         cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list names = {0};
    const char *nearest;
    size_t matches = 0;

    for (size_t i = 0; i < jobs->count; i++) {
        const described_job *each = &jobs->items[i];
        size_t prefix_size = strlen(cx_json_text_or_empty(each->service, "service")) + 1;

        cx_list_add(&names, each->name);
        if (strcmp(each->name, name) != 0 && strcmp(each->name + prefix_size, name) != 0)
            continue;
        *job = each;
        matches++;
    }
    if (matches == 1)
        return true;
    if (matches > 1)
        return cx_fail(err, CX_USAGE, "several services have a job %s", name) ||
               cx_hint(err, "write SERVICE.%s", name);
    nearest = cx_nearest(name, (const char *const *)names.items, names.count);
    cx_fail(err, CX_NOT_FOUND, "this host has no job %.200s", name);
    return nearest != NULL
               ? cx_hint(err, "did you mean %s?", nearest)
               : cx_hint(err, "caxton config services --all shows which hosts have its service");
}

void described_jobs_free(described_jobs *jobs)
{
    for (size_t i = 0; i < jobs->count; i++) {
        cx_free(&jobs->items[i].name);
        cx_json_free(&jobs->items[i].service);
    }
    cx_free(&jobs->items);
    cx_json_free(&jobs->noted);
    jobs->count = 0;
}
