/* --with-search-path: a dump of PostgreSQL whose functions need one. The loader finds that out: share/services/search-path.sh. */
#pragma once

#include "base/err.h"
#include "base/mem.h"

#define RESTORE_SEARCH_PATH_HELP                                                                  \
    "load a dump of PostgreSQL whose functions need a search_path; whoever could create objects " \
    "in its databases can then run code as the superuser"

/* Tells a loader the user's choice, whatever the caller's environment says. */
void restore_pass_search_path(bool is_chosen, cx_list *env);
/* Whether a loader has failed for want of a search_path. err then names the function, its fix and the risk of the option. */
bool restore_lacks_search_path(const cx_buffer *errors, cx_code code, cx_err *err);
/* Returns this command with the option, for a shell. Caller owns. */
char *restore_repeat_with_search_path(void);
