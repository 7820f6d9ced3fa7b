/* The first pass of a backup: what there is, and what has changed. Part of repo/write/create.h. */
#include <string.h>
#include <sys/stat.h>

#include "base/interrupt.h"
#include "base/time.h"
#include "repo/write/create_private.h"

struct walking {
    struct create *create;
    struct part *part;
    cx_walk_folder
        closed[CX_TARGETS_MAX + 1]; /* the destinations by their numbers, then the cache */
    cx_map *filled;                 /* see repo/write/emptied.h */
    cx_buffer last_filled;
    size_t kept_files; /* that the cache has too */
    cx_err failure;    /* of the backup, not of one root; code 0: none */
};

static void free_walking(struct walking *walking)
{
    walking->part->walk.closed = NULL;
    walking->part->walk.take = NULL;
    cx_map_close(&walking->filled);
    cx_buffer_free(&walking->last_filled);
}

bool cx_create_leave_out(struct create *create, const struct part *part, cx_record *item,
                         const cx_err *err)
{
    const cx_walk_root *root = &part->component->roots[item->entry.root];

    if (cx_interrupted() || (strcmp(item->entry.path, root->name) == 0 && !root->may_be_closed))
        return false;
    cx_faults_add(&create->created->missing, part->component->name, item->entry.path, err);
    item->vanished = true;
    return true;
}

void cx_create_note_change(struct create *create, const struct part *part, const cx_record *item)
{
    cx_err reason;

    cx_fail(&reason, CX_BUSY,
            item->vanished
                ? "it was removed before it was read"
                : "it changed while it was read, at each try, and is read again next time");
    cx_faults_add(&create->created->changed, part->component->name, item->entry.path, &reason);
}

bool cx_create_check_time(const struct create *create, cx_err *err)
{
    if (cx_interrupted())
        return cx_fail(err, CX_INTERRUPTED, "interrupted");
    if (create->reading.limit_ms == 0 || cx_boot_ms() < create->reading.limit_ms)
        return true;
    cx_fail(err, CX_TIMEOUT, "the data was not read within backup.stop_timeout");
    return cx_hint(err, "raise it in the service file");
}

bool cx_create_count_bytes(struct create *create, int64_t bytes, cx_err *err)
{
    if (bytes <= CX_CREATE_TOTAL_BYTES_MAX - create->total_bytes) {
        create->total_bytes += bytes;
        return true;
    }
    cx_fail(err, CX_TOO_LARGE, "the backup is too large");
    return cx_hint(err, "one backup holds 50 TB: split it into several");
}

/* ---- one entry */

static void list_closed_folders(struct walking *walking)
{
    const struct create *create = walking->create;
    struct stat info;

    for (size_t i = 0; i < create->targets.count; i++) {
        const char *folder = cx_dest_folder(create->targets.items[i].repo->dest);

        if (folder != NULL && stat(folder, &info) == 0)
            walking->closed[i] = (cx_walk_folder){info.st_dev, info.st_ino};
    }
    if (fstat(create->cache_fd, &info) == 0)
        walking->closed[create->targets.count] = (cx_walk_folder){info.st_dev, info.st_ino};
}

/* A repository can be inside a component although its path does not show it: through another mount. */
static void refuse_inner_targets(const struct walking *walking, const cx_walk_entry *folder)
{
    cx_targets *targets = &walking->create->targets;

    for (size_t i = 0; i < targets->count; i++) {
        cx_err err;

        if (folder->identity.inode != walking->closed[i].inode ||
            folder->identity.device != walking->closed[i].device)
            continue;
        cx_fail(&err, CX_INVALID, "%s: it is also mounted at %s, which is backed up",
                cx_dest_folder(targets->items[i].repo->dest), folder->path);
        cx_hint(&err, "unmount it there, or choose another directory for the backups");
        cx_targets_fail(targets, i, &err);
    }
}

/* Root follows no link in a directory of another user. The backup then has the link, but not what was meant. */
static void note_unfollowed_link(const struct walking *walking, const cx_walk_entry *link)
{
    const cx_create_component *component = walking->part->component;
    const cx_walk_root *root = &component->roots[link->root];
    cx_err reason;

    if (walking->create->spec->allow_missing || strcmp(link->path, root->name) != 0)
        return;
    cx_fail(&reason, CX_PERMISSION,
            "%s is a link in a directory of another user, which root does not follow: name its "
            "target, %s, instead",
            root->path, link->target);
    cx_faults_add_doubt(&walking->create->created->missing, component->name, link->path, &reason);
}

static void show_link(const struct walking *walking, const cx_walk_entry *link)
{
    const cx_create_spec *spec = walking->create->spec;
    CX_AUTO(cx_free) char *path = NULL;

    if (spec->see_link == NULL)
        return;
    path = cx_walk_path(walking->part->component->roots, link);
    spec->see_link(spec->see_link_arg, path);
}

static void note_file(struct walking *walking, const char *path)
{
    const char *slash = strrchr(path, '/');
    const cx_bytes folder = {(const uint8_t *)path, slash == NULL ? 0 : (size_t)(slash - path)};

    if (walking->create->cache == NULL ||
        cx_bytes_equal(folder, cx_buffer_bytes(&walking->last_filled)))
        return;
    cx_buffer_clear(&walking->last_filled);
    cx_buffer_add(&walking->last_filled, folder.data, folder.size);
    cx_emptied_note_file(walking->filled, path);
}

/* An unchanged entry gets what the cache knows of it. One that is read again gets only the digest, for comparison. */
static void compare_item(struct walking *walking, cx_record *item)
{
    const struct create *create = walking->create;
    const cx_walk_entry entry = item->entry;
    cx_record cached;

    if (create->cache == NULL ||
        !cx_cache_find(create->cache, walking->part->component->name, entry.path, &cached))
        return;
    walking->kept_files +=
        cx_walk_type(entry.kind) == S_IFREG && cx_walk_type(cached.entry.kind) == S_IFREG;
    if (entry.kind == CX_ENTRY_FOLDER && entry.identity.device != cached.entry.identity.device)
        cx_map_put(walking->part->remounted, entry.path,
                   (void *)(uintptr_t)(cached.entry.identity.device + 1));
    item->share = cached.share;
    if (!cached.is_known || item->stream != 0 || cached.entry.kind != entry.kind ||
        !cx_identity_equal(&cached.entry.identity, &entry.identity))
        return;
    memcpy(item->sha256, cached.sha256, sizeof item->sha256);
    item->is_watched = cached.is_watched;
    item->has_holes = cached.has_holes;
    if (cx_reread_is_due(&create->reread, cached.share) ||
        (create->is_full && (!cached.is_watched || entry.is_database)))
        return;
    item->content_bytes = cached.content_bytes;
    item->mode = cached.mode;
    item->is_database = cached.is_database;
    item->attributes = cached.attributes;
    item->pieces = cached.pieces;
    item->is_known = true;
}

/* A database counts as it was before the walk. The next backup then sees what has changed since. */
static void compare_early(struct walking *walking, cx_record *item)
{
    const cx_record *early = walking->part->early != NULL && item->entry.kind == CX_ENTRY_FILE
                                 ? cx_map_get(walking->part->early, item->entry.path)
                                 : NULL;

    if (early != NULL)
        item->entry.identity = early->entry.identity;
    compare_item(walking, item);
    if (early == NULL || early->snapshot == 0)
        return;
    item->snapshot = early->snapshot;
    item->content_bytes = early->content_bytes;
    item->is_database = true;
}

/* A sparse file can claim more bytes than any disk has. A tree of many users is not refused for that. */
static bool prepare_file(const struct walking *walking, cx_record *item, cx_err *err)
{
    const bool is_shared =
        item->stream == 0 && walking->part->component->roots[item->entry.root].owner_max.bytes > 0;

    if (item->content_bytes > CX_CREATE_FILE_BYTES_MAX) {
        cx_fail(err, CX_TOO_LARGE, "it has %lld bytes, more than a backup can hold",
                (long long)item->content_bytes);
        return cx_create_leave_out(walking->create, walking->part, item, err);
    }
    if (!cx_create_count_bytes(walking->create, item->content_bytes, err)) {
        cx_wrap(err, "with %.200s", item->entry.path);
        return is_shared && cx_create_leave_out(walking->create, walking->part, item, err);
    }
    return item->is_known || item->stream != 0 || item->snapshot != 0 ||
           (walking->part->component->is_foreign && !item->entry.is_database &&
            !walking->create->spec->is_frequent) ||
           cx_create_snapshot(walking->create, walking->part, item, err) ||
           cx_create_leave_out(walking->create, walking->part, item, err);
}

static bool add_item(struct walking *walking, const cx_walk_entry *entry, uint32_t stream,
                     cx_err *err)
{
    struct part *part = walking->part;
    cx_record item = {.entry = *entry,
                      .mode = entry->identity.mode,
                      .stream = stream,
                      .content_bytes = entry->kind == CX_ENTRY_FILE ? entry->identity.size : 0};

    if (!cx_create_check_time(walking->create, err))
        return false;
    cx_targets_renew(&walking->create->targets);
    if (entry->kind == CX_ENTRY_FOLDER)
        refuse_inner_targets(walking, entry);
    if (entry->kind == CX_ENTRY_LINK) {
        note_unfollowed_link(walking, entry);
        show_link(walking, entry);
    }
    if (cx_walk_type(entry->kind) == S_IFREG)
        note_file(walking, entry->path);
    part->files += entry->kind == CX_ENTRY_FILE;
    if (entry->kind == CX_ENTRY_FILE && walking->create->search.what != NULL)
        cx_progress_set(&walking->create->search, walking->create->search.done + 1, cx_now_ms());
    compare_early(walking, &item);
    if (entry->kind == CX_ENTRY_FILE && !prepare_file(walking, &item, err))
        return false;
    cx_records_add(walking->create->found, part->component->name, &item);
    /* A database that is saved as it is needs its journals. */
    return !item.is_retried || !entry->is_database ||
           (cx_walk_add_companion(&part->walk, entry, "-wal", err) &&
            cx_walk_add_companion(&part->walk, entry, "-journal", err));
}

static bool take_entry(const cx_walk_entry *entry, void *arg, cx_err *err)
{
    struct walking *walking = arg;

    if (walking->failure.code == 0 && add_item(walking, entry, 0, err))
        return true;
    if (walking->failure.code == 0)
        walking->failure = *err;
    *err = walking->failure;
    return false;
}

/* ---- the component */

static bool add_streams(struct walking *walking, cx_err *err)
{
    const cx_create_component *component = walking->part->component;

    for (uint32_t i = 0; i < component->stream_count; i++) {
        CX_AUTO(cx_free) char *path = cx_strdup(component->streams[i].path);
        cx_walk_entry entry = cx_walk_new_file(path);

        if (!cx_entry_check_path(path, err) || !add_item(walking, &entry, i + 1, err))
            return false;
    }
    return true;
}

/* Files that can't be read do not count as lost. */
static bool check_lost_files(const struct walking *walking, cx_err *err)
{
    const struct create *create = walking->create;
    struct part *part = walking->part;
    const char *name = part->component->name;

    if (create->spec->allow_missing || create->cache == NULL ||
        walking->kept_files >= cx_cache_count_files(create->cache, name))
        return true;
    if (part->files == 0 && part->walk.faults.total == 0) {
        cx_fail(err, CX_CORRUPT, "component %s had files at the last backup and has none now",
                name);
        return cx_hint(err, "if this is intended, use --allow-missing");
    }
    return cx_emptied_find(create->cache, name, walking->filled, &part->walk.faults,
                           part->remounted, &create->created->emptied, &part->unmounted, err);
}

bool cx_create_walk_part(struct create *create, struct part *part, cx_err *err)
{
    const cx_create_component *component = part->component;
    CX_AUTO(free_walking) struct walking walking = {create, part, .filled = cx_map_open()};
    bool is_walked;

    if (component->is_foreign && create->spec->is_frequent)
        cx_create_capture_early(create, part);
    list_closed_folders(&walking);
    part->is_walked = true;
    part->remounted = cx_map_open();
    part->plain = cx_map_open();
    part->start = cx_records_end(create->found);
    part->walk = (cx_walk){.closed = walking.closed,
                           .closed_count = component->is_foreign ? create->targets.count + 1 : 0,
                           .take = take_entry,
                           .take_arg = &walking};
    is_walked = cx_walk_run(component->roots, component->root_count, &part->walk, err);
    if (walking.failure.code != 0) {
        *err = walking.failure;
        return false;
    }
    if (!is_walked)
        return cx_wrap(err, "component %s", component->name);
    if (!add_streams(&walking, err))
        return false;
    part->end = cx_records_end(create->found);
    if (component->is_foreign && part->end == part->start && part->walk.faults.count > 0) {
        *err = part->walk.faults.items[0].error; /* there is nothing to back up */
        return false;
    }
    create->created->skipped += part->walk.skipped;
    cx_faults_add_all(&create->created->missing, component->name, &part->walk.faults);
    if (component->lacks == NULL)
        return check_lost_files(&walking, err);
    cx_faults_add_all(&create->created->missing, component->name, component->lacks);
    return true;
}
