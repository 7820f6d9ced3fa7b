/* Follows the access logs for the daemon, in a worker: only lines that are written after its start, and under a flood only the
 * newest of them. */
#pragma once

#include <event2/event.h>

#include "base/json.h"

typedef struct visitors_watch visitors_watch;

CX_MUST_CHECK bool visitors_watch_open(struct event_base *loop, visitors_watch **owner,
                                       cx_err *err);
void visitors_watch_close(visitors_watch **owner);
/* Begins to read what is new. Call it every few seconds. */
void visitors_watch_look(visitors_watch *watch);
/* `host.visitors` of share/schemas/cx-health-run-checks.json; NULL: no look has ended yet. Borrowed. */
json_t *visitors_watch_facts(const visitors_watch *watch);
