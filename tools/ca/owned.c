/* Files in folders of other users, with the rights of those users: see owned.h. */
#include "owned.h"

#include <grp.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "pki/cert.h"
#include "pki/key.h"
#include "place.h"

enum { LOCK_WAIT_MS = 30000, LINKS_MAX = 40 };

/* Finds the first folder or link on the way to an absolute path that does not belong to root.
 * *is_shared is set when other users can replace files in a folder on that way. */
static bool find_owner(const char *absolute, struct stat *info, bool *is_shared)
{
    CX_AUTO(cx_free) char *path = cx_strdup(absolute);
    size_t size = 0;

    for (int links = 0; path[size] != '\0' && links <= LINKS_MAX;) {
        size_t folder_size = size + 1;
        char target[4096] = "";

        size = folder_size + strcspn(path + folder_size, "/");

        CX_AUTO(cx_free) char *part = cx_strndup(path, size);

        if (lstat(part, info) < 0 || S_ISREG(info->st_mode))
            return false;
        if (info->st_uid != 0)
            return true;
        if (S_ISDIR(info->st_mode) && (info->st_mode & S_ISVTX) == 0)
            *is_shared |= (info->st_mode & (info->st_gid != 0 ? S_IWGRP | S_IWOTH : S_IWOTH)) != 0;
        if (readlink(part, target, sizeof target - 1) > 0) {
            CX_AUTO(cx_free) char *before = path;

            path = cx_format("%.*s%s%s", target[0] == '/' ? 0 : (int)folder_size, before, target,
                             before + size);
            size = 0;
            links++;
        }
    }
    return false;
}

static void become_root(const bool *was_root)
{
    if (*was_root && (seteuid(0) < 0 || setegid(getgid()) < 0 || setgroups(0, NULL) < 0))
        abort(); /* the saved user id is root's, so this can't fail */
}

static bool become_owner(const char *path, bool *was_root, cx_err *err)
{
    CX_AUTO(cx_free)
    char *here = getcwd(NULL, 0);
    CX_AUTO(cx_free)
    char *absolute = path[0] == '/' || here == NULL ? cx_strdup(path) : cx_path_join(here, path);
    struct stat info;
    bool is_shared = false;

    if (geteuid() != 0)
        return true;
    if (!find_owner(absolute, &info, &is_shared)) {
        if (!is_shared)
            return true;
        cx_fail(err, CX_PERMISSION, "%s: others may write a directory of root on this path", path);
        return cx_hint(err, "chmod go-w that directory, or give it to one user");
    }

    const struct passwd *user = getpwuid(info.st_uid);
    gid_t group = user != NULL ? user->pw_gid : info.st_gid;

    *was_root = (user != NULL ? initgroups(user->pw_name, group) : setgroups(0, NULL)) == 0;
    return (*was_root && setegid(group) == 0 && seteuid(info.st_uid) == 0) ||
           cx_fail_errno(err, "become the owner of the directory of %s", path);
}

/* Replaces the usual advice, chown, which would follow a link of that user. Returns false. */
static bool advise_on_owner(bool was_root, cx_err *err)
{
    if (was_root && err->code == CX_PERMISSION)
        cx_hint(err,
                "this is done as the owner of the directory; if the file is a link, remove it");
    return false;
}

static bool make_folder_of(const char *path, cx_err *err)
{
    CX_AUTO(cx_free) char *folder = ca_folder_of(path);
    mode_t mask = umask(022); /* the service must be able to enter it */
    bool is_made = cx_make_folders(folder, 0755, NULL, err);

    umask(mask);
    return is_made;
}

bool ca_owned_read(const char *path, cx_buffer *text, cx_err *err)
{
    CX_AUTO(become_root) bool was_root = false;
    struct stat info;

    cx_buffer_add_text(text, "");
    if (!become_owner(path, &was_root, err))
        return false;
    if (stat(path, &info) == 0 && !S_ISREG(info.st_mode))
        return cx_fail(err, CX_INVALID, "%s is not a regular file", path);
    if (cx_read_file(path, CX_CERTS_BYTES_MAX, text, err) || err->code == CX_NOT_FOUND)
        return true;
    return advise_on_owner(was_root, err);
}

bool ca_owned_is(const char *path, cx_bytes text, const ca_rights *rights)
{
    CX_AUTO(cx_secret_free) cx_buffer present = {0};
    struct stat info;
    cx_err ignored;

    return ca_owned_read(path, &present, &ignored) &&
           cx_bytes_equal(cx_buffer_bytes(&present), text) && stat(path, &info) == 0 &&
           (rights == NULL || (info.st_uid == rights->owner && info.st_gid == rights->group &&
                               (info.st_mode & 07777) == rights->mode));
}

bool ca_owned_write(const char *path, cx_bytes text, const ca_rights *rights, cx_err *err)
{
    CX_AUTO(become_root) bool was_root = false;
    CX_AUTO(cx_stage_close) cx_stage *stage = NULL;
    CX_AUTO(cx_free) char *target = NULL;

    if (!become_owner(path, &was_root, err) || !make_folder_of(path, err))
        return false;
    target = cx_follow_own_links(path); /* a link stays a link */
    if (rights == NULL)
        return (cx_exists(target) ? cx_rewrite(target, text, err)
                                  : cx_replace(target, 0644, text, err)) ||
               advise_on_owner(was_root, err);
    if (!cx_stage_open(target, 0600, &stage, err))
        return advise_on_owner(was_root, err);
    if (fchown(stage->fd, rights->owner, rights->group) < 0 || fchmod(stage->fd, rights->mode) < 0)
        return cx_fail_errno(err, "give %s to its owner", path) ||
               cx_hint(err, "run this as root; the directory must belong to root or to `owner`");
    return cx_write_all(stage->fd, text, path, err) && cx_stage_commit(stage, err);
}

bool ca_owned_remove(const char *path, cx_err *err)
{
    CX_AUTO(become_root) bool was_root = false;

    return become_owner(path, &was_root, err) && cx_remove_file(path, err);
}

bool ca_owned_lock(const char *path, int *fd, cx_err *err)
{
    CX_AUTO(become_root) bool was_root = false;

    return become_owner(path, &was_root, err) && make_folder_of(path, err) &&
           cx_lock_wait(path, LOCK_WAIT_MS, fd, err);
}
