/* Policy: health.yaml and alerts.yaml, as the watcher works with them. */
#pragma once

#include "health/alerts/alert.h"
#include "health/checks/check.h"

typedef struct watch_policies {
    json_t *health, *alerts; /* the documents */
    cx_health_policy policy; /* which checks are wanted, and their thresholds */
    cx_alert_rules rules;    /* with their receivers */
} watch_policies;

typedef struct watch_policy_files {
    const cx_list *given;    /* each is one of the two: its top-level key says which */
    const char *alerts;      /* --alerts; NULL: one of `given`, or the host's */
    const cx_config *config; /* of the host whose policies are read */
} watch_policy_files;

/* Reads both policies. `bad` becomes the list of the files that could not be read,
 * {"policy","file","message"}. */
CX_MUST_CHECK bool watch_policies_load(const watch_policy_files *files, watch_policies *policies,
                                       json_t *bad, cx_err *err);
/* The same, but a bad file is replaced by the policy in `last` ({"health","alerts"}, the
 * policies that were in force before; NULL: none), or else by the one that came with cx. */
CX_MUST_CHECK bool watch_policies_load_around(const watch_policy_files *files, const json_t *last,
                                              watch_policies *policies, json_t *bad, cx_err *err);
/* Whether the documents and the secrets that they name are the same. */
bool watch_policies_equal(const watch_policies *policies, const watch_policies *other);
json_t *watch_policies_actions(const watch_policies *policies); /* {"NAME": definition} */
void watch_policies_free(watch_policies *policies);
