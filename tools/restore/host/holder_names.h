/* Makes the holders of holders.h: finds the unit or container of a process by its control group, and the commands for that. */
#pragma once

#include <sys/types.h>

#include "base/json.h"

/* Returns a new reference; NULL: the process has ended. `memory` is an object that keeps earlier answers, so that Docker is asked
 * once for each container. */
json_t *restore_describe_holder(pid_t pid, json_t *memory);
json_t *restore_describe_mount(const char *point); /* new reference */
