/* Stops and starts the node and the services around a restore, and loads their dumps. */
#pragma once

#include "call.h"
#include "one_database.h"
#include "restore/choose/choose.h"

/* ---- node.c */

typedef struct restore_services {
    const char *stop_command;
    const char *start_command;
    bool no_services;
    const char *hold;   /* the file that keeps the units from starting (outage.h); may be NULL */
    bool stays_stopped; /* after a failure: an earlier restore has left the data mixed */
    bool (*after_files)(void *arg,
                        cx_err *err); /* before a service's dumps and start; may be NULL */
    void *arg;
} restore_services;

#define RESTORE_SERVICE_OPTIONS(type, field)                                                     \
    {"stop-command", CX_TEXT(type, field.stop_command), "CMD", NULL,                             \
     "stops the node; default: systemctl stop cx-node, where that unit is active"},              \
        {"start-command", CX_TEXT(type, field.start_command), "CMD", NULL,                       \
         "starts it again; default: systemctl start cx-node, where it was stopped"},             \
    {                                                                                            \
        "no-services", CX_FLAG(type, field.no_services), NULL, NULL, "neither stop nor start it" \
    }

/* Stops the node if it runs, and waits until its lock is free. *stopped tells whether it did. */
CX_MUST_CHECK bool restore_stop(const cx_run *run, const cx_config *config,
                                const restore_services *services, bool *stopped, cx_err *err);
CX_MUST_CHECK bool restore_start(const cx_run *run, const cx_config *config,
                                 const restore_services *services, bool stopped, bool *started,
                                 cx_err *err);

/* ---- units.c */

typedef enum restore_service_step {
    RESTORE_STOP,
    RESTORE_STOP_APPLICATION,
    RESTORE_START_DATABASES,
    RESTORE_START,
} restore_service_step;

CX_MUST_CHECK bool restore_switch_service(const cx_run *run, const json_t *service,
                                          const restore_services *services,
                                          restore_service_step step, cx_err *err);
/* Takes over the directory of a fetch of this backup's streams that was cut off, or makes a new one. */
CX_MUST_CHECK bool restore_open_dumps(const restore_job *job, cx_scratch *scratch, cx_err *err);
/* Before anything is replaced: checks that the commands `load` can be started, and reads and checks all streams. */
CX_MUST_CHECK bool restore_fetch_streams(const restore_job *job, cx_scratch *scratch, cx_err *err);
/* Stops the service, puts the stages in place if `swaps`, gives each fetched stream (scratch may be NULL) to its `load` while
 * only the database runs, and starts the service. Adds the streams' names to `loaded`. After a failed load the application
 * stays stopped. It is started again only if nothing has changed. */
CX_MUST_CHECK bool restore_replace_service(const cx_run *run, restore_job *job,
                                           const restore_services *services, bool swaps,
                                           const char *scratch, json_t *loaded, cx_err *err);
CX_MUST_CHECK bool restore_run_last_command(const cx_run *run, const restore_job *job, cx_err *err);

/* ---- writers.c */

/* Waits until no backup reads the service's data, and keeps the next one out while *lock_fd is open. */
CX_MUST_CHECK bool restore_await_backup(const cx_run *run, const cx_config *config,
                                        const char *name, int *lock_fd, cx_err *err);
/* Appends the description's units, and those of `backup.stop` that run or start at boot. */
void restore_list_writers(const json_t *service, cx_list *units);
