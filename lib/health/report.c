#include "health/report.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>

#include "base/io.h"
#include "base/time.h"
#include "health/store.h"

enum { HISTORY_MAX = 10000 };

/* Whether a watcher runs: it holds health.lock. Ours is a shared lock, so that two of these
 * commands don't take each other for the watcher. */
static bool is_watched(const char *data_dir)
{
    CX_AUTO(cx_free) char *lock = cx_path_join(data_dir, "health.lock");
    CX_AUTO(cx_fd_close) int fd = open(lock, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);

    return fd >= 0 && flock(fd, LOCK_SH | LOCK_NB) < 0 && errno == EWOULDBLOCK;
}

bool cx_health_report(const char *data_dir, int64_t history_ms, json_t **report, cx_err *err)
{
    static const char *const keys[] = {"cluster", "node_id", "alerts", "quiet", "saved_ms"};
    CX_AUTO(cx_health_store_close) cx_health_store *store = NULL;
    CX_AUTO(cx_json_free) json_t *state = NULL;
    CX_AUTO(cx_json_free) json_t *silences = NULL;
    CX_AUTO(cx_json_free) json_t *outbox = NULL;
    CX_AUTO(cx_json_free) json_t *changes = NULL;
    int64_t wall_ms = cx_wall_ms();

    if (!cx_health_store_open(data_dir, true, &store, err) ||
        !cx_health_store_load(store, &state, err) ||
        !cx_health_store_silences(store, false, wall_ms, &silences, err) ||
        !cx_health_store_waiting(store, &outbox, NULL, err) ||
        (history_ms > 0 &&
         !cx_health_store_history(store, wall_ms - history_ms, HISTORY_MAX, &changes, err)))
        return false;
    *report = json_pack("{s:o, s:O, s:O, s:o, s:b}", "state",
                        state != NULL ? json_object() : json_null(), "silences", silences, "outbox",
                        outbox, "changes", changes != NULL ? CX_TAKE(changes) : json_array(),
                        "watched", is_watched(data_dir));
    for (size_t i = 0; i < CX_COUNT(keys); i++)
        json_object_set(json_object_get(*report, "state"), keys[i],
                        json_object_get(state, keys[i]));
    return true;
}
