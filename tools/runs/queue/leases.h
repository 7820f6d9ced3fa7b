/* The leases of the queue, by way of the cx-lock in PATH. Only commands that the releases before and after have, too, are used: a change of cx itself may
 * replace that program at any time. */
#pragma once

#include <sys/types.h>

#include "base/json.h"

#define QUEUE_LEASE_TTL "30s"

/* Lists the leases in force, as far as the nodes answer. New reference. */
json_t *queue_list_leases(void);
/* Releases a lease whose holder is certainly dead. */
bool queue_clear_lease(const char *name);

/* Starts a process that holds the lease until queue_stop_holder, or until this process ends; an exec does not end it. */
CX_MUST_CHECK bool queue_start_holder(const char *name, const char *reason, pid_t *holder,
                                      cx_err *err);
/* A holder ends when its lease is lost. */
bool queue_is_holding(pid_t holder);
void queue_stop_holder(pid_t *holder);
