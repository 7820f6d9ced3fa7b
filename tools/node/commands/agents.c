/* agents: name the agents whose specs need a look, because 0.1.0 has stored them. */
#include "commands.h"
#include "config/config.h"
#include "node/store/storage.h"

/* The specs that 0.1.0 has stored have neither `read` nor `write`, and their agents saw the whole host. */
static const char without_paths_sql[] =
    "SELECT id FROM (SELECT id, spec FROM agent UNION SELECT id, spec FROM placed)"
    " WHERE json_valid(spec) AND coalesce(json_array_length(spec, '$.read'), 0)"
    " + coalesce(json_array_length(spec, '$.write'), 0) = 0 ORDER BY id";
static const char placed_sql[] = "SELECT id FROM placed WHERE spec IS NOT NULL ORDER BY id";
static const char unsigned_sql[] =
    "SELECT id FROM placed WHERE spec IS NOT NULL AND NOT EXISTS (SELECT 1 FROM placed_order o"
    " WHERE o.id = placed.id AND o.version = placed.version AND orders ->> '$.deploy' IS NOT NULL)"
    " ORDER BY id";

static bool add_ids(cx_db *db, const char *sql, json_t *document, const char *key, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *rows = NULL;
    json_t *ids = json_array();
    bool row = false;

    json_object_set_new(document, key, ids);
    if (!cx_db_prepare(db, sql, &rows, err))
        return false;
    while (cx_step(rows, &row, err)) {
        if (!row)
            return true;
        json_array_append_new(ids, cx_json_text(cx_column_text(rows, 0)));
    }
    return false;
}

static bool run_agents(cx_run *run, const void *parsed, cx_err *err)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_db_close) cx_db *db = NULL;
    CX_AUTO(cx_json_free) json_t *document = json_object();
    bool has_orders = false;

    (void)parsed;
    if (!cx_config_load(run->config_path, true, &config, err) ||
        !node_storage_read_registry(config->data_dir, &db, &has_orders, err) ||
        !add_ids(db, without_paths_sql, document, "without_paths", err) ||
        !add_ids(db, has_orders ? unsigned_sql : placed_sql, document, "unsigned", err))
        return false;
    return cx_emit(run, document, err);
}

const cx_command node_review_agents = {
    .name = "agents",
    .summary = "name the agents that need a look because 0.1.0 has stored their specs",
    .description =
        "Reads registry.db in data_dir directly, so the node may be stopped, or of an earlier "
        "release. without_paths: agents whose spec has neither `read` nor `write`. They see only "
        "the system, their program and their own directory, and can't call the tools of cx; add "
        "the other paths that they use, and deploy them again. unsigned: agents with placement any "
        "that no administrator has signed. A node that joins later does not run them until `caxton "
        "agents endorse --unsigned --all` has signed them. Nothing is changed.",
    .run = run_agents,
};
