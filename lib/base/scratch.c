#include "base/scratch.h"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"

enum { DIRECTORY_FLAGS = O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC };

/* A person may have a directory with a similar name. Ours get this file once they are locked. */
static const char mark[] = ".cx-scratch";

static void remove_if_left(const char *place, const char *name)
{
    CX_AUTO(cx_free) char *path = cx_path_join(place, name);
    CX_AUTO(cx_fd_close) int fd = open(path, DIRECTORY_FLAGS);
    struct stat about;
    cx_err ignored; /* the next run tries again */

    if (fd >= 0 && fstatat(fd, mark, &about, AT_SYMLINK_NOFOLLOW) == 0 &&
        about.st_uid == geteuid() && flock(fd, LOCK_EX | LOCK_NB) == 0)
        (void)!cx_remove_tree(path, &ignored);
}

static void remove_leftovers(const char *place, const char *prefix)
{
    CX_AUTO(cx_close_directory) DIR *entries = opendir(place);

    for (const struct dirent *entry; entries != NULL && (entry = readdir(entries)) != NULL;)
        if (cx_starts_with(entry->d_name, prefix))
            remove_if_left(place, entry->d_name);
}

bool cx_scratch_open(const char *place, const char *prefix, cx_scratch *scratch, cx_err *err)
{
    CX_AUTO(cx_free) char *path = NULL;

    if (place == NULL)
        place = getenv("TMPDIR");
    if (place == NULL || place[0] == '\0')
        place = "/var/tmp";
    remove_leftovers(place, prefix);
    path = cx_format("%s/%sXXXXXX", place, prefix);
    if (mkdtemp(path) == NULL)
        return cx_fail_errno(err, "make the directory %s", path);
    scratch->lock = open(path, DIRECTORY_FLAGS);
    scratch->path = CX_TAKE(path);
    if (scratch->lock >= 0 && flock(scratch->lock, LOCK_EX | LOCK_NB) == 0) {
        int fd = openat(scratch->lock, mark, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);

        cx_fd_close(&fd);
    }
    return true;
}

void cx_scratch_close(cx_scratch *scratch)
{
    cx_err ignored;

    if (scratch->path == NULL)
        return;
    (void)!cx_remove_tree(scratch->path, &ignored);
    cx_fd_close(&scratch->lock);
    cx_free(&scratch->path);
}
