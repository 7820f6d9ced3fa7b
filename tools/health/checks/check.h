/* Health checks: what the cluster and its nodes say about themselves, against the operators' policy.
 *
 * A check that violates its threshold is critical, unless a line is drawn for critical (by `critical`
 * in health.yaml, or by a critical alert about the same value): then it is a warning until that line
 * is crossed. A check within its threshold that meets a warning of alerts.yaml is a warning. What
 * nobody could measure is unknown, which weighs more than a warning: it may be anything.
 *
 * With the installed thresholds, a check that pages nobody only warns (`warns_while` of its row). Its result is then `blocking`.
 *
 * Pure: no clock, no I/O; documents of the node API go in, check objects come out:
 * {"scope","node_id","name","value","unit","threshold","status","message"}. */
#pragma once

#include "policy/checks.h"
#include "policy/policy.h"

typedef enum cx_health { /* in order of gravity */
                         CX_HEALTH_OK,
                         CX_HEALTH_WARNING,
                         CX_HEALTH_UNKNOWN,
                         CX_HEALTH_CRITICAL,
} cx_health;
const char *cx_health_word(cx_health health);  /* NULL after the last */
int cx_health_nagios_status(cx_health health); /* 0 OK, 1 WARNING, 2 CRITICAL, 3 UNKNOWN */

typedef struct cx_check_rule {
    bool wanted;      /* false: the policy left it out */
    bool is_disabled; /* by name, in health.yaml */
    bool only_warns;  /* while warns_while holds */
    cx_condition warns_while;
    cx_condition healthy;  /* must hold; CX_BARE where the check itself knows */
    cx_condition critical; /* must hold, else critical; CX_BARE: no such line */
    cx_condition alarm;    /* a critical alert: critical when it holds; CX_BARE: none */
    cx_condition warning;  /* an alert: warning when it holds; CX_BARE: none */
} cx_check_rule;

typedef struct cx_health_policy {
    cx_check_rule rules[CX_CHECKS];
    double unreachable_seconds; /* a member that failed longer ago is critical (node_down) */
    /* Patterns, each with its NUL; an empty one ends the list. */
    char ignored_mounts[CX_POLICY_PATTERNS_BYTES_MAX + 1],
        ignored_units[CX_POLICY_PATTERNS_BYTES_MAX + 1];
} cx_health_policy;

/* From the documents of cx_policy_load; alerts may be NULL. A check that the operators' policy
 * usually has and that is left out of it is not evaluated. */
CX_MUST_CHECK bool cx_health_policy_read(const json_t *health, const json_t *alerts,
                                         cx_health_policy *policy, cx_err *err);

/* What one node said. A document is NULL when it could not be had; error says why. */
typedef struct cx_health_node {
    const char *node_id;
    const json_t *node;    /* GET /api/v1/node */
    const json_t *agents;  /* GET /api/v1/agents */
    const json_t *cluster; /* GET /api/v1/cluster: its own view of the membership */
    const cx_err *error;
    bool is_renewed_elsewhere; /* a node renews the certificates of all */
    bool is_lost;              /* and not yet recovered */
    bool is_other_silent;      /* one of the nodes that were asked has not answered */
} cx_health_node;

/* Whether the node's host should run cx-service-checks, and has no fresh results of it. */
bool cx_health_lacks_results(const cx_health_node *node, int64_t wall_ms);

/* Each appends check objects to the JSON array `checks`. */

/* An unreachable node is a critical finding, beside the checks that are unknown because of it. */
void cx_health_check_reachable(const cx_health_node *node, const char *scope, json_t *checks);
void cx_health_check_node(const cx_health_policy *policy, const cx_health_node *node,
                          json_t *checks);
void cx_health_check_agents(const cx_health_policy *policy, const cx_health_node *node,
                            json_t *checks);
void cx_health_check_certs(const cx_health_policy *policy, const cx_health_node *node,
                           int64_t wall_ms, json_t *checks);
/* What the node says of files on disk that its host's daemons could not start with; certs_only:
 * certificates and keys. Files that are not in force, or not usable, are a warning. */
void cx_health_check_files(const cx_health_policy *policy, const cx_health_node *node,
                           bool certs_only, json_t *checks);
/* The same of a list of such files: [{"file","message"}]. */
void cx_health_judge_files(const cx_health_policy *policy, const char *node_id, const json_t *files,
                           json_t *checks);
/* Whether the host of the node runs a watcher, by the membership. Only for a node that says that it should have one. */
void cx_health_check_watcher(const cx_health_policy *policy, const cx_health_node *node,
                             const json_t *cluster, json_t *checks);
void cx_health_check_backups(const cx_health_policy *policy, const cx_health_node *node,
                             int64_t wall_ms, json_t *checks);
/* Whether the results of the host's checks, in its node's document, are old or can't be read. */
bool cx_health_are_results_stale(const json_t *node, int64_t wall_ms);
/* The services of these nodes: outcomes of their checks, named SERVICE.CHECK, and beats of jobs, which count for the whole
 * cluster. What no host says anything of is left out. */
void cx_health_check_services(const cx_health_node *nodes, size_t count, int64_t wall_ms,
                              json_t *checks);
void cx_health_check_partition(const cx_health_policy *policy, const json_t *cluster,
                               json_t *checks);
/* For a node that answers: whether gossip sees its host, too. cluster NULL: its own agent does not answer. */
void cx_health_check_gossip(const char *node_id, const json_t *cluster, json_t *checks);
/* `cluster` is the membership as seen from here (NULL with error when there is none), nodes are the
 * alive members that were asked for their view. */
void cx_health_check_cluster(const cx_health_policy *policy, const json_t *cluster,
                             const cx_err *error, const cx_health_node *nodes, size_t count,
                             int64_t wall_ms, json_t *checks);

/* The gravest status of all, but for checks that are `informational`. */
cx_health cx_health_of(const json_t *checks);
