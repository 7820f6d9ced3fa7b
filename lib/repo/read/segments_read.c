/* The stream is read run by run. A run is a segment of small entries, or the segments of one large file. Each begins with a
 * header, so damage ends with its run.
 *
 * Threads fetch and open the next segments. The caller's thread takes them in order and passes their
 * entries to the sink. */
#include "repo/read/segments_read.h"

#include <semaphore.h>
#include <string.h>

#include <openssl/evp.h>

#include "base/interrupt.h"
#include "base/map.h"
#include "base/text.h"
#include "repo/files/tar.h"
#include "repo/flow.h"

enum {
    FETCH_THREADS_MIN = 4,          /* they also wait for disk or network */
    AHEAD_MAX = 64,                 /* segments that are fetched before they are needed */
    AHEAD_BYTES = 16 * 1024 * 1024, /* fetching ahead stops at so much content */
};

struct run {
    size_t entry, entry_end;     /* of the index; none for the end of the stream */
    size_t segment, segment_end; /* of the component */
};

struct listed { /* what the index says of a directory or link */
    cx_file_entry meta;
    cx_list texts;
};

struct fetch { /* a segment on its way */
    const cx_segment *segment;
    sem_t done;
    bool failed;
    cx_err error;
    cx_buffer content;
};

struct reading {
    const cx_content_spec *spec;
    const cx_manifest_component *component;
    struct run *runs; /* those that are needed */
    size_t run_count;
    size_t next_run, next;   /* to fetch */
    struct run *run;         /* that is read; its first entry and segment are the next ones */
    cx_map *lost;            /* paths of files; the value is a cx_err */
    cx_map *listed;          /* by path; read at the first damage */
    _Atomic uint64_t silent; /* a bit for each of repo->others that did not answer */
    cx_flow *fetching;
    struct fetch *ahead[AHEAD_MAX]; /* a ring */
    size_t ahead_first, ahead_count;
    int64_t ahead_bytes;
    struct fetch *current; /* that the tar reader is in */
    EVP_MD *sha256;
    EVP_MD_CTX *digest; /* of the file that is being checked */
};

static void free_fetch(struct fetch **owner)
{
    struct fetch *fetch = CX_TAKE(*owner);

    if (fetch == NULL)
        return;
    sem_destroy(&fetch->done);
    cx_buffer_free(&fetch->content);
    cx_free(&fetch);
}

static void free_reading(struct reading *reading)
{
    void *value;

    cx_flow_close(&reading->fetching);
    for (size_t i = 0; i < AHEAD_MAX; i++)
        free_fetch(&reading->ahead[i]);
    free_fetch(&reading->current);
    cx_free(&reading->runs);
    for (size_t at = 0; cx_map_next(reading->lost, &at, NULL, &value);)
        cx_free(&value);
    for (size_t at = 0;
         reading->listed != NULL && cx_map_next(reading->listed, &at, NULL, &value);) {
        cx_list_free(&((struct listed *)value)->texts);
        cx_free(&value);
    }
    cx_map_close(&reading->lost);
    cx_map_close(&reading->listed);
    EVP_MD_CTX_free(reading->digest);
    EVP_MD_free(reading->sha256);
}

/* ---- the threads */

/* A refusal or an outage says nothing about the segment. A disk that can't read it does. */
static bool is_damage(const cx_repo *repo, const cx_err *err)
{
    return err->code == CX_CORRUPT || err->code == CX_MALFORMED || err->code == CX_TOO_LARGE ||
           (err->code == CX_IO && cx_dest_folder(repo->dest) != NULL);
}

static bool fetch_elsewhere(struct reading *reading, struct fetch *fetch)
{
    const cx_repo *repo = reading->spec->repo;
    cx_err err;

    for (size_t i = 0; i < repo->other_count && i < 64; i++) {
        if (reading->silent >> i & 1)
            continue;
        cx_buffer_clear(&fetch->content);
        if (cx_content_segment(repo->others[i], fetch->segment, reading->spec->identities,
                               &fetch->content, &err))
            return true;
        if (!is_damage(repo->others[i], &err))
            reading->silent |= UINT64_C(1) << i;
    }
    return false;
}

/* A failure is reported when the segment is needed, so the flow itself never fails. */
static bool fetch_segment(void *job, void *arg, cx_err *err)
{
    struct fetch *fetch = job;
    struct reading *reading = arg;
    const cx_content_spec *spec = reading->spec;

    (void)err;
    fetch->failed = !cx_content_segment(spec->repo, fetch->segment, spec->identities,
                                        &fetch->content, &fetch->error);
    if (fetch->failed && is_damage(spec->repo, &fetch->error))
        fetch->failed = !fetch_elsewhere(reading, fetch);
    sem_post(&fetch->done);
    return true;
}

static void leave_in_ring(void *job)
{
    (void)job;
}

static bool start_threads(struct reading *reading, cx_err *err)
{
    size_t processors = cx_flow_processors();

    reading->sha256 = EVP_MD_fetch(NULL, "SHA256", NULL);
    reading->digest = EVP_MD_CTX_new();
    if (EVP_DigestInit_ex(reading->digest, reading->sha256, NULL) != 1)
        return cx_fail(err, CX_INTERNAL, "OpenSSL has no SHA-256");
    return cx_flow_open(
        &(cx_flow_spec){.threads = processors < FETCH_THREADS_MIN ? FETCH_THREADS_MIN : processors,
                        .jobs_max = AHEAD_MAX,
                        .work = fetch_segment,
                        .drop = leave_in_ring,
                        .arg = reading},
        &reading->fetching, err);
}

/* ---- segments in order */

static bool fetch_ahead(struct reading *reading, cx_err *err)
{
    while (reading->next_run < reading->run_count && reading->ahead_count < AHEAD_MAX &&
           reading->ahead_bytes < AHEAD_BYTES) {
        const struct run *run = &reading->runs[reading->next_run];
        struct fetch *fetch;

        if (reading->next < run->segment)
            reading->next = run->segment;
        if (reading->next >= run->segment_end) {
            reading->next_run++;
            continue;
        }
        fetch = cx_alloc(1, sizeof *fetch);
        fetch->segment = &reading->component->segments[reading->next++];
        sem_init(&fetch->done, 0, 0);
        reading->ahead[(reading->ahead_first + reading->ahead_count++) % AHEAD_MAX] = fetch;
        reading->ahead_bytes += fetch->segment->size;
        if (!cx_flow_put(reading->fetching, fetch, err))
            return false;
    }
    return true;
}

/* Waits for the oldest fetch and makes it the current one. */
static bool take_fetch(struct reading *reading, cx_err *err)
{
    struct fetch **oldest = &reading->ahead[reading->ahead_first % AHEAD_MAX];

    free_fetch(&reading->current);
    do {
        if (cx_interrupted())
            return cx_fail(err, CX_INTERRUPTED, "interrupted");
    } while (sem_wait(&(*oldest)->done) < 0);
    reading->current = CX_TAKE(*oldest);
    reading->ahead_first++;
    reading->ahead_count--;
    reading->ahead_bytes -= reading->current->segment->size;
    if (reading->spec->passed != NULL)
        reading->spec->passed(reading->spec->passed_arg, reading->current->segment->stored_bytes);
    return true;
}

static bool read_next_segment(void *arg, cx_bytes *piece, cx_err *err)
{
    struct reading *reading = arg;
    struct run *run = reading->run;

    for (*piece = (cx_bytes){0}; piece->size == 0 && run->segment < run->segment_end;
         run->segment++) {
        do { /* passes over what was fetched for a run that has ended early */
            if (!fetch_ahead(reading, err) || !take_fetch(reading, err))
                return false;
        } while (reading->current->segment != &reading->component->segments[run->segment]);
        if (reading->current->failed) {
            *err = reading->current->error;
            return false;
        }
        *piece = cx_buffer_bytes(&reading->current->content);
    }
    return true;
}

/* ---- runs */

static bool is_wanted(const cx_content_spec *spec, const cx_content_entry *entry)
{
    return spec->filter == NULL || spec->filter(entry, spec->filter_arg);
}

static bool begins_in(const struct reading *reading, const cx_content_entry *entry,
                      const uint8_t *segment)
{
    return entry->segment_count > 0 &&
           memcmp(entry->segments[0], segment, CX_SEGMENT_ID_SIZE) == 0 &&
           strcmp(entry->component, reading->component->name) == 0;
}

/* By their place in the stream, not by their ids: two large files can have the same segments. */
static bool plan_runs(struct reading *reading, cx_err *err)
{
    const cx_content_index *index = reading->spec->index;
    const cx_manifest_component *component = reading->component;
    struct run run = {0};

    reading->runs = cx_alloc(component->segment_count, sizeof *reading->runs);
    for (;;) {
        bool is_needed = reading->spec->filter == NULL;

        run = (struct run){run.entry_end, 0, run.segment_end, run.segment_end + 1};
        while (run.entry < index->count &&
               (index->entries[run.entry].segment_count == 0 ||
                strcmp(index->entries[run.entry].component, component->name) != 0))
            run.entry++;
        if (run.segment >= component->segment_count)
            break;
        for (run.entry_end = run.entry;
             run.entry_end < index->count && begins_in(reading, &index->entries[run.entry_end],
                                                       component->segments[run.segment].id);
             run.entry_end++) {
            const cx_content_entry *entry = &index->entries[run.entry_end];

            if (entry->segment_count > component->segment_count - run.segment)
                return cx_fail(err, CX_CORRUPT, "the end of %s is missing", entry->path);
            run.segment_end = run.segment + entry->segment_count;
            is_needed = is_needed || is_wanted(reading->spec, entry);
        }
        if (is_needed)
            reading->runs[reading->run_count++] = run;
    }
    return run.entry == index->count ||
           cx_fail(err, CX_CORRUPT, "%s is missing", index->entries[run.entry].path);
}

/* ---- damage */

static const char *keep_text(struct listed *listed, const char *text)
{
    if (text == NULL)
        return NULL;
    cx_list_add(&listed->texts, text);
    return listed->texts.items[listed->texts.count - 1];
}

static bool keep_listed(const cx_index_entry *entry, void *arg, cx_err *err)
{
    static const cx_attributes unknown = {.left_out = 1};
    struct reading *reading = arg;
    const cx_entry_kind kind = entry->meta.kind;
    struct listed *listed;

    (void)err;
    if ((kind != CX_ENTRY_FOLDER && kind != CX_ENTRY_LINK && kind != CX_ENTRY_HARD_LINK) ||
        strcmp(entry->component, reading->component->name) != 0 ||
        cx_map_get(reading->listed, entry->meta.path) != NULL)
        return true;
    listed = cx_alloc(1, sizeof *listed);
    listed->meta = entry->meta;
    listed->meta.path = keep_text(listed, entry->meta.path);
    listed->meta.target = keep_text(listed, entry->meta.target);
    listed->meta.user = keep_text(listed, entry->meta.user);
    listed->meta.group = keep_text(listed, entry->meta.group);
    listed->meta.attributes = kind == CX_ENTRY_FOLDER ? &unknown : NULL;
    cx_map_put(reading->listed, entry->meta.path, listed);
    return true;
}

/* Tells of a wanted hard link whose file is lost. */
static bool is_lost_link(const struct reading *reading, const cx_content_entry *entry)
{
    const cx_err *reason = entry->target != NULL ? cx_map_get(reading->lost, entry->target) : NULL;

    if (reason != NULL)
        reading->spec->lost(reading->spec->lost_arg, entry->component, entry->path, reason);
    return reason != NULL;
}

static void keep_lost(struct reading *reading, const char *path, const cx_err *reason)
{
    if (cx_map_get(reading->lost, path) == NULL)
        cx_map_put(reading->lost, path,
                   memcpy(cx_alloc(1, sizeof *reason), reason, sizeof *reason));
}

static bool replace_entry(struct reading *reading, const cx_content_entry *entry,
                          const cx_err *reason, cx_err *err)
{
    const cx_content_spec *spec = reading->spec;
    const cx_content_sink *sink = spec->sink;
    const struct listed *listed = cx_map_get(reading->listed, entry->path);

    if (listed == NULL)
        keep_lost(reading, entry->path, reason);
    if (!is_wanted(spec, entry) || is_lost_link(reading, entry))
        return true;
    if (listed == NULL)
        spec->lost(spec->lost_arg, entry->component, entry->path, reason);
    return listed == NULL || sink == NULL ||
           (sink->begin(sink->arg, &listed->meta, err) && sink->end(sink->arg, err));
}

/* Whether the failure is one of a segment, and the caller wants to go on after it. */
static bool survives(const struct reading *reading, const cx_err *err)
{
    return reading->spec->lost != NULL && reading->current != NULL && reading->current->failed &&
           is_damage(reading->spec->repo, err);
}

static bool replace_rest(struct reading *reading, cx_err *err)
{
    const cx_content_spec *spec = reading->spec;
    const cx_err reason = reading->current->error;
    struct run *run = reading->run;

    reading->current->failed = false; /* it is dealt with */
    run->segment = run->segment_end;
    if (reading->listed == NULL) {
        reading->listed = cx_map_open();
        if (!cx_content_list(spec->repo, spec->manifest, spec->identities, NULL, false, keep_listed,
                             reading, err))
            return false;
    }
    for (; run->entry < run->entry_end; run->entry++)
        if (!replace_entry(reading, &spec->index->entries[run->entry], &reason, err))
            return false;
    return true;
}

/* ---- entries */

/* Ends a file whose content was read, or reports it as lost. */
static bool end_file(struct reading *reading, const cx_content_entry *file,
                     const cx_content_sink *sink, cx_err *err)
{
    const cx_content_spec *spec = reading->spec;
    uint8_t digest[CX_SHA256_SIZE];

    if (!is_wanted(spec, file))
        return true;
    if (EVP_DigestFinal_ex(reading->digest, digest, NULL) == 1 &&
        memcmp(digest, file->sha256, sizeof digest) == 0)
        return sink == NULL || sink->end(sink->arg, err);
    cx_fail(err, CX_CORRUPT, "the content of %s is not what the index says", file->path);
    if (spec->lost == NULL)
        return false;
    keep_lost(reading, file->path, err);
    spec->lost(spec->lost_arg, file->component, file->path, err);
    return sink == NULL || sink->abandon(sink->arg, err);
}

static bool read_content(struct reading *reading, cx_tar_reader *tar, const cx_content_entry *file,
                         const cx_content_sink *sink, cx_err *err)
{
    EVP_DigestInit_ex(reading->digest, reading->sha256, NULL);
    for (;;) {
        cx_bytes piece;

        if (!cx_tar_content(tar, &piece, err)) {
            if (sink != NULL && survives(reading, err) && !sink->abandon(sink->arg, err))
                reading->current->failed = false; /* the sink's failure counts */
            return cx_wrap(err, "%s", file->path);
        }
        if (piece.size == 0)
            return end_file(reading, file, sink, err);
        EVP_DigestUpdate(reading->digest, piece.data, piece.size);
        if (sink != NULL && !sink->data(sink->arg, piece, err))
            return false;
    }
}

static bool read_entry(struct reading *reading, cx_tar_reader *tar, cx_file_entry *entry,
                       const cx_content_entry *expected, cx_err *err)
{
    const cx_content_sink *sink =
        is_wanted(reading->spec, expected) && !is_lost_link(reading, expected) ? reading->spec->sink
                                                                               : NULL;

    if (strcmp(entry->path, expected->path) != 0 || entry->kind != expected->kind ||
        entry->size != expected->size)
        return cx_fail(err, CX_CORRUPT, "component %s: %s is not what the index says",
                       reading->component->name, entry->path);
    entry->is_sparse = expected->is_sparse;
    if (sink != NULL && !sink->begin(sink->arg, entry, err))
        return false;
    if (entry->kind == CX_ENTRY_FILE)
        return read_content(reading, tar, expected, sink, err);
    return sink == NULL || sink->end(sink->arg, err);
}

static bool read_run(struct reading *reading, cx_err *err)
{
    CX_AUTO(cx_tar_close) cx_tar_reader *tar = cx_tar_open(read_next_segment, reading);
    const cx_content_entry *entries = reading->spec->index->entries;
    const char *name = reading->component->name;

    for (struct run *run = reading->run;; run->entry++) {
        cx_file_entry entry;
        bool found = false;

        if (!cx_tar_next(tar, &entry, &found, err))
            return cx_wrap(err, "component %s", name);
        if (!found)
            return run->entry == run->entry_end ||
                   cx_fail(err, CX_CORRUPT, "component %s: %s is missing", name,
                           entries[run->entry].path);
        if (run->entry == run->entry_end)
            return cx_fail(err, CX_CORRUPT, "component %s: the index does not know %s", name,
                           entry.path);
        if (!read_entry(reading, tar, &entry, &entries[run->entry], err))
            return false;
    }
}

bool cx_segments_read(const cx_content_spec *spec, const cx_manifest_component *component,
                      cx_err *err)
{
    CX_AUTO(free_reading)
    struct reading reading = {.spec = spec, .component = component, .lost = cx_map_open()};

    if (!plan_runs(&reading, err) || !start_threads(&reading, err))
        return cx_wrap(err, "component %s", component->name);
    for (size_t i = 0; i < reading.run_count; i++) {
        reading.run = &reading.runs[i];
        if (!read_run(&reading, err) && !(survives(&reading, err) && replace_rest(&reading, err)))
            return false;
    }
    return true;
}
