/* The places of disks whose files a backup does not see, although it meets no error there. It names them among the paths that it
 * could not read, so that a restore takes their files from an earlier backup. Paths are as backups write them. */
#pragma once

#include "config/config.h"
#include "repo/files/exclude.h"

/* Adds the disks of the rest that have replaced another one, and are still empty. It marks them in `mounts`, for the next time.
 * Both lists of mounts are as in host.json. */
void backup_list_replaced_disks(const json_t *earlier, json_t *mounts, cx_list *places);
/* Adds those parts of a service's paths that are on a disk which the rest of the host knows, and which is not mounted now. Programs
 * may have written to its mount point since, so that need not be empty. */
void backup_list_unmounted_parts(const cx_config *config, const cx_list *paths,
                                 const cx_exclude *exclude, cx_list *places);
