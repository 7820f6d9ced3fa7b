/* The old copies of this host: what restores have replaced and kept. They may be anywhere, so each restore adds its own to the
 * note replaced.json. The status names them, and the backup of the rest of the host leaves them out. */
#pragma once

#include "config/config.h"

/* Returns them, the oldest first, without those that are known to be gone. New reference.
 *
 *   path, bytes
 *   of         the path that was restored. In a copy that 0.7.0 has left, it may be the directory above that
 *   restore    the id of the restore that owns it; such a copy has none
 *   is_stage   it has what the restore has fetched, and not what that has replaced */
json_t *cx_old_copies_list(const cx_config *config);
/* Notes those that are left, and `added` unless it is NULL. */
CX_MUST_CHECK bool cx_old_copies_note(const cx_config *config, json_t *added, cx_err *err);
/* Fails if another user can change the note. */
CX_MUST_CHECK bool cx_old_copies_check(const cx_config *config, cx_err *err);
int64_t cx_old_copies_bytes(const json_t *copies);
