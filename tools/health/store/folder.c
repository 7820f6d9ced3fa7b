#include "folder.h"

#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/io.h"
#include "base/text.h"
#include "config/advice.h"
#include "loop/pool.h"

enum {
    JOBS_MAX = 256,
    LOCK_WAIT_MS = 1000, /* `cx-health alerts` holds the lock for a moment, too */
};

typedef enum folder_state {
    FOLDER_OURS,
    FOLDER_GONE, /* it is not at data_dir any more; what is being sent is finished */
    FOLDER_LEFT, /* and the notices that waited in it are in memory */
} folder_state;

struct watch_folder {
    watch_folder_options options;
    cx_pool *thread;
    cx_health_store *store; /* the thread's; NULL: it can't be opened */
    int lock_fd;
    watch_place place;
    folder_state state;
    bool is_looking;
    cx_err trouble;
    json_t *damage;
};

/* ---- which folder it is */

static bool place_at(const char *data_dir, watch_place *place)
{
    CX_AUTO(cx_free) char *lock = cx_path_join(data_dir, "health.lock");
    struct stat info;

    if (lstat(lock, &info) < 0)
        return false;
    *place = (watch_place){data_dir, info.st_dev, info.st_ino};
    return true;
}

bool watch_place_check(const watch_place *place, cx_err *err)
{
    watch_place current;

    return (place_at(place->data_dir, &current) && current.device == place->device &&
            current.inode == place->inode) ||
           cx_fail(err, CX_IO, "%s was replaced or removed since the start", place->data_dir);
}

static bool place_of_lock(const char *data_dir, int lock_fd, watch_place *place, cx_err *err)
{
    struct stat info;

    if (fstat(lock_fd, &info) < 0)
        return cx_fail_errno(err, "stat health.lock");
    *place = (watch_place){data_dir, info.st_dev, info.st_ino};
    return true;
}

/* ---- opening */

static bool open_store(watch_folder *folder, bool read_only, cx_err *err)
{
    return cx_health_store_open(folder->options.data_dir, read_only, &folder->store, err) &&
           folder->options.restore(folder->store, folder->options.arg, err);
}

/* Whether the file itself is damaged. That it can't be opened now, or was written by a newer
 * release, is no damage. */
static bool is_damage(const cx_err *err)
{
    return err->code == CX_CORRUPT || err->code == CX_MALFORMED || err->code == CX_INVALID ||
           err->code == CX_TOO_LARGE;
}

/* Keeps the damaged file for whoever wants to examine it. A new one is begun. */
static bool set_aside(watch_folder *folder, const char *path, cx_err *err)
{
    static const char *const ends[] = {"", "-wal", "-shm"};

    cx_log_error(folder->options.log, CX_ERROR, "state_damaged", err);
    cx_health_store_close(&folder->store);
    for (size_t i = 0; i < CX_COUNT(ends); i++) {
        CX_AUTO(cx_free) char *from = cx_format("%s%s", path, ends[i]);
        CX_AUTO(cx_free) char *to = cx_format("%s.damaged%s", path, ends[i]);

        if (rename(from, to) < 0 && errno != ENOENT)
            return cx_fail_errno(err, "rename %s", from);
    }
    return true;
}

static bool open_writable(watch_folder *folder, cx_err *err)
{
    const char *data_dir = folder->options.data_dir;
    CX_AUTO(cx_free) char *lock = cx_path_join(data_dir, "health.lock");
    CX_AUTO(cx_free) char *path = cx_path_join(data_dir, "health.db");
    CX_AUTO(cx_free) char *damaged = cx_format("%s.damaged", path);

    if (!cx_make_folders(data_dir, 0750, NULL, err))
        return false;
    if (!cx_lock_wait(lock, LOCK_WAIT_MS, &folder->lock_fd, err))
        return cx_advise_restart(err, folder->options.run_dir, "cx-health-watch") ||
               cx_wrap(err, "health watcher");
    if (!place_of_lock(data_dir, folder->lock_fd, &folder->place, err))
        return false;
    if (!open_store(folder, false, err) &&
        (!is_damage(err) || !set_aside(folder, path, err) || !open_store(folder, false, err)))
        return false;
    if (cx_exists(damaged))
        json_array_append_new(
            folder->damage,
            json_pack("{s:o, s:s}", "file", cx_json_text(damaged), "message",
                      "the watcher's state was damaged and is kept there: silences and what was "
                      "not sent are lost; remove the file when you have looked"));
    return true;
}

bool watch_folder_open(const watch_folder_options *options, watch_folder **owner, cx_err *err)
{
    watch_folder *folder = cx_alloc(1, sizeof *folder);
    cx_err ignored;

    *owner = folder;
    folder->options = *options;
    folder->lock_fd = -1;
    folder->damage = json_array();
    if (!cx_pool_open(options->loop, 1, JOBS_MAX, &folder->thread, err))
        return false;
    if (open_writable(folder, err))
        return true;
    if (err->code == CX_BUSY || options->must_write)
        return false;
    cx_log_error(options->log, CX_ERROR, "state_not_writable", err);
    folder->trouble = *err;
    folder->state = FOLDER_LEFT;
    folder->place = (watch_place){.data_dir = options->data_dir};
    cx_fd_close(&folder->lock_fd);
    cx_health_store_close(&folder->store);
    if (!open_store(folder, true, &ignored))
        cx_health_store_close(&folder->store);
    return true;
}

void watch_folder_finish(watch_folder *folder)
{
    cx_pool_close(&folder->thread);
}

void watch_folder_close(watch_folder **owner)
{
    if (*owner == NULL)
        return;
    watch_folder_finish(*owner);
    cx_health_store_close(&(*owner)->store);
    cx_fd_close(&(*owner)->lock_fd);
    cx_json_free(&(*owner)->damage);
    cx_free(owner);
}

/* ---- a folder that was replaced: in its thread */

struct look_job {
    watch_folder *folder;
    watch_place place; /* ours; then that of the folder that was found */
    folder_state state;
    json_t *sent;    /* NULL: the outbox is in use */
    json_t *notices; /* that waited; NULL: they were not taken */
    bool is_ours, found;
    int lock_fd; /* of the folder that was found; -1: it is the old one, back in its place */
    cx_err err;
};

static bool move_into(struct look_job *job, cx_err *err)
{
    const char *data_dir = job->place.data_dir;
    CX_AUTO(cx_free) char *lock = cx_path_join(data_dir, "health.lock");
    CX_AUTO(cx_health_store_close) cx_health_store *store = NULL;
    CX_AUTO(cx_fd_close) int fd = -1;

    if (!job->is_ours && !cx_lock_wait(lock, LOCK_WAIT_MS, &fd, err))
        return cx_wrap(err, "another watcher runs here");
    if (!job->is_ours && !place_of_lock(data_dir, fd, &job->place, err))
        return false;
    if (!cx_health_store_open(data_dir, false, &store, err) ||
        (job->folder->store != NULL && !cx_health_store_carry(job->folder->store, store, err)) ||
        !watch_place_check(&job->place, err))
        return false;
    cx_health_store_close(&job->folder->store);
    job->folder->store = CX_TAKE(store);
    job->lock_fd = fd;
    fd = -1;
    return true;
}

static void look_work(void *data)
{
    struct look_job *job = data;

    job->is_ours = watch_place_check(&job->place, &job->err);
    if (job->state == FOLDER_OURS)
        return;
    if (job->state == FOLDER_GONE &&
        (job->is_ours || job->sent == NULL ||
         !cx_health_store_outbox(job->folder->store, job->sent, &job->notices, &job->err)))
        return;
    /* While the folder is being replaced it may be missing. Only the program that replaces it
     * may create it. */
    if (cx_exists(job->place.data_dir))
        job->found = move_into(job, &job->err);
}

/* ---- in the loop */

static void take_place(watch_folder *folder, const struct look_job *job)
{
    folder->state = FOLDER_OURS;
    folder->place = job->place;
    if (job->lock_fd >= 0) {
        cx_fd_close(&folder->lock_fd);
        folder->lock_fd = job->lock_fd;
    }
    cx_log_write(folder->options.log, CX_WARN, "folder_replaced", "{s:s}", "data_dir",
                 job->place.data_dir);
}

static void look_done(void *data)
{
    struct look_job *job = data;
    watch_folder *folder = job->folder;

    folder->is_looking = false;
    if (job->notices != NULL) {
        folder->state = FOLDER_LEFT;
        folder->options.rescued(CX_TAKE(job->notices), folder->options.arg);
    } else if (job->state != FOLDER_LEFT) {
        folder->state = job->is_ours ? FOLDER_OURS : FOLDER_GONE;
    }
    if (job->found)
        take_place(folder, job);
    else if (!job->is_ours)
        cx_log_error(folder->options.log, CX_ERROR, "folder_gone", &job->err);
    if (job->state != FOLDER_OURS)
        folder->options.looked(job->found, folder->options.arg);
    else if (!job->is_ours)
        watch_folder_look(folder);
    cx_json_free(&job->sent);
    cx_free(&job);
}

static void forget_removed(json_t *files)
{
    for (size_t i = json_array_size(files); i-- > 0;)
        if (!cx_exists(cx_json_text_or_empty(json_array_get(files, i), "file")))
            json_array_remove(files, i);
}

void watch_folder_look(watch_folder *folder)
{
    struct look_job *job;

    forget_removed(folder->damage);
    if (folder->is_looking)
        return;
    job = cx_alloc(1, sizeof *job);
    *job = (struct look_job){.folder = folder,
                             .place = folder->place,
                             .state = folder->state,
                             .sent = folder->options.sent(folder->options.arg),
                             .lock_fd = -1};
    folder->is_looking = watch_folder_add(folder, look_work, look_done, job);
    if (!folder->is_looking) {
        cx_json_free(&job->sent);
        cx_free(&job);
    }
}

bool watch_folder_is_gone(const watch_folder *folder)
{
    return folder->state == FOLDER_GONE;
}

const cx_err *watch_folder_trouble(const watch_folder *folder)
{
    return folder->trouble.code != CX_OK ? &folder->trouble : NULL;
}

const json_t *watch_folder_damage(const watch_folder *folder)
{
    return folder->damage;
}

bool watch_folder_add(watch_folder *folder, void (*work)(void *job), void (*done)(void *job),
                      void *job)
{
    return folder->thread != NULL && cx_pool_add(folder->thread, work, done, job);
}

bool watch_folder_store(watch_folder *folder, cx_health_store **store, cx_err *err)
{
    *store = folder->store;
    return *store != NULL || cx_fail(err, CX_UNAVAILABLE, "the watcher's file can't be opened");
}

watch_place watch_folder_place(const watch_folder *folder)
{
    return folder->place;
}
