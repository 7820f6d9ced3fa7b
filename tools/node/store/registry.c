#include "registry.h"

#include <string.h>

#include "base/io.h"
#include "base/map.h"
#include "base/time.h"

struct node_registry {
    node_registry_options options;
    char *folder; /* of the agents' state folders */
    cx_map *placed;
    int64_t placed_bytes; /* of them as JSON */
    int64_t issued; /* the highest version that was made here: it may be on its way to the disk */
    int64_t revision;
    bool touching; /* a touch is on its way to the disk */
};

/* What was signed, beside the table placed; orders: see node_placed. No migration makes the table, since the
 * version before this one must be able to open the file: else no upgrade from there could be rolled back. What
 * that version changes in `placed` has another version than the row here, and counts as not signed. */
static const char order_table[] =
    "CREATE TABLE IF NOT EXISTS placed_order"
    " (id TEXT PRIMARY KEY, version INTEGER NOT NULL, orders TEXT NOT NULL)"
    " STRICT, WITHOUT ROWID";

typedef struct registry_job {
    node_job job;
    node_registry *registry;
    bool (*write)(cx_db *db, const struct registry_job *job, cx_err *err);
    char *id, *spec;
    bool suspended;
    node_placed placed; /* of a placed agent */
    int64_t now_ms;
    int64_t revision;
    node_registry_done *done;
    void *arg;
} registry_job;

static bool read_revision(cx_db *db, int64_t *revision, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    bool row = false;

    if (!cx_db_prepare(db, "SELECT CAST(value AS INTEGER) FROM setting WHERE name = 'revision'",
                       &statement, err) ||
        !cx_step(statement, &row, err))
        return false;
    *revision = row ? cx_column_int(statement, 0) : 0;
    return true;
}

static bool write_pinned(cx_db *db, const registry_job *job, cx_err *err)
{
    CX_AUTO(cx_free) char *folder = cx_path_join(job->registry->folder, job->id);

    if (!cx_make_folders(folder, 0700, NULL, err))
        return false;
    return cx_db_run(db,
                     "INSERT INTO agent (id, spec, deployed_at) VALUES (?1, ?2, ?3)"
                     " ON CONFLICT (id) DO UPDATE SET spec = ?2, deployed_at = ?3",
                     CX_ARGS(cx_text(job->id), cx_text(job->spec), cx_integer(job->now_ms)), err);
}

static bool write_suspended(cx_db *db, const registry_job *job, cx_err *err)
{
    return cx_db_run(db, "UPDATE agent SET suspended = ? WHERE id = ?",
                     CX_ARGS(cx_integer(job->suspended), cx_text(job->id)), err);
}

static bool delete_pinned(cx_db *db, const registry_job *job, cx_err *err)
{
    return cx_db_run(db, "DELETE FROM agent WHERE id = ?", CX_ARGS(cx_text(job->id)), err);
}

/* A version that is not newer than what is there writes nothing, in both tables. One that is too far ahead of
 * the clock, as 0.1.0 may have stored it, holds up nobody. */
#define IS_OLDER                                                                 \
    "(?3 < placed.version OR (?3 = placed.version AND ?4 <= placed.changed_by))" \
    " AND placed.version <= ?5"

static bool write_placed(cx_db *db, const registry_job *job, cx_err *err)
{
    const node_placed *placed = &job->placed;
    int64_t ahead_ms = job->now_ms + NODE_PLACED_AHEAD_MS;

    if (job->spec != NULL && !delete_pinned(db, job, err))
        return false;
    if (placed->orders != NULL &&
        !cx_db_run(db,
                   "INSERT OR REPLACE INTO placed_order (id, version, orders)"
                   " SELECT ?1, ?3, ?2 WHERE NOT EXISTS"
                   " (SELECT 1 FROM placed WHERE id = ?1 AND " IS_OLDER ")",
                   CX_ARGS(cx_text(job->id), cx_text(placed->orders), cx_integer(placed->version),
                           cx_text(placed->by), cx_integer(ahead_ms)),
                   err))
        return false;
    return cx_db_run(db,
                     "INSERT INTO placed"
                     " (id, version, changed_by, spec, suspended, changed_at)"
                     " VALUES (?1, ?3, ?4, ?2, ?6, ?7) ON CONFLICT (id) DO UPDATE SET"
                     " version = excluded.version, changed_by = excluded.changed_by,"
                     " spec = excluded.spec, suspended = excluded.suspended,"
                     " changed_at = excluded.changed_at WHERE NOT (" IS_OLDER ")",
                     CX_ARGS(cx_text(job->id), cx_text(job->spec), cx_integer(placed->version),
                             cx_text(placed->by), cx_integer(ahead_ms),
                             cx_integer(placed->suspended), cx_integer(placed->changed_ms)),
                     err);
}

static bool delete_forgotten(cx_db *db, const registry_job *job, cx_err *err)
{
    return cx_db_run(db, "DELETE FROM placed WHERE spec IS NULL AND changed_at < ?",
                     CX_ARGS(cx_integer(job->now_ms - NODE_PLACED_KEEP_MS)), err);
}

/* The next one, and not below what was told already. */
static bool write_revision(cx_db *db, int64_t revision, cx_err *err)
{
    return cx_db_run(db,
                     "INSERT INTO setting (name, value) VALUES ('revision', ?1)"
                     " ON CONFLICT (name) DO UPDATE"
                     " SET value = max(CAST(value AS INTEGER) + 1, CAST(?1 AS INTEGER))",
                     CX_ARGS(cx_integer(revision)), err);
}

static bool change_work(node_storage *storage, node_job *base, cx_err *err)
{
    registry_job *job = (registry_job *)base;
    cx_db *db = node_storage_db(storage, NODE_REGISTRY_DB);

    return (job->write == NULL || job->write(db, job, err)) &&
           write_revision(db, job->revision, err) && read_revision(db, &job->revision, err);
}

static int64_t bytes_of(const node_placed *placed)
{
    CX_AUTO(cx_json_free) json_t *json = node_placed_to_json(placed);
    CX_AUTO(cx_free) char *text = cx_json_line(json);

    return (int64_t)strlen(text) + (placed->orders == NULL ? 0 : (int64_t)strlen(placed->orders));
}

/* Takes it, unless a newer version came meanwhile. */
static void keep_placed(node_registry *registry, node_placed *placed)
{
    node_placed *known = cx_map_get(registry->placed, placed->id);

    if (!node_placed_is_newer(placed, known))
        return;
    if (known == NULL) {
        known = cx_alloc(1, sizeof *known);
        cx_map_put(registry->placed, placed->id, known);
    } else {
        registry->placed_bytes -= bytes_of(known);
        node_placed_free(known);
    }
    *known = *placed;
    *placed = (node_placed){0};
    registry->placed_bytes += bytes_of(known);
}

/* The revision must grow with every change, or peers would not pull again. */
static void next_revision(node_registry *registry, int64_t stored)
{
    registry->revision = stored > registry->revision ? stored : registry->revision + 1;
}

static void change_done(node_job *base)
{
    registry_job *job = (registry_job *)base;

    if (base->ok) {
        next_revision(job->registry, job->revision);
        if (job->placed.id != NULL)
            keep_placed(job->registry, &job->placed);
    }
    if (job->done != NULL)
        job->done(base->ok ? NULL : &base->err, job->arg);
    node_placed_free(&job->placed);
    cx_free(&job->id);
    cx_free(&job->spec);
    cx_free(&job);
}

static registry_job *new_job(node_registry *registry, const char *id, node_registry_done *done,
                             void *arg)
{
    registry_job *job = cx_alloc(1, sizeof *job);

    job->job = (node_job){
        .work = change_work, .done = change_done, .database = NODE_REGISTRY_DB, .durable = true};
    job->registry = registry;
    job->id = cx_strdup(id);
    job->now_ms = cx_wall_ms();
    job->revision = registry->revision + 1;
    job->done = done;
    job->arg = arg;
    return job;
}

static bool read_spec(const char *text, const char *id, node_spec **spec, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *json = NULL;

    return cx_json_parse(cx_bytes_of(text), NODE_SPEC_BYTES_MAX * 2, id, &json, err) &&
           node_spec_parse(json, id, spec, err);
}

/* One that a build before 0.1.0 kept like the pinned ones becomes the first version of a placed one. */
static bool convert_spec(node_registry *registry, node_spec *spec, bool suspended, cx_err *err)
{
    cx_db *db = node_storage_db(registry->options.storage, NODE_REGISTRY_DB);
    CX_AUTO(cx_json_free) json_t *json = node_spec_to_json(spec);
    CX_AUTO(cx_free) char *text = cx_json_line(json);
    CX_AUTO(node_placed_free)
    node_placed placed = {.id = cx_strdup(spec->id),
                          .version = 1,
                          .spec_version = 1,
                          .by = cx_strdup(registry->options.node_id),
                          .spec = spec,
                          .suspended = suspended,
                          .changed_ms = cx_wall_ms()};
    const registry_job job = {
        .id = spec->id, .spec = text, .placed = placed, .now_ms = placed.changed_ms};

    if (!write_placed(db, &job, err))
        return false;
    keep_placed(registry, &placed);
    return true;
}

static bool load_pinned(node_registry *registry, cx_err *err)
{
    cx_db *db = node_storage_db(registry->options.storage, NODE_REGISTRY_DB);
    CX_AUTO(cx_statement_done) cx_statement *rows = NULL;
    bool row = false;

    /* A pinned agent that was to take a placed one's name, when the last process was killed before the
     * placed one was removed: it is as before. */
    if (!cx_db_exec(db,
                    "DELETE FROM agent WHERE id IN (SELECT id FROM placed WHERE spec IS NOT NULL)",
                    err) ||
        !cx_db_prepare(db, "SELECT id, spec, suspended FROM agent ORDER BY id", &rows, err))
        return false;
    for (;;) {
        node_spec *spec = NULL;
        cx_err unreadable;

        if (!cx_step(rows, &row, err))
            return false;
        if (!row)
            break;
        if (!read_spec(cx_column_text(rows, 1), cx_column_text(rows, 0), &spec, &unreadable))
            cx_log_error(registry->options.log, CX_ERROR, "agent_unreadable", &unreadable);
        else if (spec->placement == NODE_PINNED)
            registry->options.found(spec, cx_column_int(rows, 2) != 0, registry->options.arg);
        else if (!convert_spec(registry, spec, cx_column_int(rows, 2) != 0, err))
            return false;
    }
    return true;
}

static void refuse_row(const node_registry *registry, const char *id, const cx_err *why)
{
    cx_err err = *why;

    cx_wrap(&err, "agent %s in registry.db", id);
    cx_log_error(registry->options.log, CX_ERROR, "agent_unreadable", &err);
}

/* A version as its row says it, and its orders when they are of this version. */
static bool read_placed(const node_registry *registry, cx_statement *row, int64_t now_ms,
                        node_placed *placed, cx_err *err)
{
    const node_orders_check check = {registry->options.trust, now_ms, .was_kept = true};
    const char *id = cx_column_text(row, 0), *spec = cx_column_text(row, 3);
    const char *orders = cx_column_text(row, 6);
    CX_AUTO(node_placed_free)
    node_placed plain = {.id = cx_strdup(id),
                         .version = cx_column_int(row, 1),
                         .by = cx_strdup(cx_column_text(row, 2)),
                         .suspended = cx_column_int(row, 4) != 0,
                         .changed_ms = cx_column_int(row, 5)};
    cx_identity ignored;

    plain.spec_version = orders == NULL ? plain.version : 0;
    if (!node_placed_check_version(plain.version, now_ms, err) ||
        (spec != NULL && !read_spec(spec, id, &plain.spec, err)))
        return false;
    if (orders != NULL && node_orders_read(orders, &plain, &check, placed, &ignored, err))
        return strcmp(placed->id, id) == 0 || cx_fail(err, CX_CORRUPT, "its order is not its own");
    /* A removal stays valid after its signer's authority was retired. */
    if (orders != NULL && (spec != NULL || err->code != CX_CERT_INVALID))
        return false;
    *placed = plain;
    plain = (node_placed){0};
    return true;
}

static bool load_placed(node_registry *registry, cx_err *err)
{
    cx_db *db = node_storage_db(registry->options.storage, NODE_REGISTRY_DB);
    CX_AUTO(cx_statement_done) cx_statement *rows = NULL;
    const registry_job clock_job = {.now_ms = cx_wall_ms()};
    bool row = false;

    if (!cx_db_exec(db, order_table, err) || !delete_forgotten(db, &clock_job, err) ||
        !cx_db_exec(db, "DELETE FROM placed_order WHERE id NOT IN (SELECT id FROM placed)", err) ||
        !cx_db_prepare(db,
                       "SELECT placed.id, placed.version, changed_by, spec, suspended, changed_at,"
                       " orders FROM placed LEFT JOIN placed_order"
                       " ON placed_order.id = placed.id AND placed_order.version = placed.version",
                       &rows, err))
        return false;
    for (;;) {
        CX_AUTO(node_placed_free) node_placed placed = {0};
        cx_err refused;

        if (!cx_step(rows, &row, err))
            return false;
        if (!row)
            return true;
        if (read_placed(registry, rows, clock_job.now_ms, &placed, &refused))
            keep_placed(registry, &placed);
        else
            refuse_row(registry, cx_column_text(rows, 0), &refused);
    }
}

bool node_registry_open(const node_registry_options *options, node_registry **result, cx_err *err)
{
    CX_AUTO(node_registry_close) node_registry *registry = cx_alloc(1, sizeof *registry);
    cx_db *db = node_storage_db(options->storage, NODE_REGISTRY_DB);

    registry->options = *options;
    registry->folder = cx_path_join(options->data_dir, "agents");
    registry->placed = cx_map_open();
    /* In one transaction: agents of a build before 0.1.0 are converted, or still there. */
    if (!cx_db_begin(db, err) || !read_revision(db, &registry->revision, err) ||
        !load_placed(registry, err) || !load_pinned(registry, err) || !cx_db_commit(db, err))
        return false;
    registry->options.trust = NULL;
    *result = CX_TAKE(registry);
    return true;
}

void node_registry_close(node_registry **owner)
{
    node_registry *registry = *owner;
    size_t cursor = 0;
    void *value = NULL;

    if (registry == NULL)
        return;
    while (cx_map_next(registry->placed, &cursor, NULL, &value)) {
        node_placed_free(value);
        cx_free(&value);
    }
    cx_map_close(&registry->placed);
    cx_free(&registry->folder);
    cx_free(owner);
}

int64_t node_registry_revision(const node_registry *registry)
{
    return registry->revision;
}

void node_registry_put(node_registry *registry, const node_spec *spec, node_registry_done *done,
                       void *arg)
{
    registry_job *job = new_job(registry, spec->id, done, arg);
    CX_AUTO(cx_json_free) json_t *json = node_spec_to_json(spec);

    job->write = write_pinned;
    job->spec = cx_json_line(json);
    node_storage_add(registry->options.storage, &job->job);
}

void node_registry_remove(node_registry *registry, const char *id, node_registry_done *done,
                          void *arg)
{
    registry_job *job = new_job(registry, id, done, arg);

    job->write = delete_pinned;
    node_storage_add(registry->options.storage, &job->job);
}

void node_registry_suspend(node_registry *registry, const char *id, bool suspended,
                           node_registry_done *done, void *arg)
{
    registry_job *job = new_job(registry, id, done, arg);

    job->write = write_suspended;
    job->suspended = suspended;
    node_storage_add(registry->options.storage, &job->job);
}

const node_placed *node_registry_placed(const node_registry *registry, const char *id)
{
    return cx_map_get(registry->placed, id);
}

const node_placed *node_registry_next_placed(const node_registry *registry, size_t *cursor)
{
    void *value = NULL;

    return cx_map_next(registry->placed, cursor, NULL, &value) ? value : NULL;
}

/* Takes placed. */
static void store_version(node_registry *registry, node_placed *placed, node_registry_done *done,
                          void *arg)
{
    registry_job *job = new_job(registry, placed->id, done, arg);

    job->write = write_placed;
    job->placed = *placed;
    *placed = (node_placed){0};
    if (job->placed.spec != NULL) {
        CX_AUTO(cx_json_free) json_t *json = node_spec_to_json(job->placed.spec);

        job->spec = cx_json_line(json);
    }
    node_storage_add(registry->options.storage, &job->job);
}

static bool has_room(const node_registry *registry, const node_placed *placed, cx_err *err)
{
    if (placed->spec == NULL)
        return true;
    if (cx_map_get(registry->placed, placed->id) == NULL &&
        cx_map_count(registry->placed) >= NODE_PLACED_MAX)
        return cx_fail(err, CX_BUSY, "the cluster has %d agents with placement any already",
                       NODE_PLACED_MAX);
    if (registry->placed_bytes + bytes_of(placed) > NODE_PLACED_BYTES_MAX)
        return cx_fail(err, CX_BUSY,
                       "the specs of agents with placement any have %lld bytes already",
                       (long long)registry->placed_bytes);
    return true;
}

/* Removals that were kept long enough make room. */
static void forget_removed(node_registry *registry, int64_t now_ms)
{
    CX_AUTO(cx_list_free) cx_list forgotten = {0};
    size_t cursor = 0;
    void *value = NULL;
    registry_job *job;

    while (cx_map_next(registry->placed, &cursor, NULL, &value))
        if (node_placed_is_forgotten(value, now_ms))
            cx_list_add(&forgotten, ((const node_placed *)value)->id);
    if (forgotten.count == 0)
        return;
    for (size_t i = 0; i < forgotten.count; i++) {
        node_placed *placed = cx_map_remove(registry->placed, forgotten.items[i]);

        registry->placed_bytes -= bytes_of(placed);
        node_placed_free(placed);
        cx_free(&placed);
    }
    job = new_job(registry, "", NULL, NULL);
    job->write = delete_forgotten;
    node_storage_add(registry->options.storage, &job->job);
}

int64_t node_registry_next_version(node_registry *registry, const char *id)
{
    const node_placed *known = cx_map_get(registry->placed, id);

    if (known != NULL && known->version > registry->issued)
        registry->issued = known->version;
    registry->issued = node_placed_next_version(registry->issued, cx_wall_ms());
    return registry->issued;
}

void node_registry_place(node_registry *registry, node_placed *placed, node_registry_done *done,
                         void *arg)
{
    cx_err err;

    forget_removed(registry, cx_wall_ms());
    if (!node_placed_is_newer(placed, cx_map_get(registry->placed, placed->id))) {
        cx_fail(&err, CX_BUSY, "%s: it was changed at the same time", placed->id);
        cx_hint(&err, "try again");
    } else if (has_room(registry, placed, &err)) {
        store_version(registry, placed, done, arg);
        return;
    }
    node_placed_free(placed);
    done(&err, arg);
}

void node_registry_merge(node_registry *registry, node_placed *placed, node_registry_done *done,
                         void *arg)
{
    if (!node_placed_is_forgotten(placed, cx_wall_ms()) &&
        node_placed_is_newer(placed, cx_map_get(registry->placed, placed->id))) {
        store_version(registry, placed, done, arg);
        return;
    }
    node_placed_free(placed);
    if (done != NULL)
        done(NULL, arg);
}

static void touch_done(node_job *base)
{
    registry_job *job = (registry_job *)base;

    job->registry->touching = false;
    if (job->revision > job->registry->revision)
        job->registry->revision = job->revision;
    cx_free(&job->id);
    cx_free(&job);
}

void node_registry_touch(node_registry *registry)
{
    registry_job *job;

    registry->revision++;
    if (registry->touching)
        return;
    registry->touching = true;
    job = new_job(registry, "", NULL, NULL);
    job->revision = registry->revision;
    job->job.done = touch_done;
    job->job.durable = false;
    job->job.lasting = true;
    node_storage_add(registry->options.storage, &job->job);
}
