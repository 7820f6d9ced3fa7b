#include "repo/files/beneath.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/io.h"

int cx_open_beneath(int folder, const char *path, int flags, mode_t mode)
{
    struct open_how how = {
        .flags = (uint64_t)(unsigned)flags | O_CLOEXEC,
        .mode = mode,
        .resolve = RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS | RESOLVE_NO_MAGICLINKS,
    };

    return (int)syscall(SYS_openat2, folder, path, &how, sizeof how);
}

int cx_open_above(const char *path, const char **name, int *nofollow)
{
    const char *slash = strrchr(path, '/');
    CX_AUTO(cx_free)
    char *folder = slash == NULL ? cx_strdup(".") : cx_strndup(path, (size_t)(slash - path) + 1);
    int fd = open(folder, O_PATH | O_DIRECTORY | O_CLOEXEC);
    struct stat info;

    *name = slash == NULL ? path : slash + 1;
    if ((*name)[0] == '\0')
        *name = ".";
    *nofollow =
        geteuid() != 0 || (fd >= 0 && fstat(fd, &info) == 0 && info.st_uid == 0) ? 0 : O_NOFOLLOW;
    return fd;
}

bool cx_hold_folder(const char *path, int *fd, char **held, cx_err *err)
{
    const char *name;
    int nofollow;
    CX_AUTO(cx_fd_close) int above = cx_open_above(path, &name, &nofollow);

    *fd = above < 0 ? -1 : openat(above, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC | nofollow);
    if (*fd < 0 && nofollow != 0 && (errno == ENOTDIR || errno == ELOOP))
        return cx_fail(err, CX_PERMISSION, "%s is a link in a directory of another user", path) ||
               cx_hint(err, "remove it, or name another directory");
    if (*fd < 0)
        return cx_fail_errno(err, "open directory %s", path);
    *held = cx_beneath_path(*fd, NULL);
    return true;
}

char *cx_beneath_path(int fd, const char *name)
{
    return cx_format("/proc/self/fd/%d%s%s", fd, name != NULL ? "/" : "", name != NULL ? name : "");
}

void cx_beneath_explain(const char *path, const char *known_as, cx_err *err)
{
    const char *at = strstr(err->message, path);
    CX_AUTO(cx_free) char *message = NULL;

    /* Another descriptor's number may begin with this one's. */
    while (at != NULL && at[strlen(path)] >= '0' && at[strlen(path)] <= '9')
        at = strstr(at + 1, path);
    if (at == NULL)
        return;
    message =
        cx_format("%.*s%s%s", (int)(at - err->message), err->message, known_as, at + strlen(path));
    snprintf(err->message, sizeof err->message, "%s", message);
}
