/* The checks `settings` and `ca_reachable`, from what the nodes publish of the cluster's settings. All findings are warnings
 * that no procedure waits for: an upgrade or a restart may be their cure.
 *
 * Pure: no clock, no I/O. */
#pragma once

#include "check.h"

/* Appends `settings` for each node that has answered, `ca_reachable` if it has opted in, and `settings` of the cluster
 * while a `hosts:` fits no node. Until the cluster has a version there are only two findings: a host could not apply the
 * first one, or has lost a CA that it had reached. `cluster` is the membership, or NULL.
 *
 * An alert ends only by a check that is ok, so `absent` (may be NULL) gets such a check for each one that is left out. */
void cx_health_check_settings(const cx_health_policy *policy, const cx_health_node *nodes,
                              size_t count, const json_t *cluster, int64_t wall_ms, json_t *checks,
                              json_t *absent);
/* Whether `hosts`, as cx_settings_hosts, gives the service to this member of `cluster`. */
bool cx_health_is_service_given(const json_t *hosts, const char *service, const json_t *cluster,
                                const char *node_id);
/* Whether the node (GET /api/v1/node) takes the description of the service from the settings, and not from a local file. */
bool cx_health_is_service_of_settings(const json_t *node, const char *service);
