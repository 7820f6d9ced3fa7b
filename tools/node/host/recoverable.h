/* The facts for the check `recoverable`, from the notes that cx-backup, the drill and `caxton recover` leave on this host.
 * Reads small files, and never the storage. */
#pragma once

#include "config/config.h"

/* `recovery` of GET /api/v1/node; share/schemas/cx-node-status.json has its fields. backup_note: data_dir/backup.json, or NULL. New
 * reference. */
json_t *node_recoverable_facts(const cx_config *config, const json_t *backup_note);
