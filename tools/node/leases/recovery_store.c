/* What recovery keeps on disk: the nodes and the name of its memory in leases.db, and the least fence. */
#include <fcntl.h>
#include <sys/stat.h>

#include "base/io.h"
#include "base/text.h"
#include "base/time.h"
#include "recovery_private.h"

enum { FENCE_FILE_MAX = 1024 };

/* The other nodes of the cluster, and those that belong to it no longer. No migration makes the table, since the
 * version before this one must be able to open the file: else no upgrade from there could be rolled back. */
static const char member_table[] =
    "CREATE TABLE IF NOT EXISTS member"
    " (node_id TEXT PRIMARY KEY, birth INTEGER NOT NULL, gone INTEGER NOT NULL)"
    " STRICT, WITHOUT ROWID";

bool node_recovery_get(cx_db *db, const char *name, int64_t *value, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    bool row = false;

    if (!cx_db_prepare(db, "SELECT value FROM setting WHERE name = ?", &statement, err))
        return false;
    cx_bind_text(statement, 1, name);
    if (!cx_step(statement, &row, err))
        return false;
    *value = row ? cx_column_int(statement, 0) : 0;
    return true;
}

static bool set_number(cx_db *db, const char *name, int64_t value, cx_err *err)
{
    return cx_db_run(db, "INSERT OR REPLACE INTO setting (name, value) VALUES (?, ?)",
                     CX_ARGS(cx_text(name), cx_integer(value)), err);
}

static bool save_work(node_storage *storage, node_job *base, cx_err *err)
{
    const member_job *job = (const member_job *)base;
    cx_db *db = node_storage_db(storage, NODE_LEASES_DB);

    if (job->node_id == NULL)
        return set_number(db, job->name, job->number, err);
    return cx_db_run(db, "INSERT OR REPLACE INTO member (node_id, birth, gone) VALUES (?, ?, ?)",
                     CX_ARGS(cx_text(job->node_id), cx_integer(job->birth), cx_integer(job->gone)),
                     err);
}

static void save_done(node_job *base)
{
    member_job *job = (member_job *)base;

    if (job->done != NULL)
        job->done(CX_TAKE(job->answer), base->ok ? NULL : &base->err, job->arg);
    cx_json_free(&job->answer);
    cx_free(&job->node_id);
    cx_free(&job);
}

void recovery_save_members(node_recovery *recovery, member_job initial)
{
    member_job *job = cx_alloc(1, sizeof *job);

    *job = initial;
    job->job = (node_job){
        .work = save_work, .done = save_done, .database = NODE_LEASES_DB, .durable = true};
    node_storage_add(recovery->options.storage, &job->job);
}

void recovery_save_member(node_recovery *recovery, const char *node_id, bool gone)
{
    recovery_save_members(recovery,
                          (member_job){.node_id = cx_strdup(node_id),
                                       .birth = cx_recovery_birth(recovery->core, node_id),
                                       .gone = gone});
    recovery->options.counted(recovery->options.arg);
}

void recovery_add_member(node_recovery *recovery, const char *node_id, int64_t birth)
{
    cx_err ignored;

    if (cx_check_id("node", node_id, &ignored) && cx_recovery_add(recovery->core, node_id, birth))
        recovery_save_member(recovery, node_id, false);
}

void recovery_remove_member(node_recovery *recovery, const char *node_id)
{
    if (cx_recovery_remove(recovery->core, node_id, cx_now_ms()))
        recovery_save_member(recovery, node_id, true);
}

/* Made of the file's inode number and creation time: a copy has others. */
static int64_t name_file(const char *path)
{
    struct statx info;
    uint64_t name = 0;

    if (statx(AT_FDCWD, path, 0, STATX_INO | STATX_BTIME, &info) < 0)
        return 0;
    name = info.stx_ino;
    if (info.stx_mask & STATX_BTIME)
        name =
            name * 1000003 + (uint64_t)info.stx_btime.tv_sec * 1000000000U + info.stx_btime.tv_nsec;
    return (int64_t)(name % INT64_MAX) + 1;
}

static bool load_members(node_recovery *recovery, cx_db *db, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *rows = NULL;
    bool row = false;

    if (!cx_db_prepare(db, "SELECT node_id, birth, gone FROM member", &rows, err))
        return false;
    while (true) {
        const char *node_id;

        if (!cx_step(rows, &row, err))
            return false;
        if (!row)
            return true;
        node_id = cx_column_text(rows, 0);
        cx_recovery_add(recovery->core, node_id, cx_column_int(rows, 1));
        if (cx_column_int(rows, 2) != 0)
            cx_recovery_remove(recovery->core, node_id, cx_now_ms());
    }
}

void recovery_raise_least_fence(node_recovery *recovery, int64_t fence)
{
    if (fence <= recovery->least_fence)
        return;
    recovery->least_fence = fence;
    recovery_save_members(recovery, (member_job){.name = "least_fence", .number = fence});
}

/* Both numbers stay as they are if the file does not have them. */
static bool read_fence_file(const node_recovery *recovery, int64_t *fence, int64_t *nodes,
                            cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_format("%s" NODE_LEAST_FENCE, recovery->options.config_path);
    CX_AUTO(cx_json_free) json_t *file = NULL;

    return !cx_exists(path) ||
           (cx_json_read_file(path, FENCE_FILE_MAX, &file, err) &&
            cx_json_need_int(file, path, "fence", 0, cx_lease_fence_limit(0), fence, err) &&
            cx_json_get_int(file, path, "nodes", 1, INT32_MAX, nodes, err));
}

bool recovery_load_state(node_recovery *recovery, cx_err *err)
{
    const node_recovery_options *options = &recovery->options;
    cx_db *db = node_storage_db(options->storage, NODE_LEASES_DB);
    CX_AUTO(cx_free) char *path = cx_path_join(options->data_dir, "leases.db");
    CX_AUTO(cx_free) char *carried = cx_path_join(options->data_dir, NODE_LEASES_CARRIED);
    bool is_last = cx_exists(carried), is_copy;
    int64_t remembers = 0, file = 0, birth = 0, nodes = 0;

    if (!cx_db_exec(db, member_table, err) ||
        !node_recovery_get(db, "members", &recovery->counted, err) ||
        !node_recovery_get(db, "birth", &birth, err) ||
        !node_recovery_get(db, "file", &file, err) ||
        !node_recovery_get(db, "joined", &recovery->joined_ms, err) ||
        !node_recovery_get(db, "ran_until", &recovery->stopped_ms, err) ||
        !node_recovery_get(db, "remembers", &remembers, err))
        return false;
    if (recovery->counted > 0) /* a leases.db that 0.1.0 has stored has all that it granted */
        remembers = 1;
    recovery->file = name_file(path);
    is_copy = file != 0 && file != recovery->file && !is_last;
    /* The old folder of a restore may be put back: then the others know of a newer birth. */
    if (remembers == 0 || is_copy || is_last || birth == 0) {
        birth = cx_wall_ms();
        recovery->joined_ms = recovery->counted > 0 ? 0 : birth;
        if (!set_number(db, "joined", recovery->joined_ms, err))
            return false;
    }
    recovery->core = cx_recovery_open(&(cx_recovery_options){.node_id = options->node_id,
                                                             .least = options->bootstrap_expect,
                                                             .kept = remembers != 0,
                                                             .lost = is_copy,
                                                             .birth = birth},
                                      cx_now_ms());
    recovery->reported = node_reported_nodes_open();
    recovery->witnesses = node_witnesses_open();
    recovery->early = json_object();
    recovery->unseen_seeds = options->has_seeds; /* until the gossip agent tells */
    recovery_count_unseen(recovery);
    return load_members(recovery, db, err) &&
           node_recovery_get(db, "least_fence", &recovery->least_fence, err) &&
           read_fence_file(recovery, &recovery->file_fence, &nodes, err) &&
           node_farewells_open(options->storage, options->tls, &recovery->farewells, err) &&
           (remembers == 0 || is_copy ||
            node_recovery_mark(db, node_recovery_name_of(recovery), err)) &&
           (!is_last || cx_remove_file(carried, err));
}

bool node_recovery_least_fence(node_recovery *recovery, int64_t *least_fence, cx_err *err)
{
    int64_t fence = recovery->file_fence, nodes = INT32_MAX;

    if (!read_fence_file(recovery, &fence, &nodes, err))
        return false;
    if (fence != recovery->file_fence) {
        recovery->file_fence = fence;
        cx_recovery_lower_least(recovery->core, nodes);
        recovery->options.counted(recovery->options.arg);
    }
    recovery_raise_least_fence(recovery, fence);
    *least_fence = recovery->least_fence;
    return true;
}

bool node_recovery_mark(cx_db *db, node_recovery_name name, cx_err *err)
{
    return set_number(db, "birth", name.birth, err) && set_number(db, "file", name.file, err) &&
           set_number(db, "remembers", 1, err);
}
