/* Folders that had files at the last backup and have none now. They were emptied on purpose, or
 * their disk is not mounted any more. This can't be found out here, so the folders are reported. */
#pragma once

#include "repo/format/cache.h"

/* Adds the topmost of them, each with the number of its files, and to unmounted those that are among the
 * folders `remounted`: on another file system than before. What can't be read is not counted as empty.
 * Fails as cx_cache_read. */
CX_MUST_CHECK bool cx_emptied_find(cx_cache *cache, const char *component, const cx_walk *walk,
                                   const cx_map *remounted, cx_faults *emptied, cx_list *unmounted,
                                   cx_err *err);
/* Whether the path is one of the folders or in one. */
bool cx_emptied_has(const cx_list *folders, const char *path);
