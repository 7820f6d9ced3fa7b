/* The check `recoverable`: could this host be lost tonight? It judges `recovery` and `services` of the node's answer
 * (node/host/recoverable.h).
 *
 * It is ok only if everything holds. Otherwise it is a warning whose message has each reason with its command, and whose
 * `parts` name the reasons; it is unknown for a node that does not answer. Until backups are set up, the warning is
 * `informational`, so that a cluster without them keeps its exit status and gets no alert. `value` counts the reasons
 * that raise the alert: a backup that is missing or late has an alert of its own.
 *
 * Pure: no clock, no I/O. */
#pragma once

#include "health/checks/check.h"

void cx_health_check_recoverable(const cx_health_policy *policy, const cx_health_node *node,
                                 int64_t wall_ms, json_t *checks);
/* Appends the condition `backup_lapse`. It goes by the times of the backups, so a reboot does not begin its day anew. */
void cx_health_check_backup_lapse(const cx_health_policy *policy, const cx_health_node *node,
                                  int64_t wall_ms, json_t *checks);
/* Appends the check `second_cluster`: the one reason that pages at once, because it spoils every further backup. */
void cx_health_check_second_cluster(const cx_health_policy *policy, const cx_health_node *node,
                                    json_t *checks);
