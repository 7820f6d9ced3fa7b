#include "placed.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stddef.h>
#include <string.h>
#include <unistd.h>

#include "base/io.h"
#include "repo/files/beneath.h"
#include "restore/host/host.h"

/* The file has this line, and then for each path its record and its name, which ends in a NUL. */
static const char header[] = "cx-placed 2\n", header_1[] = "cx-placed 1\n";
static const size_t list_max = (size_t)8 << 30;

struct item {
    restore_record record;
    const cx_content_entry *entry; /* that this run puts there; NULL: none */
    restore_version version;       /* of that entry */
};

int64_t restore_change_time_ns(const struct stat *info)
{
    return info->st_ctim.tv_sec * INT64_C(1000000000) + info->st_ctim.tv_nsec;
}

int64_t restore_time_ns(struct statx_timestamp time)
{
    return time.tv_sec * INT64_C(1000000000) + time.tv_nsec;
}

static struct item *find_item(const restore_placed *placed, const char *path)
{
    return placed->by_path != NULL ? cx_map_get(placed->by_path, path) : NULL;
}

static struct item *add_item(restore_placed *placed, const char *path)
{
    struct item *item = find_item(placed, path);

    if (item == NULL)
        cx_map_put(placed->by_path, path, item = cx_alloc(1, sizeof *item));
    return item;
}

/* Caller owns. */
static char *format_stamp(uint64_t inode, int64_t changed_ns)
{
    return cx_format("%" PRIu64 " %" PRId64, inode, changed_ns);
}

static bool has_stamp(const cx_map *stamps, const struct stat *info)
{
    CX_AUTO(cx_free) char *stamp = format_stamp(info->st_ino, restore_change_time_ns(info));

    return stamps != NULL && cx_map_get(stamps, stamp) != NULL;
}

/* ---- removing */

/* Lists the paths that the backup lacks, sorted. */
static void list_gone(const restore_placed *placed, const cx_content_index *index, cx_list *gone)
{
    CX_AUTO(cx_map_close) cx_map *saved = cx_map_open();
    const char *path;
    void *value;

    for (size_t i = 0; i < index->count; i++) {
        const cx_content_entry *entry = &index->entries[i];
        struct item *item = find_item(placed, entry->path);

        if (item != NULL && strcmp(entry->component, cx_manifest_files) == 0 &&
            item->record.is_folder == (entry->kind == CX_ENTRY_FOLDER))
            cx_map_put(saved, entry->path, item);
    }
    for (size_t cursor = 0; cx_map_next(placed->by_path, &cursor, &path, &value);)
        if (cx_map_get(saved, path) == NULL)
            cx_list_add(gone, path);
    cx_list_sort(gone);
}

static bool has_digest(int folder, const char *name, const restore_record *record)
{
    CX_AUTO(cx_free) char *path = cx_strdup(name);
    CX_AUTO(cx_fd_close)
    int fd = openat(folder, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    cx_content_entry entry = {.path = path};
    cx_err ignored;

    memcpy(entry.sha256, record->sha256, sizeof entry.sha256);
    return fd >= 0 && restore_compare_digest(fd, &entry, &ignored);
}

/* People can log in between two runs, so no link of theirs is followed. */
static bool remove_path(restore_placed *placed, const char *path, const restore_removal *removal,
                        cx_err *err)
{
    const restore_record *record = &find_item(placed, path)->record;
    const char *name = restore_name(path);
    CX_AUTO(cx_free) char *live = cx_format("/%s", path);
    CX_AUTO(cx_free) char *above = restore_parent(live);
    CX_AUTO(cx_fd_close) int folder = -1;
    struct stat info;
    cx_err ignored;

    /* A way for writing would make the directories that are missing. */
    if (record->is_own || lstat(live, &info) < 0 ||
        !cx_open_way(&(cx_way){.goal = above, .is_for_writing = true}, AT_FDCWD, above, &folder,
                     &ignored) ||
        fstatat(folder, name, &info, AT_SYMLINK_NOFOLLOW) < 0)
        return true;
    if (record->is_folder || S_ISDIR(info.st_mode)) {
        (void)unlinkat(folder, name, AT_REMOVEDIR);
        return true;
    }

    const bool is_intact = restore_placed_is_intact(placed, path, &info);
    CX_AUTO(cx_free) char *held = cx_beneath_path(folder, name);
    CX_AUTO(cx_fd_close) int fd = openat(folder, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);

    if (!is_intact && !(S_ISREG(info.st_mode) && has_digest(folder, name, record)))
        return removal->put_aside(removal->arg, path, held, err);
    if (unlinkat(folder, name, 0) < 0)
        return removal->put_aside(removal->arg, path, held, err);
    if (is_intact)
        restore_placed_note_unlinked(placed, fd);
    return true;
}

/* ---- saving */

static void note_restored(const char *path, struct item *item)
{
    CX_AUTO(cx_free) char *live = cx_format("/%s", path);
    struct stat info;

    memcpy(item->record.sha256, item->entry->sha256, sizeof item->record.sha256);
    item->record.saved = item->version;
    item->record.inode = item->record.rights = item->record.coming_content = 0;
    if (item->record.is_tried || lstat(live, &info) < 0)
        return;
    item->record.inode = info.st_ino;
    item->record.changed_ns = restore_change_time_ns(&info);
    item->record.rights = restore_digest_rights(info.st_mode, info.st_uid, info.st_gid);
}

/* ---- public */

bool restore_placed_read(const char *file, restore_placed *placed, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer bytes = {0};
    size_t at = strlen(header), record_size = sizeof(restore_record);

    placed->file = cx_strdup(file);
    placed->by_path = cx_map_open();
    placed->unlinked = cx_map_open();
    placed->replaceable = cx_map_open();
    if (!cx_exists(file))
        return true;
    if (!cx_read_file(file, list_max, &bytes, err))
        return false;
    if (bytes.size >= at && memcmp(bytes.data, header_1, at) == 0)
        record_size = offsetof(restore_record, saved);
    else if (bytes.size < at || memcmp(bytes.data, header, at) != 0)
        return cx_fail(err, CX_INVALID, "%s: unknown format", file);
    while (at < bytes.size) {
        const size_t name_at = at + record_size;
        struct item *item;

        if (name_at >= bytes.size || memchr(bytes.data + name_at, 0, bytes.size - name_at) == NULL)
            return cx_fail(err, CX_CORRUPT, "%s ends within an entry", file);
        item = add_item(placed, (const char *)bytes.data + name_at);
        memcpy(&item->record, bytes.data + at, record_size);
        if (record_size < sizeof(restore_record))
            item->record.saved.content = item->record.is_folder
                                             ? RESTORE_CONTENT_OF_FOLDER
                                             : restore_shorten_digest(item->record.sha256);
        placed->has_finished |= item->record.inode != 0;
        at = name_at + strlen((const char *)bytes.data + name_at) + 1;
    }
    return true;
}

void restore_placed_free(restore_placed *placed)
{
    void *item;

    for (size_t cursor = 0;
         placed->by_path != NULL && cx_map_next(placed->by_path, &cursor, NULL, &item);)
        cx_free(&item);
    cx_map_close(&placed->by_path);
    cx_map_close(&placed->unlinked);
    cx_map_close(&placed->replaceable);
    cx_free(&placed->file);
    *placed = (restore_placed){0};
}

restore_record *restore_placed_find(const restore_placed *placed, const char *path)
{
    struct item *item = find_item(placed, path);

    return item != NULL ? &item->record : NULL;
}

bool restore_placed_has(const restore_placed *placed, const char *path)
{
    const struct item *item = find_item(placed, path);

    return item != NULL && !item->record.is_own;
}

bool restore_placed_is_intact(const restore_placed *placed, const char *path,
                              const struct stat *info)
{
    const struct item *item = find_item(placed, path);

    return item != NULL && !item->record.is_own && item->record.inode == info->st_ino &&
           (item->record.changed_ns == restore_change_time_ns(info) ||
            has_stamp(placed->unlinked, info));
}

bool restore_placed_has_digest(const restore_placed *placed, const char *path)
{
    const struct item *item = find_item(placed, path);
    CX_AUTO(cx_free) char *live = cx_format("/%s", path);

    return item != NULL && has_digest(AT_FDCWD, live, &item->record);
}

bool restore_placed_has_content(const restore_placed *placed, const cx_content_entry *entry,
                                const struct stat *info)
{
    return entry->kind == CX_ENTRY_FILE && restore_placed_is_intact(placed, entry->path, info) &&
           info->st_size == entry->size &&
           memcmp(find_item(placed, entry->path)->record.sha256, entry->sha256,
                  sizeof entry->sha256) == 0;
}

void restore_placed_note_unlinked(restore_placed *placed, int fd)
{
    struct stat info;

    if (fstat(fd, &info) < 0 || info.st_nlink == 0)
        return;

    CX_AUTO(cx_free) char *stamp = format_stamp(info.st_ino, restore_change_time_ns(&info));

    cx_map_put(placed->unlinked, stamp, placed);
}

void restore_placed_let_replace(restore_placed *placed, uint64_t inode, int64_t changed_ns)
{
    CX_AUTO(cx_free) char *stamp = format_stamp(inode, changed_ns);

    cx_map_put(placed->replaceable, stamp, placed);
}

bool restore_placed_may_replace(const restore_placed *placed, const char *path,
                                const struct stat *info)
{
    return restore_placed_is_intact(placed, path, info) || has_stamp(placed->replaceable, info);
}

void restore_placed_add(restore_placed *placed, const cx_content_entry *entry,
                        restore_version version, bool is_tried, bool is_own)
{
    if (placed->file == NULL)
        return;

    const restore_record *earlier = restore_placed_find(placed, entry->path);
    const bool is_new = earlier == NULL || (earlier->is_own && !is_own);
    struct item *item = add_item(placed, entry->path);

    if (is_new) {
        item->record = (restore_record){.saved = version, .is_own = is_own};
        memcpy(item->record.sha256, entry->sha256, sizeof entry->sha256);
    }
    item->entry = entry;
    item->version = version;
    item->record.is_folder = entry->kind == CX_ENTRY_FOLDER;
    item->record.is_tried = is_tried;
    item->record.coming_content =
        version.content != item->record.saved.content ? version.content : 0;
}

void restore_placed_forget(restore_placed *placed, const cx_map *paths)
{
    const char *path;
    void *value;

    for (size_t cursor = 0;
         placed->file != NULL && paths != NULL && cx_map_next(paths, &cursor, &path, &value);) {
        void *item = cx_map_remove(placed->by_path, path);

        cx_free(&item);
    }
}

bool restore_placed_remove_gone(restore_placed *placed, const cx_content_index *index,
                                const restore_removal *removal, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list gone = {0};

    if (placed->file == NULL || index->gap_count > 0)
        return true;
    list_gone(placed, index, &gone);
    for (size_t i = gone.count; i-- > 0;) { /* a directory after what is in it */
        if (removal->is_spared(removal->arg, gone.items[i]))
            continue;
        if (!remove_path(placed, gone.items[i], removal, err))
            return false;

        void *item = cx_map_remove(placed->by_path, gone.items[i]);

        cx_free(&item);
    }
    return true;
}

bool restore_placed_save(restore_placed *placed, bool is_finished, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer bytes = {0};
    const char *path;
    void *value;

    if (placed->file == NULL)
        return true;
    cx_buffer_add_text(&bytes, header);
    for (size_t cursor = 0; cx_map_next(placed->by_path, &cursor, &path, &value);) {
        struct item *item = value;

        if (is_finished && item->entry != NULL)
            note_restored(path, item);
        cx_buffer_add(&bytes, &item->record, sizeof item->record);
        cx_buffer_add(&bytes, path, strlen(path) + 1);
    }
    return cx_replace(placed->file, 0600, cx_buffer_bytes(&bytes), err);
}
