#include "repo/pieces.h"

#include <string.h>

#include "base/text.h"
#include "repo/flow.h"
#include "seal/sha256.h"

struct job {
    cx_piece *piece;
    cx_buffer content; /* what is stored, after sealing */
    cx_segment segment;
    uint32_t to_store;
};

struct cx_pieces {
    cx_pieces_spec spec;
    cx_flow *seal, *store;
    cx_piece **pieces;
    size_t count, capacity;
    cx_piece **forgotten; /* a stage may still write to them */
    size_t forgotten_count;
};

static void drop_job(void *arg)
{
    struct job *job = arg;

    cx_buffer_free(&job->content);
    cx_free(&job);
}

static void drop_owned(struct job **owner)
{
    if (*owner != NULL)
        drop_job(CX_TAKE(*owner));
}

/* ---- the stages */

struct seal_worker {
    cx_pieces *stream;
    cx_sealer *sealer;
};

static void *open_seal_worker(void *arg)
{
    struct seal_worker *worker = cx_alloc(1, sizeof *worker);

    worker->stream = arg;
    worker->sealer = cx_sealer_open(worker->stream->spec.recipients);
    return worker;
}

static void close_seal_worker(void *arg)
{
    struct seal_worker *worker = arg;

    cx_sealer_close(&worker->sealer);
    cx_free(&worker);
}

static bool seal_segment(void *arg, void *worker_arg, cx_err *err)
{
    CX_AUTO(drop_owned) struct job *job = arg;
    const struct seal_worker *worker = worker_arg;
    cx_pieces *stream = worker->stream;
    CX_AUTO(cx_buffer_free) cx_buffer stored = {0};

    cx_segment_id(stream->spec.naming, cx_buffer_bytes(&job->content), job->piece->id);
    if (!cx_targets_claim(stream->spec.targets, job->piece->id, &job->to_store, err))
        return false;
    if (job->to_store == 0 || stream->spec.dry_run)
        return true;
    if (!cx_seal(worker->sealer, cx_buffer_bytes(&job->content), &stored, err))
        return false;
    memcpy(job->segment.id, job->piece->id, sizeof job->segment.id);
    job->segment.size = job->piece->size;
    job->segment.stored_bytes = (int64_t)stored.size;
    cx_sha256_bulk(cx_buffer_bytes(&stored), job->segment.sha256);
    cx_buffer_free(&job->content);
    job->content = stored;
    stored = (cx_buffer){0};
    return cx_flow_put(stream->store, CX_TAKE(job), err);
}

static bool store_segment(void *arg, void *worker, cx_err *err)
{
    CX_AUTO(drop_owned) struct job *job = arg;
    const cx_pieces *stream = worker;

    cx_targets_store(stream->spec.targets, job->to_store, &job->segment,
                     cx_buffer_bytes(&job->content));
    return cx_targets_alive(stream->spec.targets, err);
}

bool cx_pieces_open(const cx_pieces_spec *spec, cx_pieces **stream, cx_err *err)
{
    CX_AUTO(cx_pieces_close) cx_pieces *new_stream = cx_alloc(1, sizeof *new_stream);

    new_stream->spec = *spec;
    if (!cx_flow_open(&(cx_flow_spec){.threads = spec->store_threads,
                                      .jobs_max = 2 * spec->store_threads,
                                      .work = store_segment,
                                      .drop = drop_job,
                                      .arg = new_stream},
                      &new_stream->store, err) ||
        !cx_flow_open(&(cx_flow_spec){.threads = spec->seal_threads,
                                      .jobs_max = 2 * spec->seal_threads,
                                      .work = seal_segment,
                                      .drop = drop_job,
                                      .worker_open = open_seal_worker,
                                      .worker_close = close_seal_worker,
                                      .arg = new_stream},
                      &new_stream->seal, err))
        return false;
    *stream = CX_TAKE(new_stream);
    return true;
}

void cx_pieces_close(cx_pieces **owner)
{
    cx_pieces *stream = CX_TAKE(*owner);

    if (stream == NULL)
        return;
    cx_flow_close(&stream->seal); /* it puts into the other */
    cx_flow_close(&stream->store);
    for (size_t i = 0; i < stream->count; i++)
        cx_free(&stream->pieces[i]);
    for (size_t i = 0; i < stream->forgotten_count; i++)
        cx_free(&stream->forgotten[i]);
    cx_free(&stream->pieces);
    cx_free(&stream->forgotten);
    cx_free(&stream);
}

/* ---- pieces */

static cx_piece *add_piece(cx_pieces *stream, int64_t size)
{
    cx_piece *piece = cx_alloc(1, sizeof *piece);

    if (stream->count == stream->capacity) {
        stream->capacity = stream->capacity == 0 ? 256 : stream->capacity * 2;
        stream->pieces = cx_realloc(stream->pieces, stream->capacity, sizeof *stream->pieces);
    }
    stream->pieces[stream->count++] = piece;
    piece->size = size;
    return piece;
}

bool cx_pieces_add(cx_pieces *stream, cx_buffer *content, cx_err *err)
{
    return cx_pieces_insert(stream, stream->count, content, err);
}

bool cx_pieces_insert(cx_pieces *stream, size_t at, cx_buffer *content, cx_err *err)
{
    struct job *job;

    if (content->size > CX_SEGMENT_MAX) /* no reader would take it */
        return cx_fail(err, CX_TOO_LARGE, "a segment of %zu bytes: files grew while they were read",
                       content->size);
    job = cx_alloc(1, sizeof *job);
    job->piece = add_piece(stream, (int64_t)content->size);
    memmove(stream->pieces + at + 1, stream->pieces + at,
            (stream->count - 1 - at) * sizeof *stream->pieces);
    stream->pieces[at] = job->piece;
    job->content = *content;
    *content = (cx_buffer){0};
    return cx_flow_put(stream->seal, job, err);
}

void cx_pieces_take_over(cx_pieces *stream, const uint8_t id[CX_SEGMENT_ID_SIZE], int64_t size)
{
    memcpy(add_piece(stream, size)->id, id, CX_SEGMENT_ID_SIZE);
}

void cx_pieces_forget(cx_pieces *stream, size_t from)
{
    size_t count = stream->count - from;

    stream->forgotten = cx_realloc(stream->forgotten, stream->forgotten_count + count + 1,
                                   sizeof *stream->forgotten);
    memcpy(stream->forgotten + stream->forgotten_count, stream->pieces + from,
           count * sizeof *stream->pieces);
    stream->forgotten_count += count;
    stream->count = from;
}

bool cx_pieces_finish(cx_pieces *stream, cx_err *err)
{
    return cx_flow_finish(stream->seal, err) && cx_flow_finish(stream->store, err);
}

size_t cx_pieces_count(const cx_pieces *stream)
{
    return stream->count;
}

const cx_piece *cx_pieces_piece(const cx_pieces *stream, size_t at)
{
    return stream->pieces[at];
}
