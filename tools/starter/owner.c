#include "owner.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <linux/capability.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/io.h"
#include "base/proc.h"
#include "base/text.h"

/* Above what accounts, directory services and containers use, and below 2^31, which some programs take for negative. */
enum {
    USER_FIRST = 2010000000,
    USERS = 130000000,
    DEPTH_MAX = 256,
    MAP_MAX = 4096,
    FOLDERS_ABOVE = 2
};

static bool is_known(uid_t user)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    unsigned first, outside, count;
    cx_err ignored;

    if (!cx_read_file("/proc/self/uid_map", MAP_MAX, &text, &ignored))
        return false;
    for (const char *line = (const char *)text.data; line != NULL && *line != '\0';
         line = strchr(line, '\n') != NULL ? strchr(line, '\n') + 1 : NULL)
        if (sscanf(line, "%u %u %u", &first, &outside, &count) == 3 && user >= first &&
            user - first < count)
            return true;
    return false;
}

int64_t owner_number(const char *folder)
{
    uint8_t digest[CX_SHA256_SIZE];
    uint32_t number;

    cx_sha256(cx_bytes_of(folder), digest);
    memcpy(&number, digest, sizeof number);
    number = USER_FIRST + number % USERS;
    return geteuid() == 0 && is_known(number) ? (int64_t)number : -1;
}

/* One that was chosen for the node stays: what tells hosts or services apart by it finds the agents, too. */
static gid_t group_for(uid_t user)
{
    gid_t own = getegid();

    return own != 0 ? own : user;
}

/* ---- mapped mounts */

static bool write_map(pid_t pid, const char *name, uint32_t on_disk, uint32_t shown)
{
    char path[64], text[64];
    CX_AUTO(cx_fd_close) int fd = -1;
    int size = snprintf(text, sizeof text, "%u %u 1\n", on_disk, shown);

    snprintf(path, sizeof path, "/proc/%d/%s", (int)pid, name);
    fd = open(path, O_WRONLY | O_CLOEXEC);
    return fd >= 0 && write(fd, text, (size_t)size) == size;
}

/* A namespace of users that says who is who; nobody lives in it. -1: there is none, see errno. */
static int open_mapping(const struct stat *on_disk, uid_t user, gid_t group)
{
    int ready[2], fd = -1;
    char path[64], byte;
    pid_t pid, parent = getpid();

    if (pipe2(ready, O_CLOEXEC) < 0)
        return -1;
    pid = fork();
    if (pid == 0) {
        if (unshare(CLONE_NEWUSER) < 0 || !cx_proc_end_with_parent(parent, SIGKILL))
            _exit(1);
        (void)!write(ready[1], "", 1);
        for (;;)
            pause();
    }
    close(ready[1]);
    if (pid > 0 && read(ready[0], &byte, 1) == 1 &&
        write_map(pid, "uid_map", on_disk->st_uid, user) &&
        write_map(pid, "gid_map", on_disk->st_gid, group)) {
        snprintf(path, sizeof path, "/proc/%d/ns/user", (int)pid);
        fd = open(path, O_RDONLY | O_CLOEXEC);
    }
    close(ready[0]);
    if (pid > 0) {
        kill(pid, SIGKILL);
        waitpid(pid, NULL, 0);
    }
    return fd;
}

bool owner_show(const char *path, const char *target, uid_t user, gid_t group, cx_err *err)
{
    CX_AUTO(cx_fd_close) int tree = -1;
    CX_AUTO(cx_fd_close) int mapping = -1;
    struct mount_attr change = {.attr_set = MOUNT_ATTR_IDMAP};
    struct stat about;

    tree = open_tree(AT_FDCWD, path, OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC | AT_SYMLINK_NOFOLLOW);
    if (tree < 0 || fstat(tree, &about) < 0)
        return cx_fail_errno(err, "%s", path);
    mapping = open_mapping(&about, user, group);
    change.userns_fd = (unsigned)mapping;
    return (mapping >= 0 && mount_setattr(tree, "", AT_EMPTY_PATH, &change, sizeof change) == 0 &&
            move_mount(tree, "", AT_FDCWD, target, MOVE_MOUNT_F_EMPTY_PATH) == 0) ||
           cx_fail_errno(err, "show %s as another user's", path);
}

/* Files that the agent makes belong to root on the disk, also set-uid programs. So no other user
 * may reach them. */
static bool close_parents(const char *folder, cx_err *err)
{
    CX_AUTO(cx_free) char *above = cx_strndup(folder, (size_t)(strrchr(folder, '/') - folder));

    return chmod(above, 0700) == 0 || cx_fail_errno(err, "close %s", above);
}

bool owner_map(const agent_order *order, const agent_view *view, uid_t user, cx_err *err)
{
    struct stat about;
    cx_err why;

    if (unshare(CLONE_NEWNS) < 0 || mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) < 0)
        return cx_fail_errno(err, "make mounts of its own");
    for (size_t i = 0; i < view->count; i++) {
        const agent_view_item *item = &view->items[i];
        bool is_state = strcmp(item->path, order->folder) == 0;

        if (!item->is_own || (item->kind == VIEW_WRITE && !is_state) ||
            stat(item->path, &about) < 0 || about.st_uid == user)
            continue;
        if (is_state && !close_parents(item->path, err))
            return false;
        if (!owner_show(item->path, item->path, user, group_for(user), &why) && is_state &&
            !owner_give(item->path, user, err))
            return false;
    }
    return true;
}

/* ---- for good */

/* Below a descriptor and without following links: the agent has made these names. */
static bool give_entry(int folder, const char *name, uid_t user, int depth)
{
    CX_AUTO(cx_fd_close) int fd = -1;
    struct stat about;
    bool good = depth < DEPTH_MAX;

    if (fstatat(folder, name, &about, AT_SYMLINK_NOFOLLOW) < 0)
        return false;
    if (S_ISDIR(about.st_mode)) {
        const struct dirent *entry;
        DIR *parts;

        fd = openat(folder, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
        parts = fd < 0 ? NULL : fdopendir(dup(fd));
        if (parts == NULL)
            return false;
        while (good && (entry = readdir(parts)) != NULL)
            good = strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0 ||
                   give_entry(fd, entry->d_name, user, depth + 1);
        closedir(parts);
    }
    return good && (about.st_uid == user ||
                    fchownat(folder, name, user, group_for(user), AT_SYMLINK_NOFOLLOW) == 0);
}

bool owner_give(const char *folder, uid_t user, cx_err *err)
{
    struct stat about;

    errno = 0;
    return (stat(folder, &about) == 0 && about.st_uid == user) ||
           give_entry(AT_FDCWD, folder, user, 0) ||
           cx_fail_errno(err, "give %s to the agent's user", folder);
}

/* Whether every user may pass the folders above path. The last `opened` ones are opened for
 * that. */
static bool is_reachable(const char *path, int opened)
{
    const mode_t passing = S_IXOTH | S_IXGRP; /* the agent may have the folder's group */
    CX_AUTO(cx_free) char *folder = cx_strdup(path);
    struct stat about;
    char *slash;

    while ((slash = strrchr(folder, '/')) != NULL && slash != folder) {
        *slash = '\0';
        if (stat(folder, &about) < 0 ||
            ((about.st_mode & passing) != passing &&
             (opened <= 0 || chmod(folder, (about.st_mode & 07777) | passing) < 0)))
            return false;
        opened--;
    }
    return true;
}

bool owner_reaches(const agent_order *order, const agent_view *view)
{
    for (size_t i = 0; i < view->count; i++)
        if (view->items[i].is_own &&
            !is_reachable(view->items[i].path,
                          strcmp(view->items[i].path, order->folder) == 0 ? FOLDERS_ABOVE : 0))
            return false;
    return true;
}

bool owner_become(int64_t user, cx_err *err)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct none[_LINUX_CAPABILITY_U32S_3] = {0};

    if (user >= 0) {
        uid_t number = (uid_t)user;
        gid_t group = group_for(number);

        if (setgroups(0, NULL) < 0 || setresgid(group, group, group) < 0 ||
            setresuid(number, number, number) < 0)
            return cx_fail_errno(err, "become the agent's user");
    }
    return syscall(SYS_capset, &header, none) == 0 || cx_fail_errno(err, "give up rights");
}
