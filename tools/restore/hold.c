/* Root restores into folders below which another user may rename things and make links, such as /home/shop/data. A path
 * could then lead elsewhere each time that it is used. So the path is walked once, and the folders are held open.
 * cx_hold_folder is not enough here: it looks only at the last part of a path. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "repo/files/beneath.h"
#include "restore.h"

enum { LINKS_MAX = 40 }; /* as the kernel's */

struct walk {
    const char *goal; /* for messages */
    int fd;           /* the folder that is reached */
    int links;
    bool is_shared; /* somebody else than root can change some part of it */
};

/* For a directory that must stay empty, the sticky bit is no help. */
static bool is_closed_to_others(const struct stat *folder)
{
    return cx_only_root_can_change_part(folder) && (folder->st_mode & S_ISVTX) == 0;
}

/* Does not follow a link. A folder that is missing is made, for the owner of the folder above. */
static bool open_part(const struct walk *walk, const char *name, int *fd, cx_err *err)
{
    CX_AUTO(cx_free) char *held = cx_beneath_path(walk->fd, name);

    if (name[0] != '/' && !cx_exists(held) &&
        !cx_make_folders(held, 0755 | CX_MODE_MASKED, NULL, err)) {
        cx_beneath_explain(held, name, err);
        return cx_wrap(err, "%s", walk->goal);
    }
    *fd = openat(walk->fd, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    return *fd >= 0 || cx_fail_errno(err, "open %s", walk->goal);
}

/* Enters the folder `name`. If it is a link that only root can have made, `target` gets where it leads instead. */
static bool take_step(struct walk *walk, const char *name, char target[PATH_MAX], cx_err *err)
{
    CX_AUTO(cx_fd_close) int fd = -1;
    struct stat folder, entry;

    if (!open_part(walk, name, &fd, err))
        return false;
    if (fstat(walk->fd, &folder) < 0 || fstat(fd, &entry) < 0)
        return cx_fail_errno(err, "stat %s", walk->goal);
    if (!S_ISLNK(entry.st_mode)) {
        walk->is_shared |= !cx_only_root_can_change_part(&entry);
        return dup3(fd, walk->fd, O_CLOEXEC) >= 0 || cx_fail_errno(err, "open %s", walk->goal);
    }
    if (!cx_only_root_can_change_part(&folder) ||
        ((folder.st_mode & (S_IWGRP | S_IWOTH)) != 0 && !cx_only_root_can_change_part(&entry))) {
        cx_fail(err, CX_PERMISSION, "%s leads through the link %s, which another user can change",
                walk->goal, name);
        return cx_hint(err, "remove the link, or restore with --target and a path without it");
    }
    if (++walk->links > LINKS_MAX)
        return cx_fail(err, CX_INVALID, "%s leads through too many links", walk->goal);
    return readlinkat(fd, "", target, PATH_MAX - 1) > 0 ||
           cx_fail_errno(err, "read the link %s", name);
}

static bool walk_path(struct walk *walk, const char *path, cx_err *err)
{
    CX_AUTO(cx_free) char *parts = cx_strdup(path);
    char *rest = parts;

    for (const char *name = path[0] == '/' ? "/" : "."; name != NULL; name = strsep(&rest, "/")) {
        char target[PATH_MAX] = "";

        if (name[0] != '\0' && !take_step(walk, name, target, err))
            return false;
        if (target[0] != '\0' && !walk_path(walk, target, err))
            return false;
    }
    return true;
}

/* FAT and some network file systems give all files the same owner or mode. */
static bool keeps_owners(int folder)
{
    static const char name[] = ".cx-restore.probe";
    CX_AUTO(cx_fd_close)
    int fd = openat(folder, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    struct stat about;
    bool keeps = fd < 0 || fstat(fd, &about) < 0 || cx_only_root_can_change_part(&about);

    cx_fd_close(&fd);
    (void)unlinkat(folder, name, 0);
    return keeps;
}

static bool is_empty(const char *folder)
{
    DIR *entries = opendir(folder);
    const struct dirent *entry;
    bool empty = true;

    if (entries == NULL)
        return false;
    while (empty && (entry = readdir(entries)) != NULL)
        empty = strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0;
    closedir(entries);
    return empty;
}

static void explain_folder(int fd, const char *known_as, cx_err *err)
{
    CX_AUTO(cx_free) char *held = cx_beneath_path(fd, NULL);

    for (int i = 0; i < 2; i++) /* a rename has two paths */
        cx_beneath_explain(held, known_as, err);
}

bool restore_hold_parent(restore_place *place, cx_err *err)
{
    CX_AUTO(cx_free) char *parent = restore_parent(place->named);
    struct walk walk = {.goal = place->named};

    if (geteuid() != 0)
        return true;
    walk.fd = place->parent_fd = open(".", O_PATH | O_CLOEXEC);
    if (walk.fd < 0)
        return cx_fail_errno(err, "open the working directory");
    if (!walk_path(&walk, parent, err))
        return false;
    if (!walk.is_shared) {
        cx_fd_close(&place->parent_fd);
        return true;
    }
    cx_free(&place->path);
    place->path = cx_beneath_path(place->parent_fd, restore_name(place->named));
    return true;
}

bool restore_hold_stage(restore_place *place, const char *stage, cx_err *err)
{
    struct stat about;

    if (place->parent_fd < 0) {
        place->inside = cx_strdup(stage);
        return true;
    }
    place->stage_fd = open(stage, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (place->stage_fd < 0 || fstat(place->stage_fd, &about) < 0)
        return cx_fail_errno(err, "open directory %s", stage);
    place->inside = cx_beneath_path(place->stage_fd, ".");
    if (!is_empty(place->inside) || (!is_closed_to_others(&about) && keeps_owners(place->stage_fd)))
        return cx_fail(err, CX_PERMISSION, "somebody has replaced the new directory %s", stage);
    return true;
}

void restore_explain(const restore_job *job, cx_err *err)
{
    for (size_t i = 0; i < job->place_count; i++) {
        CX_AUTO(cx_free) char *parent = restore_parent(job->places[i].named);

        explain_folder(job->places[i].parent_fd, parent, err);
        explain_folder(job->places[i].stage_fd, job->places[i].named, err);
    }
}
