#include "old.h"

#include <fcntl.h>
#include <fts.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "base/text.h"
#include "repo/files/walk.h"
#include "service/old_copies.h"

/* ---- where they go */

static bool is_roots_alone(const char *folder)
{
    CX_AUTO(cx_changer_free) cx_changer changer = cx_who_can_change(folder, NULL);

    return changer.kind == CX_ONLY_TRUSTED;
}

/* A rename crosses neither a mount nor the border of a subvolume. */
static bool is_same_mount(const char *path, const char *other)
{
    struct statx left, right;

    return statx(AT_FDCWD, path, 0, STATX_MNT_ID, &left) == 0 &&
           statx(AT_FDCWD, other, 0, STATX_MNT_ID, &right) == 0 &&
           left.stx_mnt_id == right.stx_mnt_id && left.stx_dev_major == right.stx_dev_major &&
           left.stx_dev_minor == right.stx_dev_minor;
}

char *restore_find_old_home(const char *folder, bool may_be_beside)
{
    CX_AUTO(cx_free) char *real = geteuid() == 0 ? realpath(folder, NULL) : NULL;
    CX_AUTO(cx_free) char *home = cx_strdup(real ?: "/");
    uint8_t digest[CX_SHA256_SIZE];
    int steps = 0;

    for (; strcmp(home, "/") != 0 && !is_roots_alone(home); steps++) {
        CX_AUTO(cx_free) char *parent = restore_parent(home);

        if (!is_same_mount(home, parent))
            break;
        cx_free(&home);
        home = CX_TAKE(parent);
    }
    if (steps <= (may_be_beside ? 1 : 0))
        return NULL;
    /* --discard-old must not take the old files of another directory. */
    cx_sha256(cx_bytes_of(real), digest);

    CX_AUTO(cx_free) char *mark = cx_hex((cx_bytes){digest, 4});
    CX_AUTO(cx_free) char *name = cx_format("%s-%s", restore_merge_name, mark);

    return cx_path_join(home, name);
}

/* ---- noting and removing */

int64_t restore_measure_room(const char *path)
{
    char *roots[] = {(char *)(uintptr_t)path, NULL};
    FTS *tree = path != NULL ? fts_open(roots, FTS_PHYSICAL | FTS_NOCHDIR, NULL) : NULL;
    int64_t bytes = 0;

    if (tree == NULL)
        return 0;
    for (const FTSENT *entry; (entry = fts_read(tree)) != NULL;)
        if (entry->fts_info == FTS_F)
            bytes += entry->fts_statp->st_blocks * S_BLKSIZE;
    fts_close(tree);
    return bytes;
}

/* A link at the end is not followed: another user may have put it there. */
static char *make_absolute(const char *path)
{
    CX_AUTO(cx_free) char *parent = restore_parent(path);
    CX_AUTO(cx_free) char *real = realpath(parent, NULL);

    return cx_path_join(real ?: parent, restore_name(path));
}

void restore_note_old(const restore_job *job, const restore_place *place)
{
    if (place->old == NULL || job->config->path[0] == '\0')
        return;

    CX_AUTO(cx_free) char *path = make_absolute(place->old);
    CX_AUTO(cx_free) char *of = realpath(place->merged_into ?: place->named, NULL);
    CX_AUTO(cx_json_free)
    json_t *copy =
        json_pack("{s:o, s:o, s:I}", "path", cx_json_text(path), "of", cx_json_text(of ?: ""),
                  "bytes", (json_int_t)restore_measure_room(path));
    cx_err ignored; /* the result names the copy, too */

    (void)!cx_old_copies_note(job->config, copy, &ignored);
}

/* Whether there is a repository in the folder, whoever knows of it. */
static bool has_backups(const char *folder, bool *has, cx_err *err)
{
    static const char mark[] = "/repo.json";
    const cx_walk_root root = {.path = folder, .name = "", .raw = true};
    CX_AUTO(cx_walk_free) cx_walk walk = {0};
    struct stat info;

    *has = false;
    if (lstat(folder, &info) < 0 || !S_ISDIR(info.st_mode))
        return true;
    if (!cx_walk_all(&root, 1, &walk, err))
        return false;
    for (size_t i = 0; i < walk.count && !*has; i++) {
        CX_AUTO(cx_free) char *path = cx_path_join(folder, walk.entries[i].path);
        size_t size = strlen(path);

        if (!cx_ends_with(path, mark))
            continue;
        path[size - strlen(mark)] = '\0';

        CX_AUTO(cx_free) char *backups = cx_path_join(path, "backups");
        CX_AUTO(cx_free) char *format_2 = cx_path_join(path, "v2");

        *has = cx_exists(backups) || cx_exists(format_2);
    }
    return true;
}

bool restore_remove_old(const cx_run *run, const char *path, const char *shown, size_t *count,
                        cx_err *err)
{
    bool has = false;

    if (!has_backups(path, &has, err))
        return false;
    if (has) {
        cx_remark(run,
                  "%s is kept: there are backups in it; move them to a place that no restore "
                  "replaces",
                  shown);
        return true;
    }
    (*count)++;
    return run->dry_run || cx_remove_tree(path, err);
}
