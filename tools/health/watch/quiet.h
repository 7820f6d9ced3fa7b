/* Quiet: a node that somebody drained, or put in maintenance, has problems on purpose. Nobody is
 * told of them while the node is in this state. The watcher goes on checking, and tells what
 * still fires afterwards.
 *
 * Pure. */
#pragma once

#include "health/alerts/alert.h"

/* When a quiet node fails and does not come back, people are told after this time. */
static const int64_t HEALTH_QUIET_FAILED_MS = INT64_C(2) * 3600 * 1000;

/* A silence of all alerts for each quiet member, as documents for cx_silence_from_json. Its id is
 * "draining", "drained" or "maintenance", as the member's tag says. New reference. */
json_t *health_quiet_list(const json_t *members, int64_t wall_ms);
