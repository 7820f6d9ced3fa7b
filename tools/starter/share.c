/* Before the service starts, as root: the state folders of the node's agents for the service's user. On the disk they stay the
 * node's, so backups and restores find what they know. */
#include <errno.h>
#include <pwd.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>

#include "base/io.h"
#include "config/config.h"
#include "owner.h"
#include "starter.h"

static bool share_folder(cx_run *run, const void *options, cx_err *err)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_free) char *folder = NULL;
    const char *target = run->args[1];
    const struct passwd *user;

    (void)options;
    errno = 0;
    user = getpwnam(run->args[0]);
    if (user == NULL)
        return cx_fail(err, CX_NOT_FOUND, "no user %s", run->args[0]);
    if (!cx_config_load(run->config_path, false, &config, err))
        return false;
    folder = cx_config_data(config, "agents");
    if (!cx_make_folders(folder, 0700, NULL, err))
        return false;
    while (umount2(target, MNT_DETACH | UMOUNT_NOFOLLOW) == 0) /* of an earlier start */
        continue;
    if (mkdir(target, 0700) < 0 && errno != EEXIST)
        return cx_fail_errno(err, "%s", target);
    return owner_show(folder, target, user->pw_uid, user->pw_gid, err);
}

const cx_command starter_share = {
    .name = "share",
    .arguments = "USER DIR",
    .arguments_min = 2,
    .arguments_max = 2,
    .summary = "mount the agents' state directories at DIR, as if they belonged to USER; started "
               "by systemd",
    .run = share_folder,
};
