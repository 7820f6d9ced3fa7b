/* Figures: the main figures of each node in health.db: of each minute for 24 hours, and of each ten minutes for 30 days.
 * The highest value is kept, so that a short peak stays visible. */
#pragma once

#include "folder.h"

typedef struct watch_figures watch_figures;

/* Both are borrowed. */
watch_figures *watch_figures_open(watch_folder *folder, const cx_log *log);
void watch_figures_close(watch_figures **owner); /* after watch_folder_finish */
/* Takes what a node said of itself (GET /api/v1/node). It is saved with others, some seconds later. */
void watch_figures_see(watch_figures *figures, const char *node_id, const json_t *node,
                       int64_t wall_ms);
/* Gives the unsaved figures to the folder's thread now. What can't be saved is logged and dropped. */
void watch_figures_flush(watch_figures *figures);

/* In the folder's thread. [[UNIX_SECONDS,P50_MS,P99_MS,QUEUED,CPU_PERCENT,MEMORY_PERCENT,DISK_PERCENT,ERROR_PERCENT],…], a row a
 * minute or, of_month, for ten; oldest first; null: not measured. node_id NULL: the highest value of all nodes, and the sum of their queues. */
CX_MUST_CHECK bool watch_figures_read(cx_health_store *store, const char *node_id, bool of_month,
                                      int64_t wall_ms, json_t **rows, cx_err *err);
