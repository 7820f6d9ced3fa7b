/* Puts the kept copy of a place back, by an item of `places` in a restore's record (job/way_back.h). That is a merge whose source
 * is the copy, so what is in the way is kept in turn. It can be repeated. */
#pragma once

#include "restore/place/place.h"

char *restore_find_kept(const json_t *place); /* NULL: there is none, or it is gone. Caller owns */
/* NOT_FOUND: the restore has kept a copy, and it is gone. */
CX_MUST_CHECK bool restore_check_kept_files(const json_t *place, cx_err *err);
/* `earlier_job` (may be NULL) may hold the lock of the directory. Adds the new kept copy to `previous`, and the paths that do not
 * get their earlier rights to `withheld`. */
CX_MUST_CHECK bool restore_put_files_back(restore_way_back *way_back,
                                          const restore_job *earlier_job, const json_t *place,
                                          cx_list *previous, cx_list *withheld, cx_err *err);
