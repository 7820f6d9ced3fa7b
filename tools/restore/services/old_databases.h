/* The databases that the loaders of cx have replaced and kept. Only their servers know them, so each service with such a loader is
 * asked: see share/services/old.bash. */
#pragma once

#include "services.h"

typedef bool restore_is_named(const cx_run *run,
                              const json_t *database); /* the others are left out */

/* Adds "databases", "databases_discarded" and "not_asked" to the result of `old`. A service whose server fails is in the last list,
 * and does not keep the others from their turn. */
CX_MUST_CHECK bool restore_add_old_databases(const cx_run *run, const cx_config *config,
                                             restore_is_named *is_named, bool discards,
                                             json_t *result, cx_err *err);
