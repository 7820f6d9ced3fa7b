#include "repo/fetch.h"

#include <semaphore.h>
#include <string.h>

#include "base/interrupt.h"
#include "repo/flow.h"
#include "repo/search.h"
#include "seal/sha256.h"

enum {
    AHEAD_MAX = 48,
    THREAD_BYTES = 4 * 1024 * 1024, /* of packs that are ahead */
};

typedef enum verdict { UNKNOWN, GOOD, BAD } verdict;

/* Threads do not look at the catalog, which may grow meanwhile. */
struct job {
    cx_fetched fetched; /* first, since the caller frees the job by it */
    cx_packed object;
    verdict verdicts[2];
    sem_t done;
};

struct cx_fetcher {
    cx_fetch_spec spec;
    const uint32_t *numbers;
    size_t count, begun, taken;
    size_t threads, ahead_bytes, ahead_stored_bytes;
    struct job *ahead[AHEAD_MAX]; /* a ring */
    cx_flow *flow;
};

void cx_numbers_add(cx_buffer *numbers, uint32_t number)
{
    cx_buffer_add(numbers, &number, sizeof number);
}

size_t cx_numbers_count(const cx_buffer *numbers)
{
    return numbers->size / sizeof(uint32_t);
}

const uint32_t *cx_numbers_items(const cx_buffer *numbers)
{
    return (const void *)numbers->data;
}

bool cx_fetch_is_damage(const cx_err *err)
{
    return err->code == CX_CORRUPT || err->code == CX_IO; /* such as a bad sector */
}

void cx_fetched_free(cx_fetched **owner)
{
    struct job *job = (struct job *)CX_TAKE(*owner);

    if (job == NULL)
        return;
    sem_destroy(&job->done);
    cx_buffer_free(&job->fetched.stored);
    cx_pack_free(&job->fetched.pack);
    cx_free(&job);
}

static verdict read_copy(const cx_repo *repo, const cx_packed *object, size_t copy,
                         cx_buffer *stored, cx_err *err)
{
    CX_AUTO(cx_free) char *key = cx_packed_key(repo, object, copy);
    uint8_t digest[CX_PACK_NAME_SIZE];

    if (cx_repo_get(repo, key, CX_PACK_STORED_MAX, stored, err)) {
        cx_sha256_bulk(cx_buffer_bytes(stored), digest);
        if (memcmp(digest, object->name, sizeof digest) == 0)
            return GOOD;
    } else if (err->code == CX_NOT_FOUND) {
        cx_fail(err, CX_CORRUPT, "%s is missing", key);
        return BAD;
    } else if (err->code != CX_TOO_LARGE) {
        return err->code == CX_IO ? BAD : UNKNOWN;
    }
    cx_fail(err, CX_CORRUPT, "%s: its content has changed since it was stored", key);
    return BAD;
}

static bool open_pack(const cx_fetch_spec *spec, struct job *job, cx_err *err)
{
    cx_pack *pack = &job->fetched.pack;
    bool is_open = cx_unseal(spec->identities, cx_buffer_bytes(&job->fetched.stored), CX_PACK_MAX,
                             &pack->content, err) &&
                   cx_pack_parse(pack, err) &&
                   (pack->count == job->object.piece_count ||
                    cx_fail(err, CX_CORRUPT, "it has other pieces than its index says"));
    CX_AUTO(cx_free)
    char *key = is_open ? NULL : cx_packed_key(spec->catalog->repo, &job->object, 0);

    cx_buffer_free(&job->fetched.stored);
    if (!is_open && err->code != CX_PERMISSION) /* that is the wrong identity */
        err->code = CX_CORRUPT;
    return is_open || cx_wrap(err, "%s", key);
}

static void read_object(const cx_fetch_spec *spec, struct job *job)
{
    cx_fetched *fetched = &job->fetched;

    for (size_t i = 0; i < cx_packed_copies(&job->object) && (spec->checks || !fetched->is_read);
         i++) {
        CX_AUTO(cx_buffer_free) cx_buffer stored = {0};
        cx_err err;

        job->verdicts[i] = read_copy(spec->catalog->repo, &job->object, i, &stored, &err);
        fetched->read_bytes += (int64_t)stored.size;
        if (job->verdicts[i] == UNKNOWN) {
            fetched->is_read = false;
            fetched->error = err;
            return;
        }
        if (job->verdicts[i] == BAD && i == 0)
            fetched->error = err;
        if (job->verdicts[i] == GOOD && !fetched->is_read) {
            fetched->is_read = true;
            fetched->stored = stored;
            stored = (cx_buffer){0};
        }
    }
    if (fetched->is_read && spec->identities != NULL)
        fetched->is_read = open_pack(spec, job, &fetched->error);
}

static struct job *make_job(const cx_catalog *catalog, uint32_t number)
{
    struct job *job = cx_alloc(1, sizeof *job);

    job->fetched.number = number;
    job->object = catalog->objects[number];
    sem_init(&job->done, 0, 0);
    return job;
}

static cx_fetched *note_verdicts(cx_catalog *catalog, struct job *job)
{
    cx_packed *object = &catalog->objects[job->fetched.number];

    for (size_t i = 0; i < 2; i++)
        if (job->verdicts[i] != UNKNOWN)
            object->copies[i].is_bad = job->verdicts[i] == BAD;
    object->is_checked |= job->verdicts[cx_packed_copies(object) - 1] != UNKNOWN;
    return &job->fetched;
}

cx_fetched *cx_fetch(const cx_fetch_spec *spec, uint32_t number)
{
    struct job *job = make_job(spec->catalog, number);

    read_object(spec, job);
    return note_verdicts(spec->catalog, job);
}

/* ---- many */

/* A failure is reported when the object is taken, so the flow itself never fails. */
static bool work_on_job(void *job, void *arg, cx_err *err)
{
    (void)err;
    read_object(arg, job);
    sem_post(&((struct job *)job)->done);
    return true;
}

static void leave_in_ring(void *job)
{
    (void)job;
}

static bool fetch_ahead(cx_fetcher *fetcher, cx_err *err)
{
    while (fetcher->begun < fetcher->count && fetcher->begun - fetcher->taken < AHEAD_MAX &&
           fetcher->ahead_bytes < THREAD_BYTES * fetcher->threads &&
           fetcher->ahead_stored_bytes < cx_dest_ahead_bytes(fetcher->spec.catalog->repo->dest)) {
        struct job *job = make_job(fetcher->spec.catalog, fetcher->numbers[fetcher->begun]);

        fetcher->ahead[fetcher->begun++ % AHEAD_MAX] = job;
        fetcher->ahead_bytes += job->object.size;
        fetcher->ahead_stored_bytes += job->object.stored_bytes;
        if (!cx_flow_put(fetcher->flow, job, err))
            return false;
    }
    return true;
}

bool cx_fetcher_open(const cx_fetch_spec *spec, const uint32_t *numbers, size_t count,
                     cx_fetcher **fetcher, cx_err *err)
{
    cx_fetcher *opened = *fetcher = cx_alloc(1, sizeof *opened);
    const size_t waiting = cx_dest_count_threads(spec->catalog->repo->dest);
    const size_t threads = cx_flow_processors() > waiting ? cx_flow_processors() : waiting;

    *opened = (cx_fetcher){.spec = *spec, .numbers = numbers, .count = count, .threads = threads};
    return count == 0 || (cx_flow_open(&(cx_flow_spec){.threads = count < threads ? count : threads,
                                                       .jobs_max = AHEAD_MAX,
                                                       .work = work_on_job,
                                                       .drop = leave_in_ring,
                                                       .arg = &opened->spec},
                                       &opened->flow, err) &&
                          fetch_ahead(opened, err));
}

bool cx_fetcher_next(cx_fetcher *fetcher, cx_fetched **fetched, cx_err *err)
{
    struct job **oldest = &fetcher->ahead[fetcher->taken % AHEAD_MAX];

    do {
        if (cx_interrupted())
            return cx_fail(err, CX_INTERRUPTED, "interrupted");
    } while (sem_wait(&(*oldest)->done) < 0);
    fetcher->taken++;
    fetcher->ahead_bytes -= (*oldest)->object.size;
    fetcher->ahead_stored_bytes -= (*oldest)->object.stored_bytes;
    *fetched = note_verdicts(fetcher->spec.catalog, CX_TAKE(*oldest));
    return fetch_ahead(fetcher, err);
}

void cx_fetcher_close(cx_fetcher **owner)
{
    cx_fetcher *fetcher = CX_TAKE(*owner);

    if (fetcher == NULL)
        return;
    cx_flow_close(&fetcher->flow);
    for (size_t i = 0; i < AHEAD_MAX; i++) {
        cx_fetched *fetched = (cx_fetched *)fetcher->ahead[i];

        cx_fetched_free(&fetched);
    }
    cx_free(&fetcher);
}

bool cx_fetch_each(const cx_fetch_spec *spec, const cx_buffer *numbers, cx_fetched_each *each,
                   void *arg, cx_err *err)
{
    CX_AUTO(cx_fetcher_close) cx_fetcher *fetcher = NULL;

    if (!cx_fetcher_open(spec, cx_numbers_items(numbers), cx_numbers_count(numbers), &fetcher, err))
        return false;
    for (size_t i = 0; i < cx_numbers_count(numbers); i++) {
        CX_AUTO(cx_fetched_free) cx_fetched *fetched = NULL;

        if (!cx_fetcher_next(fetcher, &fetched, err))
            return false;
        if (!fetched->is_read && !cx_fetch_is_damage(&fetched->error)) {
            *err = fetched->error;
            return false;
        }
        if (!each(fetched, arg, err))
            return false;
    }
    return true;
}
