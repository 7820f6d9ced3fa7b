/* One part of a restore: a path, a database, a service or the node. Behind each of its steps stands what a crash in it leaves.
 *
 * 1. Choose the backup, and lay out the places (choose/). At most a service file that the host lacked is installed.
 * 2. Lock, and compare with what is there (place/). A lock file stays, and keeps nobody out.
 * 3. Fetch and check dumps and files (fetch/). Live data is untouched. The next run takes over or removes NAME.new-X.
 * 4. Stop the node or the service (services/). What was stopped stays stopped, until step 6 has ended.
 * 5. Swap, one place after the other (place/), so some may be old and some new. An exchanged directory is whole; the next run renames
 *    old data that is still NAME.new-X to NAME.old-X. A merge may be done in part; what it replaced is in its old copy.
 * 6. Load the dumps, and start (services/). The files are new, and the databases may be old or loaded in part.
 * 7. Run after_restore, and tell (result.h). */
#pragma once

#include "restore/services/services.h"

typedef struct restore_options {
    cx_source_options source;
    restore_services services;
    cx_list paths, databases; /* of the call; a part has source.path or database */
    const char *target;
    cx_list components;
    const char *progress;
    bool discard_old;
    bool with_rights;
    bool partial;
    bool exact;
    bool stop_users, no_stop_users;
    bool yes;
    const char *take_back;
    const char *service;
    const char *database, *database_as, *database_stream;
    const char *recovery;
    bool in_recovery;
    restore_way_back *way_back; /* of the restore */
} restore_options;

typedef struct restore_part {
    restore_options option; /* what it points to is borrowed */
    char *service_name;
    cx_list streams;
    json_t *service;
    restore_backup backup;
    restore_job job;
    cx_scratch dumps;
    json_t *left_out, *loaded;
    bool started;
} restore_part;

/* Chooses the backup, and lays out the places. `earlier` (may be NULL) is the part before it in the same call. */
CX_MUST_CHECK bool restore_part_open(const cx_run *run, const cx_config *config,
                                     const restore_options *option, const restore_part *earlier,
                                     restore_part *part, cx_err *err);
void restore_part_close(restore_part *part);
bool restore_part_stops_node(const restore_part *part);
bool restore_part_has_dumps(const restore_part *part);
/* Compares, and unless it is a dry run fetches and checks all. Live data is untouched. */
CX_MUST_CHECK bool restore_part_fetch(const cx_run *run, restore_part *part, cx_err *err);
/* Takes the place of the later steps, for a dry run. */
CX_MUST_CHECK bool restore_part_try(const cx_run *run, restore_part *part, cx_err *err);
bool restore_part_has_files(const restore_part *part); /* once it is fetched */
/* Stops its own service or the node, puts the part in place, and starts them. */
CX_MUST_CHECK bool restore_part_replace(const cx_run *run, restore_part *part, cx_err *err);
/* Runs after_restore. */
CX_MUST_CHECK bool restore_part_finish(const cx_run *run, restore_part *part, cx_err *err);
bool restore_part_is_lacking(const restore_part *part); /* the exit status is then 1 */
/* Makes the remarks, and returns the result as a new reference. It may set run->answer_no. */
json_t *restore_part_tell(cx_run *run, restore_part *part);
/* Takes an open part through all further steps, and prints its result. It has no record, and stops only its own units. */
CX_MUST_CHECK bool restore_part_run(cx_run *run, restore_part *part, cx_err *err);
