/* What a backup learns from the cache of the last one, and leaves for the next: part of
 * repo/create.h. */
#include <string.h>

#include "repo/create_private.h"

/* A file that changed this shortly before it was read may change again with the same time stamp:
 * clocks of file systems are coarse. */
enum { SETTLE_NS = 100 * 1000 * 1000 };

static const char cache_file[] = "index.ndjson";
static const char naming_use[] = "cache";

static bool is_incremental(const struct create *create)
{
    return strcmp(create->spec->type, "incremental") == 0;
}

/* Without a cache every file is read. */
static void do_without_cache(struct create *create)
{
    cx_cache_close(&create->cache);
    cx_free(&create->created->parent);
    create->takes_over = false;
    create->created->cache_missing = is_incremental(create);
}

/* If the recipients have changed, the cache still says which files there were, but its segments
 * can't be used again. */
void cx_create_open_cache(struct create *create)
{
    CX_AUTO(cx_free) char *path = cx_path_join(create->cache_dir, cache_file);
    uint8_t naming[CX_SEGMENT_ID_SIZE];
    const cx_cache_head *head;
    cx_err ignored;

    if (!cx_cache_open(path, &create->cache, &ignored)) {
        do_without_cache(create);
        return;
    }
    head = cx_cache_get_head(create->cache);
    cx_naming_derive(&create->naming, naming_use, naming);
    create->takes_over = is_incremental(create) && memcmp(head->naming, naming, sizeof naming) == 0;
    if (create->takes_over)
        create->created->parent = cx_strdup(head->backup_id);
}

/* ---- what did not change */

struct comparison {
    const struct create *create;
    struct part *part;
    size_t next;     /* the item after the one that was found last */
    uint32_t *table; /* of the items by path, each plus 1; made when it is first needed */
    size_t table_size;
    cx_map *remounted; /* folders that are on another file system than before */
    bool had_files, has_lost_files;
};

static void free_comparison(struct comparison *comparison)
{
    cx_free(&comparison->table);
    cx_map_close(&comparison->remounted);
}

/* The slot of the table that has the path, or the empty slot where it belongs. */
static uint32_t *find_slot(const struct comparison *comparison, const char *path)
{
    const cx_walk_entry *entries = comparison->part->walk.entries;

    for (uint64_t at = cx_cut_hash(&comparison->create->cutter, path);; at++) {
        uint32_t *slot = &comparison->table[at % comparison->table_size];

        if (*slot == 0 || strcmp(entries[*slot - 1].path, path) == 0)
            return slot;
    }
}

/* Cache and walk have the same order, so the item is mostly the next one. NULL: there is none. */
static struct item *find_item(struct comparison *comparison, const char *path)
{
    const cx_walk *walk = &comparison->part->walk;
    uint32_t slot;

    if (comparison->next < walk->count && strcmp(walk->entries[comparison->next].path, path) == 0)
        return &comparison->part->items[comparison->next++];
    if (comparison->table == NULL) {
        comparison->table_size = 2 * walk->count + 1;
        comparison->table = cx_alloc(comparison->table_size, sizeof *comparison->table);
        for (uint32_t i = 0; i < walk->count; i++)
            *find_slot(comparison, walk->entries[i].path) = i + 1;
    }
    slot = *find_slot(comparison, path);
    if (slot == 0)
        return NULL;
    comparison->next = slot;
    return &comparison->part->items[slot - 1];
}

static bool is_unchanged(const struct create *create, const struct item *item,
                         const cx_cache_entry *cached)
{
    int64_t settled_ns = cx_cache_get_head(create->cache)->read_ms * 1000000 - SETTLE_NS;

    if (item->stream != NULL || cached->kind != item->entry->kind || cached->segment_count == 0 ||
        !cx_identity_equal(&cached->identity, &item->entry->identity) ||
        cached->identity.ctime_ns >= settled_ns || cached->identity.wal_mtime_ns >= settled_ns)
        return false;
    /* Another of a hard link's names may be the first now. */
    return cached->kind != CX_TAR_HARD_LINK ||
           memcmp(cached->sha256, item->sha256, sizeof item->sha256) == 0;
}

static void compare_entry(const cx_cache_entry *cached, void *arg)
{
    struct comparison *comparison = arg;
    struct item *item = find_item(comparison, cached->path);

    comparison->had_files |= cached->kind == CX_TAR_FILE;
    if (cx_walk_type(cached->kind) == S_IFREG &&
        (item == NULL || cx_walk_type(item->entry->kind) != S_IFREG))
        comparison->has_lost_files = true;
    if (item == NULL)
        return;
    if (item->entry->kind == CX_TAR_FOLDER &&
        item->entry->identity.device != cached->identity.device)
        cx_map_put(comparison->remounted, cached->path, item);
    if (!comparison->create->takes_over || !is_unchanged(comparison->create, item, cached))
        return;
    item->first_cached = cached->first_segment;
    item->cached_count = cached->segment_count;
    item->content_bytes = cached->content_bytes;
    item->is_database = cached->is_database;
    memcpy(item->sha256, cached->sha256, sizeof item->sha256);
}

/* Files that can't be read do not count as lost. Hard links need no look: each leads to a file of the walk. */
static bool has_no_files(const cx_walk *walk)
{
    for (size_t i = 0; i < walk->count; i++)
        if (walk->entries[i].kind == CX_TAR_FILE)
            return false;
    return walk->faults.total == 0;
}

bool cx_create_compare(struct create *create, struct part *part, cx_err *err)
{
    CX_AUTO(free_comparison)
    struct comparison comparison = {.create = create, .part = part, .remounted = cx_map_open()};
    const char *name = part->component->name;
    cx_err ignored;

    if (create->cache == NULL)
        return true;
    if (!cx_cache_read(create->cache, name, compare_entry, &comparison, &ignored)) {
        do_without_cache(create);
        return true;
    }
    if (!comparison.has_lost_files || create->spec->allow_missing)
        return true;
    if (comparison.had_files && has_no_files(&part->walk)) {
        cx_fail(err, CX_CORRUPT, "component %s had files at the last backup and has none now",
                name);
        return cx_hint(err, "if this is intended, use --allow-missing");
    }
    return cx_emptied_find(create->cache, name, &part->walk, comparison.remounted,
                           &create->created->emptied, &part->unmounted, err);
}

bool cx_create_is_unchanged(const struct create *create)
{
    const cx_cache_head *head = create->takes_over ? cx_cache_get_head(create->cache) : NULL;

    if (head == NULL || create->created->read_bytes > 0 ||
        head->components.count != create->part_count ||
        head->segment_count != cx_pieces_count(create->stream))
        return false;
    for (size_t i = 0; i < create->part_count; i++)
        if (strcmp(head->components.items[i], create->parts[i].component->name) != 0)
            return false;
    for (size_t i = 0; i < head->segment_count; i++)
        if (memcmp(head->segments[i].id, cx_pieces_piece(create->stream, i)->id,
                   CX_SEGMENT_ID_SIZE) != 0)
            return false;
    return true;
}

/* ---- the next cache */

/* Every backup reports a disk that is not mounted, until it is back or an operator confirms that
 * it is gone. So the files that were on it stay in the cache, without their segments, and its
 * folder keeps the old device. */
struct unmounted {
    struct part *part;
    size_t component;
    size_t files;
    cx_cache_writer *writer;
};

static bool is_unmounted_file(const struct unmounted *unmounted, const cx_cache_entry *entry)
{
    return entry->kind == CX_TAR_FILE && cx_emptied_has(&unmounted->part->unmounted, entry->path);
}

static void note_unmounted(const cx_cache_entry *entry, void *arg)
{
    struct unmounted *unmounted = arg;
    cx_walk *walk = &unmounted->part->walk;

    unmounted->files += is_unmounted_file(unmounted, entry);
    if (!cx_list_has(&unmounted->part->unmounted, entry->path))
        return;
    for (size_t i = 0; i < walk->count; i++)
        if (strcmp(walk->entries[i].path, entry->path) == 0)
            walk->entries[i].identity.device = entry->identity.device;
}

static void keep_unmounted(const cx_cache_entry *entry, void *arg)
{
    const struct unmounted *unmounted = arg;
    cx_cache_entry kept = *entry;

    kept.first_segment = kept.segment_count = 0;
    if (is_unmounted_file(unmounted, entry))
        cx_cache_add(unmounted->writer, unmounted->component, &kept);
}

static bool read_unmounted(struct create *create, cx_cache_each *each, struct unmounted *unmounted,
                           cx_err *err)
{
    const struct part *part = unmounted->part;

    return part->unmounted.count == 0 || create->cache == NULL ||
           cx_cache_read(create->cache, part->component->name, each, unmounted, err);
}

static bool make_head(struct create *create, cx_cache_head *head, cx_err *err)
{
    head->backup_id = cx_strdup(create->created->id);
    cx_naming_derive(&create->naming, naming_use, head->naming);
    head->read_ms = create->created->created_ms;
    head->segment_count = cx_pieces_count(create->stream);
    head->segments = cx_alloc(head->segment_count + 1, sizeof *head->segments);
    for (size_t i = 0; i < head->segment_count; i++) {
        const cx_piece *piece = cx_pieces_piece(create->stream, i);

        memcpy(head->segments[i].id, piece->id, sizeof piece->id);
        head->segments[i].size = piece->size;
    }
    for (size_t i = 0; i < create->part_count; i++) {
        struct part *part = &create->parts[i];
        struct unmounted unmounted = {.part = part};

        cx_list_add(&head->components, part->component->name);
        if (!read_unmounted(create, note_unmounted, &unmounted, err))
            return false;
        head->entry_count += unmounted.files;
        for (size_t j = 0; j < part->walk.count; j++)
            head->entry_count += !part->items[j].vanished;
    }
    return true;
}

static void add_item(cx_cache_writer *writer, size_t component, const struct item *item)
{
    cx_cache_entry entry = {
        .path = item->entry->path,
        .kind = item->entry->kind,
        .identity = item->entry->identity,
        .is_database = item->is_database,
        .content_bytes = item->content_bytes,
        .first_segment = (uint32_t)item->first_piece,
        .segment_count = (uint32_t)item->piece_count,
    };

    memcpy(entry.sha256, item->sha256, sizeof entry.sha256);
    if (item->is_unsettled)
        entry.identity.ctime_ns = INT64_MAX;
    cx_cache_add(writer, component, &entry);
}

static bool write_cache(void *job, void *worker, cx_err *err)
{
    struct create *create = job;
    CX_AUTO(cx_free) char *path = cx_path_join(create->cache_dir, cache_file);
    CX_AUTO(cx_cache_head_free) cx_cache_head head = {.index = create->index};
    cx_cache_writer *writer = &create->next_cache;

    (void)worker;
    if (!make_head(create, &head, err))
        return false;
    cx_cache_begin(writer, path, &head);
    for (size_t i = 0; i < create->part_count; i++) {
        struct part *part = &create->parts[i];
        struct unmounted unmounted = {.part = part, .component = i, .writer = writer};

        for (size_t j = 0; j < part->walk.count; j++)
            if (!part->items[j].vanished)
                add_item(writer, i, &part->items[j]);
        if (!read_unmounted(create, keep_unmounted, &unmounted, err))
            return false;
    }
    return true;
}

static void keep_job(void *job)
{
    (void)job;
}

bool cx_create_begin_cache(struct create *create, cx_err *err)
{
    cx_flow_spec spec = {.threads = 1, .jobs_max = 1, .work = write_cache, .drop = keep_job};

    return cx_flow_open(&spec, &create->cache_thread, err) &&
           cx_flow_put(create->cache_thread, create, err);
}

bool cx_create_commit_cache(struct create *create, cx_err *err)
{
    return cx_flow_finish(create->cache_thread, err) && cx_cache_commit(&create->next_cache, err);
}
