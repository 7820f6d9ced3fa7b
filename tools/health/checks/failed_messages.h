/* The check `failed_messages`: a node keeps messages that have failed, and somebody has to retry or cancel them.
 *
 * That is no fault of the node. So the check is `informational` and `advisory`: it changes no exit status and holds up no
 * procedure. Its parts are the receivers, so that one more of them ends an acknowledgement. With a shared store each node
 * counts only the lanes that it holds, so no message is counted twice. Pure. */
#pragma once

#include "check.h"

/* Appends nothing for a node that does not answer: that has its own check. */
void cx_health_check_failed_messages(const cx_health_policy *policy, const cx_health_node *node,
                                     json_t *checks);
