/* Databases that got no snapshot: part of repo/create.h. */
#pragma once

#include "repo/create_private.h"

/* After cx_create_snapshot was tried for all items of the part: a database that is saved as it is needs its -wal and -journal,
 * so these become items too. The items may move. */
CX_MUST_CHECK bool cx_create_add_journals(struct part *part, cx_err *err);
