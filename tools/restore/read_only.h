/* Mounts that can't be written, such as a snap or a read-only bind mount. A restore goes around them, and names what the backup has
 * below them. The root directory's own mount never counts: a restore must fail there, and say why. */
#pragma once

#include "base/json.h"
#include "repo/read/content.h"

typedef struct restore_job restore_job;

typedef struct restore_read_only {
    char *folder, *mount; /* the last directory that was looked at, and its mount if that is one */
    json_t *mounts; /* by mount point: the "count" of its entries, and the first that "differs" */
} restore_read_only;

/* Tells whether the path is such a mount, or would be in one. A link at its end is not followed. */
bool restore_is_read_only(const char *path);
/* Tells whether `live`, where the entry would go, is on such a mount. The entry then joins job->spared. is_whole: look at `live`
 * itself, as for a directory or a mounted file, and not at the directory above it. */
bool restore_spare_read_only(restore_job *job, const cx_content_entry *entry, const char *live,
                             bool is_whole);
/* Names each mount that has saved entries in it. It is a lack if it does not have them as they were saved. */
void restore_list_read_only(const restore_job *job, json_t *left_out);
void restore_read_only_free(restore_read_only *read_only);
