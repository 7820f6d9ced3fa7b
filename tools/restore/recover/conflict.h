/* What has changed on both hosts of a move. The old host's version wins, so this host's is kept and noted first. */
#pragma once

#include "base/err.h"

/* Copies the file or link that `from` leads to into a new directory below `folder`. Then adds the line {"path","kept"} to
 * FOLDER/list. Both are on the disk when this returns. `kept` is null where there is nothing to copy, or `from` is NULL. */
CX_MUST_CHECK bool restore_note_conflict(const char *folder, const char *path, const char *from,
                                         cx_err *err);
