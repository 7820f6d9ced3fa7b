/* What the maintenance tasks of this host warn of. Only a critical finding fails their timer, so the status shows the others. */
#pragma once

#include "base/json.h"
#include "config/config.h"

/* Returns [{"task","subject","message","report"}] of the newest report of each task, as far as the caller may read it. New reference. */
json_t *health_list_task_warnings(const cx_config *config);
