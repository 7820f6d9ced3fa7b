#include "silences.h"

#include <string.h>

#include "base/time.h"

struct watch_silences {
    watch_silences_options options;
    json_t *documents;
    cx_silence *parsed;
    size_t count;
    bool were_read;
    bool is_old; /* there are newer ones in the file: they are being read */
};

/* ---- reading */

struct read_job {
    watch_silences *silences;
    json_t *documents;
    bool failed;
    cx_err err;
};

static void read_work(void *data)
{
    struct read_job *job = data;
    cx_health_store *store;
    cx_err ignored;

    /* Without a readable folder, nothing is silenced. */
    if (!watch_folder_store(job->silences->options.folder, &store, &ignored))
        job->documents = json_array();
    else
        job->failed =
            !cx_health_store_silences(store, true, cx_wall_ms(), &job->documents, &job->err);
}

static void take_silences(watch_silences *silences, json_t *documents)
{
    size_t at;
    json_t *document;

    cx_free(&silences->parsed);
    silences->parsed = cx_alloc(json_array_size(documents) + 1, sizeof *silences->parsed);
    silences->count = 0;
    json_array_foreach (documents, at, document) {
        cx_err err;

        if (cx_silence_from_json(document, "silence", &silences->parsed[silences->count], &err))
            silences->count++;
        else
            cx_log_error(silences->options.log, CX_ERROR, "silence_refused", &err);
    }
    cx_json_free(&silences->documents);
    silences->documents = json_incref(documents);
}

static void read_done(void *data)
{
    struct read_job *job = data;
    watch_silences *silences = job->silences;
    bool is_news = silences->is_old;

    silences->is_old = false; /* also after a failure: alerts must not wait for a bad disk */
    if (job->failed) {
        cx_log_error(silences->options.log, CX_ERROR, "silences_failed", &job->err);
    } else if (!silences->were_read || !json_equal(job->documents, silences->documents)) {
        take_silences(silences, job->documents);
        silences->were_read = true;
        is_news = true;
    }
    if (is_news)
        silences->options.changed(silences->options.arg);
    cx_json_free(&job->documents);
    cx_free(&job);
}

void watch_silences_look(watch_silences *silences)
{
    struct read_job *job = cx_alloc(1, sizeof *job);

    job->silences = silences;
    if (!watch_folder_add(silences->options.folder, read_work, read_done, job))
        cx_free(&job);
}

/* ---- those of other watchers */

struct keep_job {
    watch_silences *silences;
    json_t *told;
    bool changed, failed;
    cx_err err;
};

static void keep_work(void *data)
{
    struct keep_job *job = data;
    cx_health_store *store;
    size_t at;
    json_t *silence;
    cx_err ignored;

    if (!watch_folder_store(job->silences->options.folder, &store, &ignored))
        return;
    json_array_foreach (job->told, at, silence) {
        bool changed = false;

        job->failed |= !cx_health_store_put_silence(store, silence, &changed, &job->err);
        job->changed |= changed;
    }
}

static void keep_done(void *data)
{
    struct keep_job *job = data;

    if (job->failed)
        cx_log_error(job->silences->options.log, CX_ERROR, "silences_failed", &job->err);
    if (job->changed) {
        job->silences->is_old = true;
        watch_silences_look(job->silences);
    }
    cx_json_free(&job->told);
    cx_free(&job);
}

void watch_silences_keep(watch_silences *silences, const json_t *told)
{
    struct keep_job *job = cx_alloc(1, sizeof *job);
    size_t at;
    json_t *silence;

    *job = (struct keep_job){.silences = silences, .told = json_array()};
    json_array_foreach ((json_t *)told, at, silence) {
        cx_silence parsed;
        cx_err err;

        if (cx_silence_from_json(silence, "silence", &parsed, &err) &&
            json_is_integer(json_object_get(silence, "updated_ms")))
            json_array_append_new(job->told, json_deep_copy(silence));
    }
    if (!watch_folder_add(silences->options.folder, keep_work, keep_done, job)) {
        cx_fail(&job->err, CX_BUSY, "too many saves wait");
        job->failed = true;
        keep_done(job);
    }
}

/* ---- what is known */

bool watch_silences_are_known(const watch_silences *silences)
{
    return silences->were_read && !silences->is_old;
}

const json_t *watch_silences_list(const watch_silences *silences)
{
    return silences->documents;
}

const cx_silence *watch_silences_parsed(const watch_silences *silences, size_t *count)
{
    *count = silences->count;
    return silences->parsed;
}

json_t *watch_silences_list_quiet_hosts(const watch_silences *silences, int64_t wall_ms)
{
    json_t *hosts = json_array();

    for (size_t i = 0; i < silences->count; i++) {
        const cx_silence *silence = &silences->parsed[i];

        if (wall_ms < silence->until_ms && silence->kind != CX_SILENCE_OF_PERSON &&
            strcmp(silence->name, "*") == 0 && silence->subject[0] != '\0' &&
            !cx_json_list_has(hosts, silence->subject))
            json_array_append_new(hosts, json_string(silence->subject));
    }
    return hosts;
}

watch_silences *watch_silences_open(const watch_silences_options *options)
{
    watch_silences *silences = cx_alloc(1, sizeof *silences);

    silences->options = *options;
    silences->documents = json_array();
    return silences;
}

void watch_silences_close(watch_silences **owner)
{
    if (*owner == NULL)
        return;
    cx_json_free(&(*owner)->documents);
    cx_free(&(*owner)->parsed);
    cx_free(owner);
}
