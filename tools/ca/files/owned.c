/* Files in folders of other users, with the rights of those users: see owned.h. */
#include "owned.h"

#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "base/user.h"
#include "ca/records/place.h"
#include "pki/cert.h"
#include "pki/key.h"

enum { LOCK_WAIT_MS = 30000 };

static bool act_as_owner(const char *path, cx_acting *acting, cx_err *err)
{
    static const cx_change_rules rules = {.trust_root_group = true, .ignore_file = true};

    if (geteuid() != 0)
        return true;

    CX_AUTO(cx_changer_free) cx_changer changer = cx_who_can_change(path, &rules);

    if (changer.kind == CX_OTHER_WRITERS) {
        cx_fail(err, CX_PERMISSION, "%s: others may write a directory of root on this path", path);
        return cx_hint(err, "chmod go-w %s, or give it to one user", changer.part);
    }
    if (changer.kind != CX_OTHER_OWNER)
        return true; /* a path that can't be followed fails when it is used */

    CX_AUTO(cx_user_free) cx_user owner = cx_user_by_id(changer.uid, changer.gid);

    return cx_act_as_user(&owner, acting, err) || cx_wrap(err, "%s", path);
}

/* Replaces the usual advice, chown, which would follow a link of that user. Returns false. */
static bool advise_on_owner(const cx_acting *acting, cx_err *err)
{
    if (acting->is_active && err->code == CX_PERMISSION)
        cx_hint(err,
                "this is done as the owner of the directory; if the file is a link, remove it");
    return false;
}

static bool make_folder_of(const char *path, cx_err *err)
{
    CX_AUTO(cx_free) char *folder = ca_folder_of(path);

    return cx_make_folders(folder, 0755, NULL, err);
}

bool ca_owned_read(const char *path, cx_buffer *text, cx_err *err)
{
    CX_AUTO(cx_stop_acting) cx_acting acting = {0};
    struct stat info;

    cx_buffer_add_text(text, "");
    if (!act_as_owner(path, &acting, err))
        return false;
    if (stat(path, &info) == 0 && !S_ISREG(info.st_mode))
        return cx_fail(err, CX_INVALID, "%s is not a regular file", path);
    if (cx_read_file(path, CX_CERTS_BYTES_MAX, text, err) || err->code == CX_NOT_FOUND)
        return true;
    return advise_on_owner(&acting, err);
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
    CX_AUTO(cx_stop_acting) cx_acting acting = {0};
    CX_AUTO(cx_stage_close) cx_stage *stage = NULL;
    CX_AUTO(cx_free) char *target = NULL;

    if (!act_as_owner(path, &acting, err) || !make_folder_of(path, err))
        return false;
    target = cx_follow_own_links(path); /* a link stays a link */
    if (rights == NULL)
        return (cx_exists(target) ? cx_rewrite(target, text, err)
                                  : cx_replace(target, 0644, text, err)) ||
               advise_on_owner(&acting, err);
    if (!cx_stage_open(target, 0600, &stage, err))
        return advise_on_owner(&acting, err);
    if (fchown(stage->fd, rights->owner, rights->group) < 0 || fchmod(stage->fd, rights->mode) < 0)
        return cx_fail_errno(err, "give %s to its owner", path) ||
               cx_hint(err, "run this as root; the directory must belong to root or to `owner`");
    return cx_write_all(stage->fd, text, path, err) && cx_stage_commit(stage, err);
}

bool ca_owned_remove(const char *path, cx_err *err)
{
    CX_AUTO(cx_stop_acting) cx_acting acting = {0};

    return act_as_owner(path, &acting, err) && cx_remove_file(path, err);
}

bool ca_owned_lock(const char *path, int *fd, cx_err *err)
{
    CX_AUTO(cx_stop_acting) cx_acting acting = {0};

    return act_as_owner(path, &acting, err) && make_folder_of(path, err) &&
           cx_lock_wait(path, LOCK_WAIT_MS, fd, err);
}
