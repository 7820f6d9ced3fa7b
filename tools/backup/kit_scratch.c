/* The private directory on tmpfs: a part of kit.h. */
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "kit.h"

#define SCRATCH "/dev/shm/cx-kit."

bool kit_scratch_open(kit_scratch *scratch, cx_err *err)
{
    char path[] = SCRATCH "XXXXXX";
    glob_t found = {0};

    glob(SCRATCH "??????", 0, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        CX_AUTO(kit_scratch_close) kit_scratch left = {0};
        CX_AUTO(cx_free) char *lock = cx_path_join(found.gl_pathv[i], "lock");
        struct stat about;

        if (lstat(found.gl_pathv[i], &about) == 0 && S_ISDIR(about.st_mode) &&
            about.st_uid == geteuid() && cx_exists(lock) && cx_lock(lock, &left.lock, err))
            left.path = cx_strdup(found.gl_pathv[i]);
    }
    globfree(&found);
    if (mkdtemp(path) == NULL)
        return cx_fail_errno(err, "make %s", path);

    /* The lock gets its name when it is held, or another run could take this directory for a leftover. */
    CX_AUTO(cx_free) char *new_lock = cx_path_join(path, "new-lock");
    CX_AUTO(cx_free) char *lock = cx_path_join(path, "lock");

    *scratch = (kit_scratch){.path = cx_strdup(path), .lock = -1};
    return cx_lock(new_lock, &scratch->lock, err) &&
           (rename(new_lock, lock) == 0 || cx_fail_errno(err, "rename %s", new_lock));
}

void kit_scratch_close(kit_scratch *scratch)
{
    cx_err ignored;

    if (scratch->path == NULL)
        return;
    (void)!cx_remove_tree(scratch->path, &ignored); /* else the next run removes it */
    cx_fd_close(&scratch->lock);
    cx_free(&scratch->path);
}
