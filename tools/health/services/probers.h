/* Probers: the processes that run the checks `http`, `tcp` and `dns` for the daemon, one for each `user`.
 *
 * Root must not read what strangers send, and a process for each run would cost a hundred times as much as the check. What
 * a prober says is not trusted: it is bounded, and counts only for the checks that it was given. Nothing here blocks. */
#pragma once

#include "base/json.h"

typedef struct service_probers service_probers;

/* Takes the result: one of probe_run (probe/probe.h), or NULL when none came in time. */
typedef void service_probed(void *owner, void *check, json_t *result);

/* program: the path of cx-health. It and node_id are borrowed. */
service_probers *service_probers_open(const char *program, const char *node_id,
                                      service_probed *done, void *owner);
/* Kills the processes; `done` is not called any more. */
void service_probers_close(service_probers **owner);

/* Queues a check of a service. `done` gets `check` once, from a later service_probers_collect. */
CX_MUST_CHECK bool service_probers_add(service_probers *probers, const json_t *service,
                                       json_t *spec, int64_t timeout_ms, void *check, cx_err *err);
/* Sends what is queued. */
void service_probers_send(service_probers *probers);
/* Hands out the results that have come, and gives up on those that are overdue. */
void service_probers_collect(service_probers *probers);
/* Later checks get new processes, which have the groups that their users have then. */
void service_probers_renew(service_probers *probers);
