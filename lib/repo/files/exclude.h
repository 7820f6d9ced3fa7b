/* What a backup leaves out. The patterns are as people know them from restic, rsync and git:
 *
 *   *.tmp           whatever has such a name, in any folder
 *   cache/          folders of this name
 *   web/logs        `logs` in any folder `web`
 *   /srv/x/old      this path only
 *
 * A `*`, a `?` and `[a-z]` stand for characters of one name, `**` in the place of a
 * name for any number of folders. What is in a folder that is left out is left out too. */
#pragma once

#include "base/json.h"

enum { CX_EXCLUDE_FILE_MAX = 1024 * 1024 };

/* {0} leaves out only what restores keep in the directories that they merge into, and their holds. */
typedef struct cx_exclude {
    cx_list
        patterns; /* the last one that matches decides; one that begins with ! keeps what it matches */
    bool caches;      /* what is in a directory with a CACHEDIR.TAG, except the tag */
    bool doubts_tags; /* such a tag counts only if it is root's, or of the directory's owner */
    bool mounts;      /* what is in a directory of another file system than its root's */
} cx_exclude;

extern const char cx_exclude_cache_tag[];

/* A ! at its beginning is part of the name. */
void cx_exclude_add(cx_exclude *exclude, const char *pattern);
/* One pattern a line; blanks around it, empty lines and those that begin with # do not count. INVALID names file and line. */
CX_MUST_CHECK bool cx_exclude_add_file(cx_exclude *exclude, const char *path, cx_err *err);
/* By `backup` of a service's description. When its file can't be read, the other keys still count. */
CX_MUST_CHECK bool cx_exclude_describe(cx_exclude *exclude, const json_t *backup, cx_err *err);
void cx_exclude_free(cx_exclude *exclude);
/* Whether this open directory is a cache that is left out (bford.info/cachedir). */
bool cx_exclude_is_cache(const cx_exclude *exclude, int folder);

/* path: from the root of the file system, without its first slash. */
bool cx_exclude_matches(const char *pattern, const char *path, bool is_folder);
bool cx_exclude_has(const cx_exclude *exclude, const char *path, bool is_folder);
