/* Own checks: what a watcher knows of itself and its host: files that can't be read, receivers that
 * don't take their alerts, and hosts whose watcher is gone.
 *
 * Pure: times and inputs are arguments. */
#pragma once

#include "health/checks/check.h"
#include "members.h"

typedef struct watch_own {
    const cx_health_policy *policy;
    const char *node_id;
    int64_t wall_ms;
    const json_t *bad_files[4];   /* lists of {"file","message"}, the first of the node */
    const watch_members *members; /* NULL: it is not known where watchers run */
    int64_t late;                 /* notices that their receivers do not take; -1: not known yet */
    const json_t *refusals;       /* texts: the name of an action, a blank, and why */
} watch_own;

json_t *watch_own_checks(const watch_own *own); /* new reference */
