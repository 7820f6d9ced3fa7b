/* Reading a component: part of repo/content.h.
 *
 * Threads fetch and open the next segments. The caller's thread takes them in order and passes their
 * entries to the sink. One more thread then compares the files' digests with the index. */
#include <semaphore.h>
#include <string.h>

#include <openssl/evp.h>

#include "base/interrupt.h"
#include "base/text.h"
#include "repo/content.h"
#include "repo/flow.h"

enum {
    FETCH_THREADS_MIN = 4,          /* they also wait for disk or network */
    AHEAD_MAX = 64,                 /* segments that are fetched before they are needed */
    AHEAD_BYTES = 16 * 1024 * 1024, /* fetching ahead stops at so much content */
    CHECKS_WAITING_MAX = 8,
};

struct span { /* content of a file, in one segment */
    const cx_content_entry *file;
    cx_bytes bytes; /* empty: the file ends */
};

struct fetch { /* a segment on its way */
    const cx_segment *segment;
    sem_t done;
    bool failed;
    cx_err error;
    cx_buffer content;
    struct span *spans;
    size_t span_count, span_capacity;
};

struct reading {
    const cx_content_spec *spec;
    const cx_manifest_component *component;
    cx_segments *needed; /* NULL: all */
    size_t next;         /* of the component's segments, to fetch */
    size_t entry;        /* of the index */
    cx_flow *fetching, *checking;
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
    cx_free(&fetch->spans);
    cx_free(&fetch);
}

static void free_reading(struct reading *reading)
{
    cx_flow_close(&reading->fetching);
    cx_flow_close(&reading->checking);
    for (size_t i = 0; i < AHEAD_MAX; i++)
        free_fetch(&reading->ahead[i]);
    free_fetch(&reading->current);
    cx_segments_close(&reading->needed);
    EVP_MD_CTX_free(reading->digest);
    EVP_MD_free(reading->sha256);
}

/* ---- the threads */

/* A failure is reported when the segment is needed, so the flow itself never fails. */
static bool fetch_segment(void *job, void *arg, cx_err *err)
{
    struct fetch *fetch = job;
    const cx_content_spec *spec = ((const struct reading *)arg)->spec;

    (void)err;
    fetch->failed = !cx_content_segment(spec->repo, fetch->segment, spec->identities,
                                        &fetch->content, &fetch->error);
    sem_post(&fetch->done);
    return true;
}

static void leave_in_ring(void *job)
{
    (void)job;
}

static bool check_spans(void *job, void *arg, cx_err *err)
{
    CX_AUTO(free_fetch) struct fetch *fetch = job;
    const struct reading *reading = arg;

    for (size_t i = 0; i < fetch->span_count; i++) {
        const struct span *span = &fetch->spans[i];
        uint8_t digest[CX_SHA256_SIZE];

        if (span->bytes.size > 0) {
            EVP_DigestUpdate(reading->digest, span->bytes.data, span->bytes.size);
            continue;
        }
        if (EVP_DigestFinal_ex(reading->digest, digest, NULL) != 1 ||
            memcmp(digest, span->file->sha256, sizeof digest) != 0)
            return cx_fail(err, CX_CORRUPT, "the content of %s is not what the index says",
                           span->file->path);
        EVP_DigestInit_ex(reading->digest, reading->sha256, NULL);
    }
    return true;
}

static void drop_check(void *job)
{
    struct fetch *fetch = job;

    free_fetch(&fetch);
}

static bool start_threads(struct reading *reading, cx_err *err)
{
    size_t processors = cx_flow_processors();

    reading->sha256 = EVP_MD_fetch(NULL, "SHA256", NULL);
    reading->digest = EVP_MD_CTX_new();
    if (EVP_DigestInit_ex(reading->digest, reading->sha256, NULL) != 1)
        return cx_fail(err, CX_INTERNAL, "OpenSSL has no SHA-256");
    return cx_flow_open(&(cx_flow_spec){.threads = processors < FETCH_THREADS_MIN
                                                       ? FETCH_THREADS_MIN
                                                       : processors,
                                        .jobs_max = AHEAD_MAX,
                                        .work = fetch_segment,
                                        .drop = leave_in_ring,
                                        .arg = reading},
                        &reading->fetching, err) &&
           cx_flow_open(&(cx_flow_spec){.threads = 1,
                                        .jobs_max = CHECKS_WAITING_MAX,
                                        .work = check_spans,
                                        .drop = drop_check,
                                        .arg = reading},
                        &reading->checking, err);
}

/* ---- segments in order */

static bool fetch_ahead(struct reading *reading, cx_err *err)
{
    while (reading->next < reading->component->segment_count && reading->ahead_count < AHEAD_MAX &&
           reading->ahead_bytes < AHEAD_BYTES) {
        const cx_segment *segment = &reading->component->segments[reading->next++];
        struct fetch *fetch;

        if (reading->needed != NULL && cx_segments_find(reading->needed, segment->id) == NULL)
            continue;
        fetch = cx_alloc(1, sizeof *fetch);
        fetch->segment = segment;
        sem_init(&fetch->done, 0, 0);
        reading->ahead[(reading->ahead_first + reading->ahead_count++) % AHEAD_MAX] = fetch;
        reading->ahead_bytes += segment->size;
        if (!cx_flow_put(reading->fetching, fetch, err))
            return false;
    }
    return true;
}

static bool check_current(struct reading *reading, cx_err *err)
{
    return reading->current == NULL ||
           cx_flow_put(reading->checking, CX_TAKE(reading->current), err);
}

/* Waits for the oldest fetch and makes it the current one. */
static bool take_fetch(struct reading *reading, cx_err *err)
{
    struct fetch **oldest = &reading->ahead[reading->ahead_first % AHEAD_MAX];

    if (!check_current(reading, err))
        return false;
    do {
        if (cx_interrupted())
            return cx_fail(err, CX_INTERRUPTED, "interrupted");
    } while (sem_wait(&(*oldest)->done) < 0);
    reading->current = CX_TAKE(*oldest);
    reading->ahead_first++;
    reading->ahead_count--;
    reading->ahead_bytes -= reading->current->segment->size;
    if (reading->current->failed)
        *err = reading->current->error;
    return !reading->current->failed;
}

static bool read_next_segment(void *arg, cx_bytes *piece, cx_err *err)
{
    struct reading *reading = arg;
    const cx_content_spec *spec = reading->spec;

    for (*piece = (cx_bytes){0}; piece->size == 0;) {
        if (!fetch_ahead(reading, err))
            return false;
        if (reading->ahead_count == 0)
            break;
        if (!take_fetch(reading, err))
            return false;
        if (spec->passed != NULL)
            spec->passed(spec->passed_arg, reading->current->segment->stored_bytes);
        *piece = cx_buffer_bytes(&reading->current->content);
    }
    return true;
}

/* ---- entries */

static bool is_component(const struct reading *reading, const cx_content_entry *entry)
{
    return strcmp(entry->component, reading->component->name) == 0;
}

static bool is_wanted(const cx_content_spec *spec, const cx_content_entry *entry)
{
    return spec->filter == NULL || spec->filter(entry, spec->filter_arg);
}

static void choose_segments(struct reading *reading)
{
    const cx_content_index *index = reading->spec->index;
    uint64_t salt;

    if (reading->spec->filter == NULL)
        return;
    cx_random(&salt, sizeof salt);
    reading->needed = cx_segments_open(salt);
    for (size_t i = 0; i < index->count; i++)
        if (is_component(reading, &index->entries[i]) &&
            is_wanted(reading->spec, &index->entries[i]))
            for (size_t j = 0; j < index->entries[i].segment_count; j++)
                cx_segments_add(reading->needed, index->entries[i].segments[j]);
}

/* The next entry of the index that must come in the stream; NULL: none. */
static const cx_content_entry *next_expected(struct reading *reading)
{
    const cx_content_index *index = reading->spec->index;

    while (reading->entry < index->count) {
        const cx_content_entry *entry = &index->entries[reading->entry++];

        if (!is_component(reading, entry) || entry->segment_count == 0)
            continue;
        if (reading->needed == NULL ||
            cx_segments_find(reading->needed, entry->segments[0]) != NULL)
            return entry;
    }
    return NULL;
}

static void add_span(struct fetch *fetch, struct span span)
{
    if (fetch->span_count == fetch->span_capacity) {
        fetch->span_capacity = fetch->span_capacity == 0 ? 64 : fetch->span_capacity * 2;
        fetch->spans = cx_realloc(fetch->spans, fetch->span_capacity, sizeof *fetch->spans);
    }
    fetch->spans[fetch->span_count++] = span;
}

static bool read_content(struct reading *reading, cx_tar_reader *tar, const cx_content_entry *file,
                         const cx_content_sink *sink, cx_err *err)
{
    for (;;) {
        cx_bytes piece;

        if (!cx_tar_content(tar, &piece, err))
            return cx_wrap(err, "component %s", reading->component->name);
        add_span(reading->current, (struct span){file, piece});
        if (piece.size == 0)
            return true;
        if (sink != NULL && !sink->data(sink->arg, piece, err))
            return false;
    }
}

static bool read_entry(struct reading *reading, cx_tar_reader *tar, cx_tar_entry *entry,
                       const cx_content_entry *expected, cx_err *err)
{
    const cx_content_sink *sink = is_wanted(reading->spec, expected) ? reading->spec->sink : NULL;

    if (strcmp(entry->path, expected->path) != 0 || entry->kind != expected->kind ||
        entry->size != expected->size)
        return cx_fail(err, CX_CORRUPT, "component %s: %s is not what the index says",
                       reading->component->name, entry->path);
    entry->is_sparse = expected->is_sparse;
    if (sink != NULL && !sink->begin(sink->arg, entry, err))
        return false;
    if (entry->kind == CX_TAR_FILE && !read_content(reading, tar, expected, sink, err))
        return false;
    return sink == NULL || sink->end(sink->arg, err);
}

bool cx_content_read(const cx_content_spec *spec, const cx_manifest_component *component,
                     cx_err *err)
{
    CX_AUTO(free_reading) struct reading reading = {.spec = spec, .component = component};
    CX_AUTO(cx_tar_close) cx_tar_reader *tar = cx_tar_open(read_next_segment, &reading);
    const cx_content_entry *expected;

    choose_segments(&reading);
    if (!start_threads(&reading, err))
        return false;
    for (;;) {
        cx_tar_entry entry;
        bool found = false;

        if (!cx_tar_next(tar, &entry, &found, err))
            return cx_wrap(err, "component %s", component->name);
        expected = next_expected(&reading);
        if (!found)
            break;
        if (expected == NULL)
            return cx_fail(err, CX_CORRUPT, "component %s: the index does not know %s",
                           component->name, entry.path);
        if (!read_entry(&reading, tar, &entry, expected, err))
            return false;
    }
    if (expected != NULL)
        return cx_fail(err, CX_CORRUPT, "component %s: %s is missing", component->name,
                       expected->path);
    return (check_current(&reading, err) && cx_flow_finish(reading.checking, err)) ||
           cx_wrap(err, "component %s", component->name);
}
