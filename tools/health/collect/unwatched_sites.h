/* The check `websites_watched`: does the host serve a website that is neither watched nor ignored? It judges
 * recovery.unsaved.websites of the node's answer, and has no result for a host that has not looked.
 *
 * Only a new site that does not answer well is a warning. The others are `informational`, and so is a web server whose sites
 * are not known.
 *
 * Pure: no clock, no I/O. */
#pragma once

#include "health/checks/check.h"

void cx_health_check_unwatched_sites(const cx_health_policy *policy, const cx_health_node *node,
                                     json_t *checks);
