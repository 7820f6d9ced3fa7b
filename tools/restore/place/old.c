#include "old.h"

#include <fcntl.h>
#include <fts.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "base/text.h"
#include "repo/files/snapshot.h"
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
    /* The places of one job have the same suffix. */
    cx_sha256(cx_bytes_of(real), digest);

    CX_AUTO(cx_free) char *mark = cx_hex((cx_bytes){digest, 4});
    CX_AUTO(cx_free) char *name = cx_format("%s-%s", restore_merge_name, mark);

    return cx_path_join(home, name);
}

/* ---- noting */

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

static void note_copy(const restore_job *job, const char *path, const char *of, bool is_stage)
{
    CX_AUTO(cx_json_free)
    json_t *copy = json_pack("{s:o, s:o, s:I, s:s*, s:o*}", "path", cx_json_text(path), "of",
                             cx_json_text(of), "bytes", (json_int_t)restore_measure_room(path),
                             "restore", job->way_back != NULL ? job->way_back->id : NULL,
                             "is_stage", is_stage ? json_true() : NULL);
    cx_err ignored; /* a full disk must not prevent a restore, whose result names the copy */

    (void)!cx_old_copies_note(job->config, copy, &ignored);
}

void restore_note_old(const restore_job *job, const restore_place *place)
{
    if (place->old == NULL || job->config->path[0] == '\0')
        return;

    CX_AUTO(cx_free) char *path = make_absolute(place->old), *of = restore_name_origin(job, place);
    struct stat info;
    cx_err ignored; /* a take-back then looks for the copy by its suffix */

    note_copy(job, path, of, false);
    if (place->noted == NULL || json_object_get(place->noted, "kept") != NULL ||
        lstat(path, &info) < 0)
        return;
    json_object_set_new(place->noted, "kept", restore_path_to_hex(path));
    json_object_set_new(place->noted, "inode", json_integer((json_int_t)info.st_ino));
    (void)!restore_way_back_save(job->way_back, &ignored);
}

void restore_note_stage(const restore_job *job, const restore_place *place, const char *path)
{
    if (job->way_back == NULL || job->way_back->claim_fd < 0 || restore_is_of_node(job))
        return;

    CX_AUTO(cx_free) char *absolute = make_absolute(path);
    CX_AUTO(cx_free) char *of = place != NULL ? restore_name_origin(job, place) : NULL;

    note_copy(job, absolute, of ?: cx_json_text_or_empty(job->service, "service"), true);
}

bool restore_remove_copy(const char *path, cx_err *err)
{
    for (size_t i = 0; cx_snapshot_companions[i] != NULL; i++) {
        CX_AUTO(cx_free) char *journal = cx_format("%s%s", path, cx_snapshot_companions[i]);

        (void)unlink(journal);
    }
    return cx_remove_tree(path, err);
}
