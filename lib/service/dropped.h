/* Finds the checks, jobs and backups that a host loses because a local description hides that of the settings. */
#pragma once

#include "config/config.h"

/* Returns [{"file","message"}], one entry for each such local file. A file that can't be read has none: cx_services_load
 * reports it. New reference. */
json_t *cx_services_dropped(const cx_config *config);
