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

/* Removes a directory that a run has left; with `taker`, that gets it instead. */
static void settle_leftover(const char *place, const char *name, cx_scratch *taker)
{
    CX_AUTO(cx_free) char *path = cx_path_join(place, name);
    CX_AUTO(cx_fd_close) int fd = open(path, DIRECTORY_FLAGS);
    struct stat about;
    cx_err ignored; /* the next run tries again */

    if (fd < 0 || fstatat(fd, mark, &about, AT_SYMLINK_NOFOLLOW) < 0 || about.st_uid != geteuid() ||
        flock(fd, LOCK_EX | LOCK_NB) < 0)
        return;
    if (taker != NULL && fstat(fd, &about) == 0 && about.st_uid == geteuid() &&
        (about.st_mode & 077) == 0) {
        *taker = (cx_scratch){.path = CX_TAKE(path), .lock = fd};
        fd = -1;
    } else {
        (void)!cx_remove_tree(path, &ignored);
    }
}

/* `scratch` gets the first whose name begins with `wanted`, which may be NULL. */
static void settle_leftovers(const char *place, const char *prefix, const char *wanted,
                             cx_scratch *scratch)
{
    CX_AUTO(cx_close_directory) DIR *entries = opendir(place);

    for (const struct dirent *entry; entries != NULL && (entry = readdir(entries)) != NULL;) {
        const bool is_wanted =
            wanted != NULL && scratch->path == NULL && cx_starts_with(entry->d_name, wanted);

        if (cx_starts_with(entry->d_name, prefix))
            settle_leftover(place, entry->d_name, is_wanted ? scratch : NULL);
    }
}

const char *cx_scratch_place(void)
{
    const char *place = getenv("TMPDIR");

    return place != NULL && place[0] != '\0' ? place : "/var/tmp";
}

bool cx_scratch_open(const char *place, const char *prefix, cx_scratch *scratch, cx_err *err)
{
    CX_AUTO(cx_free) char *path = NULL;

    if (place == NULL || place[0] == '\0')
        place = cx_scratch_place();
    settle_leftovers(place, prefix, NULL, scratch);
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

bool cx_scratch_resume(const char *prefix, const char *label, cx_scratch *scratch, cx_err *err)
{
    CX_AUTO(cx_free) char *start = cx_format("%s%s", prefix, label);

    settle_leftovers(cx_scratch_place(), prefix, start, scratch);
    return scratch->path != NULL || cx_scratch_open(NULL, start, scratch, err);
}

void cx_scratch_close(cx_scratch *scratch)
{
    cx_err ignored;

    if (scratch->path == NULL)
        return;
    if (!scratch->stays)
        (void)!cx_remove_tree(scratch->path, &ignored);
    cx_fd_close(&scratch->lock);
    cx_free(&scratch->path);
}
