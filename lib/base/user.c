#include "base/user.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <limits.h>
#include <linux/capability.h>
#include <pwd.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/fsuid.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/xattr.h>
#include <unistd.h>

enum { LINKS_MAX = 40 }; /* as the kernel's */

/* ---- finding a user */

static cx_user read_account(const struct passwd *account)
{
    cx_user user = {.uid = account->pw_uid,
                    .gid = account->pw_gid,
                    .name = cx_strdup(account->pw_name),
                    .home = cx_strdup(account->pw_dir)};
    int count = 16;

    do /* a list that is too short sets count to what it takes */
        user.groups = cx_realloc(user.groups, (size_t)count, sizeof *user.groups);
    while (getgrouplist(user.name, user.gid, user.groups, &count) < 0);
    user.group_count = (size_t)count;
    return user;
}

bool cx_user_by_name(const char *name, cx_user *user, cx_err *err)
{
    const struct passwd *account = getpwnam(name);

    if (account == NULL)
        return cx_fail(err, CX_NOT_FOUND, "this host has no user %s", name);
    *user = read_account(account);
    return true;
}

cx_user cx_user_by_id(uid_t uid, gid_t fallback_gid)
{
    const struct passwd *account = getpwuid(uid);

    if (account == NULL)
        return (cx_user){.uid = uid, .gid = fallback_gid, .home = cx_strdup("/")};
    return read_account(account);
}

void cx_user_free(cx_user *user)
{
    cx_free(&user->groups);
    cx_free(&user->name);
    cx_free(&user->home);
    user->group_count = 0;
}

/* ---- changing the user */

/* A change of ids cancels the signal that ends a process with its parent. */
struct parent_tie {
    pid_t parent;
    int signal;
};

static struct parent_tie note_parent_tie(void)
{
    struct parent_tie tie = {.parent = getppid()};

    prctl(PR_GET_PDEATHSIG, &tie.signal);
    return tie;
}

static void renew_parent_tie(const struct parent_tie *tie)
{
    if (tie->signal != 0 && (prctl(PR_SET_PDEATHSIG, tie->signal) < 0 || getppid() != tie->parent))
        raise(tie->signal);
}

static bool can_be_root(void)
{
    uid_t real, effective, saved;

    return getresuid(&real, &effective, &saved) == 0 && (real == 0 || effective == 0 || saved == 0);
}

static bool set_effective_ids(const cx_user *user)
{
    CX_AUTO(renew_parent_tie) struct parent_tie tie = note_parent_tie();

    return seteuid(0) == 0 && setgroups(user->group_count, user->groups) == 0 &&
           setegid(user->gid) == 0 && seteuid(user->uid) == 0;
}

static cx_user read_effective_ids(void)
{
    cx_user user = {.uid = geteuid(), .gid = getegid()};
    int count = getgroups(0, NULL);

    user.groups = cx_alloc((size_t)count + 1, sizeof *user.groups);
    count = getgroups(count, user.groups);
    user.group_count = count > 0 ? (size_t)count : 0;
    return user;
}

bool cx_drop_capabilities(cx_err *err)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct none[_LINUX_CAPABILITY_U32S_3] = {0};

    return geteuid() == 0 || syscall(SYS_capset, &header, none) == 0 ||
           cx_fail_errno(err, "drop capabilities");
}

/* The other user must not type into root's terminal. The process group stays, so Ctrl-C still ends the process. */
static void leave_terminal(void)
{
    int terminal = open("/dev/tty", O_RDONLY | O_NONBLOCK | O_CLOEXEC);

    if (terminal < 0)
        return;
    ioctl(terminal, TIOCNOTTY);
    close(terminal);
}

bool cx_become_user(const cx_user *user, cx_err *err)
{
    CX_AUTO(renew_parent_tie) struct parent_tie tie = note_parent_tie();

    leave_terminal();
    if ((can_be_root() || user->uid != geteuid()) &&
        (seteuid(0) < 0 || setgroups(user->group_count, user->groups) < 0 ||
         setresgid(user->gid, user->gid, user->gid) < 0 ||
         setresuid(user->uid, user->uid, user->uid) < 0))
        return cx_fail_errno(err, "become the user %u", user->uid);
    return cx_drop_capabilities(err);
}

void cx_become_user_by_command(const cx_user *user, cx_list *argv)
{
    cx_list_add(argv, "/usr/bin/setpriv");
    cx_list_take(argv, cx_format("--reuid=%u", user->uid));
    cx_list_take(argv, cx_format("--regid=%u", user->gid));
    cx_list_add(argv, user->group_count > 0 ? "--init-groups" : "--clear-groups");
    cx_list_add(argv, "--");
}

bool cx_act_as_user(const cx_user *user, cx_acting *acting, cx_err *err)
{
    *acting = (cx_acting){0};
    if (user->uid == geteuid() && (user->uid == 0 || !can_be_root()))
        return true;
    *acting = (cx_acting){.is_active = true, .earlier = read_effective_ids()};
    if (set_effective_ids(user))
        return true;
    cx_fail_errno(err, "act as the user %u", user->uid);

    /* Without the right to change ids, the way back fails too, and is not needed. */
    CX_AUTO(cx_user_free) cx_user earlier = acting->earlier;

    *acting = (cx_acting){0};
    if (!set_effective_ids(&earlier) && (geteuid() != earlier.uid || getegid() != earlier.gid))
        _exit(EX_OSERR);
    return false;
}

void cx_stop_acting(cx_acting *acting)
{
    int error = errno;

    if (acting->is_active && !set_effective_ids(&acting->earlier))
        _exit(EX_OSERR);
    cx_user_free(&acting->earlier);
    acting->is_active = false;
    errno = error;
}

/* The C library's setgroups changes all threads. */
static void set_thread_ids(const cx_user *user)
{
    int error = errno;

    if (syscall(SYS_setgroups, user->group_count, user->groups) < 0)
        abort();
    setfsgid(user->gid);
    setfsuid(user->uid);
    if ((uid_t)setfsuid((uid_t)-1) != user->uid)
        abort();
    errno = error;
}

cx_acting cx_thread_act_as_user(const cx_user *user)
{
    if (user == NULL)
        return (cx_acting){0};

    int count = getgroups(0, NULL);
    cx_acting acting = {true,
                        {.uid = (uid_t)setfsuid((uid_t)-1),
                         .gid = (gid_t)setfsgid((gid_t)-1),
                         .groups = cx_alloc((size_t)count + 1, sizeof(gid_t))}};

    acting.earlier.group_count = (size_t)getgroups(count, acting.earlier.groups);
    set_thread_ids(user);
    return acting;
}

void cx_thread_stop_acting(cx_acting *acting)
{
    if (acting->is_active)
        set_thread_ids(&acting->earlier);
    cx_user_free(&acting->earlier);
    acting->is_active = false;
}

cx_user cx_user_below_root(const char *directory)
{
    struct stat about;

    return geteuid() == 0 && stat(directory, &about) == 0 && about.st_uid != 0
               ? cx_user_by_id(about.st_uid, about.st_gid)
               : (cx_user){0};
}

int cx_open_as_owner(int dir_fd, const char *name, int flags)
{
    struct stat directory;
    int fd, error;

    if (fstat(dir_fd, &directory) < 0)
        return -1;
    setfsuid(directory.st_uid);
    fd = openat(dir_fd, name, flags);
    error = errno;
    setfsuid(geteuid());
    errno = error;
    return fd;
}

/* ---- who can change a path */

/* Follows a path as the kernel does, and stops at each part. */
struct walk {
    char *rest; /* what is still to go; NULL when the way can't be found */
    char *part; /* absolute, and without a link before its last name */
    struct stat info;
    int links;
};

static void walk_free(struct walk *walk)
{
    cx_free(&walk->rest);
    cx_free(&walk->part);
}

static struct walk walk_start(const char *path)
{
    CX_AUTO(cx_free) char *here = path[0] == '/' ? cx_strdup("") : getcwd(NULL, 0);

    return (struct walk){.rest = here != NULL ? cx_format("%s/%s", here, path) : NULL};
}

static void cut_last_name(char *path)
{
    char *slash = strrchr(path, '/');

    slash[slash == path ? 1 : 0] = '\0';
}

static bool follow_link(struct walk *walk)
{
    CX_AUTO(cx_free) char *rest = CX_TAKE(walk->rest);
    char target[PATH_MAX] = "";

    if (++walk->links > LINKS_MAX || readlink(walk->part, target, sizeof target - 1) <= 0)
        return false;
    walk->rest = cx_format("%s/%s", target, rest);
    if (target[0] == '/')
        walk->part[1] = '\0';
    else
        cut_last_name(walk->part);
    return true;
}

/* False at the end of the path. */
static bool enter_next_name(struct walk *walk)
{
    CX_AUTO(cx_free) char *rest = CX_TAKE(walk->rest);
    const char *start = rest + strspn(rest, "/");
    CX_AUTO(cx_free) char *name = cx_strndup(start, strcspn(start, "/"));

    walk->rest = cx_strdup(start + strlen(name));
    if (strcmp(name, "..") == 0) {
        cut_last_name(walk->part);
    } else if (name[0] != '\0' && strcmp(name, ".") != 0) {
        CX_AUTO(cx_free) char *directory = walk->part;

        walk->part = cx_format("%s/%s", directory[1] != '\0' ? directory : "", name);
    }
    return name[0] != '\0';
}

static bool walk_next(struct walk *walk)
{
    if (walk->part == NULL)
        walk->part = cx_strdup("/");
    else if ((S_ISLNK(walk->info.st_mode) && !follow_link(walk)) || !enter_next_name(walk))
        return false;
    if (walk->rest != NULL && lstat(walk->part, &walk->info) == 0)
        return true;
    if (errno != ENOENT && errno != ENOTDIR)
        cx_free(&walk->rest);
    return false;
}

/* The mode of a link means nothing, and the sticky bit protects the entries of a directory. */
static bool does_mode_count(const struct stat *part)
{
    return !S_ISLNK(part->st_mode) && !(S_ISDIR(part->st_mode) && (part->st_mode & S_ISVTX) != 0);
}

/* With an access list, the group's bits are the most that any of its entries allows. */
static bool has_other_writers(const struct walk *walk, const cx_change_rules *rules)
{
    bool is_group_trusted = rules->trust_root_group && walk->info.st_gid == 0 &&
                            lgetxattr(walk->part, "system.posix_acl_access", NULL, 0) <= 0;

    return does_mode_count(&walk->info) &&
           (walk->info.st_mode & (is_group_trusted ? S_IWOTH : S_IWGRP | S_IWOTH)) != 0;
}

static void blame_part(const struct walk *walk, cx_changer_kind kind, cx_changer *changer)
{
    cx_changer_free(changer);
    *changer = (cx_changer){kind, cx_strdup(walk->part), walk->info.st_uid, walk->info.st_gid};
}

cx_changer cx_who_can_change(const char *path, const cx_change_rules *rules)
{
    static const cx_change_rules root_alone = {0};
    CX_AUTO(walk_free) struct walk walk = walk_start(path);
    cx_changer changer = {CX_ONLY_TRUSTED, NULL, 0, 0};

    if (rules == NULL)
        rules = &root_alone;
    while (walk_next(&walk) && !(rules->ignore_file && S_ISREG(walk.info.st_mode))) {
        if (walk.info.st_uid != 0 && walk.info.st_uid != rules->trusted_user) {
            blame_part(&walk, CX_OTHER_OWNER, &changer);
            return changer;
        }
        if (changer.kind == CX_ONLY_TRUSTED && has_other_writers(&walk, rules))
            blame_part(&walk, CX_OTHER_WRITERS, &changer);
    }
    if (walk.rest == NULL && changer.kind == CX_ONLY_TRUSTED)
        blame_part(&walk, CX_CHANGER_UNKNOWN, &changer);
    return changer;
}

void cx_changer_free(cx_changer *changer)
{
    cx_free(&changer->part);
}

bool cx_only_root_can_change_part(const struct stat *part)
{
    return part->st_uid == 0 &&
           !(does_mode_count(part) && (part->st_mode & (S_IWGRP | S_IWOTH)) != 0);
}

static bool may_write(const cx_user *user, const char *path)
{
    CX_AUTO(cx_stop_acting) cx_acting acting = {0};
    cx_err ignored;

    return !cx_act_as_user(user, &acting, &ignored) ||
           faccessat(AT_FDCWD, path, W_OK, AT_EACCESS) == 0;
}

/* The walk has the caller's rights: a link that the user can't see may lead to a place of that user. */
bool cx_user_can_change(const cx_user *user, const char *path)
{
    CX_AUTO(walk_free) struct walk walk = walk_start(path);

    while (walk_next(&walk))
        if (walk.info.st_uid == user->uid || /* an owner can change any mode */
            (does_mode_count(&walk.info) && may_write(user, walk.part)))
            return true;
    return walk.rest == NULL;
}
