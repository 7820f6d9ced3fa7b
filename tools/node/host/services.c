#include "services.h"

#include <string.h>
#include <sys/stat.h>

#include "base/map.h"
#include "base/time.h"
#include "config/service.h"

enum { RESULTS_MAX = 4 * 1024 * 1024 };

struct node_services {
    node_storage *storage;
    const cx_config *config;
    char *results_path;
    json_t *results; /* of the file as it was at changed_at */
    struct timespec changed_at;
    ino_t inode;
    cx_map *beats; /* node_beat, by name */
};

/* No migration makes the table: the version before this one must be able to open the file. */
static const char beat_table[] = "CREATE TABLE IF NOT EXISTS beat"
                                 " (name TEXT PRIMARY KEY, at_ms INTEGER NOT NULL,"
                                 " failed INTEGER NOT NULL) STRICT, WITHOUT ROWID";

static bool load_beats(node_services *services, cx_db *db, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *rows = NULL;
    bool row = false;

    if (!cx_db_prepare(db, "SELECT name, at_ms, failed FROM beat", &rows, err))
        return false;
    while (cx_step(rows, &row, err)) {
        node_beat *beat;

        if (!row)
            return true;
        beat = cx_alloc(1, sizeof *beat);
        *beat = (node_beat){.at_ms = cx_column_int(rows, 1), .failed = cx_column_int(rows, 2) != 0};
        snprintf(beat->name, sizeof beat->name, "%s", cx_column_text(rows, 0));
        cx_map_put(services->beats, beat->name, beat);
    }
    return false;
}

typedef struct beat_job {
    node_job job;
    node_beat beat;
    node_beat_done *done;
    void *arg;
} beat_job;

static bool store_beat(node_storage *storage, node_job *base, cx_err *err)
{
    const beat_job *job = (const beat_job *)base;

    return cx_db_run(
        node_storage_db(storage, NODE_REGISTRY_DB),
        "INSERT OR REPLACE INTO beat (name, at_ms, failed) VALUES (?, ?, ?)",
        CX_ARGS(cx_text(job->beat.name), cx_integer(job->beat.at_ms), cx_integer(job->beat.failed)),
        err);
}

static void on_beat_stored(node_job *base)
{
    beat_job *job = (beat_job *)base;

    job->done(true, base->ok ? NULL : &base->err, job->arg);
    cx_free(&job);
}

/* ---- public */

bool node_services_open(node_storage *storage, const cx_config *config, node_services **result,
                        cx_err *err)
{
    CX_AUTO(node_services_close) node_services *services = cx_alloc(1, sizeof *services);
    cx_db *db = node_storage_db(storage, NODE_REGISTRY_DB);

    *services = (node_services){.storage = storage,
                                .config = config,
                                .results_path = cx_config_results(config),
                                .beats = cx_map_open()};
    if (!cx_db_exec(db, beat_table, err) || !load_beats(services, db, err))
        return false;
    *result = CX_TAKE(services);
    return true;
}

void node_services_close(node_services **owner)
{
    node_services *services = *owner;
    size_t cursor = 0;
    void *value = NULL;

    if (services == NULL)
        return;
    while (cx_map_next(services->beats, &cursor, NULL, &value))
        cx_free(&value);
    cx_map_close(&services->beats);
    cx_json_free(&services->results);
    cx_free(&services->results_path);
    cx_free(owner);
}

/* There are no results: is there anything to check? */
static json_t *describe_absence(const node_services *services)
{
    cx_err err;

    if (!cx_services_exist(services->config))
        return json_null();
    cx_fail(&err, CX_UNAVAILABLE,
            "the checks of this host's services don't run: systemctl start cx-service-checks");
    return cx_err_to_json(&err);
}

/* The file is in memory, not on a disk: reading it holds up nothing. */
json_t *node_services_results(node_services *services)
{
    struct stat about;
    cx_err err;

    if (stat(services->results_path, &about) < 0) {
        cx_json_free(&services->results);
        return describe_absence(services);
    }
    if (services->results == NULL || about.st_ino != services->inode ||
        memcmp(&about.st_mtim, &services->changed_at, sizeof about.st_mtim) != 0) {
        cx_json_free(&services->results);
        services->inode = about.st_ino;
        services->changed_at = about.st_mtim;
        if (!cx_json_read_file(services->results_path, RESULTS_MAX, &services->results, &err))
            services->results = cx_err_to_json(&err);
    }
    return json_incref(services->results);
}

json_t *node_services_beats(const node_services *services)
{
    json_t *beats = json_array();
    size_t cursor = 0;
    void *value = NULL;

    while (cx_map_next(services->beats, &cursor, NULL, &value)) {
        const node_beat *beat = value;
        json_t *json = json_pack("{s:s, s:o, s:b}", "name", beat->name, "at",
                                 cx_json_time(beat->at_ms), "failed", beat->failed);

        if (beat->node_id[0] != '\0')
            json_object_set_new(json, "node_id", cx_json_text(beat->node_id));
        if (beat->exit_status != 0)
            json_object_set_new(json, "exit_status", json_integer(beat->exit_status));
        json_array_append_new(beats, json);
    }
    return beats;
}

void node_services_beat(node_services *services, const node_beat *beat, node_beat_done *done,
                        void *arg)
{
    node_beat *known = cx_map_get(services->beats, beat->name);
    beat_job *job;
    cx_err err;

    if (known != NULL && known->at_ms >= beat->at_ms &&
        known->at_ms <= cx_wall_ms() + NODE_BEAT_AHEAD_MS) {
        done(false, NULL, arg);
        return;
    }
    if (known == NULL && cx_map_count(services->beats) >= NODE_BEATS_MAX) {
        cx_fail(&err, CX_BUSY, "more than %d different beats", NODE_BEATS_MAX);
        done(false, &err, arg);
        return;
    }
    if (known == NULL) {
        known = cx_alloc(1, sizeof *known);
        snprintf(known->name, sizeof known->name, "%s", beat->name);
        cx_map_put(services->beats, known->name, known);
    }
    *known = *beat;
    job = cx_alloc(1, sizeof *job);
    *job = (beat_job){.job = {.work = store_beat,
                              .done = on_beat_stored,
                              .database = NODE_REGISTRY_DB,
                              .durable = true},
                      .beat = *beat,
                      .done = done,
                      .arg = arg};
    node_storage_add(services->storage, &job->job);
}
