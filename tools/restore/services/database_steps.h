/* Replaces one database in steps, so that its users are stopped only for the switch. The loaders of cx know them by CX_STEP:
 *
 *   prepare   stdin is the dump. PostgreSQL loads it under a side name, and prints its server; MariaDB only checks that it is whole
 *   drop      gives that up
 *   switch    stdin is the dump. The database becomes that of the dump
 *   look      prints "kept" if there is a copy whose name has .old-CX_KEPT
 *   back      the database becomes that copy
 *
 * CX_DATABASE and CX_SERVER name the database. What switch and back replace is kept, and CX_SUFFIX may give the time in its name. */
#pragma once

#include "services.h"

/* `database` is the record {name, service, stream, server, suffix, with_search_path, discards_old}, as a way back has it. */

/* Fills the record for the one dump that restore_pick_database has left, and takes the step prepare. */
CX_MUST_CHECK bool restore_prepare_database(const cx_run *run, const restore_job *job,
                                            const char *scratch, json_t *database, cx_err *err);
void restore_drop_database(const cx_run *run, const cx_config *config, const json_t *database);
/* IO: the database may be loaded in part. */
CX_MUST_CHECK bool restore_switch_database(const cx_run *run, const cx_config *config,
                                           const json_t *database, const char *scratch,
                                           const char *suffix, cx_err *err);
/* Whether the copy with the record's suffix is there. */
CX_MUST_CHECK bool restore_find_kept_database(const cx_run *run, const cx_config *config,
                                              const json_t *database, bool *is_kept, cx_err *err);
CX_MUST_CHECK bool restore_take_database_back(const cx_run *run, const cx_config *config,
                                              const json_t *database, cx_err *err);
