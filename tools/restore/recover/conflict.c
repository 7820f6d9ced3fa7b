#include "conflict.h"

#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "base/json.h"
#include "restore/host/host.h"

static bool copy_file(const char *from, const char *to)
{
    CX_AUTO(cx_fd_close) int source = open(from, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    CX_AUTO(cx_fd_close) int copy = -1;
    struct stat info;
    ssize_t size;

    if (source < 0 || fstat(source, &info) < 0 ||
        (copy = open(to, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600)) < 0)
        return false;
    while ((size = sendfile(copy, source, NULL, 1 << 30)) > 0) {
    }
    return size == 0 && (geteuid() != 0 || fchown(copy, info.st_uid, info.st_gid) == 0) &&
           fchmod(copy, info.st_mode & 0777) == 0;
}

static bool copy_link(const char *from, const char *to)
{
    char target[PATH_MAX] = "";

    return readlink(from, target, sizeof target - 1) > 0 && symlink(target, to) == 0;
}

/* Sets *kept, which the caller owns. A directory of its own has no link of an earlier copy on the way. */
static bool keep_copy(const char *folder, const char *path, const char *from, char **kept,
                      cx_err *err)
{
    CX_AUTO(cx_free) char *own = cx_path_join(folder, "XXXXXX");
    struct stat info;

    if (from == NULL || lstat(from, &info) < 0 || !(S_ISREG(info.st_mode) || S_ISLNK(info.st_mode)))
        return true;
    if (mkdtemp(own) == NULL)
        return cx_fail_errno(err, "make a directory in %s", folder);
    *kept = cx_path_join(own, restore_name(path));
    return (S_ISLNK(info.st_mode) ? copy_link(from, *kept) : copy_file(from, *kept)) ||
           cx_fail_errno(err, "keep /%s, which has changed on both hosts, in %s", path, own);
}

bool restore_note_conflict(const char *folder, const char *path, const char *from, cx_err *err)
{
    CX_AUTO(cx_free) char *kept = NULL;

    if (!cx_make_folders(folder, 0700, NULL, err) || !keep_copy(folder, path, from, &kept, err))
        return false;

    CX_AUTO(cx_free) char *list = cx_path_join(folder, "list");
    CX_AUTO(cx_free) char *text = NULL;
    CX_AUTO(cx_free) char *live = cx_format("/%s", path);
    CX_AUTO(cx_json_free)
    json_t *note = json_pack("{s:o, s:o}", "path", cx_json_text(live), "kept", cx_json_text(kept));
    CX_AUTO(cx_free) char *line = cx_json_line(note);
    CX_AUTO(cx_fd_close) int fd = open(list, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);

    if (fd < 0)
        return cx_fail_errno(err, "open %s", list);
    text = cx_format("%s\n", line);
    return cx_write_all(fd, cx_bytes_of(text), list, err) &&
           (syncfs(fd) == 0 || cx_fail_errno(err, "flush %s", list));
}
