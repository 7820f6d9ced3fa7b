/* What each watcher says of itself in its gossip tag `alerting`, and the checks that compare them.
 *
 * The tag is "ABILITIES,ALERTS,HEALTH,BACKUP,ACTIONS,FLAGS,RELEASE": fingerprints, in hex, of its
 * cx_alert_abilities and of its policies, and a letter for each fact. The heartbeat's letter is followed by its status.
 * A later release may add to both lists.
 *
 * Pure. */
#pragma once

#include "base/json.h"

#define CX_WATCHER_TAG "alerting"

typedef enum cx_heartbeat_state {
    CX_HEARTBEAT_NONE,
    CX_HEARTBEAT_UNTRIED, /* no call has worked since the watcher's start, and few have failed */
    CX_HEARTBEAT_WORKS,
    CX_HEARTBEAT_FAILS,
} cx_heartbeat_state;

typedef struct cx_watcher_facts {
    uint32_t abilities;
    uint32_t alerts; /* the rules, and whom they reach */
    uint32_t health, backup;
    uint32_t actions;    /* how they are reached: mail servers, time-outs */
    bool only_logs;      /* a critical alert has no receiver */
    bool logs_warnings;  /* a warning has none */
    bool is_local;       /* with one of these two: the host has an alerts.yaml of its own */
    bool fails;          /* a receiver does not work */
    bool has_outage;     /* and that has lasted: other hosts report it */
    bool is_stale;       /* config.yaml or the token file has changed since its start */
    const char *release; /* of cx. Borrowed */
    cx_heartbeat_state heartbeat;
    int heartbeat_status; /* the HTTP status of a heartbeat that fails; 0: no answer */
} cx_watcher_facts;

char *cx_watcher_tag(const cx_watcher_facts *facts); /* caller owns */
/* Of a member of the gossip agent's list. False: it has no such tag, or a malformed one. */
bool cx_watcher_facts_of(const json_t *member, cx_watcher_facts *facts);

/* Appends the check policy_consistency of `cluster`, the membership; nothing when no watcher has the
 * tag. It is advisory: no procedure waits for it. */
void cx_health_check_policies(const json_t *cluster, json_t *checks);
/* Appends the check `heartbeat`; nothing while a watcher has yet to find out whether its calls work. */
void cx_health_check_heartbeat(const json_t *cluster, json_t *checks);
/* Returns a sentence that names the host whose loss would reach nobody, and the fix; NULL: there is no such host, or no
 * host has a receiver. Caller owns. */
char *cx_watchers_describe_lone_sender(const json_t *cluster);
/* Appends policy_consistency, `heartbeat` if there is one, `receivers`, and `watcher_settings` if a watcher is stale.
 * `receivers` is informational, and does not count for the overall status, when no host has a receiver (as in a new
 * cluster), only warnings have none, or a host is alone. */
void cx_health_check_watchers(const json_t *cluster, json_t *checks);
