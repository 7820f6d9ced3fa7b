/* Moves a finished stage into a directory that is in use, entry by entry. What an entry replaces goes into the directory of
 * old files. Others may change the directory meanwhile, so every step begins at a descriptor and follows no link. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "old.h"
#include "repo/files/snapshot.h"

enum { FOLDER_FLAGS = O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC };

#define ANYBODY ((uid_t)-1)

/* One directory: in the stage, in use, and among the old files. */
struct level {
    restore_job *job;
    restore_place *place;
    struct level *above; /* NULL: the top */
    char *path;          /* in the backup */
    int stage;           /* -1: the backup does not have it */
    int live;
    int old; /* -1 until something is put there */
    uid_t
        changer; /* who can have put another directory in its place: 0 for root alone, or ANYBODY */
};

static void close_level(struct level *level)
{
    cx_free(&level->path);
    cx_fd_close(&level->stage);
    cx_fd_close(&level->live);
    cx_fd_close(&level->old);
}

static char *path_of(const struct level *level, const char *name)
{
    return level->path[0] == '\0' ? cx_strdup(name) : cx_path_join(level->path, name);
}

static bool fail_entry(const struct level *level, const char *name, cx_err *err)
{
    return cx_fail_errno(err, "restore %s/%s", level->path, name);
}

static bool has_entry(int folder, const char *name, struct stat *info)
{
    return fstatat(folder, name, info, AT_SYMLINK_NOFOLLOW) == 0;
}

static bool list_names(const struct level *level, int folder, cx_list *names, cx_err *err)
{
    return restore_list_names(folder, names) || fail_entry(level, "", err);
}

/* Gives `to` the owner, ACL and times of `from`, and the mode in `info`, which is that of `from`. */
static bool copy_access(restore_job *job, int from, const struct stat *info, int to)
{
    CX_AUTO(cx_attributes_free) cx_attributes attributes = {0};
    const struct timespec times[2] = {{.tv_nsec = UTIME_OMIT}, info->st_mtim};

    if ((geteuid() == 0 && fchown(to, info->st_uid, info->st_gid) < 0) ||
        fchmod(to, info->st_mode & 07777) < 0)
        return false;
    cx_attributes_read(from, &attributes);
    job->attributes_lost += cx_attributes_apply(&attributes, to);
    return fchmod(to, info->st_mode & 07777) == 0 && futimens(to, times) == 0;
}

/* ---- the old files */

/* Made in the stage, where nobody else can put another directory in its place, and then moved out: out of other users'
 * directories or beside the place, if that is wanted and possible, else into it. A recovery of files gathers them itself. */
static bool make_old_top(struct level *top)
{
    restore_place *place = top->place;
    const char *suffix = restore_suffix_of(place);
    CX_AUTO(cx_fd_close) int stage = open(place->inside, FOLDER_FLAGS);
    CX_AUTO(cx_free) char *inside = cx_format("%s.old-%s", restore_merge_name, suffix);
    CX_AUTO(cx_free)
    char *beside = cx_format("../%s.old-%s", restore_name(place->merged_into), suffix);
    CX_AUTO(cx_free)
    char *home = top->job->recovery.is_active && top->job->target != NULL
                     ? NULL
                     : restore_find_old_home(place->merged_into, place->has_old_beside);
    CX_AUTO(cx_free) char *above = home != NULL ? cx_format("%s.old-%s", home, suffix) : NULL;

    if (mkdirat(stage, inside, 0700) < 0 || (top->old = openat(stage, inside, FOLDER_FLAGS)) < 0)
        return false;
    if (above != NULL && renameat(stage, inside, AT_FDCWD, above) == 0) {
        place->old = CX_TAKE(above);
        return true;
    }
    if (place->has_old_beside && renameat(stage, inside, top->live, beside) == 0) {
        place->old = cx_format("%s.old-%s", place->merged_into, suffix);
        return true;
    }
    place->old = cx_path_join(place->merged_into, inside);
    return renameat(stage, inside, top->live, inside) == 0;
}

/* False with errno. */
static bool open_old(struct level *level)
{
    const char *name = restore_name(level->path);

    if (level->old >= 0)
        return true;
    if (level->above == NULL) {
        if (!make_old_top(level))
            return false;
        restore_note_old(level->job, level->place); /* a kill must not hide what is moved there */
        return true;
    }
    return open_old(level->above) &&
           (mkdirat(level->above->old, name, 0700) == 0 || errno == EEXIST) &&
           (level->old = openat(level->above->old, name, FOLDER_FLAGS)) >= 0;
}

/* ENOENT can also mean that somebody has removed the old copy. */
static bool move_to_old(struct level *level, const char *name, cx_err *err)
{
    return (open_old(level) && renameat(level->live, name, level->old, name) == 0) ||
           (errno == ENOENT && !has_entry(level->live, name, &(struct stat){0})) ||
           fail_entry(level, name, err);
}

/* SQLite would apply the journal of the old database to the restored one. */
static bool move_journals(struct level *level, const char *name, cx_err *err)
{
    for (size_t i = 0; cx_snapshot_companions[i] != NULL; i++) {
        CX_AUTO(cx_free) char *journal = cx_format("%s%s", name, cx_snapshot_companions[i]);
        struct stat info;

        if (has_entry(level->live, journal, &info) && S_ISREG(info.st_mode) &&
            (cx_snapshot_is_database(level->stage, name) ||
             (level->job->takes_back && cx_snapshot_is_database(level->live, name))) &&
            !move_to_old(level, journal, err))
            return false;
    }
    return true;
}

/* ---- merging */

static bool merge_level(struct level *level, cx_err *err);
static bool may_give(struct level *level, const struct stat *wanted, bool *may, cx_err *err);

/* The old file gets a second name first, so that the path never lacks a file. */
static bool merge_file(struct level *level, const char *name, cx_err *err)
{
    CX_AUTO(cx_free) char *path = path_of(level, name);
    CX_AUTO(cx_fd_close) int replaced = -1; /* if an earlier run of a move has placed it */
    restore_placed *placed = &level->job->recovery.placed;
    struct stat info;
    bool exists = has_entry(level->live, name, &info);

    if (exists && level->job->keeps_existing)
        return true;
    if (!move_journals(level, name, err))
        return false;
    if (exists && restore_placed_may_replace(placed, path, &info)) {
        replaced = openat(level->live, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    } else if (exists) {
        if (S_ISDIR(info.st_mode))
            return errno = EISDIR, fail_entry(level, name, err);
        if (!open_old(level))
            return fail_entry(level, name, err);
        if (linkat(level->live, name, level->old, name, 0) < 0 && !move_to_old(level, name, err))
            return false;
    }
    if (renameat(level->stage, name, level->live, name) < 0)
        return fail_entry(level, name, err);
    if (replaced >= 0)
        restore_placed_note_unlinked(placed, replaced);
    return true;
}

/* A user who is not root needs the right to write to his own directory, also to move it. */
static void allow_changes(int folder, const struct stat *info)
{
    if (geteuid() != 0 && (info->st_mode & S_IRWXU) != S_IRWXU)
        (void)fchmod(folder, (info->st_mode & 07777) | S_IRWXU);
}

static uid_t find_changer(const struct level *level)
{
    struct stat info;

    if (fstat(level->live, &info) < 0 ||
        ((info.st_mode & 022) != 0 && (info.st_mode & S_ISVTX) == 0))
        return ANYBODY;
    return info.st_uid == 0 || info.st_uid == level->changer ? level->changer
           : level->changer == 0                             ? info.st_uid
                                                             : ANYBODY;
}

static struct level level_below(struct level *level, const char *name)
{
    return (struct level){.job = level->job,
                          .changer = find_changer(level),
                          .place = level->place,
                          .above = level,
                          .path = path_of(level, name),
                          .stage = level->stage < 0 ? -1 : openat(level->stage, name, FOLDER_FLAGS),
                          .live = openat(level->live, name, FOLDER_FLAGS),
                          .old = -1};
}

/* A directory that is only on the way to a restored entry keeps its owner and mode. */
static bool merge_folder(struct level *level, const char *name, const struct stat *staged,
                         cx_err *err)
{
    CX_AUTO(close_level) struct level below = level_below(level, name);
    bool is_given = cx_map_get(level->job->folders, below.path) != NULL;
    struct stat live;

    if (below.stage < 0)
        return fail_entry(level, name, err);
    allow_changes(below.stage, staged);
    if (below.live < 0)
        return (renameat(level->stage, name, level->live, name) == 0 &&
                fchmod(below.stage, staged->st_mode & 07777) == 0) ||
               fail_entry(level, name, err);
    if (fstat(below.live, &live) < 0)
        return fail_entry(level, name, err);
    allow_changes(below.live, &live);
    if (is_given && !may_give(&below, staged, &is_given, err))
        return false;
    /* Its present owner must not read what comes into it. */
    if (is_given && geteuid() == 0 && live.st_uid != staged->st_uid)
        (void)copy_access(level->job, below.stage, staged, below.live);
    if (!merge_level(&below, err))
        return false;
    if (below.old >= 0 && geteuid() == 0)
        (void)copy_access(level->job, below.live, &live, below.old);
    if (!is_given) {
        if (geteuid() != 0)
            (void)fchmod(below.live, live.st_mode & 07777);
    } else if (!copy_access(level->job, below.stage, staged, below.live)) {
        level->job->attributes_lost++; /* it belongs to another user */
    }
    (void)fchmod(below.stage, S_IRWXU); /* to be removed */
    return true;
}

/* With one_file_system, a backup has such a directory, but nothing of what is in it. The innermost path of the service decides. */
static bool is_other_file_system(const struct level *level)
{
    const cx_list *paths = &level->job->paths;
    struct stat top, here;

    for (size_t i = paths->count; level->job->exclude.mounts && i-- > 0;)
        if (cx_source_is_below(level->path, paths->items[i] + 1))
            return stat(paths->items[i], &top) < 0 || fstat(level->live, &here) < 0 ||
                   here.st_dev != top.st_dev;
    return false;
}

/* Tells whether the entry belongs to a restore or to the file system. Anybody can use their names, and can rename a directory
 * that others may enter. So the entry must be as closed as the stage, which on FAT is neither root's nor 0700. */
static bool is_reserved(const struct level *level, const char *name)
{
    struct stat entry, ours;

    if ((strcmp(name, "lost+found") != 0 && strstr(name, restore_merge_name) == NULL) ||
        !has_entry(level->live, name, &entry))
        return false;
    /* The lock gets the owner of its directory. */
    if (fstat(level->job->lock_fd, &ours) == 0 && entry.st_dev == ours.st_dev &&
        entry.st_ino == ours.st_ino)
        return true;
    return level->place->inside == NULL /* a dry run */ || stat(level->place->inside, &ours) < 0 ||
           ((entry.st_uid == 0 || entry.st_uid == ours.st_uid) &&
            (entry.st_mode & ~ours.st_mode & 077) == 0);
}

static bool is_unchanged(const struct level *level, const char *name)
{
    CX_AUTO(cx_free) char *path = path_of(level, name);

    return restore_is_unchanged(&level->job->present, path);
}

/* Anybody can tag a directory as a cache, so only a tag that the backup has counts. */
static bool is_cache(const struct level *level)
{
    struct stat info;

    return cx_exclude_is_cache(&level->job->exclude, level->live) &&
           (has_entry(level->stage, cx_exclude_cache_tag, &info) ||
            is_unchanged(level, cx_exclude_cache_tag));
}

/* Whether a recovery lets a file of the new host stay, although the service's backup does not have it or bring it. */
static bool is_spared(const restore_job *job, const char *path)
{
    return job->recovery.is_active &&
           (cx_source_find_above(&job->recovery.spared, path) != NULL || !restore_wants(job, path));
}

/* What is right already, what no backup has on purpose, what this one has lost, and what belongs to a restore or to the file system. */
static bool is_left_alone(const struct level *level, const char *name, const struct statx *info)
{
    CX_AUTO(cx_free) char *path = path_of(level, name);

    if (cx_exclude_has(&level->job->exclude, path, S_ISDIR(info->stx_mode)) || is_cache(level) ||
        is_spared(level->job, path) || restore_is_spared(level->job, path))
        return true;
    return (level->place->is_data && !restore_covers_data(level->job, path)) ||
           (info->stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0 || is_reserved(level, name) ||
           restore_is_lost(level->job, path) || is_unchanged(level, name);
}

/* What --exact moves was judged before. It may have the name of a staged entry of another kind. */
static bool is_newer(const struct level *level, const char *name, struct statx *info)
{
    const restore_job *job = level->job;
    CX_AUTO(cx_free) char *path = path_of(level, name);
    const bool is_chosen = job->glob != NULL ? json_object_get(job->added.sizes, path) != NULL &&
                                                   !restore_is_spared(job, path)
                                             : !has_entry(level->stage, name, &(struct stat){0});

    return is_chosen && statx(level->live, name, AT_SYMLINK_NOFOLLOW, STATX_TYPE, info) == 0 &&
           (job->glob != NULL || !is_left_alone(level, name, info));
}

/* A service must find its files as they were: a newer log of a database, or a broken configuration file, would undo the
 * restore. */
static bool move_newer_files(struct level *level, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list names = {0};

    /* A read-only mount is entered only on the way to another mount. */
    if (is_other_file_system(level) || restore_is_spared(level->job, level->path))
        return true;
    if (!list_names(level, level->live, &names, err))
        return false;
    for (size_t i = 0; i < names.count; i++) {
        const char *name = names.items[i];
        struct statx info;
        struct stat folder;

        if (!is_newer(level, name, &info))
            continue;
        if (!S_ISDIR(info.stx_mode)) {
            if (!move_to_old(level, name, err))
                return false;
            continue;
        }

        CX_AUTO(close_level) struct level below = level_below(level, name);

        if (below.live < 0 || fstat(below.live, &folder) < 0 || !open_old(&below))
            return fail_entry(level, name, err);
        if (!move_newer_files(&below, err))
            return false;
        (void)copy_access(level->job, below.live, &folder, below.old);
        (void)unlinkat(level->live, name, AT_REMOVEDIR); /* unless something has stayed in it */
    }
    return true;
}

/* Moves what the backup lacks out of a directory, and out of those in it. *is_clear ends false if something is spared. */
static bool clear_level(struct level *level, bool *is_clear, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list names = {0};

    if (!move_newer_files(level, err) || !list_names(level, level->live, &names, err))
        return false;
    for (size_t i = 0; i < names.count; i++) {
        CX_AUTO(close_level) struct level below = level_below(level, names.items[i]);

        if (below.stage < 0 || below.live < 0)
            *is_clear &= has_entry(level->stage, names.items[i], &(struct stat){0}) ||
                         is_unchanged(level, names.items[i]) ||
                         (level->above == NULL && is_reserved(level, names.items[i]));
        else if (!clear_level(&below, is_clear, err))
            return false;
    }
    return true;
}

bool restore_would_open(const struct stat *live, const struct stat *wanted)
{
    const mode_t open = S_ISDIR(live->st_mode) ? 005 : 004;

    return geteuid() == 0 && (live->st_mode & open) != open &&
           ((wanted->st_uid != live->st_uid && wanted->st_uid != 0) ||
            (wanted->st_gid != live->st_gid && (wanted->st_mode & 070) != 0) ||
            (wanted->st_mode & ~live->st_mode & 055) != 0);
}

/* A user can give another's closed directory the name of one that the restore opens to that user. So such a directory gets its
 * rights only when it has nothing but what the backup has. */
static bool may_give(struct level *level, const struct stat *wanted, bool *may, cx_err *err)
{
    restore_job *job = level->job;
    struct stat live;
    cx_err why;

    if (level->changer == 0 || job->recovery.is_active || fstat(level->live, &live) < 0 ||
        live.st_uid == level->changer || !restore_would_open(&live, wanted))
        return true;
    if (!clear_level(level, may, err))
        return false;
    if (level->old >= 0)
        cx_list_add(&job->cleared, level->path);
    cx_fail(&why, CX_PERMISSION, "it is closed, and has files that the backup lacks");
    if (!*may)
        cx_faults_add(&job->withheld, NULL, level->path, &why);
    return true;
}

static bool visit_level(struct level *level, restore_visit *visit, void *arg, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list names = {0};

    if (level->live < 0 || is_other_file_system(level))
        return true;
    if (!list_names(level, level->live, &names, err))
        return false;
    for (size_t i = 0; i < names.count; i++) {
        const char *name = names.items[i];
        struct statx info;

        if (statx(level->live, name, AT_SYMLINK_NOFOLLOW, STATX_TYPE, &info) < 0 ||
            is_left_alone(level, name, &info))
            continue;
        if (S_ISDIR(info.stx_mode)) {
            CX_AUTO(close_level) struct level below = level_below(level, name);

            if (!visit_level(&below, visit, arg, err))
                return false;
        } else {
            CX_AUTO(cx_free) char *path = path_of(level, name);

            if (!visit(arg, level->place, path, err))
                return false;
        }
    }
    return true;
}

static bool visit_added(restore_job *job, restore_place *place, restore_visit *visit, void *arg,
                        cx_err *err)
{
    const json_t *size;
    const char *path, *below;
    size_t at;

    json_object_foreach (job->added.sizes, path, size)
        if (restore_find_place(job, cx_manifest_files, path, &below, &at) == place &&
            !visit(arg, place, path, err))
            return false;
    return true;
}

static bool merge_level(struct level *level, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list names = {0};

    if (!list_names(level, level->stage, &names, err) ||
        ((restore_moves_newer_files(level->job) || level->job->added.is_exact) &&
         !move_newer_files(level, err)))
        return false;
    for (size_t i = 0; i < names.count; i++) {
        const char *name = names.items[i];
        struct stat info, live;

        /* A node's data remembers where it came from. */
        if (level->above == NULL && strcmp(name, restore_mark_name) == 0 &&
            !(level->place->is_data && level->path[0] == '\0'))
            continue;
        if (!has_entry(level->stage, name, &info))
            return fail_entry(level, name, err);
        if (level->job->takes_back && has_entry(level->live, name, &live) &&
            S_ISDIR(live.st_mode) != S_ISDIR(info.st_mode) &&
            !(move_journals(level, name, err) && move_to_old(level, name, err)))
            return false;
        if (!(S_ISDIR(info.st_mode) ? merge_folder(level, name, &info, err)
                                    : merge_file(level, name, err)))
            return false;
    }
    return true;
}

/* No stage stands above the top of a mount or of a service's path, so that directory gets its owner and mode by this entry. A target and
 * the node's directories keep their own. */
static const cx_content_entry *find_top(const struct level *top)
{
    const cx_content_entry *entry = restore_find_entry(top->job, cx_manifest_files, top->path);

    return top->path[0] != '\0' && entry != NULL && entry->listed != NULL &&
                   entry->kind == CX_ENTRY_FOLDER && restore_wants(top->job, entry->path)
               ? entry
               : NULL;
}

static bool adjust_top(const struct level *top, const cx_content_entry *entry, cx_err *err)
{
    restore_job *job = top->job;
    CX_AUTO(cx_extract_close) cx_extract *extract = NULL;
    cx_file_entry wanted = *entry->listed;

    if (!restore_open_extract(job, top->place, top->place->inside, &extract, err))
        return false;
    restore_choose_owner(job, &wanted);
    if ((wanted.attributes != NULL && wanted.attributes->left_out > 0) ||
        !cx_extract_adjust(extract, &wanted, top->live, err))
        job->attributes_lost++; /* its backup is damaged, or it belongs to another user */
    restore_note_faults(job, extract);
    return true;
}

static struct level open_top(restore_job *job, restore_place *place, int source)
{
    CX_AUTO(cx_free)
    char *folder = restore_parent(place->path), *above = cx_path_join(folder, "..");
    CX_AUTO(cx_fd_close) int parent = open(above, O_PATH | O_CLOEXEC);

    return (struct level){.job = job,
                          .place = place,
                          .path = cx_strdup(place->prefix),
                          .stage = source,
                          .live = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC),
                          .old = -1,
                          .changer = find_changer(&(struct level){.live = parent})};
}

bool restore_visit_newer(restore_job *job, restore_place *place, restore_visit *visit, void *arg,
                         cx_err *err)
{
    if (place->merged_into == NULL || (!restore_moves_newer_files(job) && !job->added.is_exact))
        return true;
    if (job->glob != NULL)
        return visit_added(job, place, visit, arg, err);

    CX_AUTO(close_level) struct level top = open_top(job, place, -1);

    return visit_level(&top, visit, arg, err);
}

/* A path that is gone, or lies behind a link now, is no longer what the restore has made. */
static bool move_path(struct level *level, const char *path, cx_err *err)
{
    CX_AUTO(cx_free) char *name = cx_strndup(path, strcspn(path, "/"));

    if (path[strlen(name)] == '\0')
        return !has_entry(level->live, name, &(struct stat){0}) ||
               (move_journals(level, name, err) && move_to_old(level, name, err));

    CX_AUTO(close_level) struct level below = level_below(level, name);

    return below.live < 0 || move_path(&below, path + strlen(name) + 1, err);
}

bool restore_merge(restore_job *job, restore_place *place, int source, const cx_list *removed,
                   cx_err *err)
{
    CX_AUTO(close_level)
    struct level top = open_top(job, place,
                                source >= 0 ? openat(source, ".", FOLDER_FLAGS)
                                            : open(place->inside, FOLDER_FLAGS));
    const cx_content_entry *entry = find_top(&top);
    bool is_given = entry != NULL;

    if (top.stage < 0 || top.live < 0)
        return cx_fail_errno(err, "open %s", place->merged_into);
    for (size_t i = 0; removed != NULL && i < removed->count; i++)
        if (!move_path(&top, removed->items[i], err))
            return false;
    if (is_given && !may_give(&top,
                              &(struct stat){.st_uid = (uid_t)entry->listed->uid,
                                             .st_gid = (gid_t)entry->listed->gid,
                                             .st_mode = entry->listed->mode},
                              &is_given, err))
        return false;
    if (!merge_level(&top, err))
        return cx_hint(err, "%s is restored in part%s%s; run the restore again", place->merged_into,
                       place->old != NULL ? ", and the replaced files are in " : "",
                       place->old != NULL ? place->old : "");
    if (is_given && !adjust_top(&top, entry, err))
        return false;
    if (place->old != NULL && !cx_exists(place->old))
        return cx_fail(err, CX_IO, "somebody has removed %s during the restore", place->old);
    if (syncfs(top.live) < 0)
        return cx_fail_errno(err, "flush the file system of %s", place->merged_into);
    return cx_remove_tree(place->stage, err);
}
