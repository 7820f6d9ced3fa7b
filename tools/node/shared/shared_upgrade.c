/* Brings the store from schema 1 to schema 2 once no node needs schema 1. A release that knows only schema 1 can't use
 * the store afterwards, and can't say so before. So each node that knows schema 2 says that, in a row "upgraded:NODE" of
 * cx.node, which earlier releases never read. The row counts while it has the session of the node's own row: a node
 * that goes back to its old release holds the migration up again.
 *
 * Until then each upgraded node surveys the rows every second. All this runs on the link that reads, so no write waits
 * for it, but for the moment in which the tables change. */
#include <string.h>

#include "database.h"
#include "shared_private.h"

/* The nodes whose last connection may have been that of an earlier release. */
#define OLD_NODES_SQL                                         \
    " FROM cx.node n WHERE id NOT LIKE '%:%' AND NOT EXISTS " \
    "(SELECT FROM cx.node WHERE id = 'upgraded:' || n.id AND session = n.session)"
#define DIGEST_SQL "md5(coalesce(string_agg(id || ' ' || session, ' ' ORDER BY id), ''))"

static const char survey_sql[] =
    "WITH step AS (SELECT * FROM json_to_recordset($2::json) AS (number bigint, session bigint)),"
    " announced AS (INSERT INTO cx.node (id, session)"
    "  SELECT 'upgraded:' || $1, session FROM step, cx.store WHERE schema = 1 AND NOT EXISTS"
    "   (SELECT FROM cx.node WHERE id = 'upgraded:' || $1 AND session = step.session)"
    "  ON CONFLICT (id) DO UPDATE SET session = excluded.session),"
    " old AS (SELECT id, session" OLD_NODES_SQL " AND id <> $1)"
    " SELECT number, json_build_object('digest', (SELECT " DIGEST_SQL " FROM old),"
    "  'old', ARRAY(SELECT id FROM old ORDER BY id),"
    "  'upgraded', ARRAY(SELECT id FROM cx.node WHERE id NOT LIKE '%:%' EXCEPT SELECT id FROM old),"
    "  'connected', ARRAY(SELECT id FROM old WHERE 'cx-node ' || id IN"
    "   (SELECT application_name FROM pg_stat_activity WHERE datname = current_database())),"
    "  'has_failed', EXISTS (SELECT FROM cx.lane WHERE failed > 0)) FROM step";

/* The first lock stops nobody, and makes an autovacuum give way. Each request begins with cx.store, so the second lock
 * lets those under way end, and makes later ones wait. It gives up long before a sender would be refused. */
static const char migration_begin_sql[] =
    "DO $migration$ BEGIN"
    " LOCK cx.lane, cx.waiting, cx.outcome IN SHARE UPDATE EXCLUSIVE MODE;"
    " SET LOCAL lock_timeout = '300ms';"
    " LOCK cx.store;"
    " IF (SELECT schema FROM cx.store) <> 1 OR (SELECT " DIGEST_SQL OLD_NODES_SQL ") <> '";
static const char migration_middle_sql[] = "' THEN RETURN; END IF; EXECUTE $file$";
static const char migration_end_sql[] =
    "$file$;"
    " UPDATE cx.store SET schema = 2;"
    " DELETE FROM cx.node WHERE id LIKE 'upgraded:%';"
    " PERFORM pg_notify(cx.channel(id), '{\"schema\":2}') FROM cx.node;"
    " EXCEPTION WHEN lock_not_available THEN NULL; END $migration$";

typedef struct upgrade_job {
    shared_job job;
    node_shared *shared;
    char *sql;
} upgrade_job;

static upgrade_job *new_job(node_shared *shared, const char *sql,
                            void (*done)(shared_job *, const json_t *, const cx_err *))
{
    upgrade_job *started = cx_alloc(1, sizeof *started);

    *started = (upgrade_job){.shared = shared, .sql = cx_strdup(sql)};
    started->job = (shared_job){.command = started->sql, .done = done};
    shared->is_upgrading = true;
    return started;
}

static void expect_no_migration(node_shared *shared)
{
    if (!shared->expects_migration)
        return;
    shared->expects_migration = false;
    shared->queue.has_due_times = shared_link_schema(shared->writer) > 1;
    shared_link_expect_migration(shared->writer, false);
    shared_tell_lanes(shared);
}

/* After an error the next tick tries again. */
static node_shared *end_job(shared_job *job, const cx_err *err)
{
    upgrade_job *ended = (upgrade_job *)job;
    node_shared *shared = ended->shared;

    if (err != NULL && shared_link_problem(shared->writer) == NULL)
        cx_log_error(shared->options.log, CX_WARN, "store_not_migrated", err);
    shared->is_upgrading = false;
    cx_free(&ended->sql);
    cx_free(&ended);
    return shared;
}

static void migration_done(shared_job *job, const json_t *answers, const cx_err *err)
{
    (void)answers; /* a notification tells all nodes of the new schema */
    end_job(job, err);
}

/* digest: of the survey. If an earlier release has connected since, nothing is done. */
static void migrate(node_shared *shared, const char *digest)
{
    CX_AUTO(cx_free)
    char *sql = cx_format("%s%s%s%s%s", migration_begin_sql, digest, migration_middle_sql,
                          shared_schema_2, migration_end_sql);

    shared_link_add(shared->reader, &new_job(shared, sql, migration_done)->job, NULL);
}

static void read_names(const json_t *survey, const char *key, cx_list *names)
{
    const json_t *name;
    size_t i;

    json_array_foreach (json_object_get(survey, key), i, name)
        cx_list_add(names, json_string_value(name));
}

static void survey_done(shared_job *job, const json_t *answers, const cx_err *err)
{
    node_shared *shared = end_job(job, err);
    CX_AUTO(cx_json_free) json_t *survey = shared_answer_parse(answers, 0);
    CX_AUTO(cx_list_free) cx_list upgraded = {0};
    CX_AUTO(cx_list_free) cx_list old = {0};

    if (survey == NULL || shared_link_schema(shared->writer) != 1)
        return;
    shared->has_no_failed = json_is_false(json_object_get(survey, "has_failed"));
    read_names(survey, "upgraded", &upgraded);
    read_names(survey, "old", &old);
    cx_list_free(&shared->awaited);
    read_names(survey, "connected", &shared->awaited);
    if (shared->options.find_awaited(&upgraded, &old, &shared->awaited, shared->options.arg) &&
        shared->awaited.count == 0)
        migrate(shared, cx_json_text_or_empty(survey, "digest"));
    else if (shared->is_survey_outdated)
        node_shared_survey(shared);
    if (shared->awaited.count > 0)
        expect_no_migration(shared);
}

void shared_upgrade_open(node_shared *shared)
{
    shared->schema = shared_link_schema(shared->writer);
    shared->queue.has_due_times = shared->schema > 0;
    shared->expects_migration = shared->schema == 1;
    shared_link_expect_migration(shared->writer, shared->expects_migration);
}

void shared_upgrade_learn(node_shared *shared)
{
    int64_t schema = shared_link_schema(shared->writer);

    if (schema == shared->schema)
        return;
    shared->schema = schema;
    shared->queue.has_due_times = schema > 1;
    cx_list_free(&shared->awaited);
    cx_log_write(shared->options.log, CX_INFO, "store_schema", "{s:I}", "schema",
                 (json_int_t)schema);
    expect_no_migration(shared);
}

void shared_upgrade_tick(node_shared *shared)
{
    if (!shared->is_upgrading || shared_link_problem(shared->writer) != NULL)
        expect_no_migration(shared);
    node_shared_survey(shared);
}

void node_shared_survey(node_shared *shared)
{
    int64_t session = shared_link_session(shared->writer);

    shared->is_survey_outdated = shared->is_upgrading;
    if (shared->is_upgrading || session == 0 || shared_link_schema(shared->writer) != 1)
        return;
    shared_link_add(shared->reader, &new_job(shared, survey_sql, survey_done)->job,
                    json_pack("[{s:I}]", "session", (json_int_t)session));
}
