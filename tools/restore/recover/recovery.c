#include "recovery.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "fate.h"
#include "repairs.h"
#include "repo/files/beneath.h"
#include "repo/files/snapshot.h"
#include "repo/files/walk.h"
#include "restore/host/holders.h"
#include "restore/host/host.h"
#include "service/packaged.h"

enum { PLAN_MAX = 32 * 1024 * 1024, LISTED_MAX = 1000 };

/* What the paths are judged by, and what has been found. */
struct judge {
    const restore_recovery_spec *spec;
    json_t *plan, *host;
    restore_placed *placed;
    restore_repairs repairs;
    cx_packaged old_packages, new_packages;
    cx_map *only, *changed;
    cx_exclude exclude;
    cx_list shared;         /* of the plan's paths, without their first slash */
    cx_map *folders;        /* of the backup, that are here too */
    cx_map *known;          /* the backup's entries in those */
    cx_list locked_folders; /* here, not even root can change them */
    int64_t files, bytes, aside_files, aside_bytes;
    restore_holders *holders; /* NULL until a database is to be removed */
    json_t *unfit, *tried, *removed, *locked, *renamed;
};

static void free_judge(struct judge *judge)
{
    cx_json_free(&judge->plan);
    cx_json_free(&judge->host);
    restore_repairs_free(&judge->repairs);
    cx_packaged_free(&judge->old_packages);
    cx_packaged_free(&judge->new_packages);
    cx_map_close(&judge->only);
    cx_map_close(&judge->changed);
    cx_exclude_free(&judge->exclude);
    cx_list_free(&judge->shared);
    cx_map_close(&judge->folders);
    cx_map_close(&judge->known);
    cx_json_free(&judge->unfit);
    cx_json_free(&judge->tried);
    cx_json_free(&judge->removed);
    restore_holders_close(&judge->holders);
    cx_list_free(&judge->locked_folders);
    cx_json_free(&judge->locked);
    cx_json_free(&judge->renamed);
}

/* ---- the plan */

static const char *path_at(const json_t *paths, size_t at)
{
    const char *path = json_string_value(json_array_get(paths, at)) ?: "";

    return path + (path[0] == '/');
}

static cx_map *map_paths(const json_t *paths)
{
    cx_map *map = cx_map_open();

    for (size_t i = 0; i < json_array_size(paths); i++) {
        CX_AUTO(cx_free) char *path = cx_packaged_path(path_at(paths, i));

        cx_map_put(map, path, map);
    }
    return map;
}

static bool is_below_any(const json_t *folders, const char *path)
{
    for (size_t i = 0; i < json_array_size(folders); i++)
        if (cx_source_is_below(path, path_at(folders, i)))
            return true;
    return false;
}

/* The directory itself is restored, so that it has its parents, and a place for the loan. */
static bool is_in_loan(const json_t *loans, const char *path)
{
    for (size_t i = 0; i < json_array_size(loans); i++)
        if ((cx_source_path_below(path, path_at(loans, i)) ?: "")[0] != '\0')
            return true;
    return false;
}

/* A directory that has the storage or the keys in it is in use here, too. */
static bool is_shared(const restore_backup *backup, const char *name)
{
    CX_AUTO(cx_free) char *path = cx_format("/%s", name);

    for (size_t i = 0; i < backup->needed.count; i++)
        if (cx_exists(path) && cx_path_is_within(backup->needed.items[i], path))
            return true;
    return restore_is_shared(name);
}

static bool read_plan(struct judge *judge, cx_list *spared, cx_err *err)
{
    const json_t *paths, *pattern;
    const char *host, *dpkg, *placed;
    size_t at;

    if (!cx_json_read_file(judge->spec->plan, PLAN_MAX, &judge->plan, err))
        return false;
    host = json_string_value(json_object_get(judge->plan, "host"));
    dpkg = json_string_value(json_object_get(judge->plan, "old_dpkg"));
    placed = json_string_value(json_object_get(judge->plan, "placed"));
    if ((host != NULL && !cx_json_read_file(host, PLAN_MAX, &judge->host, err)) ||
        (placed != NULL && !restore_placed_read(placed, judge->placed, err)))
        return false;
    judge->old_packages =
        dpkg != NULL ? cx_packaged_read(dpkg) : (cx_packaged){.files = cx_map_open()};
    judge->new_packages =
        dpkg != NULL ? cx_packaged_read("/var/lib/dpkg") : (cx_packaged){.files = cx_map_open()};
    judge->changed = map_paths(json_object_get(judge->host, "changed"));
    if (json_object_get(judge->plan, "only") != NULL)
        judge->only = map_paths(json_object_get(judge->plan, "only"));
    json_array_foreach (json_object_get(judge->host, "exclude"), at, pattern)
        cx_list_add(&judge->exclude.patterns, json_string_value(pattern) ?: "");
    paths = json_object_get(judge->plan, "paths");
    for (size_t i = 0; i < json_array_size(paths); i++)
        if (is_shared(judge->spec->backup, path_at(paths, i))) {
            cx_list_add(&judge->shared, path_at(paths, i));
            cx_list_add(spared, path_at(paths, i));
        }
    paths = json_object_get(judge->plan, "untouched");
    for (size_t i = 0; i < json_array_size(paths); i++)
        cx_list_add(spared, path_at(paths, i));
    if (judge->placed->has_finished) /* the list then says what must go */
        cx_list_add(spared, "");
    restore_repairs_open(&(restore_repairs_spec){.plan = json_object_get(judge->plan, "repairs"),
                                                 .index = &judge->spec->backup->index,
                                                 .placed = judge->placed,
                                                 .packages = &judge->new_packages,
                                                 .is_in_place = judge->spec->is_in_place,
                                                 .is_dry_run = judge->spec->is_dry_run},
                         &judge->repairs);
    return true;
}

/* ---- the facts */

static restore_kind kind_of(mode_t mode)
{
    return S_ISDIR(mode)   ? RESTORE_KIND_FOLDER
           : S_ISLNK(mode) ? RESTORE_KIND_LINK
                           : RESTORE_KIND_FILE;
}

/* Where a link at `path` leads, by its text alone. Caller owns. */
static char *resolve_link(const char *path, const char *target)
{
    CX_AUTO(cx_free)
    char *joined = target[0] == '/' ? cx_strdup(target) : cx_format("%s/../%s", path, target);
    CX_AUTO(cx_buffer_free) cx_buffer plain = {0};

    cx_buffer_add_text(&plain, "");
    for (char *rest = joined, *part; (part = strsep(&rest, "/")) != NULL;)
        if (strcmp(part, "..") == 0)
            while (plain.size > 0 && plain.data[--plain.size] != '/') {
            }
        else if (part[0] != '\0' && strcmp(part, ".") != 0)
            cx_buffer_addf(&plain, "/%s", part);

    CX_AUTO(cx_free)
    char *text = cx_strndup(plain.size > 0 ? (const char *)plain.data : "", plain.size);

    return cx_packaged_path(text);
}

static void list_path(json_t *list, const char *path)
{
    CX_AUTO(cx_free) char *live = cx_format("/%s", path);

    if (json_array_size(list) < LISTED_MAX)
        json_array_append_new(list, cx_json_text(live));
}

/* What does not depend on whether the backup has the path. Sets *info if the path is here. */
static restore_facts gather_facts(const struct judge *judge, const char *path, struct statx *info)
{
    const json_t *plan = judge->plan, *below = json_object_get(plan, "below");
    const cx_packaged_file *old_file = cx_map_get(judge->old_packages.files, path);
    const cx_packaged_file *new_file = cx_map_get(judge->new_packages.files, path);
    CX_AUTO(cx_free) char *live = cx_format("/%s", path);
    restore_facts facts = {
        .path = path,
        .is_untouched = is_below_any(json_object_get(plan, "untouched"), path) ||
                        is_in_loan(json_object_get(plan, "lent"), path) ||
                        (below != NULL && !is_below_any(below, path)) ||
                        (judge->only != NULL && cx_map_get(judge->only, path) == NULL),
        .is_set_aside = json_is_true(json_object_get(plan, "all_aside")) ||
                        is_below_any(json_object_get(plan, "aside"), path),
        .is_other_release = json_is_true(json_object_get(plan, "is_other_release")),
        .was_packaged = old_file != NULL,
        .was_changed = cx_map_get(judge->changed, path) != NULL,
        .is_packaged = new_file != NULL,
        .is_same_in_package = old_file != NULL && new_file != NULL &&
                              memcmp(old_file->md5, new_file->md5, sizeof old_file->md5) == 0,
    };

    for (size_t i = 0; i < judge->shared.count; i++)
        facts.is_in_shared |= cx_source_is_below(path, judge->shared.items[i]);
    if (statx(AT_FDCWD, live, AT_SYMLINK_NOFOLLOW | AT_NO_AUTOMOUNT,
              STATX_BASIC_STATS | STATX_BTIME, info) == 0) {
        const json_t *installed = json_object_get(plan, "installed");
        const double changed = (double)info->stx_ctime.tv_sec + info->stx_ctime.tv_nsec / 1e9;

        facts.here = kind_of(info->stx_mode);
        facts.is_installed = changed >= json_number_value(json_array_get(installed, 0)) &&
                             changed <= json_number_value(json_array_get(installed, 1));
        facts.is_mounted = (info->stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0;
        facts.is_locked = (info->stx_attributes & (STATX_ATTR_IMMUTABLE | STATX_ATTR_APPEND)) != 0;
    }
    facts.is_locked |= cx_source_find_above(&judge->locked_folders, path) != NULL;
    return facts;
}

static bool leads_nowhere(const struct judge *judge, const cx_content_entry *link)
{
    CX_AUTO(cx_free) char *target = resolve_link(link->path, link->listed->target);
    CX_AUTO(cx_free) char *live = cx_format("/%s", target);
    const cx_packaged_file *file = cx_map_get(judge->old_packages.files, target);

    return file != NULL && file->has_md5 && !cx_exists(live);
}

static bool leads_to_known(const struct judge *judge, const char *path)
{
    CX_AUTO(cx_free) char *live = cx_format("/%s", path), *target = NULL;
    char text[PATH_MAX] = "";

    if (readlink(live, text, sizeof text - 1) < 0)
        return false;
    target = resolve_link(path, text);
    return cx_map_get(judge->known, target) != NULL ||
           cx_map_get(judge->old_packages.files, target) != NULL;
}

/* ---- what the merge does not do */

/* Gives a path, which `from` leads to, a free name beside it. One that is locked stays, and is listed. */
static bool rename_in_place(struct judge *judge, const char *path, const char *from, cx_err *err)
{
    for (unsigned number = 1;; number++) {
        CX_AUTO(cx_free)
        char *suffix = number == 1 ? cx_strdup(".new-host") : cx_format(".new-host-%u", number);
        CX_AUTO(cx_free) char *to = cx_format("%s%s", from, suffix);
        CX_AUTO(cx_free) char *named = cx_format("%s%s", path, suffix);
        struct stat taken;

        if (lstat(to, &taken) == 0)
            continue;
        if (rename(from, to) == 0)
            list_path(judge->renamed, named);
        else if (errno == EPERM)
            list_path(judge->locked, path);
        else
            return cx_fail_errno(err, "move /%s out of the way", path);
        return true;
    }
}

/* Tells whether the way to a path's place in the plan's directory has only directories. Users' links are kept there, too. */
static bool has_plain_way(const struct judge *judge, const char *path)
{
    CX_AUTO(cx_free) char *above = restore_parent(path);
    CX_AUTO(cx_fd_close)
    int top = open(cx_json_text_or_empty(judge->plan, "removed_to"), O_PATH | O_CLOEXEC);
    CX_AUTO(cx_fd_close)
    int fd = top < 0 ? -1 : cx_open_beneath(top, above, O_PATH | O_DIRECTORY, 0);

    return fd >= 0 || errno == ENOENT;
}

/* Moves a path, which `from` leads to, into the plan's directory. On another disk it is deleted, or else gets another name. */
static bool move_away(struct judge *judge, const char *path, const char *from, bool may_delete,
                      cx_err *err)
{
    CX_AUTO(cx_free) char *live = cx_format("/%s", path);
    CX_AUTO(cx_free)
    char *kept = cx_format("%s/%s", cx_json_text_or_empty(judge->plan, "removed_to"), path);
    CX_AUTO(cx_free) char *above = restore_parent(kept);

    list_path(judge->removed, path);
    if (judge->spec->is_dry_run)
        return true;
    if (strcmp(kept, live) == 0)
        return cx_fail(err, CX_EXISTS, "%s is in the way", live);
    if (!has_plain_way(judge, path))
        return rename_in_place(judge, path, from, err);
    if (!cx_make_folders(above, 0700, NULL, err))
        return false;
    return rename(from, kept) == 0 || (errno == EXDEV && may_delete && remove(from) == 0) ||
           rename_in_place(judge, path, from, err);
}

/* Tells whether a path can't be removed, or is a part of a SQLite database that a process has open. */
static bool must_stay(struct judge *judge, const char *live)
{
    CX_AUTO(cx_free) char *database = restore_database_of(live);
    CX_AUTO(cx_json_free) json_t *found = json_object();
    struct stat info;

    if (lstat(database, &info) == 0 && S_ISREG(info.st_mode) &&
        cx_snapshot_is_database(AT_FDCWD, database)) {
        judge->holders = judge->holders ?: restore_holders_open();
        restore_holders_find(judge->holders, database, found);
    }
    return json_object_size(found) > 0 || restore_is_read_only(live);
}

/* What is on another disk than the directory for it has come from a package a moment ago. */
static bool remove_path(struct judge *judge, const char *path, cx_err *err)
{
    CX_AUTO(cx_free) char *live = cx_format("/%s", path);

    return must_stay(judge, live) || move_away(judge, path, live, true, err);
}

/* Makes room for an entry of another kind. A user's file or link stays beside it, where that user finds it. */
static bool clear_way(struct judge *judge, const restore_facts *facts, cx_err *err)
{
    CX_AUTO(cx_free) char *live = cx_format("/%s", facts->path);
    CX_AUTO(cx_free) char *above = restore_parent(live), *held = NULL;
    CX_AUTO(cx_fd_close) int folder = -1;
    cx_way way = {.goal = live, .is_for_writing = true};

    if (must_stay(judge, live))
        return true;
    if (judge->spec->is_dry_run)
        return move_away(judge, facts->path, live, false, err);
    if (!cx_open_way(&way, AT_FDCWD, above, &folder, err))
        return false;
    held = cx_beneath_path(folder, restore_name(live));
    if (way.is_shared && facts->here != RESTORE_KIND_FOLDER)
        return rename_in_place(judge, facts->path, held, err);
    return move_away(judge, facts->path, held, facts->is_in_shared && !way.is_shared, err);
}

static bool give_rights(const struct judge *judge, const cx_file_entry *entry,
                        const struct statx *info, cx_err *err)
{
    const struct passwd *user = entry->user != NULL ? getpwnam(entry->user) : NULL;
    const uid_t uid = user != NULL ? user->pw_uid : (uid_t)entry->uid;
    const struct group *group = entry->group != NULL ? getgrnam(entry->group) : NULL;
    const gid_t gid = group != NULL ? group->gr_gid : (gid_t)entry->gid;
    const bool has_owner = info->stx_uid == uid && info->stx_gid == gid;
    const bool has_attributes = entry->attributes != NULL && entry->attributes->count > 0;
    CX_AUTO(cx_free) char *live = cx_format("/%s", entry->path);
    CX_AUTO(cx_fd_close) int fd = -1;

    if (judge->spec->is_dry_run || !judge->spec->gives_rights ||
        (has_owner && (info->stx_mode & 07777) == entry->mode && !has_attributes) ||
        restore_is_read_only(live))
        return true;
    fd = open(live, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0 || (!has_owner && fchown(fd, uid, gid) < 0) || fchmod(fd, entry->mode) < 0)
        return cx_fail_errno(err, "restore the owner and mode of %s", live);
    if (has_attributes)
        *judge->spec->attributes_lost += cx_attributes_apply(entry->attributes, fd);
    return true;
}

/* ---- the backup's entries */

static void count_entry(struct judge *judge, const cx_content_entry *entry, restore_fate fate)
{
    json_t *list = fate == RESTORE_FATE_UNFIT    ? judge->unfit
                   : fate == RESTORE_FATE_TRIED  ? judge->tried
                   : fate == RESTORE_FATE_LOCKED ? judge->locked
                                                 : NULL;
    const int64_t bytes = entry->is_sparse ? 0 : entry->size;

    if (entry->kind == CX_ENTRY_FOLDER || fate == RESTORE_FATE_NONE || fate == RESTORE_FATE_RIGHTS)
        return;
    *(fate == RESTORE_FATE_BACK ? &judge->files : &judge->aside_files) += 1;
    *(fate == RESTORE_FATE_BACK ? &judge->bytes : &judge->aside_bytes) += bytes;
    if (list != NULL)
        list_path(list, entry->path);
}

/* A link to a directory is followed, unless another user than root can change it. */
static bool is_in_the_way(const restore_facts *facts)
{
    CX_AUTO(cx_free) char *live = cx_format("/%s", facts->path);
    CX_AUTO(cx_fd_close) int fd = -1;
    struct stat info;
    cx_err ignored;

    if (facts->saved != RESTORE_KIND_FOLDER)
        return facts->here == RESTORE_KIND_FOLDER;
    if (facts->here != RESTORE_KIND_LINK)
        return facts->here == RESTORE_KIND_FILE;
    return stat(live, &info) < 0 || !S_ISDIR(info.st_mode) ||
           (geteuid() == 0 && !cx_open_way(&(cx_way){.goal = live, .is_for_writing = true},
                                           AT_FDCWD, live, &fd, &ignored));
}

/* Keys that somebody has added on this host must stay, so a changed list of keys counts as the host's own. */
static bool counts_as_placed(const restore_placed *placed, const char *path)
{
    CX_AUTO(cx_free) char *live = cx_format("/%s", path);
    struct stat info;

    if (cx_ends_with(path, "/.ssh/authorized_keys") && lstat(live, &info) == 0)
        return restore_placed_is_intact(placed, path, &info) ||
               (S_ISREG(info.st_mode) && restore_placed_has_digest(placed, path));
    return restore_placed_has(placed, path);
}

/* A directory or a setting that this host had by itself is never removed. It is on the list for its repairs. */
static void add_to_placed(struct judge *judge, const cx_content_entry *entry,
                          const restore_facts *facts, restore_fate fate)
{
    const bool is_tried = fate == RESTORE_FATE_TRIED;
    const bool is_own =
        is_tried ? facts->here != RESTORE_KIND_NONE && !facts->is_placed
                 : fate == RESTORE_FATE_RIGHTS ||
                       (facts->here == RESTORE_KIND_FOLDER && facts->saved == RESTORE_KIND_FOLDER);

    if (is_tried || fate == RESTORE_FATE_BACK ||
        (fate == RESTORE_FATE_RIGHTS && cx_source_is_below(entry->path, "etc")))
        restore_placed_add(judge->placed, entry, restore_repairs_version_of(&judge->repairs, entry),
                           is_tried, is_own);
}

/* Tells whether neither host has touched a placed file. Its record then stays as it is, which saves a second look at most files. */
static bool is_at_rest(const struct judge *judge, const cx_content_entry *entry,
                       const restore_facts *facts, const struct statx *info)
{
    if (!facts->is_placed || facts->here != RESTORE_KIND_FILE || info->stx_nlink != 1 ||
        entry->kind != CX_ENTRY_FILE || entry->listed == NULL)
        return false;

    const restore_record *record = restore_placed_find(judge->placed, entry->path);
    const restore_version version = restore_version_of(entry);

    return record->inode == info->stx_ino &&
           record->changed_ns == restore_time_ns(info->stx_ctime) &&
           record->saved.content == version.content && record->saved.rights == version.rights &&
           info->stx_mtime.tv_sec == entry->listed->mtime_seconds &&
           info->stx_mtime.tv_nsec == entry->listed->mtime_ns;
}

/* Sets *is_taken. */
static bool judge_entry(struct judge *judge, const cx_content_entry *entry, bool *is_taken,
                        cx_err *err)
{
    const char *slash = strrchr(entry->path, '/');
    CX_AUTO(cx_free)
    char *above = cx_strndup(entry->path, slash != NULL ? (size_t)(slash - entry->path) : 0);
    struct statx info;
    restore_facts facts = gather_facts(judge, entry->path, &info);
    restore_fate fate;

    facts.saved = kind_of(cx_walk_type(entry->kind));
    facts.leads_nowhere =
        entry->kind == CX_ENTRY_LINK && entry->listed != NULL && leads_nowhere(judge, entry);
    facts.is_placed =
        facts.saved != RESTORE_KIND_FOLDER && counts_as_placed(judge->placed, entry->path);
    fate = restore_decide_fate(&facts);
    if (is_below_any(json_object_get(judge->plan, "paths"), entry->path) &&
        !restore_repairs_judge_entry(&judge->repairs, entry, &facts, &info, &fate, err))
        return false;
    if (!is_at_rest(judge, entry, &facts, &info))
        add_to_placed(judge, entry, &facts, fate);
    count_entry(judge, entry, fate);
    if (cx_map_get(judge->folders, above) != NULL)
        cx_map_put(judge->known, entry->path, judge);
    if (facts.is_locked && facts.here == RESTORE_KIND_FOLDER &&
        cx_source_find_above(&judge->locked_folders, entry->path) == NULL)
        cx_list_add(&judge->locked_folders, entry->path);
    if (facts.saved == RESTORE_KIND_FOLDER && facts.here == RESTORE_KIND_FOLDER)
        cx_map_put(judge->folders, entry->path, judge);
    *is_taken = judge->spec->is_in_place
                    ? fate == RESTORE_FATE_BACK
                    : fate == RESTORE_FATE_ASIDE || fate == RESTORE_FATE_UNFIT ||
                          fate == RESTORE_FATE_TRIED || fate == RESTORE_FATE_LOCKED;
    if (!judge->spec->is_in_place)
        return true;
    if (fate == RESTORE_FATE_RIGHTS && entry->listed != NULL)
        return give_rights(judge, entry->listed, &info, err);
    return !*is_taken || !is_below_any(json_object_get(judge->plan, "paths"), entry->path) ||
           !is_in_the_way(&facts) || clear_way(judge, &facts, err);
}

/* ---- what only the new host has */

static bool is_left_out(const struct judge *judge, const char *path)
{
    CX_AUTO(cx_free) char *part = cx_format("/%s", path);

    for (bool is_folder = false; part[0] == '/'; *strrchr(part, '/') = '\0', is_folder = true)
        if (cx_exclude_has(&judge->exclude, part + 1, is_folder))
            return true;
    return is_below_any(json_object_get(judge->host, "left_out"), path);
}

/* Only the backup of a whole host says what that host did not have. */
static bool knows_whole_host(const struct judge *judge)
{
    return !judge->spec->is_of_service && judge->host != NULL;
}

/* Moves a mail or a file of a database away, through no link of a user. */
static bool remove_addition(struct judge *judge, const char *path, cx_err *err)
{
    CX_AUTO(cx_free) char *live = cx_format("/%s", path);
    CX_AUTO(cx_free) char *above = restore_parent(live);
    CX_AUTO(cx_free) char *held = NULL;
    CX_AUTO(cx_fd_close) int folder = -1;
    cx_err ignored;

    if (must_stay(judge, live) || !cx_open_way(&(cx_way){.goal = above, .is_for_writing = true},
                                               AT_FDCWD, above, &folder, &ignored))
        return true;
    held = cx_beneath_path(folder, restore_name(live));
    return move_away(judge, path, held, false, err);
}

static bool judge_new_paths(struct judge *judge, const char *folder, cx_err *err);

/* is_beside_saved: the backup has its directory. */
static bool judge_new_path(struct judge *judge, const char *path, bool is_beside_saved, cx_err *err)
{
    struct statx info = {0};
    restore_facts facts = gather_facts(judge, path, &info);

    if (facts.here == RESTORE_KIND_NONE)
        return true;
    /* After the first run of a move, a person may have switched a site or a module on. */
    facts.leads_to_known =
        (facts.is_installed || !judge->repairs.is_active) && leads_to_known(judge, path);
    facts.is_left_out = judge->spec->is_of_service
                            ? !is_below_any(json_object_get(judge->plan, "paths"), path)
                            : is_left_out(judge, path);
    if (is_beside_saved && knows_whole_host(judge) &&
        restore_decide_fate(&facts) == RESTORE_FATE_REMOVED)
        return remove_path(judge, path, err);
    switch (restore_repairs_judge_addition(&judge->repairs, &facts, &info)) {
    case RESTORE_ADDITION_MAY_HAVE_MORE: return judge_new_paths(judge, path, err);
    case RESTORE_ADDITION_GOES: return remove_addition(judge, path, err);
    case RESTORE_ADDITION_STAYS: break;
    }
    return true;
}

static bool judge_new_paths(struct judge *judge, const char *folder, cx_err *err)
{
    CX_AUTO(cx_free) char *live = cx_format("/%s", folder);
    CX_AUTO(cx_close_directory) DIR *directory = opendir(live);
    const bool is_saved = cx_map_get(judge->folders, folder) != NULL;

    for (const struct dirent *entry; directory != NULL && (entry = readdir(directory)) != NULL;) {
        CX_AUTO(cx_free) char *path = cx_path_join(folder, entry->d_name);

        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0 &&
            cx_map_get(judge->known, path) == NULL && !judge_new_path(judge, path, is_saved, err))
            return false;
    }
    return true;
}

/* A backup that can't be listed as a whole does not say what is new. */
static bool judge_all_new_paths(struct judge *judge, cx_err *err)
{
    const char *folder;
    void *value;

    if (!judge->spec->is_in_place || !(knows_whole_host(judge) || judge->repairs.is_active) ||
        judge->spec->backup->index.gap_count > 0)
        return true;
    for (size_t cursor = 0; cx_map_next(judge->folders, &cursor, &folder, &value);)
        if (!judge_new_paths(judge, folder, err))
            return false;
    return true;
}

/* ---- what an earlier run of a move has brought */

/* The backup may also lack a path because another backup has it by now, or because it is as its package has it again. */
static bool is_spared(void *arg, const char *path)
{
    struct judge *judge = arg;
    struct statx info;
    const restore_facts facts = gather_facts(judge, path, &info);
    CX_AUTO(cx_free) char *live = cx_format("/%s", path);

    if (must_stay(judge, live))
        return true;
    if (judge->spec->is_of_service)
        return facts.is_untouched || !is_below_any(json_object_get(judge->plan, "paths"), path);
    return facts.is_untouched || is_left_out(judge, path) ||
           (facts.is_packaged && !cx_starts_with(path, "etc/"));
}

/* A changed setting of the login is this host's own, unless it has been put in its place. */
static bool put_aside(void *arg, const char *path, const char *held, cx_err *err)
{
    struct judge *judge = arg;

    if (restore_placed_find(judge->placed, path)->is_tried &&
        !restore_repairs_was_adopted(&judge->repairs, path))
        return true;
    return restore_repairs_judge_gone(&judge->repairs, path, held, err) &&
           move_away(judge, path, held, false, err);
}

/* ---- public */

bool restore_choose_by_fate(const restore_recovery_spec *spec, restore_recovery *recovery,
                            cx_err *err)
{
    const cx_content_index *index = &spec->backup->index;
    CX_AUTO(free_judge)
    struct judge judge = {.spec = spec,
                          .placed = &recovery->placed,
                          .folders = cx_map_open(),
                          .known = cx_map_open(),
                          .unfit = json_array(),
                          .tried = json_array(),
                          .removed = json_array(),
                          .locked = json_array(),
                          .renamed = json_array()};

    if (!read_plan(&judge, &recovery->spared, err))
        return cx_wrap(err, "--recovery");
    recovery->is_active = true;
    recovery->takes_few = !spec->is_in_place;
    recovery->exceptions = cx_map_open();
    recovery->notes_placed = spec->is_in_place && !spec->is_dry_run;
    if (recovery->notes_placed &&
        !restore_placed_remove_gone(&recovery->placed, index,
                                    &(restore_removal){is_spared, put_aside, &judge}, err))
        return false;
    for (size_t i = 0; i < index->count; i++) {
        const cx_content_entry *entry = &index->entries[i];
        bool is_taken;

        if (strcmp(entry->component, cx_manifest_files) != 0)
            continue;
        if (!judge_entry(&judge, entry, &is_taken, err))
            return false;
        recovery->takes_any |= is_taken;
        if (recovery->takes_few ? is_taken : !is_taken)
            cx_map_put(recovery->exceptions, entry->path, recovery);
    }
    recovery->by_number = json_incref(json_object_get(judge.host, "by_number"));
    recovery->fates =
        json_pack("{s:I, s:I, s:I, s:I, s:O, s:O, s:O, s:O, s:O, s:O}", "files",
                  (json_int_t)judge.files, "bytes", (json_int_t)judge.bytes, "aside_files",
                  (json_int_t)judge.aside_files, "aside_bytes", (json_int_t)judge.aside_bytes,
                  "unfit", judge.unfit, "tried", judge.tried, "removed", judge.removed, "locked",
                  judge.locked, "renamed", judge.renamed, "repairs", judge.repairs.list);
    return judge_all_new_paths(&judge, err) &&
           (!recovery->notes_placed || restore_placed_save(&recovery->placed, false, err));
}

bool restore_recovery_finish(restore_recovery *recovery, cx_err *err)
{
    return !recovery->notes_placed || restore_placed_save(&recovery->placed, true, err);
}

bool restore_recovery_takes(const restore_recovery *recovery, const char *path)
{
    const bool is_exception = recovery->is_active && cx_map_get(recovery->exceptions, path) != NULL;

    return recovery->takes_few ? is_exception : !is_exception;
}

bool restore_keeps_numbers(const restore_recovery *recovery, const char *path)
{
    return is_below_any(recovery->by_number, path);
}

void restore_drop_foreign_bits(cx_file_entry *entry, bool keeps_number)
{
    const char *user = entry->user ?: "", *group = entry->group ?: "";

    if (entry->kind == CX_ENTRY_FOLDER)
        return;
    if ((entry->mode & S_ISUID) != 0 && (keeps_number || getpwnam(user) == NULL)) {
        const struct passwd *holder = getpwuid((uid_t)entry->uid);

        if (holder != NULL && strcmp(holder->pw_name, user) != 0)
            entry->mode &= ~(mode_t)S_ISUID;
    }
    if ((entry->mode & S_ISGID) != 0 && (keeps_number || getgrnam(group) == NULL)) {
        const struct group *holder = getgrgid((gid_t)entry->gid);

        if (holder != NULL && strcmp(holder->gr_name, group) != 0)
            entry->mode &= ~(mode_t)S_ISGID;
    }
}

void restore_recovery_free(restore_recovery *recovery)
{
    cx_map_close(&recovery->exceptions);
    cx_list_free(&recovery->spared);
    cx_json_free(&recovery->by_number);
    cx_json_free(&recovery->fates);
    restore_placed_free(&recovery->placed);
    *recovery = (restore_recovery){0};
}
