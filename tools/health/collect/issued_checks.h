/* Checks of the certificates that people and other machines hold, by the note of the CA's host (tools/config/follow/issued.h).
 *
 * Pure: no clock, no I/O. */
#pragma once

#include "health/checks/check.h"

/* Appends nothing for a node without that note. */
void cx_health_check_issued(const cx_health_policy *policy, const cx_health_node *node,
                            int64_t wall_ms, json_t *checks);
