#include "base/rights.h"

#include <grp.h>
#include <pwd.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/text.h"

enum {
    GROUPS_MAX = 256,
    USERS_FIRST = 1000, /* below it are the users of services, which log in nowhere */
};

static const char *our_group; /* set once, before there are threads */

void cx_rights_set_group(const char *group)
{
    our_group = group;
}

const char *cx_as_root(void)
{
    return geteuid() == 0 ? "" : "as root: ";
}

/* The first part of the path that keeps us out: a folder that we may not enter, or else the last part that is there. */
static char *find_barrier(const char *path, struct stat *info)
{
    char *part = cx_strdup(path);

    while (stat(part, info) < 0) {
        char *slash = strrchr(part, '/');

        if (slash == NULL || slash == part) {
            cx_free(&part);
            return stat("/", info) < 0 ? NULL : cx_strdup("/");
        }
        *slash = '\0';
    }
    return part;
}

/* Whether members of our group may do what this user may not. No other group is
 * recommended: members of shadow or disk, for example, control the host. */
static bool group_may(const char *path, const struct stat *info)
{
    const struct group *group = our_group == NULL ? NULL : getgrnam(our_group);

    if (group == NULL || group->gr_gid != info->st_gid)
        return false;
    if (S_ISDIR(info->st_mode) && eaccess(path, X_OK) < 0)
        return (info->st_mode & S_IXGRP) != 0;
    if (!S_ISDIR(info->st_mode) && eaccess(path, R_OK) < 0)
        return (info->st_mode & S_IRGRP) != 0;
    return (info->st_mode & S_IWGRP) != 0;
}

/* By the system's list: a session keeps the groups that its user had when it began. */
static bool is_member(const struct passwd *user, gid_t group)
{
    gid_t groups[GROUPS_MAX];
    int count = GROUPS_MAX;

    if (getgrouplist(user->pw_name, user->pw_gid, groups, &count) < 0)
        return false;
    for (int i = 0; i < count; i++)
        if (groups[i] == group)
            return true;
    return false;
}

/* A file of somebody else in a folder of ours, as root leaves one there by hand. */
static bool is_in_own_folder(const char *path)
{
    const char *slash = strrchr(path, '/');
    CX_AUTO(cx_free) char *folder = cx_strndup(path, slash == NULL ? 0 : (size_t)(slash - path));
    struct stat info;

    return stat(folder, &info) == 0 && info.st_uid == geteuid();
}

bool cx_advise_rights(cx_err *err, const char *path)
{
    struct stat info;

    if (err->code != CX_PERMISSION || geteuid() == 0)
        return false;

    const struct passwd *user = getpwuid(geteuid());
    CX_AUTO(cx_free) char *barrier = find_barrier(path, &info);

    if (user == NULL || barrier == NULL)
        return false;

    if (group_may(barrier, &info) && is_member(user, info.st_gid))
        return cx_hint(err, "log in again: this session is older than your place in the group %s",
                       our_group);
    if (group_may(barrier, &info))
        return cx_hint(err, "use sudo; or join the group: sudo usermod -aG %s %s, and log in again",
                       our_group, user->pw_name);
    if (is_in_own_folder(barrier))
        return cx_hint(err, "as root: chown %s %s", user->pw_name, barrier);
    if (user->pw_uid < USERS_FIRST)
        return cx_hint(err, "this runs as %s, which has no right to %s", user->pw_name, barrier);
    return cx_hint(err, "run it as root");
}
