#include "config/agent_specs.h"

#include <fcntl.h>

#include "base/db.h"
#include "base/db_files.h"
#include "base/io.h"

static const char registry[] = "registry.db";

/* Returns SQLite's result. */
static int add_specs(sqlite3 *db, const char *sql, json_t *specs)
{
    sqlite3_stmt *statement = NULL;
    int result = sqlite3_prepare_v2(db, sql, -1, &statement, NULL);

    while (statement != NULL && (result = sqlite3_step(statement)) == SQLITE_ROW) {
        const char *text = (const char *)sqlite3_column_text(statement, 0);
        CX_AUTO(cx_json_free) json_t *spec = json_loads(text != NULL ? text : "", 0, NULL);

        json_array_append_new(specs, json_pack("{s:O*, s:O*, s:O*, s:O*}", "id",
                                               json_object_get(spec, "id"), "command",
                                               json_object_get(spec, "command"), "read",
                                               json_object_get(spec, "read"), "write",
                                               json_object_get(spec, "write")));
    }
    sqlite3_finalize(statement);
    return result == SQLITE_DONE || result == SQLITE_ERROR /* no such table */ ? SQLITE_OK : result;
}

static bool read_specs(const char *path, json_t **result, cx_err *err)
{
    CX_AUTO(cx_free) char *wal = cx_format("%s-wal", path);
    CX_AUTO(cx_db_disconnect) sqlite3 *db = NULL;
    CX_AUTO(cx_json_free) json_t *specs = json_array();
    int fault;

    /* Even a reader makes -wal and -shm files, unless it is alone. */
    if (!cx_db_connect(path, cx_exists(wal) ? CX_DB_READ : CX_DB_READ_ALONE, &db, err))
        return false;
    sqlite3_db_config(db, SQLITE_DBCONFIG_ENABLE_VIEW, 0, NULL);
    fault = add_specs(db, "SELECT spec FROM agent", specs);
    if (fault == SQLITE_OK)
        fault = add_specs(db, "SELECT spec FROM placed", specs);
    if (fault != SQLITE_OK)
        return cx_db_fail(NULL, fault, registry, err);
    *result = CX_TAKE(specs);
    return true;
}

const cx_confined_job cx_agent_specs_job = {"agent-specs", read_specs, "cx-backup"};

bool cx_agent_specs_read(const char *data_dir, const cx_user *owner, json_t **specs, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_path_join(data_dir, registry);
    CX_AUTO(cx_fd_close) int folder = -1;

    if (owner == NULL)
        return read_specs(path, specs, err);
    folder = open(data_dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
    return folder < 0
               ? cx_fail_errno(err, "open directory %s", data_dir)
               : cx_confined_run(&cx_agent_specs_job, owner, folder, registry, NULL, specs, err);
}
