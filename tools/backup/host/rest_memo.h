/* What a backup of the rest of the host leaves to the interim ones after it: the facts, and which files apt can bring back. Finding
 * these takes most of a quiet run. They are in the directory `cache`, and count while the host has the same stamp. */
#pragma once

#include "config/config.h"
#include "service/packaged.h"

/* A text that changes with the host's packages, accounts, mounts, units, containers and service files. NULL: can't tell. Caller
 * owns. */
char *backup_memo_stamp(const cx_config *config);
/* Returns the facts, and fills `packaged` with the marked files alone. NULL: none are there for this stamp. New reference. */
json_t *backup_memo_read(const char *cache, const char *stamp, cx_packaged *packaged);
/* A failure, or a stamp of NULL, only makes the next backup slower. */
void backup_memo_write(const char *cache, const char *stamp, const json_t *facts,
                       const cx_packaged *packaged);
