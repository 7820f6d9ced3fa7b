/* Checks of the host itself, from the facts that `cx-health run-checks` publishes (host/host.h).
 *
 * Each check has "host": true, and `parts` for what fails. One with a threshold also has `findings`:
 * [{"part","value","message"}], so that an alert with another threshold can name the parts that meet it.
 *
 * Pure: no clock, no I/O. */
#pragma once

#include "check.h"

/* Appends nothing for a node that does not watch its host. A finding about a file system with directories of
 * cx has `own`: the values of disk_usage and disk_failures there. */
void cx_health_check_host(const cx_health_policy *policy, const cx_health_node *node,
                          int64_t wall_ms, json_t *checks);
/* Appends the check `unfinished_restore` alone. `restores` is of host/cut_restores.h; NULL: there is no such check. */
void cx_health_check_restores(const cx_health_policy *policy, const char *node_id,
                              const json_t *restores, json_t *checks);
/* Returns "most is used by a.service 80%, …" for CX_CHECK_CPU or CX_CHECK_MEMORY; "" if the host does not say. Caller owns. */
char *cx_health_name_busiest(const json_t *node, cx_check_kind kind);
