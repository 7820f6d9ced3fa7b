#include "repo/read/held_packs.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/io.h"
#include "base/scratch.h"
#include "repo/format/cut.h"

enum {
    MEMORY_MAX = 64 * 1024 * 1024,
    DISK_RESERVE = 512 * 1024 * 1024, /* stays free for the host */
    LARGE_PIECE_BYTES = CX_CUT_MIN,
    SLOT_ALIGNMENT = 64 * 1024, /* a multiple of every page size */
};

struct slot {
    cx_fetched *pack;
    uint32_t uses;  /* by the pieces that it is still to serve */
    bool is_mapped; /* its content is in the file */
};

struct cx_held_packs {
    cx_buffer row, order;  /* order: of the packs to fetch */
    cx_buffer uses;        /* of each of these */
    size_t taken, fetched; /* of the row, and of the order */
    cx_fetcher *fetcher;
    struct slot *slots; /* by the number of the pack */
    uint32_t slot_count, last;
    size_t memory;
    int file; /* -1: not opened yet */
    off_t file_size;
};

/* A pack of large pieces is fetched again once it has served as many as it has: else a second copy of a large file would be held whole. */
static bool is_used_up(const cx_packed *pack, uint32_t uses)
{
    return uses >= pack->piece_count &&
           (pack->piece_count == 1 || pack->size / pack->piece_count >= LARGE_PIECE_BYTES);
}

/* Finds the fetches, and how many pieces each serves. */
static void plan_order(cx_held_packs *held, const cx_catalog *catalog)
{
    CX_AUTO(cx_free)
    size_t *newest =
        cx_alloc(held->slot_count, sizeof *newest); /* of each pack's fetches, from 1 */
    const uint32_t *row = (const void *)held->row.data;

    for (size_t i = 0, last = 0; i < held->row.size / sizeof *row; i++) {
        if (row[i] == 0)
            continue;
        if (newest[row[i]] == 0 ||
            (row[i] != last && is_used_up(&catalog->objects[row[i]],
                                          cx_numbers_items(&held->uses)[newest[row[i]] - 1]))) {
            cx_numbers_add(&held->order, row[i]);
            cx_numbers_add(&held->uses, 0);
            newest[row[i]] = cx_numbers_count(&held->order);
        }
        ((uint32_t *)(void *)held->uses.data)[newest[row[i]] - 1]++;
        last = row[i];
    }
}

bool cx_held_packs_open(const cx_fetch_spec *spec, cx_buffer *row, cx_held_packs **held,
                        cx_err *err)
{
    cx_held_packs *opened = *held = cx_alloc(1, sizeof *opened);

    *opened = (cx_held_packs){.row = *row, .slot_count = spec->catalog->object_end, .file = -1};
    *row = (cx_buffer){0};
    opened->slots = cx_alloc(opened->slot_count, sizeof *opened->slots);
    plan_order(opened, spec->catalog);
    return cx_fetcher_open(spec, (const void *)opened->order.data,
                           opened->order.size / sizeof(uint32_t), &opened->fetcher, err);
}

static void drop_pack(cx_held_packs *held, struct slot *slot)
{
    cx_buffer *content = slot->pack != NULL ? &slot->pack->pack.content : NULL;

    if (content != NULL && slot->is_mapped) {
        (void)madvise(content->data, content->size, MADV_REMOVE); /* frees the disk */
        munmap(content->data, content->size);
        *content = (cx_buffer){0};
    } else if (content != NULL) {
        held->memory -= content->size;
    }
    slot->is_mapped = false;
    cx_fetched_free(&slot->pack);
}

/* False: there is no room for it. */
static bool move_to_file(cx_held_packs *held, struct slot *slot)
{
    cx_buffer *content = &slot->pack->pack.content;
    const size_t size = content->size;
    struct statvfs disk;
    void *mapped;

    if (held->file < 0)
        held->file = open(cx_scratch_place(), O_TMPFILE | O_RDWR | O_EXCL | O_CLOEXEC, 0600);
    if (held->file < 0 || fstatvfs(held->file, &disk) < 0 ||
        (double)disk.f_bavail * (double)disk.f_frsize < DISK_RESERVE ||
        pwrite(held->file, content->data, size, held->file_size) != (ssize_t)size ||
        (mapped = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, held->file,
                       held->file_size)) == MAP_FAILED)
        return false;
    held->file_size += (off_t)((size / SLOT_ALIGNMENT + 1) * SLOT_ALIGNMENT);
    held->memory -= size;
    cx_buffer_free(content);
    *content = (cx_buffer){.data = mapped, .size = size};
    return slot->is_mapped = true;
}

/* The row goes on in another pack. */
static void leave_pack(cx_held_packs *held, struct slot *slot)
{
    if (slot->pack != NULL &&
        (slot->uses == 0 || (held->memory > MEMORY_MAX && slot->pack->is_read && !slot->is_mapped &&
                             !move_to_file(held, slot))))
        drop_pack(held, slot);
}

bool cx_held_packs_next(cx_held_packs *held, const cx_fetched **pack, int64_t *read_bytes,
                        cx_err *err)
{
    const uint32_t number = ((const uint32_t *)(const void *)held->row.data)[held->taken++];
    struct slot *slot = &held->slots[number];

    *pack = NULL;
    *read_bytes = 0;
    if (number == 0)
        return true;
    if (number != held->last)
        leave_pack(held, &held->slots[held->last]);
    if (slot->uses == 0) {
        slot->uses = cx_numbers_items(&held->uses)[held->fetched++];
        if (held->fetcher != NULL && !cx_fetcher_next(held->fetcher, &slot->pack, err))
            return false;
        if (slot->pack != NULL) {
            held->memory += slot->pack->pack.content.size;
            *read_bytes = slot->pack->read_bytes;
        }
    }
    held->last = number;
    slot->uses--;
    *pack = slot->pack;
    return true;
}

void cx_held_packs_stop(cx_held_packs *held)
{
    cx_fetcher_close(&held->fetcher);
}

void cx_held_packs_close(cx_held_packs **owner)
{
    cx_held_packs *held = CX_TAKE(*owner);

    if (held == NULL)
        return;
    cx_fetcher_close(&held->fetcher);
    for (uint32_t i = 0; i < held->slot_count; i++)
        drop_pack(held, &held->slots[i]);
    cx_fd_close(&held->file);
    cx_buffer_free(&held->row);
    cx_buffer_free(&held->order);
    cx_buffer_free(&held->uses);
    cx_free(&held->slots);
    cx_free(&held);
}
