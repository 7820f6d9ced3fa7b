#include "mixed.h"

#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "base/interrupt.h"
#include "base/io.h"
#include "base/time.h"
#include "repo/read/scope.h"
#include "repo/write/target.h"
#include "service/notes.h"
#include "service/restores.h"
#include "service/service.h"

enum { WAIT_MS = 60 * 1000, RESTORE_WAIT_MS = 60 * 60 * 1000, LOOK_MS = 250 };

static const char *service_of(const backup_mixed *mixed)
{
    return json_string_value(json_object_get(mixed->content->service, "service"));
}

/* ---- what is left out */

static bool may_read(void *arg, const char *path, cx_err *err)
{
    const backup_mixed *mixed = arg;

    for (size_t i = 0; i < mixed->patterns.count; i++)
        if (cx_scope_names(mixed->patterns.items[i], path))
            return cx_fail(err, CX_BUSY, "a restore of /%s has not ended: see sudo caxton status",
                           path);
    return true;
}

/* Adds a mixed path by each name that the walk may meet it by: a link may lead to it, or to a path of the backup. */
static void add_path(backup_mixed *mixed, const char *path)
{
    CX_AUTO(cx_free) char *real = realpath(path, NULL);

    cx_list_add(&mixed->patterns, path + (path[0] == '/'));
    for (size_t i = 0; real != NULL && i < mixed->paths->count; i++) {
        const char *name = mixed->paths->items[i] + 1;
        CX_AUTO(cx_free) char *root = realpath(mixed->paths->items[i], NULL);

        if (root == NULL)
            continue;
        if (cx_scope_names(real + 1, root + 1))
            cx_list_add(&mixed->patterns, name);
        else if (cx_scope_names(root + 1, real + 1))
            cx_list_take(&mixed->patterns, cx_format("%s%s", name, real + strlen(root)));
    }
}

/* No earlier backup stands in for a dump that is left out. So the service gets no backup, as when its dump fails. */
static bool check_dumps(const backup_mixed *mixed, const json_t *note, cx_err *err)
{
    const json_t *database =
        mixed->content->service != NULL && mixed->content->stream_count > 0
            ? cx_json_find(json_object_get(note, "databases"), "service", service_of(mixed))
            : NULL;

    return database == NULL ||
           cx_fail(err, CX_BUSY, "a restore of a database of %s has not ended",
                   service_of(mixed)) ||
           cx_hint(err, "sudo caxton status says how to end it");
}

static bool read_notes(backup_mixed *mixed, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *notes = cx_restores_unfinished(mixed->config);
    const json_t *note, *path;
    size_t at, number;

    cx_list_free(&mixed->patterns);
    json_array_foreach (notes, at, note) {
        if (!check_dumps(mixed, note, err))
            return false;
        json_array_foreach (json_object_get(note, "paths"), number, path)
            add_path(mixed, json_string_value(path) ?: "");
    }
    return true;
}

/* ---- the wait */

/* A backup needs no directory of notes, so only another holder of a lock stops it. The rest of the host has all paths, and must
 * not hold up the restore of what it leaves to a service. */
static bool try_locks(backup_mixed *mixed, int *data_fd, cx_err *err)
{
    const json_t *service = mixed->content->service;
    CX_AUTO(cx_json_free) json_t *paths = cx_json_texts(mixed->paths);

    if (service != NULL &&
        !cx_service_lock_data(mixed->config, service_of(mixed), 0, data_fd, err) &&
        err->code == CX_BUSY)
        return false;
    if ((service != NULL && cx_service_is_rest(service)) ||
        cx_restore_lock_paths(mixed->config, paths, false, &mixed->lock_fd))
        return true;
    cx_fd_close(data_fd);
    return cx_fail(err, CX_BUSY, "a restore of these files is at work");
}

static bool is_any_at_work(const cx_config *config)
{
    CX_AUTO(cx_json_free) json_t *notes = cx_restores_unfinished(config);
    const json_t *note;
    size_t at;

    json_array_foreach (notes, at, note)
        if (json_is_true(json_object_get(note, "is_at_work")))
            return true;
    return false;
}

/* ---- public */

void backup_mixed_open(backup_mixed *mixed, cx_walk_root *roots)
{
    for (size_t i = 0; roots != NULL && i < mixed->paths->count; i++) {
        roots[i].may_read = may_read;
        roots[i].may_read_arg = mixed;
    }
}

bool backup_mixed_begin(backup_mixed *mixed, const cx_run *run, struct cx_targets *targets,
                        int *data_fd, cx_err *err)
{
    const int64_t began_ms = cx_now_ms();

    for (int tries = 0; !try_locks(mixed, data_fd, err); tries++) {
        if (cx_interrupted())
            return cx_fail(err, CX_INTERRUPTED, "interrupted");
        if (cx_now_ms() - began_ms >= WAIT_MS &&
            (cx_now_ms() - began_ms >= RESTORE_WAIT_MS || !is_any_at_work(mixed->config)))
            return false;
        if (tries == 0)
            cx_remark(run, "waiting: %s", err->message);
        cx_targets_renew(targets);
        poll(NULL, 0, LOOK_MS);
    }
    return read_notes(mixed, err);
}

void backup_mixed_end(backup_mixed *mixed)
{
    cx_fd_close(&mixed->lock_fd);
}

void backup_mixed_close(backup_mixed *mixed)
{
    backup_mixed_end(mixed);
    cx_list_free(&mixed->patterns);
}
