/* Puts the finished stages in the place of the live data. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

#include "base/io.h"
#include "old.h"
#include "repo/files/snapshot.h"

static bool lock_node(restore_job *job, const restore_place *place, cx_err *err)
{
    const char *folder = place->merged_into != NULL ? place->merged_into : place->path;
    CX_AUTO(cx_free) char *lock = cx_path_join(folder, "node.lock");

    if (job->node_lock_fd >= 0 || !cx_exists(lock) || cx_lock(lock, &job->node_lock_fd, err))
        return true;
    if (job->target != NULL) {
        cx_wrap(err, "a node runs on %s", folder);
        return cx_hint(err, "stop it, or choose a directory that no node uses");
    }
    cx_wrap(err, "the node runs");
    return cx_hint(err, "stop it, or give --stop-command and --start-command");
}

static bool sync_parent(const char *path, cx_err *err)
{
    CX_AUTO(cx_free) char *parent = restore_parent(path);

    return cx_sync_folder(parent, err);
}

static bool move_path(const char *from, const char *to, cx_err *err)
{
    if (rename(from, to) < 0)
        return cx_fail_errno(err, "rename %s to %s", from, to);
    return sync_parent(to, err);
}

/* A database and its journals are exchanged together: SQLite would apply the old journal to the restored file. */
static bool swap_journals(const restore_place *place, const char *from, const char *old,
                          cx_err *err)
{
    for (size_t i = 0; cx_snapshot_companions[i] != NULL; i++) {
        CX_AUTO(cx_free) char *live = cx_format("%s%s", place->path, cx_snapshot_companions[i]);
        CX_AUTO(cx_free) char *kept = cx_format("%s%s", old, cx_snapshot_companions[i]);
        CX_AUTO(cx_free) char *staged = cx_format("%s%s", from, cx_snapshot_companions[i]);

        if ((cx_exists(live) && !move_path(live, kept, err)) ||
            (cx_exists(staged) && !move_path(staged, live, err)))
            return false;
    }
    return true;
}

/* The old file keeps a second name until the new one has its place. */
static bool swap_file(const restore_job *job, restore_place *place, const char *old, cx_err *err)
{
    CX_AUTO(cx_free) char *from = cx_path_join(place->inside, restore_name(place->path));

    if (place->existed && link(place->path, old) < 0)
        return cx_fail_errno(err, "link %s to %s", place->path, old);
    restore_note_old(job, place); /* a kill must not hide it */
    if (cx_snapshot_is_database(AT_FDCWD, from) && !swap_journals(place, from, old, err))
        return false;
    return sync_parent(place->path, err) && move_path(from, place->path, err) &&
           cx_remove_tree(place->stage, err);
}

/* Exchanges old and new in one step, so that the folder always exists. If the file system can't
 * do that, they are renamed one after the other. */
static bool swap_folder(restore_place *place, const char *old, cx_err *err)
{
    if (!place->existed)
        return move_path(place->stage, place->path, err);
    if (renameat2(AT_FDCWD, place->stage, AT_FDCWD, place->path, RENAME_EXCHANGE) == 0) {
        place->is_exchanged = true;
        return sync_parent(place->path, err) && move_path(place->stage, old, err);
    }
    if (errno != EINVAL && errno != ENOSYS)
        return cx_fail_errno(err, "exchange %s and %s", place->stage, place->path);
    if (!move_path(place->path, old, err))
        return false;
    if (move_path(place->stage, place->path, err))
        return true;
    (void)!rename(old, place->path); /* better the old one than none */
    return false;
}

static bool swap_place(const restore_job *job, restore_place *place, cx_err *err)
{
    const char *suffix = restore_suffix_of(place);
    CX_AUTO(cx_free) char *old = cx_format("%s.old-%s", place->path, suffix);

    place->existed = cx_exists(place->path);
    if (place->existed && job->target != NULL)
        return cx_fail(err, CX_EXISTS, "%s was made during the restore", place->named);
    place->old = place->existed ? cx_format("%s.old-%s", place->named, suffix) : NULL;
    if (place->is_file ? !swap_file(job, place, old, err) : !swap_folder(place, old, err))
        return false;
    cx_free(&place->stage);
    /* A node's data remembers where it came from; elsewhere the mark has done its work. */
    if (!place->is_data && !place->is_file) {
        CX_AUTO(cx_free)
        char *mark =
            cx_path_join(place->stage_fd >= 0 ? place->inside : place->path, restore_mark_name);

        return cx_remove_file(mark, err);
    }
    return true;
}

/* The data comes last, so that everything that the node needs to read it is already in place. */
bool restore_swap(restore_job *job, cx_err *err)
{
    /* The application has run since the added files were counted. */
    if (!restore_recheck_present(job, err) ||
        (job->added.is_exact && !restore_find_added(job, err)) || !restore_spare_held(job, err))
        return false;
    for (size_t i = 0; i < job->place_count; i++) {
        restore_place *place = &job->places[i];
        bool is_exchanged = place->is_used && place->merged_into == NULL;

        if ((place->is_data || job->target != NULL) && !lock_node(job, place, err))
            return false;
        if ((place->is_data && job->backup->lost != NULL && !restore_write_mark(job, place, err)) ||
            (is_exchanged && !restore_carry_over(job, place, err)) ||
            !restore_keep_undone(job, place, err) ||
            (is_exchanged && !place->is_file && !restore_hand_over(job, place, err)))
            return false;
    }
    if (job->glob != NULL && restore_is_in_place(job))
        restore_list_replaced(job);
    job->has_changed = true;
    if (!restore_adjust_present(job, err))
        return false;
    for (size_t i = 0; i < job->place_count; i++) {
        restore_place *place = &job->places[i];
        const bool is_done = !place->is_used ||
                             (place->merged_into != NULL ? restore_merge(job, place, -1, NULL, err)
                                                         : swap_place(job, place, err));

        restore_note_old(job, place);
        if (!is_done)
            return false;
    }

    struct timespec now;

    clock_gettime(CLOCK_REALTIME, &now);
    job->swapped_ns = now.tv_sec * 1000000000LL + now.tv_nsec;
    return true;
}
