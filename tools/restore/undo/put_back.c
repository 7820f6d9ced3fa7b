#include "put_back.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "repo/files/beneath.h"
#include "repo/files/snapshot.h"
#include "restore/place/old.h"
#include "way_back.h"

enum { FOLDER_FLAGS = O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC };

/* One place. Paths in it begin at `folder`, and "." is that itself. */
struct move {
    const cx_config *config;
    char *folder;
    int live;
    const char *suffix;
    char *aside_path; /* where that goes which is in the way */
    int aside;        /* -1 until something is put there */
    cx_list *previous;
};

static int open_without_links(const char *path, int flags)
{
    CX_AUTO(cx_fd_close) int root = open("/", O_PATH | O_CLOEXEC);

    return cx_open_beneath(root, path[0] == '/' && path[1] != '\0' ? path + 1 : ".", flags, 0);
}

/* Opens a directory that nobody else can have filled; -1: there is none. */
static int open_own_folder(const char *path, struct stat *info)
{
    int fd = open_without_links(path, FOLDER_FLAGS);

    if (fd >= 0 &&
        (fstat(fd, info) < 0 || info->st_uid != geteuid() || (info->st_mode & 077) != 0)) {
        cx_fd_close(&fd);
        errno = EPERM;
    }
    return fd;
}

/* Returns the path of a kept copy, as merge.c chooses it; caller owns. */
static char *name_copy(const char *folder, const char *suffix, bool is_inside)
{
    CX_AUTO(cx_free) char *home = is_inside ? NULL : restore_find_old_home(folder, false);
    CX_AUTO(cx_free) char *inside = cx_path_join(folder, restore_merge_name);

    return cx_format("%s.old-%s", home ?: inside, suffix);
}

/* Opens the copy that the restore has kept, and sets its path; -1: there is none. */
static int open_kept(const json_t *place, char **path)
{
    CX_AUTO(cx_free) char *folder = restore_way_back_path(json_object_get(place, "folder"));
    const int64_t inode = cx_json_int_or_zero(place, "inode");
    int fd = -1;

    for (int is_inside = 0; is_inside < 2 && fd < 0; is_inside++) {
        struct stat info;

        cx_free(path);
        *path = name_copy(folder, cx_json_text_or_empty(place, "suffix"), is_inside);
        fd = open_own_folder(*path, &info);
        if (fd >= 0 && inode != 0 && inode != (int64_t)info.st_ino)
            cx_fd_close(&fd);
    }
    return fd;
}

bool restore_check_kept_files(const json_t *place, cx_err *err)
{
    CX_AUTO(cx_free) char *path = NULL;
    CX_AUTO(cx_free) char *folder = restore_way_back_path(json_object_get(place, "folder"));
    CX_AUTO(cx_fd_close) int fd = open_kept(place, &path);

    return fd >= 0 || json_object_get(place, "inode") == NULL ||
           cx_fail(err, CX_NOT_FOUND, "the files that the restore has kept of %s are gone", folder);
}

/* ---- what is in the way */

static struct move open_move(const cx_config *config, const json_t *place, const char *suffix,
                             cx_list *previous)
{
    char *folder = restore_way_back_path(json_object_get(place, "folder"));

    return (struct move){config,
                         folder,
                         open_without_links(folder, FOLDER_FLAGS),
                         suffix,
                         name_copy(folder, suffix, false),
                         -1,
                         previous};
}

static void close_move(struct move *move)
{
    if (move->aside >= 0) {
        restore_note_old(&(restore_job){.config = move->config},
                         &(restore_place){.old = move->aside_path, .merged_into = move->folder});
        cx_list_add_once(move->previous, move->aside_path);
    }
    cx_fd_close(&move->aside);
    cx_fd_close(&move->live);
    cx_free(&move->aside_path);
    cx_free(&move->folder);
}

static bool fail_path(const struct move *move, const char *path, cx_err *err)
{
    return cx_fail_errno(err, "take back %s in %s", path, move->folder);
}

/* Makes and opens the directory among the files that are set aside; -1 with errno. */
static int open_aside(struct move *move, const char *path)
{
    CX_AUTO(cx_free)
    char *parent = restore_parent(strcmp(path, ".") != 0 ? path : move->aside_path);
    CX_AUTO(cx_fd_close) int above = -1;
    struct stat info;

    if (strcmp(path, ".") != 0) {
        above = open_aside(move, parent);
        return above >= 0 && (mkdirat(above, restore_name(path), 0700) == 0 || errno == EEXIST)
                   ? openat(above, restore_name(path), FOLDER_FLAGS)
                   : -1;
    }
    if (move->aside < 0) {
        above = open_without_links(parent, FOLDER_FLAGS);
        (void)mkdirat(above, restore_name(move->aside_path), 0700);
        move->aside = open_own_folder(move->aside_path, &info);
    }
    return move->aside < 0 ? -1 : openat(move->aside, ".", FOLDER_FLAGS);
}

/* Several tries of a restore may have had the same name, and none of their files is overwritten. */
static bool set_aside(struct move *move, int live, const char *folder, const char *name)
{
    CX_AUTO(cx_free) char *free_name = cx_strdup(name);
    CX_AUTO(cx_fd_close) int aside = -1;
    struct stat info;

    if (fstatat(live, name, &info, AT_SYMLINK_NOFOLLOW) < 0)
        return errno == ENOENT || errno == ENAMETOOLONG;
    aside = open_aside(move, folder);
    for (int i = 1; fstatat(aside, free_name, &info, AT_SYMLINK_NOFOLLOW) == 0; i++) {
        cx_free(&free_name);
        free_name = cx_format("%.200s.%d", name, i);
    }
    return aside >= 0 && renameat(live, name, aside, free_name) == 0;
}

/* SQLite would apply the journal of one database to the other. */
static bool clear_name(struct move *move, int live, const char *folder, const char *name,
                       bool is_database)
{
    is_database |= cx_snapshot_is_database(live, name);
    for (size_t i = 0; is_database && cx_snapshot_companions[i] != NULL; i++) {
        CX_AUTO(cx_free) char *journal = cx_format("%s%s", name, cx_snapshot_companions[i]);

        if (!set_aside(move, live, folder, journal))
            return false;
    }
    return set_aside(move, live, folder, name);
}

static bool flush_place(const struct move *move, cx_err *err)
{
    return syncfs(move->live) == 0 || fail_path(move, ".", err);
}

bool restore_remove_created(const cx_config *config, const json_t *place, const char *suffix,
                            cx_list *previous, cx_err *err)
{
    CX_AUTO(close_move) struct move move = open_move(config, place, suffix, previous);
    const json_t *hex;
    size_t at;

    json_array_foreach (json_object_get(place, "created"), at, hex) {
        CX_AUTO(cx_free) char *path = restore_way_back_path(hex), *parent = restore_parent(path);
        const char *below = cx_source_path_below(parent + 1, move.folder + 1);
        CX_AUTO(cx_fd_close) int live = open_without_links(parent, FOLDER_FLAGS);

        if (live >= 0 && below != NULL &&
            !clear_name(&move, live, below[0] != '\0' ? below : ".", restore_name(path), false))
            return fail_path(&move, path, err);
    }
    return at == 0 || flush_place(&move, err);
}

/* ---- the kept files */

static bool put_folder_back(struct move *move, int kept, int live, const char *folder, cx_err *err)
{
    CX_AUTO(cx_free) char *listed = cx_beneath_path(kept, ".");
    CX_AUTO(cx_close_directory) DIR *entries = opendir(listed);
    CX_AUTO(cx_list_free) cx_list names = {0};

    for (const struct dirent *entry;
         entries != NULL && (errno = 0, entry = readdir(entries)) != NULL;)
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
            cx_list_add(&names, entry->d_name);
    if (errno != 0)
        return fail_path(move, folder, err);
    cx_list_sort(&names); /* a database comes before its journals */
    for (size_t i = 0; i < names.count; i++) {
        const char *name = names.items[i];
        CX_AUTO(cx_free) char *path = cx_path_join(folder, name);
        CX_AUTO(cx_fd_close) int kept_below = openat(kept, name, FOLDER_FLAGS);
        CX_AUTO(cx_fd_close)
        int live_below = kept_below < 0 ? -1 : openat(live, name, FOLDER_FLAGS);

        if (live_below >= 0) {
            if (!put_folder_back(move, kept_below, live_below, path, err))
                return false;
            (void)unlinkat(kept, name, AT_REMOVEDIR);
        } else if (!clear_name(move, live, folder, name, cx_snapshot_is_database(kept, name)) ||
                   renameat(kept, name, live, name) < 0) {
            return fail_path(move, path, err);
        }
    }
    return true;
}

/* A file with a second name may be one that its new owner must not get. */
static bool put_rights_back(const json_t *rights)
{
    CX_AUTO(cx_free) char *path = restore_way_back_path(json_array_get(rights, 0));
    CX_AUTO(cx_fd_close) int fd = open_without_links(path, O_PATH | O_CLOEXEC);
    CX_AUTO(cx_free) char *held = cx_beneath_path(fd, NULL);
    struct stat info;

    if (fd < 0 || fstat(fd, &info) < 0 || (!S_ISDIR(info.st_mode) && info.st_nlink > 1))
        return true;
    return (geteuid() != 0 || chown(held, (uid_t)json_integer_value(json_array_get(rights, 2)),
                                    (gid_t)json_integer_value(json_array_get(rights, 3))) == 0) &&
           chmod(held, (mode_t)json_integer_value(json_array_get(rights, 1)) &
                           (S_ISDIR(info.st_mode) ? 07777 : 0777)) == 0;
}

bool restore_put_files_back(const cx_config *config, const json_t *place, const char *suffix,
                            cx_list *previous, cx_err *err)
{
    CX_AUTO(close_move) struct move move = open_move(config, place, suffix, previous);
    CX_AUTO(cx_free) char *path = NULL;
    CX_AUTO(cx_fd_close) int kept = open_kept(place, &path);
    const json_t *rights;
    size_t at;

    if (move.live < 0)
        return cx_fail(err, CX_NOT_FOUND, "%s is no directory any more", move.folder);
    if (kept >= 0 && !put_folder_back(&move, kept, move.live, ".", err))
        return false;
    json_array_foreach (json_object_get(place, "rights"), at, rights)
        if (!put_rights_back(rights))
            return fail_path(&move, "an owner or a mode", err);
    if (kept >= 0)
        (void)rmdir(path);
    return flush_place(&move, err);
}
