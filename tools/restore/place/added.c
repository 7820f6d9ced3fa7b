/* Walks the directories that are restored, and notes what their backup lacks. It follows no link below the path that was asked for. */
#include "added.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "added_rules.h"
#include "base/interrupt.h"
#include "base/io.h"
#include "place.h"
#include "repo/files/beneath.h"
#include "repo/files/snapshot.h"
#include "repo/files/walk.h"

enum { SPARED_MAX = 100 };

static const char other_mount[] = "it is on another mount";

/* ---- what --exact refuses */

/* A link or a bind mount may give such a directory another name. */
static bool is_directly_in(const char *path, const char *folder)
{
    CX_AUTO(cx_free) char *parent = restore_parent(path);
    CX_AUTO(cx_close_directory) DIR *directory = opendir(folder);

    for (const struct dirent *entry; directory != NULL && (entry = readdir(directory)) != NULL;) {
        CX_AUTO(cx_free) char *other = cx_path_join(folder, entry->d_name);

        if (cx_is_same_file(path, other))
            return true;
    }
    return strcmp(parent, folder) == 0;
}

bool restore_check_exact_path(const char *typed, cx_err *err)
{
    CX_AUTO(cx_free) char *clean = cx_source_path(typed), *path = cx_format("/%s", clean ?: "");

    if (!is_directly_in(path, "/") && !is_directly_in(path, "/home"))
        return true;
    cx_fail(err, CX_USAGE,
            "--exact is not for %s: it refuses /, the directories directly below it, and "
            "those directly in /home",
            path);
    return cx_hint(err, "name a directory inside it, or leave --exact out");
}

/* A backup that was chosen by its name or id has not been asked for its roots. */
static void find_roots(restore_backup *backup)
{
    cx_host_layer *layer = backup->view.main;

    if (layer->is_rest)
        cx_list_add(&layer->roots, "");
    for (size_t i = 0; !layer->is_rest && i < backup->index.count; i++) {
        const cx_content_entry *entry = &backup->index.entries[i];

        if (strcmp(entry->component, cx_manifest_files) == 0 &&
            cx_source_find_above(&layer->roots, entry->path) == NULL)
            cx_list_add(&layer->roots, entry->path);
    }
}

static bool restores_path_in_place(const restore_job *job)
{
    return job->glob != NULL && !job->recovery.is_active &&
           (restore_is_in_place(job) || (job->service != NULL && job->target == NULL));
}

bool restore_prepare_added(restore_job *job, cx_err *err)
{
    if (restores_path_in_place(job) && !job->backup->view.is_of_host)
        find_roots(job->backup);
    if (!job->added.is_exact || (job->service != NULL && job->target == NULL && job->glob == NULL))
        return true;
    if (!restores_path_in_place(job))
        return cx_fail(err, CX_USAGE, "--exact is for a directory that goes back in its place") ||
               cx_hint(err, "name it with --path, and leave --target out");
    if (!job->is_literal)
        return cx_fail(err, CX_USAGE, "--exact takes no pattern") ||
               cx_hint(err, "name the directory itself with --path");

    CX_AUTO(cx_free) char *path = cx_format("/%s", job->glob);

    return restore_check_exact_path(path, err);
}

/* ---- the walk */

struct search {
    restore_job *job;
    cx_map *saved;  /* the backup's entries, by their paths */
    cx_map *filled; /* the paths of its directories that have something in them */
    size_t stayed;  /* entries, also those that are not named */
};

struct folder {
    const char *path; /* as in a backup */
    int fd;
    dev_t device;
    int depth;
    const char *reason; /* why all in it stays; NULL: each entry is judged */
};

static void close_search(struct search *search)
{
    cx_map_close(&search->saved);
    cx_map_close(&search->filled);
}

static char *path_in(const struct folder *folder, const char *name)
{
    return folder->path[0] == '\0' ? cx_strdup(name) : cx_path_join(folder->path, name);
}

static bool stat_entry(const struct folder *folder, const char *name, struct statx *info)
{
    return statx(folder->fd, name, AT_SYMLINK_NOFOLLOW | AT_NO_AUTOMOUNT | AT_STATX_DONT_SYNC,
                 STATX_BASIC_STATS | STATX_BTIME, info) == 0;
}

static void note_added(restore_added *added, const char *path, int64_t bytes)
{
    json_object_set_new_nocheck(added->sizes, path, json_integer(bytes));
}

static void note_spared(struct search *search, const char *path, const char *reason)
{
    restore_added *added = &search->job->added;
    CX_AUTO(cx_free) char *shown = cx_format("/%s", path);

    search->stayed++;
    added->is_incomplete |= reason == restore_read_in_part;
    if (reason != restore_never_saved && added->spared_count++ < SPARED_MAX)
        json_array_append_new(
            added->spared, json_pack("{s:o, s:s}", "path", cx_json_text(shown), "reason", reason));
}

/* A subvolume has a device of its own, but is no mount. */
static bool is_mounted(const struct folder *folder, const struct statx *info)
{
    return (info->stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0 ||
           (S_ISDIR(info->stx_mode) &&
            makedev(info->stx_dev_major, info->stx_dev_minor) != folder->device);
}

/* A journal shares the fate of its database. */
static const char *why_spared(struct search *search, const struct folder *folder, const char *path,
                              const struct statx *info)
{
    CX_AUTO(cx_free) char *database = restore_database_of(path);
    CX_AUTO(cx_free) char *tag = path_in(folder, cx_exclude_cache_tag);
    const cx_content_entry *saved = cx_map_get(search->saved, database);
    struct statx of_database;
    restore_candidate candidate = {.path = path,
                                   .info = info,
                                   .folder = folder->fd,
                                   .has_saved_tag = cx_map_get(search->saved, tag) != NULL,
                                   .is_saved_empty =
                                       cx_map_get(search->saved, folder->path) != NULL &&
                                       cx_map_get(search->filled, folder->path) == NULL};

    if (S_ISREG(info->stx_mode) && strcmp(database, path) != 0) {
        const bool is_beside = stat_entry(folder, restore_name(database), &of_database) &&
                               S_ISREG(of_database.stx_mode) &&
                               cx_snapshot_is_database(folder->fd, restore_name(database));

        if (saved != NULL && (is_beside || restore_has_size_of_database(saved->size)))
            return restore_never_saved;
        if (is_beside) {
            candidate.path = database;
            candidate.info = &of_database;
        }
    }

    const char *reason = restore_why_spared(search->job, &candidate);

    if (reason == NULL && restore_is_of_running_database(path))
        return "a database runs there";
    return reason ?: folder->reason ?: is_mounted(folder, info) ? other_mount : NULL;
}

static bool search_entry(struct search *search, const struct folder *folder, const char *name,
                         cx_err *err);

/* Takes folder.fd, which is -1 if the directory could not be opened. */
static bool search_folder(struct search *search, struct folder folder, cx_err *err)
{
    CX_AUTO(cx_fd_close) int fd = folder.fd;
    CX_AUTO(cx_list_free) cx_list names = {0};
    struct stat info;

    if (fd < 0 && (errno == ENOENT || errno == ENOTDIR || errno == ELOOP))
        return true;
    if (fd < 0 || !restore_list_names(fd, &names) || fstat(fd, &info) < 0 ||
        folder.depth > CX_WALK_DEPTH_MAX) {
        note_spared(search, folder.path, "this directory can't be read");
        search->job->added.is_incomplete = true;
        return true;
    }
    folder.device = info.st_dev;
    for (size_t i = 0; i < names.count; i++)
        if (restore_marks_database_folder(names.items[i]) &&
            restore_is_of_running_database(folder.path))
            folder.reason = "a database runs there";
    for (size_t i = 0; i < names.count; i++)
        if (!search_entry(search, &folder, names.items[i], err))
            return false;
    return !cx_interrupted() || cx_fail(err, CX_INTERRUPTED, "interrupted");
}

static bool search_below(struct search *search, const struct folder *above, const char *path,
                         const char *reason, cx_err *err)
{
    const int fd =
        openat(above->fd, restore_name(path), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);

    return search_folder(
        search,
        (struct folder){.path = path, .fd = fd, .depth = above->depth + 1, .reason = reason}, err);
}

/* A directory that has nothing but what is spared is not added itself. */
static bool search_unsaved(struct search *search, const struct folder *folder, const char *path,
                           const struct statx *info, cx_err *err)
{
    restore_added *added = &search->job->added;
    const char *reason = why_spared(search, folder, path, info);
    const size_t stayed = search->stayed, count = json_object_size(added->sizes);

    if (reason != NULL)
        note_spared(search, path, reason);
    else if (!S_ISDIR(info->stx_mode))
        note_added(added, path, S_ISREG(info->stx_mode) ? (int64_t)info->stx_size : 0);
    else if (!search_below(search, folder, path, NULL, err))
        return false;
    else if (json_object_size(added->sizes) > count)
        note_added(added, path, -1);
    else if (search->stayed == stayed)
        note_added(added, path, 0);
    return true;
}

static bool search_entry(struct search *search, const struct folder *folder, const char *name,
                         cx_err *err)
{
    const restore_job *job = search->job;
    CX_AUTO(cx_free) char *path = path_in(folder, name);
    const cx_content_entry *saved = cx_map_get(search->saved, path);
    const size_t stayed = search->stayed;
    struct statx info;

    search->stayed += restore_is_spared(job, path);
    if (restore_is_unchanged(&job->present, path) || !restore_wants(job, path) ||
        !stat_entry(folder, name, &info))
        return true;
    if (saved == NULL)
        return search_unsaved(search, folder, path, &info, err);
    if (saved->kind == CX_ENTRY_FOLDER && S_ISDIR(info.stx_mode))
        return search_below(
            search, folder, path,
            folder->depth > 0 && is_mounted(folder, &info) ? other_mount : folder->reason, err);
    if ((saved->kind != CX_ENTRY_FOLDER && !S_ISDIR(info.stx_mode)) ||
        !restore_may_displace(job, path, S_ISLNK(info.stx_mode)))
        return true;
    if (!search_unsaved(search, folder, path, &info, err))
        return false;
    return search->stayed == stayed ||
           cx_fail(
               err, CX_EXISTS,
               "/%s stands in the way, and --exact spares it or a part of it; nothing was restored",
               path) ||
           cx_hint(err, "move it elsewhere, or restore into a new directory with --target");
}

/* Begins at an entry whose directory is not restored. */
static bool search_top(struct search *search, const cx_content_entry *entry, cx_err *err)
{
    const char *below;
    const restore_place *place = restore_place_of(search->job, entry, &below);

    if (place == NULL || place->merged_into == NULL)
        return true;

    CX_AUTO(cx_free) char *held = restore_parent(place->path), *way = restore_parent(below);
    CX_AUTO(cx_free) char *parent = restore_parent(entry->path);
    CX_AUTO(cx_fd_close) int top = open(held, O_PATH | O_DIRECTORY | O_CLOEXEC);
    const int fd = cx_open_beneath(top, way, O_RDONLY | O_DIRECTORY, 0);

    if (below[0] == '\0')
        return search_folder(search, (struct folder){.path = entry->path, .fd = fd, .depth = 1},
                             err);

    CX_AUTO(cx_fd_close) int above = fd;
    struct stat info;

    return fstat(above, &info) < 0 ||
           search_entry(search,
                        &(struct folder){.path = strchr(entry->path, '/') != NULL ? parent : "",
                                         .fd = above,
                                         .device = info.st_dev},
                        restore_name(entry->path), err);
}

/* A whole service loses its newer files by the rules of merge.c. */
static bool note_newer(void *arg, restore_place *place, const char *path, cx_err *err)
{
    struct search *search = arg;
    CX_AUTO(cx_free) char *live = cx_format("/%s", path), *database = restore_database_of(path);
    struct stat info;

    (void)place, (void)err;
    if (cx_map_get(search->saved, path) == NULL && cx_map_get(search->saved, database) == NULL &&
        lstat(live, &info) == 0)
        note_added(&search->job->added, path, S_ISREG(info.st_mode) ? info.st_size : 0);
    return true;
}

bool restore_find_added(restore_job *job, cx_err *err)
{
    const cx_content_index *index = &job->backup->index;
    const bool is_whole_service =
        job->service != NULL && restore_moves_newer_files(job) && !job->recovery.is_active;

    if (job->place_count == 0 || (!is_whole_service && !restores_path_in_place(job)))
        return true;

    CX_AUTO(close_search)
    struct search search = {.job = job, .saved = cx_map_open(), .filled = cx_map_open()};

    cx_json_free(&job->added.sizes);
    cx_json_free(&job->added.spared);
    job->added = (restore_added){job->added.is_exact, json_object(), json_array(),
                                 .rules = job->added.rules};
    for (size_t i = 0; i < index->count; i++) {
        CX_AUTO(cx_free) char *parent = restore_parent(index->entries[i].path);

        if (strcmp(index->entries[i].component, cx_manifest_files) != 0)
            continue;
        cx_map_put(search.saved, index->entries[i].path, &index->entries[i]);
        cx_map_put(search.filled, parent, job);
    }
    for (size_t i = 0; is_whole_service && i < job->place_count; i++)
        if (!restore_visit_newer(job, &job->places[i], note_newer, &search, err))
            return false;
    for (size_t i = 0; !is_whole_service && i < index->count; i++) {
        const cx_content_entry *entry = &index->entries[i];
        CX_AUTO(cx_free) char *parent = restore_parent(entry->path);

        if (cx_map_get(search.saved, entry->path) == entry &&
            (entry->kind == CX_ENTRY_FOLDER || job->added.is_exact) &&
            (cx_map_get(search.saved, parent) == NULL || !restore_wants(job, parent)) &&
            !search_top(&search, entry, err))
            return false;
    }
    return true;
}

restore_amount restore_count_added(const restore_job *job, cx_list *first, size_t max)
{
    restore_amount amount = {0};
    const json_t *size;
    const char *path;

    json_object_foreach (job->added.sizes, path, size) {
        if (json_integer_value(size) < 0 || restore_is_spared(job, path))
            continue;
        if (amount.count++ < max)
            cx_list_take(first, cx_format("/%s", path));
        if (__builtin_add_overflow(amount.bytes, json_integer_value(size), &amount.bytes))
            amount.bytes = INT64_MAX;
    }
    return amount;
}
