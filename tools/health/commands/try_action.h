/* The test of an action, for the command test-action and for the watcher that it asks. */
#pragma once

#include "base/log.h"
#include "config/config.h"

/* Returns a test's notice about this node, under the name of any alert. New reference. */
json_t *health_make_notice(const cx_config *config, const char *name, const char *status);
/* Finds an action in the document of an alerts policy. */
CX_MUST_CHECK bool health_find_action(const json_t *policy, const char *name,
                                      const json_t **definition, cx_err *err);
/* Sends a test alert, then its end, by the action of that name in the document of an alerts policy.
 * Blocks. *result is what the command prints, without `by_watcher`. */
CX_MUST_CHECK bool health_try_action(const cx_config *config, const json_t *policy,
                                     const char *name, bool is_dry_run, const cx_log *log,
                                     json_t **result, cx_err *err);
