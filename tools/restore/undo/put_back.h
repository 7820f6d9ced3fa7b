/* Puts the kept copy of a place back, by an item of `places` in a way back (way_back.h). What is in the way is kept in turn.
 * Others may change the directories meanwhile, so every step begins at a descriptor and follows no link. Each can be repeated. */
#pragma once

#include "restore/place/place.h"

/* NOT_FOUND: the restore has kept a copy, and it is gone. */
CX_MUST_CHECK bool restore_check_kept_files(const json_t *place, cx_err *err);
/* Both keep what they move away under `suffix`, and add where that is to `previous`. */
CX_MUST_CHECK bool restore_remove_created(const cx_config *config, const json_t *place,
                                          const char *suffix, cx_list *previous, cx_err *err);
CX_MUST_CHECK bool restore_put_files_back(const cx_config *config, const json_t *place,
                                          const char *suffix, cx_list *previous, cx_err *err);
