/* What the watcher of a host has saved, whether or not it runs: for `cx-health alerts`, on the host and through its node. */
#pragma once

#include "base/json.h"

/* {"state", "silences" (in force), "outbox" (by action), "changes", "events" and "parts" (of the last history_ms), "watched" (it runs)}.
 * "state" has the keys cluster, node_id, alerts, quiet and saved_ms of what watch.c saves; null before the first time.
 * NOT_FOUND: no watcher has run there. */
CX_MUST_CHECK bool cx_health_report(const char *data_dir, int64_t history_ms, json_t **report,
                                    cx_err *err);
