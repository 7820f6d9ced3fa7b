/* Mounts that can't be written, such as a snap or a read-only bind mount. A restore goes around them, and names what the backup has
 * below them. The root directory's own mount never counts: a restore must fail there, and say why. */
#pragma once

#include "job.h"

/* Tells whether `live`, where the entry would go, is on such a mount. The entry then joins job->spared. is_whole: look at `live`
 * itself, as for a directory or a mounted file, and not at the directory above it. */
bool restore_spare_read_only(restore_job *job, const cx_content_entry *entry, const char *live,
                             bool is_whole);
/* Names each mount that has saved entries in it. It is a lack if it does not have them as they were saved. */
void restore_list_read_only(const restore_job *job, json_t *left_out);
void restore_read_only_free(restore_read_only *read_only);
