/* The check `dumps`: does the newest backup of a service leave out a part of its dump, such as a broken view? All data is saved
 * then, so the host stays recoverable. It judges `services` of the node's answer.
 *
 * Pure: no clock, no I/O. */
#pragma once

#include "health/checks/check.h"

/* Appends nothing for a host that has saved no dump. */
void cx_health_check_dumps(const cx_health_policy *policy, const cx_health_node *node,
                           json_t *checks);
