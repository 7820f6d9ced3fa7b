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

/* Names an item of the note's `unsafe`. */
char *cx_health_describe_unsafe(const json_t *database, const char *node_id);
/* Returns the command that deals with such an item by this option of discover. */
char *cx_health_advise_unsafe(const json_t *database, const char *node_id, const char *option);
