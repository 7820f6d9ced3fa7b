/* What the maintenance tasks of this host have last found, from the reports that libexec/maintenance saves. Reads files, so
 * a worker calls it. */
#pragma once

#include "base/json.h"

/* Returns `tasks` of GET /api/v1/tasks: the newest report of each task, without its facts. New reference. */
json_t *node_list_task_reports(const char *log_dir);
