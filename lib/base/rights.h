/* Error hints for a user who lacks the right to a file. */
#pragma once

#include "base/err.h"

/* The only group that hints recommend joining; without this call, none. Call it before any thread starts. The text
 * is borrowed for the life of the process. */
void cx_rights_set_group(const char *group);
/* After a call on path failed with EACCES: adds a hint that says how this user gets the right (the group, or root).
 * Any other error stays as it is. Returns false. */
bool cx_advise_rights(cx_err *err, const char *path);
/* What a hint puts before a command that needs root: "as root: ", or "" for root. */
const char *cx_as_root(void);
