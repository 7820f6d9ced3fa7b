/* Storage: the one thread that writes to disk. Jobs come from the loop, run in the thread within one
 * transaction for all that wait (group commit), and return to the loop once that is committed.
 *
 * A batch with a job that is `durable` is fsynced before anybody is told; else it is only written
 * (it survives the process, and reaches the disk within NODE_SYNC_MS). The databases registry.db,
 * queues.db, leases.db and starts.db and the audit log are its only files. */
#pragma once

#include <event2/event.h>

#include "base/db.h"
#include "base/log.h"

enum { NODE_SYNC_MS = 1000 };

typedef struct node_storage node_storage;

typedef enum node_database {
    NODE_REGISTRY_DB,
    NODE_QUEUES_DB,
    NODE_LEASES_DB,
    NODE_STARTS_DB,
    NODE_DATABASES
} node_database;

/* First member of a job's struct; the job is a copy of its input. `work` runs in the storage thread
 * inside a transaction of its database, and touches no other one. After a failure in a batch, the jobs of
 * this database are rolled back, and each runs again, alone; what another database committed is not
 * repeated. So `work` may run twice and must start anew each time. `done` runs in the loop, exactly once,
 * after the commit, and frees the job. */
typedef struct node_job {
    bool (*work)(node_storage *storage, struct node_job *job, cx_err *err);
    void (*done)(struct node_job *job);
    node_database database;
    bool durable;
    bool no_transaction; /* runs after the batch's commit, outside of any: checkpoint, audit */
    bool lasting; /* tells what has happened already: tried again until it is stored. It fails
                            only when the storage closes. */
    bool ok;      /* for done: work succeeded and is committed */
    cx_err err;   /* for done: why not */
    /* The storage's own. */
    node_storage *storage;
    struct node_job *next;
} node_job;

/* Opens and migrates the databases and starts the thread. */
CX_MUST_CHECK bool node_storage_open(struct event_base *loop, const char *data_dir,
                                     const cx_log *log, node_storage **storage, cx_err *err);
/* Which schemas the databases below data_dir have and which ones this program knows, as
 * {"ok":bool,"databases":[{"name","path","schema","known","readable"}]}; schema is null where there is
 * no database yet. Opens them read-only, also while a node runs. */
CX_MUST_CHECK bool node_storage_schema(const char *data_dir, json_t **document, cx_err *err);
/* Whether the databases below data_dir are whole, and the counts of the messages in queues.db, as
 * {"ok":bool,"databases":[{"name","path","whole","problem"}],"messages":{…}|null}. Opens them read-only, also
 * while a node runs, and when it is dead: what it committed last is in the write-ahead log, which is read
 * too. NOT_FOUND without a folder; CONFIG for a database of another version. */
CX_MUST_CHECK bool node_storage_check(const char *data_dir, json_t **document, cx_err *err);
/* registry.db in data_dir, read-only. *has_orders: it has the table placed_order, which 0.1.0 did not make. */
CX_MUST_CHECK bool node_storage_read_registry(const char *data_dir, cx_db **db, bool *has_orders,
                                              cx_err *err);
/* queues.db in data_dir, for a command that works on it while no node does. */
CX_MUST_CHECK bool node_storage_open_queues(const char *data_dir, bool read_only, cx_db **db,
                                            cx_err *err);
/* SQL that counts the lost messages: what was accepted and is neither kept nor purged; and what a restore
 * undid, which is kept as failed with this error until somebody retries it or its retention is over. */
#define NODE_UNDONE "undone by a restore"
extern const char node_storage_lost_sql[];
/* Finishes what waits, then closes. */
void node_storage_close(node_storage **owner);

/* Storage becomes the owner of the job. More than NODE_JOBS_MAX waiting jobs: its done is called
 * at once with BUSY. */
enum { NODE_JOBS_MAX = 65536 };
void node_storage_add(node_storage *storage, node_job *job);
size_t node_storage_waiting(const node_storage *storage);
/* Why nothing can be stored now: a write failed and none has succeeded since, or one has taken longer than
 * NODE_STORAGE_LATE_MS. NULL: all is well. Lives until the loop runs on. */
enum { NODE_STORAGE_LATE_MS = 10000 };
const cx_err *node_storage_refusal(node_storage *storage);

/* Adds to a row of the table counter of queues.db. */
CX_MUST_CHECK bool node_storage_write_count(cx_db *db, const char *name, int64_t number,
                                            cx_err *err);
/* The same for a work function in a transaction of queues.db: written once for all its jobs, before the commit.
 * name is a literal. */
void node_storage_count(node_storage *storage, const char *name, int64_t number);

/* For work functions, and before the loop runs. */
cx_db *node_storage_db(node_storage *storage, node_database database);
