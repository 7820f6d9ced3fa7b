#include "repo/backup_runs.h"

#include <fnmatch.h>

enum {
    PAUSE_MAX_MS = 10 * 60 * 1000, /* the timers of node and services start up to 5 minutes apart */
    CLOCKS_APART_MS = 60 * 1000,
};

/* What a sign of a run's beginning weighs, as a pause. An id has whole seconds, so shorter pauses than these are a blur. */
enum {
    SIGN_REPEAT_MS = 1000, /* the backup can't be of the run before */
    SIGN_KIND_MS = 2000,   /* interim backups begin or end with it */
    SIGN_NODE_MS = 4000,   /* it is the node's */
};

/* Returns how long nothing was saved before the backup at `next`. An arrival long after its start is that of a copy, or of a
 * slow upload beside later runs, and tells nothing. */
static int64_t measure_pause(const cx_stored_backups *stored, size_t first, size_t next)
{
    const int64_t began_ms = stored->items[next].created_ms;
    int64_t ended_ms = stored->items[next - 1].created_ms;

    for (size_t i = first; i < next; i++) {
        const int64_t arrived_ms = stored->items[i].arrived_ms;

        if (arrived_ms > ended_ms && arrived_ms <= began_ms + CLOCKS_APART_MS)
            ended_ms = arrived_ms;
    }
    return began_ms > ended_ms ? began_ms - ended_ms : 0;
}

/* Tells whether the name was made from the paths that somebody gave: no run of the host saves such a one. */
static bool is_of_paths(const cx_stored_backup *backup)
{
    return backup->name != NULL && fnmatch("files-??????", backup->name, 0) == 0;
}

static bool is_apart(const cx_stored_backups *stored, size_t first, size_t next)
{
    const cx_stored_backup *backup = &stored->items[next], *before = backup - 1;

    return backup->is_future != before->is_future || is_of_paths(backup) != is_of_paths(before) ||
           (backup->created_ms > before->arrived_ms &&
            measure_pause(stored, first, next) > PAUSE_MAX_MS);
}

/* Returns where a run begins, after the place `after` and up to `last`: at the longest pause. Where runs follow each other at
 * once, the signs decide. */
static size_t choose_beginning(const cx_stored_backups *stored, size_t first, size_t after,
                               size_t last)
{
    size_t best = last;
    int64_t best_ms = measure_pause(stored, first, last) + SIGN_REPEAT_MS;

    for (size_t i = last; i > after; i--) {
        const cx_stored_backup *backup = &stored->items[i], *before = backup - 1;
        const bool kind_changes =
            cx_backup_is_interim(backup->id) != cx_backup_is_interim(before->id);
        const int sign = backup->name == NULL ? SIGN_NODE_MS : kind_changes ? SIGN_KIND_MS : 0;
        const int64_t weight_ms = measure_pause(stored, first, i) + sign;

        if (weight_ms > best_ms) {
            best = i;
            best_ms = weight_ms;
        }
    }
    return best;
}

/* Returns the place of the name from `first` up to before `end`; `end` if it is not there. */
static size_t find_name(const cx_stored_backups *stored, size_t first, size_t end, const char *name)
{
    while (first < end && !cx_stored_has_name(&stored->items[first], name))
        first++;
    return first;
}

size_t cx_backup_run_end(const cx_stored_backups *stored, size_t first, const char *rest_name)
{
    for (size_t next = first + 1; next < stored->count; next++) {
        const char *name = stored->items[next].name;
        const size_t same = find_name(stored, first, next, name);
        const size_t rest = find_name(stored, first, next, rest_name);

        if (is_apart(stored, first, next))
            return next;
        /* A run has each name once, and after the rest of the host at most the node. */
        if (rest < next && (same < next || name != NULL))
            return choose_beginning(stored, first, same < next && same > rest ? same : rest, next);
        if (same < next)
            return choose_beginning(stored, first, same, next);
    }
    return stored->count;
}
