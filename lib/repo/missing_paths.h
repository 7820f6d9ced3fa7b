/* The paths of the host that a backup could not read, so that a restore can take them from an earlier backup. Names of files are
 * private, and a recovery has only an identity, so the manifest has them encrypted for the backup's recipients. */
#pragma once

#include "repo/files/fault.h"
#include "repo/format/manifest.h"

/* Fills manifest->missing_paths from the faults of the backup and the directories whose disk is gone. It stays empty if nothing
 * is missing, or more than can be named. `previous` is the backup of that name before it, or NULL. */
void cx_missing_paths_seal(const cx_faults *faults, const cx_list *unmounted,
                           const cx_naming *naming, const cx_manifest *previous,
                           cx_manifest *manifest);
/* Adds the paths, as backups write them. False: the manifest does not name them, or no identity opens them. */
bool cx_missing_paths_open(const cx_manifest *manifest, const cx_age_identities *identities,
                           cx_list *paths);
