/* Service days: how long each service was in each state on each day, in health.db. A row is one service on one day, so the
 * size does not depend on how often a service is checked or changes its state. */
#pragma once

#include "folder.h"

typedef struct watch_service_days watch_service_days;

/* Both are borrowed. */
watch_service_days *watch_service_days_open(watch_folder *folder, const cx_log *log);
void watch_service_days_close(watch_service_days **owner); /* after watch_folder_finish */
/* Takes rows of health_uptime_see. They are saved now, or with later rows if the last save was a moment ago. */
void watch_service_days_add(watch_service_days *days, json_t *rows);
/* Gives the unsaved rows to the folder's thread now. What can't be saved is logged, and is time without data. */
void watch_service_days_flush(watch_service_days *days);

/* ---- in the folder's thread */

/* Adds the rows to their days, all or none, and drops the oldest days. */
CX_MUST_CHECK bool watch_service_days_save(cx_health_store *store, const json_t *rows, cx_err *err);
/* The answer of GET /api/v1/uptime: share/schemas/watch-uptime.json. */
CX_MUST_CHECK bool watch_service_days_read(cx_health_store *store, int64_t wall_ms, json_t **answer,
                                           cx_err *err);
