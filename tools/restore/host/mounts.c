/* Finds the mounts that can't be written. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "host.h"

/* Asks for no field, since another user's FUSE mount refuses each. */
static bool is_mount_point(const char *path)
{
    struct statx info;

    return statx(AT_FDCWD, path, AT_SYMLINK_NOFOLLOW | AT_NO_AUTOMOUNT, 0, &info) == 0 &&
           (info.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0;
}

static void go_up(char **path)
{
    CX_AUTO(cx_free) char *below = *path;

    *path = restore_parent(below);
}

/* Only a mount refuses root, as NFS and FUSE may. */
char *restore_find_read_only_mount(const char *path)
{
    CX_AUTO(cx_free) char *existing = cx_strdup(path), *mount = NULL;
    struct statvfs about;
    int failure;

    while ((failure = eaccess(existing, W_OK) < 0 ? errno : 0) == ENOENT &&
           strchr(existing, '/') != NULL && strcmp(existing, "/") != 0)
        go_up(&existing);
    if (failure == 0 || !((failure == EACCES && geteuid() == 0) ||
                          (statvfs(existing, &about) == 0 && (about.f_flag & ST_RDONLY) != 0)))
        return NULL;
    mount = realpath(existing, NULL);
    while (mount != NULL && strcmp(mount, "/") != 0) {
        if (is_mount_point(mount))
            return CX_TAKE(mount);
        go_up(&mount);
    }
    return NULL;
}

bool restore_is_read_only(const char *path)
{
    CX_AUTO(cx_free) char *folder = restore_parent(path);
    CX_AUTO(cx_free)
    char *mount = restore_find_read_only_mount(is_mount_point(path) ? path : folder);

    return mount != NULL;
}
