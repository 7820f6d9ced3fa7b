/* The JSON in which nodes tell each other of their leases and of their memory (recovery.h).
 *
 * now_ms is the caller's monotonic clock: a lease travels with the time that it has left. */
#pragma once

#include "base/json.h"
#include "lease/grant.h"
#include "recovery_rules.h"

/* A lease that is not held has no owner and no fence. New reference. */
json_t *node_recovery_lease_to_json(const cx_lease *lease, int64_t now_ms);
/* Fills an empty lease, and checks the limits of each field. The caller frees the lease, also after a failure. */
CX_MUST_CHECK bool node_recovery_parse_lease(const json_t *json, int64_t now_ms, cx_lease *lease,
                                             cx_err *err);

/* {"birth","remembers","grants","your_birth"}. New reference. */
json_t *node_recovery_word_to_json(cx_recovery_word word);
/* Reads these fields of a question or an answer, and ignores all others. */
CX_MUST_CHECK bool node_recovery_parse_word(const json_t *json, cx_recovery_word *word,
                                            cx_err *err);
