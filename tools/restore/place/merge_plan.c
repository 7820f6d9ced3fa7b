/* Plans a restore into a directory that exists: where the stages go, and what stands in the way. Changes nothing.
 *
 * Entries reach their place by rename, which can't cross a mount. So each mount that gets entries has a stage of its own. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "config/settings.h"
#include "place.h"

struct way { /* how far a path was followed on disk */
    size_t size, mount_size, anchor_size;
    uint64_t mount;
    bool is_missing;
};

/* All paths in here are below `base`; "" is base itself. */
struct plan {
    restore_job *job;
    const char *base;
    bool is_in_place; /* base is the root directory */
    uint64_t base_mount;
    const char *last;     /* the entry before, */
    struct way to_parent; /* and the way to its directory: most entries share it */
    cx_list mounts;       /* the top of each mount that gets entries, */
    cx_list anchors;      /* and the deepest directory in it that is above all of them */
};

static void free_plan(struct plan *plan)
{
    cx_list_free(&plan->mounts);
    cx_list_free(&plan->anchors);
}

static bool stat_path(const char *path, int flags, struct statx *info)
{
    return statx(AT_FDCWD, path, flags, STATX_TYPE | STATX_MNT_ID, info) == 0;
}

static bool refuse(const char *path, const char *reason, cx_err *err)
{
    cx_fail(err, CX_EXISTS, "%s %s; nothing was restored", path, reason);
    return cx_hint(err, "--path with --exact moves it into the kept copy; or restore into a new "
                        "directory with --target");
}

/* Cuts `anchor` down to the directory that it has in common with `other`. */
static void keep_common(char *anchor, const char *other)
{
    size_t common = 0;

    for (size_t i = 0;; i++) {
        if ((anchor[i] == '/' || anchor[i] == '\0') && (other[i] == '/' || other[i] == '\0'))
            common = i;
        if (anchor[i] != other[i] || anchor[i] == '\0')
            break;
    }
    anchor[common] = '\0';
}

static void add_anchor(struct plan *plan, const char *path, size_t mount_size, size_t anchor_size)
{
    CX_AUTO(cx_free) char *mount = cx_strndup(path, mount_size);
    CX_AUTO(cx_free)
    char *anchor = cx_strndup(path, mount_size == 0 && !plan->is_in_place ? 0 : anchor_size);

    for (size_t i = 0; i < plan->mounts.count; i++)
        if (strcmp(plan->mounts.items[i], mount) == 0) {
            keep_common(plan->anchors.items[i], anchor);
            return;
        }
    cx_list_add(&plan->mounts, mount);
    cx_list_add(&plan->anchors, anchor);
}

/* Follows the entry's path on disk as far as it exists. Links to directories are followed only in place: elsewhere an
 * earlier restore may have made them, and they could lead out of the target. */
static bool plan_entry(struct plan *plan, const cx_content_entry *entry, const char *path,
                       cx_err *err)
{
    const bool is_folder = entry->kind == CX_ENTRY_FOLDER;
    const size_t known = plan->to_parent.size;
    CX_AUTO(cx_free)
    char *goal = path[0] != '\0' ? cx_path_join(plan->base, path) : cx_strdup(plan->base);
    struct way way = {.mount = plan->base_mount};

    if (restore_spare_read_only(plan->job, entry, goal, is_folder))
        return true;
    if (known > 0 && strncmp(path, plan->last, known) == 0 && path[known] == '/')
        way = plan->to_parent;
    plan->last = path;
    plan->to_parent = way;
    while (path[way.size] != '\0' && !way.is_missing) {
        const size_t size = way.size + 1 + strcspn(path + way.size + 1, "/");
        CX_AUTO(cx_free) char *part = cx_strndup(path, size);
        CX_AUTO(cx_free) char *live = cx_path_join(plan->base, part);
        CX_AUTO(cx_free) char *parent = restore_parent(live);
        bool is_last = path[size] == '\0', is_link;
        struct statx info;

        plan->to_parent = way;
        way.size = size;
        if (!stat_path(live, AT_SYMLINK_NOFOLLOW, &info)) {
            if (errno != ENOENT)
                return cx_fail_errno(err, "%s", live);
            way.is_missing = true;
            plan->to_parent = way;
            break;
        }
        if ((is_last && !is_folder) == S_ISDIR(info.stx_mode) &&
            restore_may_displace(plan->job, live + 1, S_ISLNK(info.stx_mode))) {
            way.is_missing = true;
            plan->to_parent = way;
            break;
        }
        if (is_last && !is_folder) {
            if (S_ISDIR(info.stx_mode))
                return refuse(live, "is a directory, and in the backup it is not", err);
            if (info.stx_mnt_id != way.mount)
                return restore_spare_read_only(plan->job, entry, live, true) ||
                       refuse(live, "is a mounted file, which can't be replaced", err);
            plan->job->replaced++;
            break;
        }
        is_link = S_ISLNK(info.stx_mode);
        if ((is_link && !(plan->is_in_place && stat_path(live, 0, &info))) ||
            !S_ISDIR(info.stx_mode))
            return refuse(live, "is not a directory, and in the backup it is one", err);
        if (is_link || info.stx_mnt_id != way.mount)
            way.mount_size = size;
        way.mount = info.stx_mnt_id;
        /* A directory gets its own mode and times back only if the stage is above it. */
        if (!is_last || way.mount_size == size || eaccess(parent, W_OK) < 0)
            way.anchor_size = size;
    }
    add_anchor(plan, path, way.mount_size, way.anchor_size);
    return true;
}

/* Whether the path's last part is the directory's own name, and not a link, "." or "/". */
static bool is_real_name(const char *folder)
{
    const char *name = restore_name(folder);
    struct stat info;

    return name[strspn(name, ".")] != '\0' && lstat(folder, &info) == 0 && S_ISDIR(info.st_mode);
}

static bool add_places(const struct plan *plan, const char *prefix, cx_err *err)
{
    restore_job *job = plan->job;

    for (size_t i = 0; i < plan->anchors.count; i++) {
        const char *anchor = plan->anchors.items[i];
        char *folder = anchor[0] != '\0' ? cx_path_join(plan->base, anchor) : cx_strdup(plan->base);
        CX_AUTO(cx_free) char *path = cx_path_join(folder, restore_merge_name);
        restore_place *place;

        cx_list_take(&job->texts, folder);
        if (job->place_count >= RESTORE_PLACES_MAX - 2 /* room for the node's other places */)
            return cx_fail(err, CX_TOO_LARGE, "more than %d directories", RESTORE_PLACES_MAX);
        if (eaccess(folder, W_OK) < 0)
            return cx_fail_errno(err, "restore into %s", folder);
        place = restore_add_place(job, path);
        place->merged_into = folder;
        place->has_old_beside = anchor[0] == '\0' && is_real_name(folder);
        cx_list_take(
            &job->texts,
            cx_format("%s%s%s", prefix, prefix[0] != '\0' && anchor[0] != '\0' ? "/" : "", anchor));
        place->prefix = job->texts.items[job->texts.count - 1];
    }
    return true;
}

bool restore_plan_merge(restore_job *job, const char *folder, const char *prefix, cx_err *err)
{
    const cx_content_index *index = &job->backup->index;
    CX_AUTO(free_plan) struct plan plan = {.job = job, .base = folder};
    struct statx info;

    if (!stat_path(folder, 0, &info))
        return cx_fail_errno(err, "%s", folder);
    if (!S_ISDIR(info.stx_mode))
        return refuse(folder, "is not a directory", err);
    plan.base_mount = info.stx_mnt_id;
    plan.is_in_place = strcmp(folder, "/") == 0;
    if (!plan.is_in_place && (job->service == NULL || !restore_is_read_only(folder)))
        add_anchor(&plan, "", 0, 0);
    for (size_t i = 0; i < index->count; i++) {
        const cx_content_entry *entry = &index->entries[i];
        const char *below = cx_source_path_below(entry->path, prefix);

        if (below != NULL && cx_list_has(&job->components, entry->component) &&
            restore_wants(job, entry->path) && !restore_is_settings(job, folder, below) &&
            !plan_entry(&plan, entry, below, err))
            return false;
    }
    return add_places(&plan, prefix, err);
}
