/* Keeps a backup from saving data of two times. It waits for a restore that switches its paths, and leaves out what one that was cut
 * off has mixed (service/restores.h): such a path is missing, like one that can't be read. */
#pragma once

#include "backup/common/backup.h"

typedef struct backup_mixed {
    const cx_config *config;
    const backup_content *content; /* NULL: the node's backup, which no such restore touches */
    const cx_list *paths;          /* of the backup */
    int lock_fd;                   /* of those; -1: not held */
    cx_list patterns;              /* of the mixed paths, without the first slash */
} backup_mixed;

/* Hooks into the roots of the files: one for each of `paths`, or NULL. */
void backup_mixed_open(backup_mixed *mixed, cx_walk_root *roots);
/* Waits until no restore switches the service or the paths, and keeps restores out. *data_fd gets the service's lock of
 * service/notes.h, if that can be had. BUSY: the wait is over, or a database that the service dumps is mixed. */
CX_MUST_CHECK bool backup_mixed_begin(backup_mixed *mixed, const cx_run *run,
                                      struct cx_targets *targets, int *data_fd, cx_err *err);
void backup_mixed_end(backup_mixed *mixed); /* lets restores in again */
void backup_mixed_close(backup_mixed *mixed);
