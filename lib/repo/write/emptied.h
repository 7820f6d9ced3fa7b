/* Folders that had files at the last backup and have none now. They were emptied on purpose, or
 * their disk is not mounted any more. This can't be found out here, so the folders are reported. */
#pragma once

#include "repo/format/cache.h"

/* Adds the folders above a file to the map of those that have files. */
void cx_emptied_note_file(cx_map *filled, const char *path);
/* Adds the topmost emptied folders to `emptied`, each with the number of files that it had. One that was the top of a disk
 * is also added to `unmounted`; `remounted` has the earlier device of each folder that is on another one now.
 * What is in `unread` does not count as empty. Fails as cx_cache_read. */
CX_MUST_CHECK bool cx_emptied_find(cx_cache *cache, const char *component, cx_map *filled,
                                   const cx_faults *unread, const cx_map *remounted,
                                   cx_faults *emptied, cx_list *unmounted, cx_err *err);
/* Whether the path is one of the folders or in one. */
bool cx_emptied_has(const cx_list *folders, const char *path);
