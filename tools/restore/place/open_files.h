/* What a restore does about files that somebody holds (holders.h). A holder goes on with the file that was replaced, so all that it
 * later writes to a SQLite database would be lost. Such a database and its journals therefore stay. For any other file, the result
 * names what must be restarted. */
#pragma once

#include "restore/job/job.h"

/* Call it as late as possible: when the units are stopped, just before the stages go in place. The databases leave the stages, and
 * join job->spared. A dry run has no stages. */
CX_MUST_CHECK bool restore_spare_held(restore_job *job, cx_err *err);
/* Adds the absolute paths of the SQLite databases that differ from those of the job, once it is fetched. */
void restore_list_changed_databases(restore_job *job, cx_list *paths);
json_t *restore_list_restarts(const restore_held *held); /* for the result; new reference */
void restore_held_free(restore_held *held);
