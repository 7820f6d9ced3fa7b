/* Hold: whether the watcher keeps its notifications back, because this host may lack the newest settings.
 *
 * Every reason for a hold can be wrong for ever: a member may lie about its version, the follower may be dead, the host may
 * be cut off. So all holds draw on one allowance of WATCH_HOLD_MAX_MS. It grows back, WATCH_HOLD_REST times more slowly, only
 * while there is no reason. A reason that lasts therefore holds once, and one that comes and goes holds a small share of the time.
 *
 * Pure: times (monotonic) and inputs are arguments. */
#pragma once

#include "config/settings.h"

enum {
    WATCH_HOLD_MAX_MS = 30 * 1000, /* the follower's first sync waits 20 s for a majority */
    WATCH_HOLD_REST = 20,
    WATCH_HOLD_ALONE_MS = 5 * 1000, /* after its start, a gossip agent needs a moment to join */
};

typedef struct watch_hold_facts {
    bool is_opted_in;
    bool is_synced; /* the follower's first sync since the boot has ended */
    bool is_taking; /* the checks have not been made yet with the version that was just taken */
    cx_settings_rank rank; /* of the version that the watcher uses */
    const json_t *members; /* the gossip agent's list; NULL: not known */
    int64_t uptime_ms;     /* of the watcher */
} watch_hold_facts;

/* Why notifications should wait, in words for the log; NULL: they should not. */
const char *watch_hold_reason(const watch_hold_facts *facts);

typedef struct watch_hold {
    int64_t
        used_ms; /* of the allowance. The caller sets it to 0 when the host has got a new version */
    int64_t at_ms; /* of the last decision */
    bool had_reason;
} watch_hold;

/* Whether notifications are held from now_ms on. */
bool watch_hold_decide(watch_hold *hold, bool has_reason, int64_t now_ms);
