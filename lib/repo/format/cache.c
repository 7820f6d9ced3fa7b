#include "repo/format/cache.h"

#include <fcntl.h>
#include <string.h>
#include <unistd.h>
#include <zlib.h>

#include <sodium.h>

#include "base/text.h"
#include "repo/format/listing.h"

enum {
    HELD_MAX = 8 * 1024 * 1024, /* bytes that are written only when more come, or at the commit */
    WINDOW_SIZE = 64 * 1024,
    ALIGN = 8,
    COMPONENTS_MAX = 64,
    RECORDS_MAX = 4 * CX_WALK_ENTRIES_MAX,
    RECORD_MAX = CX_LISTING_PIECES_MAX * sizeof(cx_piece_id) + CX_PACK_MAX,
};

/* The cache is this head, the records, and the CRC-32 of both in 8 bytes. */
struct head {
    char magic[24];
    uint8_t naming[32];
};

static const char magic[24] = "cx backup cache 3\n";

/* A record in the file. Component, path and target follow with their NULs, then attributes and pieces. It has no padding. */
struct fixed {
    uint64_t device, inode, special_device;
    int64_t size, mtime_seconds, ctime_ns, wal_size, wal_mtime_ns, content_bytes;
    uint32_t mtime_ns, uid, gid, root, snapshot, stream;
    uint32_t attributes_size, pieces_size;
    uint16_t identity_mode, mode, path_size, target_size;
    uint8_t component_size, kind, flags, share, unused[4];
    uint8_t sha256[32];
};

enum {
    SPARSE = 1,
    HAS_JOURNAL = 2,
    DATABASE = 4,
    KNOWN = 8,
    VANISHED = 16,
    RETRIED = 32,
    WATCHED = 64,
    HOLES = 128,
};

struct cx_records {
    char *path;
    cx_stage *stage; /* NULL: nothing is written yet */
    int fd;          /* of a cache that is only read */
    int64_t written;
    unsigned long crc; /* of what is written */
    cx_buffer held, window;
    int64_t window_at;
    cx_err error; /* of the first write that failed */
};

cx_records *cx_records_open(const char *path)
{
    cx_records *records = cx_alloc(1, sizeof *records);

    records->path = cx_strdup(path);
    records->fd = -1;
    return records;
}

void cx_records_close(cx_records **owner)
{
    cx_records *records = CX_TAKE(*owner);

    if (records == NULL)
        return;
    cx_stage_close(&records->stage);
    cx_fd_close(&records->fd);
    cx_buffer_free(&records->held);
    cx_buffer_free(&records->window);
    cx_free(&records->path);
    cx_free(&records);
}

int64_t cx_records_end(const cx_records *records)
{
    return records->written + (int64_t)records->held.size;
}

static unsigned long compute_crc(const cx_records *records)
{
    return records->held.size == 0 ? records->crc
                                   : crc32_z(records->crc, records->held.data, records->held.size);
}

static void write_held(cx_records *records)
{
    if (records->error.code == 0 &&
        (records->stage != NULL ||
         cx_stage_open(records->path, 0600, &records->stage, &records->error)))
        (void)!cx_write_all(records->stage->fd, cx_buffer_bytes(&records->held), records->path,
                            &records->error);
    records->crc = compute_crc(records);
    records->written = cx_records_end(records);
    cx_buffer_clear(&records->held);
}

static size_t count_bytes(const struct fixed *fixed)
{
    size_t size = sizeof *fixed + fixed->component_size + fixed->path_size + fixed->target_size +
                  (size_t)fixed->attributes_size + fixed->pieces_size;

    return (size + ALIGN - 1) / ALIGN * ALIGN;
}

static uint8_t *put_bytes(uint8_t *to, const void *data, size_t size)
{
    return size == 0 ? to : mempcpy(to, data, size);
}

void cx_records_add(cx_records *records, const char *component, const cx_record *record)
{
    const cx_walk_entry *entry = &record->entry;
    const cx_file_identity *identity = &entry->identity;
    struct fixed fixed = {
        .device = identity->device,
        .inode = identity->inode,
        .special_device = entry->device,
        .size = identity->size,
        .mtime_seconds = identity->mtime.tv_sec,
        .ctime_ns = identity->ctime_ns,
        .wal_size = identity->wal_size,
        .wal_mtime_ns = identity->wal_mtime_ns,
        .content_bytes = record->content_bytes,
        .mtime_ns = (uint32_t)identity->mtime.tv_nsec,
        .uid = identity->uid,
        .gid = identity->gid,
        .root = entry->root,
        .snapshot = record->snapshot,
        .stream = record->stream,
        .attributes_size = (uint32_t)record->attributes.size,
        .pieces_size = (uint32_t)record->pieces.size,
        .identity_mode = (uint16_t)identity->mode,
        .mode = (uint16_t)record->mode,
        .path_size = (uint16_t)(strlen(entry->path) + 1),
        .target_size = (uint16_t)(entry->target == NULL ? 0 : strlen(entry->target) + 1),
        .component_size = (uint8_t)(strlen(component) + 1),
        .kind = (uint8_t)entry->kind,
        .flags = (uint8_t)(identity->is_sparse * SPARSE | entry->is_database * HAS_JOURNAL |
                           record->is_database * DATABASE | record->is_known * KNOWN |
                           record->vanished * VANISHED | record->is_retried * RETRIED |
                           record->is_watched * WATCHED | record->has_holes * HOLES),
        .share = record->share,
    };
    size_t size = count_bytes(&fixed);
    uint8_t *to = cx_buffer_reserve_raw(&records->held, size), *end = to + size;

    memcpy(fixed.sha256, record->sha256, sizeof fixed.sha256);
    to = put_bytes(to, &fixed, sizeof fixed);
    to = put_bytes(to, component, fixed.component_size);
    to = put_bytes(to, entry->path, fixed.path_size);
    to = put_bytes(to, entry->target, fixed.target_size);
    to = put_bytes(to, record->attributes.data, record->attributes.size);
    to = put_bytes(to, record->pieces.data, record->pieces.size);
    memset(to, 0, (size_t)(end - to));
    records->held.size += size;
    if (records->held.size >= HELD_MAX)
        write_held(records);
}

/* ---- reading */

static bool fail_damaged(const cx_records *records, cx_err *err)
{
    return cx_fail(err, CX_MALFORMED, "%s is damaged", records->path);
}

static bool fill_window(cx_records *records, int64_t at, size_t size, cx_err *err)
{
    const int fd = records->stage != NULL ? records->stage->fd : records->fd;
    ssize_t count;

    cx_buffer_clear(&records->window);
    count = pread(fd, cx_buffer_reserve_raw(&records->window, size), size, at);
    if (count < 0)
        return cx_fail_errno(err, "read %s", records->path);
    records->window.size = (size_t)count;
    records->window_at = at;
    return true;
}

/* A record is never partly written and partly held. */
static bool view_bytes(cx_records *records, int64_t at, size_t size, uint8_t **bytes, cx_err *err)
{
    if (records->error.code != 0) {
        *err = records->error;
        return false;
    }
    if (size > RECORD_MAX || at + (int64_t)size > cx_records_end(records))
        return fail_damaged(records, err);
    if (at >= records->written) {
        *bytes = records->held.data + (at - records->written);
        return true;
    }
    if ((at < records->window_at ||
         at + (int64_t)size > records->window_at + (int64_t)records->window.size) &&
        !fill_window(records, at, size > WINDOW_SIZE ? size : WINDOW_SIZE, err))
        return false;
    *bytes = records->window.data + (at - records->window_at);
    return (size_t)(at - records->window_at) + size <= records->window.size ||
           fail_damaged(records, err);
}

/* NULL unless it ends with its NUL. */
static char *take_text(uint8_t **bytes, size_t size)
{
    char *text = (char *)*bytes;

    *bytes += size;
    return size > 0 && text[size - 1] == '\0' ? text : NULL;
}

bool cx_records_read(cx_records *records, int64_t *at, const char **component, cx_record *record,
                     cx_err *err)
{
    struct fixed fixed;
    uint8_t *bytes = NULL;

    if (!view_bytes(records, *at, sizeof fixed, &bytes, err))
        return false;
    memcpy(&fixed, bytes, sizeof fixed);
    if (!view_bytes(records, *at, count_bytes(&fixed), &bytes, err))
        return false;
    *at += (int64_t)count_bytes(&fixed);
    *record = (cx_record){
        .entry = {.kind = (cx_entry_kind)fixed.kind,
                  .is_database = (fixed.flags & HAS_JOURNAL) != 0,
                  .identity = {.device = fixed.device,
                               .inode = fixed.inode,
                               .size = fixed.size,
                               .mtime = {fixed.mtime_seconds, fixed.mtime_ns},
                               .ctime_ns = fixed.ctime_ns,
                               .wal_size = fixed.wal_size,
                               .wal_mtime_ns = fixed.wal_mtime_ns,
                               .mode = fixed.identity_mode,
                               .uid = fixed.uid,
                               .gid = fixed.gid,
                               .is_sparse = (fixed.flags & SPARSE) != 0},
                  .root = fixed.root,
                  .device = fixed.special_device},
        .content_bytes = fixed.content_bytes,
        .mode = fixed.mode,
        .snapshot = fixed.snapshot,
        .stream = fixed.stream,
        .is_database = (fixed.flags & DATABASE) != 0,
        .is_known = (fixed.flags & KNOWN) != 0,
        .vanished = (fixed.flags & VANISHED) != 0,
        .is_retried = (fixed.flags & RETRIED) != 0,
        .is_watched = (fixed.flags & WATCHED) != 0,
        .has_holes = (fixed.flags & HOLES) != 0,
        .share = fixed.share,
    };
    memcpy(record->sha256, fixed.sha256, sizeof record->sha256);
    bytes += sizeof fixed;
    *component = take_text(&bytes, fixed.component_size);
    record->entry.path = take_text(&bytes, fixed.path_size);
    record->entry.target = take_text(&bytes, fixed.target_size);
    record->attributes = (cx_bytes){bytes, fixed.attributes_size};
    record->pieces = (cx_bytes){bytes + fixed.attributes_size, fixed.pieces_size};
    return (*component != NULL && record->entry.path != NULL &&
            fixed.kind <= CX_ENTRY_BLOCK_DEVICE && fixed.content_bytes >= 0 &&
            fixed.attributes_size <= CX_PACK_MAX / 4 &&
            fixed.pieces_size % sizeof(cx_piece_id) == 0) ||
           fail_damaged(records, err);
}

/* ---- the cache */

struct slot {
    uint32_t hash;
    uint32_t at; /* in steps of ALIGN; 0: the slot is empty */
};

struct cx_cache {
    cx_records *records;
    int64_t end; /* of the records */
    uint64_t crc;
    bool has_naming;
    struct cached_component {
        char *name;
        int64_t start, end;
        size_t files;
    } components[COMPONENTS_MAX];
    size_t component_count, count;
    int64_t next;       /* the record after the one that was found last */
    struct slot *table; /* by path; made when it is first needed */
    uint8_t salt[crypto_shorthash_KEYBYTES];
};

cx_records *cx_cache_begin(const char *path, const uint8_t naming[32])
{
    cx_records *records = cx_records_open(path);

    cx_buffer_add(&records->held, magic, sizeof magic);
    cx_buffer_add(&records->held, naming, 32);
    return records;
}

bool cx_cache_commit(cx_records *records, cx_err *err)
{
    uint64_t crc = compute_crc(records);

    cx_buffer_add(&records->held, &crc, sizeof crc);
    write_held(records);
    if (records->error.code == 0)
        return cx_stage_commit(records->stage, err);
    *err = records->error;
    return false;
}

static bool count_record(cx_cache *cache, const char *name, const cx_record *record, int64_t start,
                         int64_t end)
{
    struct cached_component *component;

    if (cache->component_count == 0 ||
        strcmp(cache->components[cache->component_count - 1].name, name) != 0) {
        if (cache->component_count == COMPONENTS_MAX)
            return false;
        cache->components[cache->component_count++] =
            (struct cached_component){.name = cx_strdup(name), .start = start};
    }
    component = &cache->components[cache->component_count - 1];
    component->end = end;
    component->files += cx_walk_type(record->entry.kind) == S_IFREG;
    return ++cache->count <= RECORDS_MAX;
}

static bool check_records(cx_cache *cache, const uint8_t naming[32], cx_err *err)
{
    cx_records *records = cache->records;
    uint8_t *bytes = NULL;
    int64_t at = sizeof(struct head);

    if (!view_bytes(records, 0, sizeof(struct head), &bytes, err))
        return false;
    if (memcmp(bytes, magic, sizeof magic) != 0 || cache->end / ALIGN > UINT32_MAX)
        return fail_damaged(records, err);
    cache->has_naming = memcmp(bytes + sizeof magic, naming, 32) == 0;
    cache->crc = crc32_z(0, bytes, sizeof(struct head));
    while (at < cache->end) {
        const int64_t start = at;
        const char *component = NULL;
        cx_record record;

        if (!cx_records_read(records, &at, &component, &record, err) ||
            !view_bytes(records, start, (size_t)(at - start), &bytes, err))
            return false;
        cache->crc = crc32_z(cache->crc, bytes, (size_t)(at - start));
        if (!count_record(cache, component, &record, start, at))
            return fail_damaged(records, err);
    }
    return view_bytes(records, at, sizeof cache->crc, &bytes, err) &&
           (memcmp(bytes, &cache->crc, sizeof cache->crc) == 0 || fail_damaged(records, err));
}

bool cx_cache_open(const char *path, const uint8_t naming[32], cx_cache **cache, cx_err *err)
{
    CX_AUTO(cx_cache_close) cx_cache *new_cache = cx_alloc(1, sizeof *new_cache);
    cx_records *records = new_cache->records = cx_records_open(path);
    struct stat info;

    records->fd = open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (records->fd < 0 || fstat(records->fd, &info) < 0)
        return cx_fail_errno(err, "open %s", path);
    records->written = info.st_size;
    new_cache->end = info.st_size - (int64_t)sizeof new_cache->crc;
    new_cache->next = sizeof(struct head);
    if (!check_records(new_cache, naming, err))
        return false;
    *cache = CX_TAKE(new_cache);
    return true;
}

void cx_cache_close(cx_cache **owner)
{
    cx_cache *cache = CX_TAKE(*owner);

    if (cache == NULL)
        return;
    for (size_t i = 0; i < cache->component_count; i++)
        cx_free(&cache->components[i].name);
    cx_records_close(&cache->records);
    cx_free(&cache->table);
    cx_free(&cache);
}

bool cx_cache_has_naming(const cx_cache *cache)
{
    return cache->has_naming;
}

/* If two sums agree by chance, the old cache stays, and a changed file is read once more. */
bool cx_cache_is_same(const cx_cache *cache, cx_records *records)
{
    return cache->end == cx_records_end(records) && cache->crc == compute_crc(records);
}

static const struct cached_component *find_component(const cx_cache *cache, const char *name)
{
    static const struct cached_component none;

    for (size_t i = 0; i < cache->component_count; i++)
        if (strcmp(cache->components[i].name, name) == 0)
            return &cache->components[i];
    return &none;
}

size_t cx_cache_count_files(const cx_cache *cache, const char *component)
{
    return find_component(cache, component)->files;
}

static uint32_t hash_path(const cx_cache *cache, const char *path)
{
    uint32_t hash[crypto_shorthash_BYTES / sizeof(uint32_t)];

    crypto_shorthash((uint8_t *)hash, (const uint8_t *)path, strlen(path), cache->salt);
    return hash[0];
}

static size_t count_slots(const cx_cache *cache)
{
    return cache->count + cache->count / 2 + 1;
}

static void make_table(cx_cache *cache)
{
    int64_t at = sizeof(struct head);
    cx_err ignored;

    cx_random(cache->salt, sizeof cache->salt);
    cache->table = cx_alloc(count_slots(cache), sizeof *cache->table);
    for (size_t i = 0; i < cache->count; i++) {
        struct slot slot = {.at = (uint32_t)(at / ALIGN)};
        const char *component;
        cx_record record;
        size_t place;

        if (!cx_records_read(cache->records, &at, &component, &record, &ignored))
            return;
        place = slot.hash = hash_path(cache, record.entry.path);
        while (cache->table[place % count_slots(cache)].at != 0)
            place++;
        cache->table[place % count_slots(cache)] = slot;
    }
}

static bool read_if(cx_cache *cache, int64_t at, const char *component, const char *path,
                    cx_record *record)
{
    const char *found = NULL;
    cx_err ignored;

    if (at >= cache->end || !cx_records_read(cache->records, &at, &found, record, &ignored) ||
        strcmp(record->entry.path, path) != 0 || strcmp(found, component) != 0)
        return false;
    cache->next = at;
    record->is_known &= cache->has_naming;
    return true;
}

/* Cache and walk have the same order, so it is mostly the next record. */
bool cx_cache_find(cx_cache *cache, const char *component, const char *path, cx_record *record)
{
    uint32_t hash;

    if (read_if(cache, cache->next, component, path, record) ||
        (cache->table == NULL &&
         read_if(cache, find_component(cache, component)->start, component, path, record)))
        return true;
    if (cache->table == NULL)
        make_table(cache);
    hash = hash_path(cache, path);
    for (size_t place = hash;; place++) {
        const struct slot *slot = &cache->table[place % count_slots(cache)];

        if (slot->at == 0)
            return false;
        if (slot->hash == hash &&
            read_if(cache, (int64_t)slot->at * ALIGN, component, path, record))
            return true;
    }
}

bool cx_cache_read(cx_cache *cache, const char *component, cx_cache_each *each, void *arg,
                   cx_err *err)
{
    const struct cached_component *found = find_component(cache, component);

    for (int64_t at = found->start; at < found->end;) {
        const char *name;
        cx_record record;

        if (!cx_records_read(cache->records, &at, &name, &record, err))
            return false;
        each(&record, arg);
    }
    return true;
}
