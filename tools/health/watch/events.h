/* Events: what has happened on a host and belongs into the history, though it is no alert. That is a boot, or a unit that
 * was killed for lack of memory.
 *
 * Pure: no clock, no I/O. */
#pragma once

#include "base/json.h"

/* Appends {"state":"event","at","name","subject","message"} to `changes` for each that is new in the node's answer. `seen` has
 * what is known of each node, and must outlast a restart. */
void watch_find_events(json_t *seen, const char *node_id, const json_t *node, int64_t wall_ms,
                       json_t *changes);
