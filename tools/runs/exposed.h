/* Exposed: the running work that the turn of a host could cut off. All such work holds a lease.
 *
 * Pure: no clock, no I/O. */
#pragma once

#include "base/json.h"

#define JOB_LEASE "cx-job."

/* A command that has held a plain lock for longer counts as a daemon, which would never end. */
enum { EXPOSED_DAEMON_MS = 60 * 60 * 1000 };

typedef struct exposed_turn {
    const char *node_id;
    bool takes_majority;
    bool reboots;
    int64_t now_ms;
    const char *service; /* only its jobs are exposed; NULL: the work of all */
} exposed_turn;

/* leases: those that the nodes list, each with the "node_id" that lists it. runs: the newest of each name; may be NULL.
 * Returns one lease for each piece of work, with "work": its name for people. New reference. */
json_t *exposed_find(const exposed_turn *turn, const json_t *leases, const json_t *runs);
/* Whether the work of this lease still runs, and has neither begun a change nor queued for one. */
bool exposed_goes_on(const json_t *work, const json_t *leases, int64_t now_ms);
