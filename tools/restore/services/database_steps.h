/* Replaces a database in steps, so that its users are stopped only for the switch. The loaders of cx know them by CX_STEP:
 *
 *   prepare   stdin is the dump. PostgreSQL loads it under a side name, and prints its server; MariaDB only checks that it is whole
 *   drop      gives that up
 *   switch    stdin is the dump. The database becomes that of the dump
 *   look      prints "kept" if there is a copy whose name has .old-CX_KEPT
 *   back      the database becomes that copy, which is then gone
 *   discard   removes that copy
 *
 * CX_DATABASE and CX_SERVER name the database. What switch and back replace is kept, and CX_SUFFIX may give the time in its name.
 * A load of a whole dump has no CX_STEP, but CX_SUFFIX and CX_KEPT. The last three steps then get an empty CX_DATABASE, and mean all that it has
 * replaced. With CX_SUFFIX a loader removes no copy, and CX_DISCARD_OLD only lets it go on if it can't make one. */
#pragma once

#include "services.h"

/* `database` is {name, service, stream, server, suffix, discards_old}, as a restore's record has it. It has
 * `is_foreign` if its loader knows no steps, `is_kept` after a look, and `next_suffix` for the copy that the step back makes. */

bool restore_knows_steps(const json_t *stream);
/* Appends such an item for each fetched dump that has a `load`. */
void restore_list_dumps(const restore_job *job, const char *scratch, json_t *databases);
/* Takes the step prepare, and sets `server`. */
CX_MUST_CHECK bool restore_prepare_database(const cx_run *run, const restore_job *job,
                                            const char *scratch, json_t *database, cx_err *err);
json_t *restore_make_database_suffix(int64_t wall_ms); /* new reference */
/* Returns CX_SUFFIX for a load. It is empty if an earlier try has kept the state from before the restore. */
const char *restore_suffix_for(const json_t *database);
/* Takes one of the other steps. Only switch has `scratch`. IO: the database may be loaded in part. */
CX_MUST_CHECK bool restore_take_step(const cx_run *run, const cx_config *config, json_t *database,
                                     const char *name, const char *scratch, cx_err *err);
