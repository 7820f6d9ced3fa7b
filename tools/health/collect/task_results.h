/* What the maintenance tasks of the hosts have last found. Only a critical finding fails a task's timer, so the status shows
 * the warnings. */
#pragma once

#include "collect.h"

/* Asks the nodes, and returns the document of share/schemas/cx-health-tasks.json. False only when it was interrupted. */
CX_MUST_CHECK bool health_ask_tasks(cx_api *api, const cx_api_nodes *nodes, int64_t timeout_ms,
                                    json_t **document, cx_err *err);
/* Sets `task_warnings` of share/schemas/cx-health.json, of the nodes that have just answered. Those of one task stand together. */
CX_MUST_CHECK bool health_ask_task_warnings(cx_api *api, const health_answers *answers,
                                            int64_t timeout_ms, json_t **warnings, cx_err *err);
