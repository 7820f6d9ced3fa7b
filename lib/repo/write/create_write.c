/* The second pass of a backup: each entry that the walk has found goes into a listing, and into the next cache. Part of
 * repo/write/create.h. */
#include <grp.h>
#include <pwd.h>
#include <string.h>
#include <sys/sysmacros.h>

#include "base/time.h"
#include "repo/write/create_private.h"

/* A file that changed this shortly before it was read may change again with the same time stamp:
 * clocks of file systems are coarse, and some count only whole or even seconds. */
enum { SETTLE_MS = 100, SETTLE_WHOLE_SECONDS_MS = 2100 };

struct owner_name {
    uint32_t id;
    bool is_group;
    char *name; /* NULL: none */
};

struct writing {
    struct create *create;
    struct part *part;
    cx_item_reader *reader;
    cx_tree *tree;
    struct owner_name *names;
    size_t name_count;
    /* Of a file that is not in the backup under its first name, or is another file by now: the name that has its content, or
     * "" until one comes. */
    cx_map *stand_ins;
    cx_list texts; /* that the map borrows */
};

static void free_writing(struct writing *writing)
{
    cx_item_reader_close(&writing->reader);
    cx_tree_close(&writing->tree);
    for (size_t i = 0; i < writing->name_count; i++)
        cx_free(&writing->names[i].name);
    cx_free(&writing->names);
    cx_map_close(&writing->stand_ins);
    cx_list_free(&writing->texts);
}

void cx_create_add_progress(struct create *create, int64_t bytes)
{
    cx_progress_set(&create->progress, create->progress.done + bytes, cx_now_ms());
    cx_targets_renew(&create->targets);
}

static const char *find_owner_name(struct writing *writing, uint32_t id, bool is_group)
{
    const struct passwd *user;
    const struct group *group;

    for (size_t i = 0; i < writing->name_count; i++)
        if (writing->names[i].id == id && writing->names[i].is_group == is_group)
            return writing->names[i].name;
    user = is_group ? NULL : getpwuid(id);
    group = is_group ? getgrgid(id) : NULL;
    writing->names = cx_realloc(writing->names, writing->name_count + 1, sizeof *writing->names);
    writing->names[writing->name_count] =
        (struct owner_name){id, is_group,
                            cx_strdup(user != NULL    ? user->pw_name
                                      : group != NULL ? group->gr_name
                                                      : NULL)};
    return writing->names[writing->name_count++].name;
}

static cx_file_entry describe_item(struct writing *writing, const cx_record *item)
{
    const cx_file_identity *identity = &item->entry.identity;
    cx_file_entry entry = {
        .kind = item->entry.kind,
        .path = item->entry.path,
        .target = item->entry.target,
        .mode = item->mode,
        .uid = identity->uid,
        .gid = identity->gid,
        .user = find_owner_name(writing, identity->uid, false),
        .group = find_owner_name(writing, identity->gid, true),
        .size = item->content_bytes,
        .mtime_seconds = identity->mtime.tv_sec,
        .mtime_ns = identity->mtime.tv_nsec,
        .device_major = major(item->entry.device),
        .device_minor = minor(item->entry.device),
        .is_sparse = item->entry.kind == CX_ENTRY_FILE && !item->is_database && identity->is_sparse,
        .has_holes = item->has_holes,
        .has_changed = item->has_changed,
        .databases = item->databases,
    };
    int64_t wal_seconds = identity->wal_mtime_ns / 1000000000;

    /* A database's newest changes may be only in its -wal file. */
    if (identity->wal_size > 0 && wal_seconds >= entry.mtime_seconds && wal_seconds > 0) {
        entry.mtime_seconds = wal_seconds;
        entry.mtime_ns = identity->wal_mtime_ns % 1000000000;
    }
    if (entry.mtime_seconds > CX_LISTING_SECONDS_MAX ||
        entry.mtime_seconds < -CX_LISTING_SECONDS_MAX)
        entry.mtime_seconds =
            entry.mtime_seconds < 0 ? -CX_LISTING_SECONDS_MAX : CX_LISTING_SECONDS_MAX;
    return entry;
}

static void set_stand_in(struct writing *writing, const char *path, const char *stand_in)
{
    cx_list_add(&writing->texts, stand_in);
    cx_map_put(writing->stand_ins, path, writing->texts.items[writing->texts.count - 1]);
}

/* A hard link leads to a file that came before. If that name has no such file in the backup, the content comes with this one. */
static void follow_hard_link(struct writing *writing, cx_record *item)
{
    for (char *stand_in; (stand_in = cx_map_get(writing->stand_ins, item->entry.target)) != NULL;) {
        if (stand_in[0] != '\0') {
            item->entry.target = stand_in;
            continue;
        }
        set_stand_in(writing, item->entry.target, item->entry.path);
        item->entry.kind = CX_ENTRY_FILE;
        item->entry.target = NULL;
        item->is_known = false;
        return;
    }
}

/* Every backup reports a disk that is not mounted, until it is back or an operator confirms that it is gone. So its folder
 * keeps the old device in the cache, and the files that were on it stay there. */
static void remember_item(const struct writing *writing, cx_record item)
{
    const struct part *part = writing->part;
    const int64_t settle_ms =
        item.entry.identity.ctime_ns % 1000000000 == 0 ? SETTLE_WHOLE_SECONDS_MS : SETTLE_MS;
    const int64_t settled_ns = (writing->create->created->created_ms - settle_ms) * 1000000;

    if (item.entry.kind == CX_ENTRY_FOLDER && cx_list_has(&part->unmounted, item.entry.path))
        item.entry.identity.device = (uintptr_t)cx_map_get(part->remounted, item.entry.path) - 1;
    item.is_known &=
        item.entry.identity.ctime_ns < settled_ns && item.entry.identity.wal_mtime_ns < settled_ns;
    if (item.share == 0 && item.is_known)
        item.share = cx_reread_deal(&writing->create->reread, item.content_bytes);
    item.snapshot = 0;
    item.is_retried = false;
    cx_records_add(writing->create->next_cache, part->component->name, &item);
}

static void remember_unmounted(const cx_record *cached, void *arg)
{
    const struct writing *writing = arg;

    if (cached->entry.kind == CX_ENTRY_FILE &&
        cx_emptied_has(&writing->part->unmounted, cached->entry.path))
        remember_item(writing, (cx_record){.entry = cached->entry});
}

/* Reads an entry, and reports content that differs from the cache although no write has shown. */
static bool read_item(struct writing *writing, cx_record *item, cx_err *err)
{
    const cx_record cached = *item;
    cx_err reason;

    if (!cx_item_read(writing->reader, item, err))
        return false;
    if (!cached.is_watched || !item->is_watched || !item->is_known || cached.has_holes ||
        item->has_holes || !cx_identity_equal(&cached.entry.identity, &item->entry.identity) ||
        memcmp(cached.sha256, item->sha256, sizeof item->sha256) == 0)
        return true;
    cx_fail(&reason, CX_CORRUPT,
            "its content has changed, but not its size or times: check the file and its disk. "
            "This backup has the new content");
    cx_faults_add(&writing->create->created->changed_silently, writing->part->component->name,
                  item->entry.path, &reason);
    return true;
}

static bool write_item(struct writing *writing, cx_record *item, cx_err *err)
{
    const cx_file_identity walked = item->entry.identity;
    cx_file_entry entry;

    if (!cx_create_check_time(writing->create, err))
        return false;
    if (item->entry.kind == CX_ENTRY_HARD_LINK)
        follow_hard_link(writing, item);
    if (item->is_known && !item->vanished &&
        cx_packer_reuse(writing->create->packer, item->pieces, item->content_bytes))
        cx_create_add_progress(writing->create, item->content_bytes);
    else if (!item->vanished && !read_item(writing, item, err))
        return false;
    cx_create_check_plain(writing->create, writing->part, item, &walked);
    if (item->vanished || item->entry.identity.inode != walked.inode ||
        item->entry.identity.device != walked.device)
        set_stand_in(writing, item->entry.path, "");
    if (item->vanished)
        return true;
    remember_item(writing, *item);
    entry = describe_item(writing, item);
    return cx_tree_add(writing->tree, &entry, item->sha256, item->attributes, item->pieces, err);
}

bool cx_create_write_part(struct create *create, struct part *part, cx_created_component *counted,
                          cx_err *err)
{
    CX_AUTO(free_writing)
    struct writing writing = {.create = create,
                              .part = part,
                              .reader = cx_item_reader_open(create, part),
                              .tree = cx_tree_open(create->packer, &create->cutter),
                              .stand_ins = cx_map_open()};
    CX_AUTO(cx_ahead_close) cx_ahead *ahead = cx_ahead_open(create->found, part);

    *counted = (cx_created_component){.name = part->component->name};
    for (int64_t at = part->start; at < part->end;) {
        const char *component;
        cx_record item;

        if (!cx_ahead_advance(ahead, at, err) ||
            !cx_records_read(create->found, &at, &component, &item, err) ||
            !write_item(&writing, &item, err))
            return false;
        if (item.vanished || item.entry.kind != CX_ENTRY_FILE)
            continue;
        counted->files++;
        counted->bytes += item.content_bytes;
    }
    return (part->unmounted.count == 0 ||
            cx_cache_read(create->cache, counted->name, remember_unmounted, &writing, err)) &&
           cx_tree_finish(writing.tree, &part->lists, err);
}
