#include "apart.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <pwd.h>
#include <stdio.h>
#include <sys/sendfile.h>
#include <unistd.h>

#include "base/interrupt.h"
#include "base/io.h"

enum {
    /* Debian gives these numbers to no account, and systemd to no dynamic user. */
    SPARE_ID_FIRST = 65520,
    SPARE_ID_LAST = 65533,
    COPY_BYTES = 16 * 1024 * 1024,
};

/* Whether this user namespace has the number. */
static bool is_mapped(uid_t uid)
{
    FILE *map = fopen("/proc/self/uid_map", "re");
    unsigned long first, count;
    bool found = map == NULL;

    while (!found && fscanf(map, "%lu %*u %lu", &first, &count) == 2)
        found = uid >= first && uid - first < count;
    if (map != NULL)
        fclose(map);
    return found;
}

static cx_user find_unshared_user(void)
{
    cx_user user;
    cx_err ignored;
    uid_t id = SPARE_ID_LAST;

    if (cx_user_by_name("caxton-drill", &user, &ignored))
        return user;
    while (id > SPARE_ID_FIRST && (getpwuid(id) != NULL || getgrgid(id) != NULL))
        id--;
    return cx_user_by_id(id, id);
}

static bool copy_bytes(int from, int to, const char *name, cx_err *err)
{
    for (ssize_t size; (size = sendfile(to, from, NULL, COPY_BYTES)) != 0;) {
        if (cx_interrupted())
            return cx_fail(err, CX_INTERRUPTED, "interrupted");
        if (size < 0)
            return cx_fail_errno(err, "copy %s", name);
    }
    return true;
}

cx_user apart_user(void)
{
    cx_user user = geteuid() == 0 ? find_unshared_user() : (cx_user){0};

    user.group_count = 0;
    if (geteuid() == 0 && is_mapped(user.uid))
        return user;
    cx_user_free(&user);
    return cx_user_by_id(geteuid(), getegid());
}

bool apart_copy(int from_fd, int to_fd, const char *name, const char *ending, const cx_user *user,
                cx_err *err)
{
    CX_AUTO(cx_free) char *file = cx_format("%s%s", name, ending);
    CX_AUTO(cx_fd_close)
    int from = openat(from_fd, file, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    CX_AUTO(cx_fd_close) int to = -1;
    struct stat info;

    if (from < 0 || fstat(from, &info) < 0)
        return errno == ENOENT || cx_fail_errno(err, "open %s", file);
    if (!S_ISREG(info.st_mode))
        return cx_fail(err, CX_CORRUPT, "%s is not a regular file", file);
    to = openat(to_fd, file, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (to < 0 || fchown(to, user->uid, user->gid) < 0)
        return cx_fail_errno(err, "copy %s", file);
    return copy_bytes(from, to, file, err) &&
           (fsync(to) == 0 || cx_fail_errno(err, "sync %s", file));
}

bool apart_copy_journals(int from_fd, int to_fd, const char *name, const cx_user *user, cx_err *err)
{
    return apart_copy(from_fd, to_fd, name, "-wal", user, err) &&
           apart_copy(from_fd, to_fd, name, "-journal", user, err);
}
