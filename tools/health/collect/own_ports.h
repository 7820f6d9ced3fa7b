/* The checks `site_ports` and `mail_certificates`. They show recovery.ports of the node's answer, which libexec/lib/look-at-ports
 * has found, and have no result for a host with nothing to look at.
 *
 * Pure: no clock, no I/O. */
#pragma once

#include "health/checks/check.h"

void cx_health_check_own_ports(const cx_health_policy *policy, const cx_health_node *node,
                               json_t *checks);
