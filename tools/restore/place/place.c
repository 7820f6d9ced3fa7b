/* Where a backup is restored to: fresh folders beside the old ones, their lock, and the old copies that swap.c leaves. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "added_rules.h"
#include "base/io.h"
#include "base/text.h"
#include "base/time.h"
#include "old.h"

/* A process removes the lock file before it releases the lock, so that no file stays beside the
 * data. So a file that was opened before and locked after that is no lock any more: the name is
 * then gone or belongs to another file. */
static bool take_lock(restore_job *job, cx_err *err)
{
    for (;;) {
        CX_AUTO(cx_fd_close) int fd = -1;
        struct stat held, named;

        if (!cx_lock(job->lock, &fd, err))
            return err->code == CX_BUSY && cx_fail(err, CX_BUSY, "another restore is at work");
        if (fstat(fd, &held) < 0)
            return cx_fail_errno(err, "stat %s", job->lock);
        if (lstat(job->lock, &named) < 0 || held.st_dev != named.st_dev ||
            held.st_ino != named.st_ino)
            continue;
        job->lock_fd = fd;
        fd = -1;
        return true;
    }
}

static void release_lock(restore_job *job)
{
    if (job->lock_fd >= 0)
        (void)unlink(job->lock);
    cx_fd_close(&job->lock_fd);
    cx_free(&job->lock);
}

void restore_job_close(restore_job *job)
{
    cx_err ignored;

    for (size_t i = 0; i < job->place_count; i++) {
        restore_place *place = &job->places[i];

        /* Not exchanged: nothing of it counts. Else the next run gives the old one its name. */
        if (place->stage != NULL && !place->is_exchanged && !job->resume.keeps_stages)
            (void)!cx_remove_tree(place->stage, &ignored);
        cx_free(&place->path);
        cx_free(&place->stage);
        cx_free(&place->old);
        cx_free(&place->named);
        cx_free(&place->inside);
        cx_free(&place->earlier);
        cx_fd_close(&place->earlier_fd);
        cx_fd_close(&place->stage_fd);
        cx_attributes_free(&place->attributes);
    }
    cx_list_free(&job->components);
    cx_list_free(&job->untouched);
    cx_map_close(&job->spared);
    cx_json_free(&job->added.sizes);
    cx_json_free(&job->added.spared);
    restore_rules_close(&job->added.rules);
    restore_held_free(&job->held);
    restore_read_only_free(&job->read_only);
    cx_list_free(&job->databases);
    cx_list_free(&job->paths);
    cx_list_free(&job->absent);
    cx_exclude_free(&job->exclude);
    restore_recovery_free(&job->recovery);
    cx_map_close(&job->stand_ins);
    cx_map_close(&job->folders);
    restore_present_free(&job->present);
    restore_close_head(&job->resume);
    cx_list_free(&job->texts);
    cx_list_free(&job->replaced_paths);
    cx_list_free(&job->cleared);
    cx_json_free(&job->messages);
    cx_faults_free(&job->withheld);
    cx_faults_free(&job->left);
    cx_faults_free(&job->damaged);
    cx_fd_close(&job->node_lock_fd);
    release_lock(job); /* its path may begin at a held folder */
    for (size_t i = 0; i < job->place_count; i++)
        cx_fd_close(&job->places[i].parent_fd);
}

/* ---- names beside a place */

typedef bool each_sibling(const restore_place *place, const char *path, void *arg, cx_err *err);

static bool is_stage_of(const restore_job *job, const char *path)
{
    for (; job != NULL; job = job->earlier_job)
        for (size_t i = 0; i < job->place_count; i++)
            if (job->places[i].stage != NULL && cx_is_same_file(job->places[i].stage, path))
                return true;
    return false;
}

/* What stands beside the place as NAME.KIND-…. */
static bool visit_siblings(const restore_place *place, const char *kind, each_sibling *each,
                           void *arg, cx_err *err)
{
    CX_AUTO(cx_free) char *parent = restore_parent(place->path);
    CX_AUTO(cx_free) char *start = cx_format("%s.%s-", restore_name(place->path), kind);
    CX_AUTO(cx_close_directory) DIR *directory = opendir(parent);
    CX_AUTO(cx_list_free) cx_list found = {0};

    if (directory == NULL)
        return errno == ENOENT ? true : cx_fail_errno(err, "open directory %s", parent);
    for (const struct dirent *entry; (errno = 0, entry = readdir(directory)) != NULL;)
        if (cx_starts_with(entry->d_name, start) &&
            restore_is_suffix(entry->d_name + strlen(start)))
            cx_list_take(&found, cx_path_join(parent, entry->d_name));
    if (errno != 0)
        return cx_fail_errno(err, "read directory %s", parent);
    for (size_t i = 0; i < found.count; i++)
        if (!is_stage_of(place->earlier_job, found.items[i]) &&
            !each(place, found.items[i], arg, err))
            return false;
    return true;
}

/* ---- marks: a folder that holds one with its own name is a stage that was not finished. Once it was
 * exchanged it has another name, and the mark tells where the data came from. */

bool restore_write_mark(const restore_job *job, const restore_place *place, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_path_join(place->inside, restore_mark_name);
    CX_AUTO(cx_json_free)
    json_t *mark = json_pack(
        "{s:s, s:o, s:o}", "id",
        job->backup->manifest != NULL ? job->backup->manifest->id : job->way_back->id, "stage",
        cx_json_text(restore_name(place->stage)), "restored_at", cx_json_time(cx_wall_ms()));
    CX_AUTO(cx_free) char *line = NULL;
    CX_AUTO(cx_free) char *text = NULL;

    if (job->backup->lost != NULL) { /* for cx-restore verify */
        json_t *first = json_array();

        for (size_t i = 0; i < RESTORE_REMARKS_MAX; i++)
            json_array_append(first, json_array_get(job->backup->lost, i));
        json_object_set_new(mark, "lost", first);
    }
    line = cx_json_line(mark);
    text = cx_format("%s\n", line);
    return cx_replace(path, 0600, cx_bytes_of(text), err);
}

static bool is_unfinished_stage(const char *path)
{
    CX_AUTO(cx_free) char *mark_path = cx_path_join(path, restore_mark_name);
    CX_AUTO(cx_json_free) json_t *mark = NULL;
    cx_err ignored;

    return cx_json_read_file(mark_path, RESTORE_MARK_MAX, &mark, &ignored) &&
           cx_json_has_text(mark, "stage", restore_name(path));
}

/* Chooses the newest unfinished stage that nobody else can have entered. */
static bool choose_earlier(const restore_place *visited, const char *path, void *arg, cx_err *err)
{
    restore_place *place = arg;
    CX_AUTO(cx_fd_close) int fd = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    struct stat info;

    (void)visited, (void)err;
    if (fd < 0 || fstat(fd, &info) < 0 || info.st_uid != geteuid() || (info.st_mode & 077) != 0 ||
        !is_unfinished_stage(path) || strcmp(path, place->earlier ?: "") < 0)
        return true;
    cx_free(&place->earlier);
    cx_fd_close(&place->earlier_fd);
    place->earlier = cx_strdup(path);
    place->earlier_fd = fd;
    fd = -1;
    return true;
}

bool restore_find_earlier(restore_job *job, cx_err *err)
{
    for (size_t i = 0; i < job->place_count; i++)
        if (!visit_siblings(&job->places[i], "new", choose_earlier, &job->places[i], err))
            return false;
    return true;
}

/* NAME.new-X without a mark of its own is the old data of a run that was killed between the exchange
 * and the last rename: it gets the name that it should have had. The stage of a merge never holds old data. */
static bool recover_sibling(const restore_place *place, const char *path, void *arg, cx_err *err)
{
    const char *suffix =
        strrchr(path, '/') + 1 + strlen(restore_name(place->path)) + strlen(".new-");
    CX_AUTO(cx_free) char *old = cx_format("%s.old-%s", place->path, suffix);
    CX_AUTO(cx_free) char *parent = restore_parent(place->path);

    (void)arg;
    if (place->earlier != NULL && strcmp(path, place->earlier) == 0)
        return true;
    if (place->merged_into != NULL || is_unfinished_stage(path))
        return cx_remove_tree(path, err);
    if (rmdir(path) == 0) /* killed before the mark was written */
        return true;
    if (rename(path, old) < 0)
        return cx_fail_errno(err, "rename %s to %s", path, old);
    return cx_sync_folder(parent, err);
}

/* A fresh folder with its mark. */
static bool make_stage(const restore_job *job, restore_place *place, const char *suffix,
                       cx_err *err)
{
    CX_AUTO(cx_free) char *parent = restore_parent(place->path);
    CX_AUTO(cx_free) char *stage = cx_format("%s.new-%s", place->path, suffix);

    if (!cx_make_folders(parent, 0755 | CX_MODE_MASKED, NULL, err))
        return false;
    if (mkdir(stage, 0700) < 0)
        return cx_fail_errno(err, "make directory %s", stage);
    if (!restore_hold_stage(place, stage, err))
        return false;
    place->stage = CX_TAKE(stage);

    CX_AUTO(cx_free) char *named = cx_format("%s.new-%s", place->named, suffix);

    restore_note_stage(job, place, named);
    return cx_sync_folder(parent, err) && restore_write_mark(job, place, err);
}

bool restore_lock(restore_job *job, cx_err *err)
{
    const restore_place *last = &job->places[job->place_count - 1];
    CX_AUTO(cx_free) char *parent = NULL;

    /* The node's own folders are where its configuration says, which root trusts. */
    for (size_t i = 0; i < job->place_count; i++)
        if ((!restore_is_of_node(job) || job->places[i].merged_into != NULL) &&
            !restore_hold_parent(&job->places[i], err))
            return false;
    parent = restore_parent(last->path);
    job->lock = cx_format("%s/.%s.cx-restore.lock", parent, restore_name(last->path));
    for (const restore_job *other = job->earlier_job; other != NULL; other = other->earlier_job)
        if (other->lock_fd >= 0 && cx_is_same_file(other->lock, job->lock))
            return true;
    return cx_make_folders(parent, 0755 | CX_MODE_MASKED, NULL, err) && take_lock(job, err);
}

bool restore_make_stages(restore_job *job, cx_err *err)
{
    CX_AUTO(cx_free) char *suffix = restore_make_suffix();

    if (job->lock == NULL && !restore_lock(job, err))
        return false;
    for (size_t i = 0; i < job->place_count; i++)
        if (!visit_siblings(&job->places[i], "new", recover_sibling, NULL, err) ||
            !make_stage(job, &job->places[i], suffix, err))
            return false;
    return true;
}

static bool note_path(const restore_place *place, const char *path, void *arg, cx_err *err)
{
    (void)place, (void)err;
    cx_list_add(arg, path);
    return true;
}

bool restore_list_old_of_node(const char *path, cx_list *copies, cx_err *err)
{
    CX_AUTO(cx_free) char *whole = restore_without_last_slashes(path);
    CX_AUTO(cx_free) char *merged = cx_path_join(path, restore_merge_name);
    struct stat info;

    return visit_siblings(&(restore_place){.path = whole}, "old", note_path, copies, err) &&
           (stat(path, &info) < 0 || !S_ISDIR(info.st_mode) ||
            visit_siblings(&(restore_place){.path = merged}, "old", note_path, copies, err));
}

bool restore_node_runs(const cx_config *config, bool *runs, cx_err *err)
{
    CX_AUTO(cx_free) char *lock = cx_config_data(config, "node.lock");
    CX_AUTO(cx_fd_close) int fd = -1;

    *runs = false;
    if (!cx_exists(lock) || cx_lock(lock, &fd, err))
        return true;
    *runs = err->code == CX_BUSY;
    return *runs;
}
