/* Groups the backups of a host into the runs that have made them, as `backup list` shows them. A run saves dumps, then files, and
 * the rest of the host last. The node comes first, or by its own timer at any place. No manifest says which run has made it, so
 * the listing's names and times decide.
 *
 * To find the newest run up to a time, go through the runs from place 0. A run's time is that of its last backup: as a limit, it
 * selects all of the run's backups, and none of a later run.
 *
 * Pure: no I/O. */
#pragma once

#include "repo/repo.h"

/* Returns the place after the last backup of the run that begins at `first`. stored has the backups of all names, and rest_name is
 * CX_SERVICE_REST. */
size_t cx_backup_run_end(const cx_stored_backups *stored, size_t first, const char *rest_name);
