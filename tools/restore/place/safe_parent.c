/* Root restores into folders below which another user may rename things and make links, such as /home/shop/data. A path
 * could then lead elsewhere each time that it is used. So the path is walked once, and the folders are held open. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "place.h"
#include "repo/files/beneath.h"

/* For a directory that must stay empty, the sticky bit is no help. */
static bool is_closed_to_others(const struct stat *folder)
{
    return cx_only_root_can_change_part(folder) && (folder->st_mode & S_ISVTX) == 0;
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
    cx_way way = {.goal = place->named, .is_for_writing = true};

    if (geteuid() != 0)
        return true;
    if (!cx_open_way(&way, AT_FDCWD, parent, &place->parent_fd, err))
        return false;
    if (!way.is_shared) {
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
