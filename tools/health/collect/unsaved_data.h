/* The reasons of the check `recoverable` that are about data in no backup. `note` is recovery.unsaved of the node's answer;
 * NULL where the node can keep no notes. Each returns a reason that the caller owns, or NULL.
 *
 * Pure: no clock, no I/O. */
#pragma once

#include "base/json.h"

/* Names the data, the command that saves it, and the one that says it needs no backup. */
char *cx_health_describe_unsaved(const json_t *note);
/* Says why the note is no evidence. */
char *cx_health_doubt_unsaved(const json_t *note, double age_seconds);
/* Names the first running database that has no dump, and the commands that settle it. */
char *cx_health_describe_unsafe(const json_t *note, const char *node_id);
/* Names the note's `kit`, and says how to take it off the host. */
char *cx_health_describe_kept_kit(const json_t *kit);
