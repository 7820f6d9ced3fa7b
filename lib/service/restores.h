/* The restores that have begun to change live data, and have not ended. Each has the note cx-restore.unfinished.ID.json:
 *
 *   version       1
 *   id            of the restore
 *   command       ends it, and take_back takes it back
 *   paths         that may be of two times now; absolute, and perhaps patterns
 *   service       that is restored as a whole
 *   databases     [{service, stream, name}] that may be loaded in part; the name "" means all that the service dumps
 *   stopped       the users of the data, as libexec/lib/restore-users has found them
 *   idle          those that did not need a stop. Neither kind can start while the file cx-restore.ID.hold exists
 *   quiet_until   failing checks raise no alert until then, while the restore is at work
 *
 * The note that 0.7.0 has left has no id in its name, and neither paths nor databases. It counts only with `has_begun` or `stopped`. */
#pragma once

#include "config/config.h"

/* Returns the notes, the oldest first, each with its `file` and with `is_at_work`: its process still runs. Only root can tell that.
 * New reference. */
json_t *cx_restores_unfinished(const cx_config *config);
char *cx_restore_note_name(const char *id); /* for cx_note_write; caller owns */
/* Claims a restore's id, or any other word, for as long as *fd is open. BUSY: another has claimed it. */
CX_MUST_CHECK bool cx_restore_claim(const cx_config *config, const char *word, int *fd,
                                    cx_err *err);
bool cx_restore_is_at_work(const cx_config *config, const char *id);
/* Keeps a restore and the backups apart, if the absolute paths of one are at or below those of the other, for as long as *fd is open.
 * False: the other side is at work. *fd stays -1 if this user or host keeps no notes. */
CX_MUST_CHECK bool cx_restore_lock_paths(const cx_config *config, const json_t *paths,
                                         bool is_restore, int *fd);
