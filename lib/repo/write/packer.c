#include "repo/write/packer.h"

#include <semaphore.h>
#include <string.h>

#include "base/interrupt.h"
#include "base/progress.h"
#include "base/time.h"
#include "repo/flow.h"
#include "repo/store/s3.h"
#include "seal/sha256.h"

enum {
    /* A damaged pack costs all its files, and a restore of one file reads its whole pack. */
    PACK_BYTES = 1024 * 1024,
    /* Buckets charge for each request. The first pieces of large files stay by themselves, since they are few. */
    LARGE_PACK_BYTES = 8 * 1024 * 1024,
    SINGLE_PARTS_BYTES = 16 * 1024 * 1024,
    LARGE_UPLOADS_MAX = 6, /* at a time, for their memory */
    OPEN_MAX = 8,
    BUCKET_THREADS = 20,
    AHEAD_MAX = 65536, /* packs; the ids of their pieces stay in memory */
    LOOK_MS = 200,
};

struct job {
    cx_piece_kind kind;
    uint32_t wanted, stored_at;       /* a bit for each destination */
    uint32_t numbers[CX_TARGETS_MAX]; /* of the pack in their catalogs */
    cx_pack pack;
    cx_buffer ids, stored;
    cx_indexed_pack indexed;
    cx_spool *spool;  /* while it waits there, */
    cx_spooled place; /* at this place */
    struct job *next; /* that is done */
};

struct cx_packer {
    cx_targets *targets;
    const cx_age_recipients *recipients;
    const cx_naming *naming;
    cx_namer *namer;
    uint16_t component; /* its bit */
    struct job *open[OPEN_MAX];
    cx_flow *sealing, *storing;
    struct job *_Atomic done;
    cx_spool *spool;
    sem_t large_uploads;
    int64_t part_bytes; /* that went into packs */
    bool runs_ahead;
    size_t uncollected; /* packs that were sent since collect_done */
    atomic_bool has_waited, has_used_disk;
    _Atomic int64_t sealed_bytes, uploaded_bytes;
};

static void free_job(void *arg)
{
    struct job *job = arg;

    if (job == NULL)
        return;
    if (job->spool != NULL)
        cx_spool_remove(job->spool, job->place);
    cx_pack_free(&job->pack);
    cx_buffer_free(&job->ids);
    cx_buffer_free(&job->stored);
    cx_free(&job);
}

bool cx_packer_fail_memory(cx_err *err)
{
    cx_fail(err, CX_CORRUPT, "data has changed in memory on its way into the backup");
    return cx_hint(
        err, "earlier backups are not affected. Run the backup again, and test this host's memory");
}

static bool has_id(cx_namer *namer, cx_bytes piece, const cx_piece_id *id)
{
    const cx_piece_id found = cx_namer_name(namer, piece);

    return memcmp(&found, id, sizeof found) == 0;
}

/* ---- the threads */

struct sealing {
    cx_packer *packer;
    cx_sealer *sealer;
    cx_namer *namer;
};

static void *open_sealing(void *arg)
{
    struct sealing *sealing = cx_alloc(1, sizeof *sealing);

    sealing->packer = arg;
    sealing->sealer = cx_sealer_open(sealing->packer->recipients);
    sealing->namer = cx_namer_open(sealing->packer->naming);
    return sealing;
}

static void close_sealing(void *arg)
{
    struct sealing *sealing = arg;

    cx_sealer_close(&sealing->sealer);
    cx_namer_close(&sealing->namer);
    cx_free(&sealing);
}

/* Opens the stored bytes as a restore would, into the memory of the job's pack. */
static bool check_pack(const struct sealing *sealing, struct job *job, cx_err *err)
{
    cx_pack *pack = &job->pack;
    bool is_right;

    cx_buffer_clear(&pack->content);
    pack->count = 0;
    is_right =
        cx_sealer_reopen(sealing->sealer, cx_buffer_bytes(&job->stored), &pack->content, err) &&
        cx_pack_parse(pack, err) && pack->count == job->indexed.piece_count;
    for (size_t i = 0; is_right && i < pack->count; i++)
        is_right = has_id(sealing->namer, cx_pack_piece(pack, i), &job->indexed.pieces[i]);
    return is_right || cx_packer_fail_memory(err);
}

static bool queue_pack(cx_packer *packer, struct job *job, cx_err *err)
{
    packer->sealed_bytes += job->indexed.stored_bytes;
    if (!cx_spool_add(packer->spool, &job->stored, &job->place))
        packer->has_waited = true;
    job->spool = packer->spool;
    if (job->place.size > 0)
        packer->has_used_disk = true;
    return cx_flow_put(packer->storing, job, err);
}

static bool seal_pack(void *arg, void *worker, cx_err *err)
{
    struct job *job = arg;
    const struct sealing *sealing = worker;

    job->indexed = (cx_indexed_pack){.size = (uint32_t)(job->pack.content.size - job->pack.start),
                                     .has_spare = job->kind == CX_PIECE_LISTING,
                                     .pieces = (const void *)job->ids.data,
                                     .piece_count = job->pack.count};
    cx_pack_finish(&job->pack);
    if (!cx_seal(sealing->sealer, cx_buffer_bytes(&job->pack.content), &job->stored, err)) {
        free_job(job);
        return false;
    }
    /* The name comes first: what changes after the check then shows as damage of the stored pack. */
    cx_sha256_bulk(cx_buffer_bytes(&job->stored), job->indexed.name);
    if (!check_pack(sealing, job, err)) {
        free_job(job);
        return false;
    }
    cx_pack_free(&job->pack);
    job->indexed.stored_bytes = (uint32_t)job->stored.size;
    return queue_pack(sealing->packer, job, err);
}

/* Takes the pack out of the spool. One that was on the disk must still fit its name. */
static bool take_pack(struct job *job, cx_err *err)
{
    uint8_t name[CX_PACK_NAME_SIZE];

    if (job->place.size > 0) {
        if (!cx_spool_read(job->spool, job->place, &job->stored, err))
            return false;
        cx_sha256_bulk(cx_buffer_bytes(&job->stored), name);
        if (memcmp(name, job->indexed.name, sizeof name) != 0) {
            cx_fail(err, CX_CORRUPT, "data has changed on the disk while it waited for its upload");
            return cx_hint(err, "earlier backups are not affected. Run the backup again, and test "
                                "this host's disk and memory");
        }
    }
    cx_spool_remove(CX_TAKE(job->spool), job->place);
    return true;
}

static bool put_copies(const cx_repo *repo, const struct job *job, cx_err *err)
{
    cx_packed object = {.has_spare = job->indexed.has_spare};

    memcpy(object.name, job->indexed.name, sizeof object.name);
    return cx_packed_put(repo, &object, cx_buffer_bytes(&job->stored), (bool[2]){0}, err);
}

static bool upload_pack(cx_packer *packer, struct job *job, cx_err *err)
{
    if (!take_pack(job, err)) {
        free_job(job);
        return false;
    }
    for (size_t i = 0; i < packer->targets->count; i++) {
        if ((job->wanted >> i & 1) == 0 || packer->targets->items[i].failed)
            continue;
        if (put_copies(packer->targets->items[i].repo, job, err))
            job->stored_at |= 1U << i;
        else if (err->code != CX_INTERRUPTED)
            cx_targets_fail(packer->targets, i, err);
        else {
            free_job(job);
            return false;
        }
    }
    packer->uploaded_bytes += job->indexed.stored_bytes;
    cx_buffer_free(&job->stored);
    job->next = packer->done;
    while (!atomic_compare_exchange_weak(&packer->done, &job->next, job))
        ;
    return cx_targets_alive(packer->targets, err);
}

static bool store_pack(void *arg, void *worker, cx_err *err)
{
    struct job *job = arg;
    cx_packer *packer = worker;
    const bool is_large = job->kind == CX_PIECE_PART && job->indexed.piece_count > 1;
    bool is_stored;

    while (is_large && sem_wait(&packer->large_uploads) < 0)
        continue; /* after a signal */
    is_stored = upload_pack(packer, job, err);
    if (is_large)
        sem_post(&packer->large_uploads);
    return is_stored;
}

/* ---- the caller's thread */

/* Gives the stored packs to their destinations, which may store an index or list their objects for that. */
static void collect_done(cx_packer *packer)
{
    packer->uncollected = 0;
    for (struct job *job = atomic_exchange(&packer->done, NULL), *next; job != NULL; job = next) {
        for (size_t i = 0; i < packer->targets->count; i++)
            if ((job->stored_at >> i & 1) != 0)
                cx_targets_add_pack(packer->targets, i, job->numbers[i], &job->indexed);
        next = job->next;
        free_job(job);
    }
}

/* Each thread holds a pack. A bucket takes one in a single round trip, so a few threads fewer keep it busy. */
static size_t count_threads(const cx_dest *dest)
{
    return cx_dest_bucket(dest) != NULL ? BUCKET_THREADS : cx_dest_count_threads(dest);
}

bool cx_packer_open(cx_targets *targets, const cx_age_recipients *recipients,
                    const cx_naming *naming, cx_spool *spool, cx_packer **packer, cx_err *err)
{
    cx_packer *opened = *packer = cx_alloc(1, sizeof *opened);
    size_t threads = 1;

    for (size_t i = 0; i < targets->count; i++)
        if (count_threads(targets->items[i].repo->dest) > threads)
            threads = count_threads(targets->items[i].repo->dest);
    if (threads >= BUCKET_THREADS)
        cx_spool_halve_memory(spool);
    sem_init(&opened->large_uploads, 0, LARGE_UPLOADS_MAX);
    opened->targets = targets;
    opened->recipients = recipients;
    opened->naming = naming;
    opened->spool = spool;
    opened->namer = cx_namer_open(naming);
    return cx_flow_open(&(cx_flow_spec){.threads = threads,
                                        .jobs_max = AHEAD_MAX,
                                        .work = store_pack,
                                        .drop = free_job,
                                        .arg = opened},
                        &opened->storing, err) &&
           cx_flow_open(&(cx_flow_spec){.threads = cx_flow_processors(),
                                        .jobs_max = 2 * cx_flow_processors(),
                                        .work = seal_pack,
                                        .drop = free_job,
                                        .worker_open = open_sealing,
                                        .worker_close = close_sealing,
                                        .arg = opened},
                        &opened->sealing, err);
}

void cx_packer_close(cx_packer **owner)
{
    cx_packer *packer = CX_TAKE(*owner);

    if (packer == NULL)
        return;
    cx_flow_close(&packer->sealing);
    cx_flow_close(&packer->storing);
    collect_done(packer);
    for (size_t i = 0; i < OPEN_MAX; i++)
        free_job(packer->open[i]);
    cx_namer_close(&packer->namer);
    sem_destroy(&packer->large_uploads);
    cx_free(&packer);
}

void cx_packer_set_component(cx_packer *packer, size_t number)
{
    packer->component = (uint16_t)(1U << number);
}

static bool send_pack(cx_packer *packer, struct job **job, cx_err *err)
{
    if (*job == NULL || packer->targets->spec.dry_run) {
        free_job(CX_TAKE(*job));
        return true;
    }
    /* A reader that runs ahead leaves this for later, unless it has to wait for the destinations anyway. */
    if (!packer->runs_ahead || atomic_exchange(&packer->has_waited, false) ||
        ++packer->uncollected == AHEAD_MAX)
        collect_done(packer);
    return cx_flow_put(packer->sealing, CX_TAKE(*job), err) &&
           cx_targets_alive(packer->targets, err);
}

/* The place of the open pack of this kind for these destinations; else an empty place; else the last one. */
static struct job **find_open(cx_packer *packer, cx_piece_kind kind, uint32_t wanted)
{
    struct job **found = &packer->open[OPEN_MAX - 1];

    for (struct job **place = packer->open; place < packer->open + OPEN_MAX; place++)
        if (*place == NULL)
            found = place;
        else if ((*place)->kind == kind && (*place)->wanted == wanted)
            return place;
    return found;
}

/* 0: each piece is a pack. */
static size_t choose_pack_bytes(const cx_packer *packer, cx_piece_kind kind)
{
    if (kind != CX_PIECE_PART)
        return PACK_BYTES;
    return packer->part_bytes < SINGLE_PARTS_BYTES ? 0 : LARGE_PACK_BYTES;
}

static struct job *begin_pack(cx_packer *packer, cx_piece_kind kind, uint32_t wanted)
{
    struct job *job = cx_alloc(1, sizeof *job);

    job->kind = kind;
    job->wanted = wanted;
    cx_buffer_reserve_raw(&job->pack.content, choose_pack_bytes(packer, kind) + PACK_BYTES / 16);
    for (size_t i = 0; i < packer->targets->count; i++) {
        cx_target *target = &packer->targets->items[i];

        if ((wanted >> i & 1) == 0)
            continue;
        job->numbers[i] = cx_catalog_add_unnamed(target->catalog);
        target->catalog->objects[job->numbers[i]].is_chosen = true;
        target->new_packs++;
    }
    return job;
}

static void use_piece(const cx_packer *packer, cx_target *target, cx_piece *piece, size_t size)
{
    if (piece->uses == 0)
        target->catalog->objects[piece->pack].tally += (uint32_t)size;
    piece->uses |= packer->component;
}

static bool pack_piece(cx_packer *packer, cx_piece_kind kind, uint32_t wanted, cx_bytes piece,
                       const cx_piece_id *id, cx_err *err)
{
    struct job **open = find_open(packer, kind, wanted);
    const size_t pack_bytes = choose_pack_bytes(packer, kind);

    if (*open != NULL &&
        ((*open)->kind != kind || (*open)->wanted != wanted ||
         (*open)->pack.content.size + piece.size > pack_bytes ||
         (*open)->pack.count == CX_PACK_PIECES_MAX) &&
        !send_pack(packer, open, err))
        return false;
    if (*open == NULL)
        *open = begin_pack(packer, kind, wanted);
    cx_pack_add(&(*open)->pack, piece);
    cx_buffer_add(&(*open)->ids, id, sizeof *id);
    for (size_t i = 0; i < packer->targets->count; i++) {
        cx_target *target = &packer->targets->items[i];

        if ((wanted >> i & 1) != 0)
            use_piece(packer, target,
                      cx_catalog_add_piece(target->catalog, id, (*open)->numbers[i]), piece.size);
    }
    packer->part_bytes += kind == CX_PIECE_PART ? (int64_t)piece.size : 0;
    return pack_bytes > 0 || send_pack(packer, open, err);
}

/* Uses the piece where it is; returns a bit for each destination that lacks it. */
static uint32_t use_stored(cx_packer *packer, const cx_piece_id *id, size_t size)
{
    uint32_t wanted = 0;

    for (size_t i = 0; i < packer->targets->count; i++) {
        cx_target *target = &packer->targets->items[i];
        cx_piece *piece;

        if (target->failed)
            continue;
        piece = cx_target_find(target, id);
        if (piece != NULL)
            use_piece(packer, target, piece, size);
        else
            wanted |= 1U << i;
    }
    return wanted;
}

bool cx_packer_add(cx_packer *packer, cx_piece_kind kind, cx_bytes piece, cx_buffer *ids,
                   bool *is_new, cx_err *err)
{
    const cx_piece_id id = cx_namer_name(packer->namer, piece);
    const uint32_t wanted = use_stored(packer, &id, piece.size);

    cx_buffer_add(ids, &id, sizeof id);
    if (is_new != NULL)
        *is_new = wanted != 0;
    return wanted == 0 || pack_piece(packer, kind, wanted, piece, &id, err);
}

bool cx_packer_check_last(cx_packer *packer, cx_bytes piece, const cx_buffer *ids, cx_err *err)
{
    return has_id(packer->namer, piece, (const cx_piece_id *)(ids->data + ids->size) - 1) ||
           cx_packer_fail_memory(err);
}

/* Pieces that are used before one turns out to be missing will be used again when the file is read. */
bool cx_packer_reuse(cx_packer *packer, cx_bytes ids, int64_t size)
{
    const cx_piece_id *pieces = (const cx_piece_id *)ids.data;
    const size_t total = ids.size / sizeof *pieces;
    size_t count = 0; /* without holes */

    for (size_t i = 0; i < total; i++) {
        size -= cx_hole_size(&pieces[i]);
        count += cx_hole_size(&pieces[i]) == 0;
    }
    for (size_t i = 0; count > 0 && i < total; i++)
        if (cx_hole_size(&pieces[i]) == 0 &&
            use_stored(packer, &pieces[i], (size_t)size / count) != 0)
            return false;
    return (count == 0) == (size == 0);
}

void cx_packer_run_ahead(cx_packer *packer)
{
    packer->runs_ahead = true;
    cx_spool_allow_disk(packer->spool, true);
}

bool cx_packer_catch_up(cx_packer *packer, const char *progress_kind, cx_err *err)
{
    const int64_t before_bytes = packer->uploaded_bytes;
    cx_progress progress = cx_progress_start(progress_kind, "uploading", 0, cx_now_ms());

    packer->runs_ahead = false;
    while (packer->has_used_disk && !cx_interrupted() &&
           !(cx_flow_await_idle(packer->sealing, LOOK_MS) &&
             cx_flow_await_idle(packer->storing, LOOK_MS))) {
        collect_done(packer);
        cx_targets_renew(packer->targets);
        progress.total = packer->sealed_bytes - before_bytes;
        cx_progress_set(&progress, packer->uploaded_bytes - before_bytes, cx_now_ms());
    }
    cx_spool_allow_disk(packer->spool, false);
    if (atomic_exchange(&packer->has_used_disk, false))
        cx_progress_erase(&progress);
    return cx_interrupted() ? cx_fail(err, CX_INTERRUPTED, "interrupted")
                            : cx_targets_alive(packer->targets, err);
}

bool cx_packer_finish(cx_packer *packer, cx_err *err)
{
    for (size_t i = 0; i < OPEN_MAX; i++)
        if (!send_pack(packer, &packer->open[i], err))
            return false;
    if (!cx_flow_finish(packer->sealing, err) || !cx_flow_finish(packer->storing, err))
        return false;
    collect_done(packer);
    return cx_targets_alive(packer->targets, err);
}
