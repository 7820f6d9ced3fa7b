/* The check `visitor_errors`: the share of 5xx in a host's access logs. Pure. */
#pragma once

#include "check.h"

/* `facts` are those of the host. Each finding has "hosts": the names of the sites that it may be about. */
void cx_health_check_visitors(const cx_health_policy *policy, const char *node_id,
                              const json_t *facts, json_t *checks);
