/* The times by which people choose backups. That of a run (repo/backup_runs.h) is that of its last backup. */
#pragma once

#include "repo/repo.h"

enum { BACKUP_MOMENT_SIZE = 40 };

/* Writes the local time that makes --at select the backup at this place in the list, and no later one. */
const char *backup_write_moment(cx_repo *repo, const cx_stored_backups *stored, size_t at,
                                char text[BACKUP_MOMENT_SIZE]);
