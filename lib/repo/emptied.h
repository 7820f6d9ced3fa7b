/* Folders that had files at the last backup and have none now. They were emptied on purpose, or
 * their disk is not mounted any more. This can't be found out here, so the folders are reported. */
#pragma once

#include "repo/format/cache.h"

/* Adds the topmost of these folders to `emptied`, each with the number of files that it had. A folder that is in
 * `remounted` (it is on another file system than before) is also added to `unmounted`.
 * A folder that can't be read does not count as empty. Fails as cx_cache_read. */
CX_MUST_CHECK bool cx_emptied_find(cx_cache *cache, const char *component, const cx_walk *walk,
                                   const cx_map *remounted, cx_faults *emptied, cx_list *unmounted,
                                   cx_err *err);
/* Whether the path is one of the folders or in one. */
bool cx_emptied_has(const cx_list *folders, const char *path);
