/* Summary: what `caxton status` shows a person. The verdict on the backups is at the top. The problems follow, the gravest first,
 * each with its command, and then a few lines on hosts, sites, services, receivers and settings.
 *
 * Pure: checks and documents in, text out. No line is wider than 80 columns, and no input steers the terminal. */
#pragma once

#include "health/checks/check.h"

#define SUMMARY_CLOSE_PORTS "sudo caxton setup --close-ports"
#define SUMMARY_OPEN_PORTS  "sudo caxton setup --open-ports"

typedef struct summary_facts {
    const json_t *checks;  /* as check.h makes them */
    const json_t *cluster; /* GET /api/v1/cluster; NULL: not known */
    const json_t *nodes;   /* {NODE_ID: GET /api/v1/node, or null}, of the nodes that were asked */
    const json_t *alerts;  /* the alerts policy, from cx_policy_load */
    int64_t wall_ms;
    const json_t *silences;      /* those in force; NULL: not known */
    const json_t *task_warnings; /* collect/task_results.h; NULL: none */
    const json_t *old_copies;    /* service/old_copies.h; NULL: none */
    bool has_needless_ports;     /* collect/own_host.h */
} summary_facts;

void summary_write(const summary_facts *facts, cx_buffer *out);

/* The commands of the summary, for scripts: [{check, command, run_on, node_id}], as share/schemas/cx-health.json describes them.
 * No problem or host is left out for lack of room. New reference. */
json_t *summary_advice(const summary_facts *facts);

/* What the summary says of the backups, as summary_judge_backups gives it. New reference. */
json_t *summary_backups(const summary_facts *facts);
/* How many sites and services are healthy: `counts` of share/schemas/cx-health.json. New reference. */
json_t *summary_counts(const json_t *checks);

/* The rows of the full table: the checks, with "90 days" or "12.5%" in place of value and unit. New reference. */
json_t *summary_rows(const json_t *checks);
