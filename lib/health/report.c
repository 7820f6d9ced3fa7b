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

/* Only the names of the watcher's alerts: the rest of its policy may hold secrets. New reference. */
static json_t *list_rules(const json_t *state)
{
    const json_t *policy = json_object_get(json_object_get(state, "policies"), "alerts");
    json_t *rules = json_array(), *group, *rule;
    const char *severity;
    size_t at;

    json_object_foreach (json_object_get(policy, "alerts"), severity, group)
        json_array_foreach (group, at, rule)
            if (json_object_get(rule, "name") != NULL)
                json_array_append_new(rules,
                                      json_pack("{s:O}", "name", json_object_get(rule, "name")));
    return rules;
}

bool cx_health_report(const char *data_dir, int64_t history_ms, json_t **report, cx_err *err)
{
    static const char *const keys[] = {"cluster", "node_id", "alerts", "saved_ms",
                                       "service_states"};
    CX_AUTO(cx_health_store_close) cx_health_store *store = NULL;
    CX_AUTO(cx_json_free) json_t *state = NULL;
    CX_AUTO(cx_json_free) json_t *silences = NULL;
    CX_AUTO(cx_json_free) json_t *outbox = NULL;
    CX_AUTO(cx_json_free) json_t *changes = NULL, *events = NULL, *parts = NULL;
    int64_t wall_ms = cx_wall_ms();

    if (!cx_health_store_open(data_dir, true, &store, err) ||
        !cx_health_store_load(store, &state, err) ||
        !cx_health_store_silences(store, false, wall_ms, &silences, err) ||
        !cx_health_store_waiting(store, &outbox, NULL, err) ||
        (history_ms > 0 && !cx_health_store_history(store, wall_ms - history_ms, HISTORY_MAX,
                                                    &changes, &events, &parts, err)))
        return false;
    *report = json_pack("{s:o, s:O, s:O, s:o, s:b}", "state",
                        state != NULL ? json_object() : json_null(), "silences", silences, "outbox",
                        outbox, "changes", changes != NULL ? CX_TAKE(changes) : json_array(),
                        "watched", is_watched(data_dir));
    json_object_set(*report, "events", events);
    json_object_set(*report, "parts", parts);
    for (size_t i = 0; i < CX_COUNT(keys); i++)
        json_object_set(json_object_get(*report, "state"), keys[i],
                        json_object_get(state, keys[i]));
    json_object_set_new(json_object_get(*report, "state"), "rules", list_rules(state));
    return true;
}
