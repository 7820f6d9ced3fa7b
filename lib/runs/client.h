/* The cluster's runs (run.h) from the client's side. Each node keeps them all. A writer sends to every node and a reader merges
 * what the nodes answer, so a reader who hears a majority sees every run that a majority has taken. A call returns soon after
 * a majority has answered: a host that hangs costs little, and its node catches up later. */
#pragma once

#include "api/client.h"
#include "lease/supervise.h"
#include "runs/run.h"

enum { CX_RUNS_CALL_MS = 3000 };

/* Who has answered a call. */
typedef struct cx_runs_reach {
    size_t nodes;
    bool is_majority;
    bool is_in_time;  /* the clocks of a majority are within CX_RUN_AHEAD_MS of ours */
    bool was_refused; /* a node has denied the right, as when the id is that of another author */
} cx_runs_reach;

const char *cx_runs_own_node(const cx_config *config); /* "" on a workstation */

/* These fail when no node answers. A save signs the run as the caller. */
CX_MUST_CHECK bool cx_runs_save(cx_api *api, const json_t *run, int64_t timeout_ms,
                                cx_runs_reach *reach, cx_err *err);
/* The same for a run of a job or of patching, which counts only from a host or an owner: the host's node signs it, if we can
 * read its key. An owner signs what it has started by hand. */
CX_MUST_CHECK bool cx_runs_save_for_host(cx_api *api, const json_t *run, int64_t timeout_ms,
                                         cx_runs_reach *reach, cx_err *err);
/* query: of GET /api/v1/runs. The runs are merged (merge.h), and without details; removed ones are among them. New reference. */
CX_MUST_CHECK bool cx_runs_list(cx_api *api, const char *query, int64_t timeout_ms, json_t **runs,
                                cx_runs_reach *reach, cx_err *err);
/* One run with its details, settled. NOT_FOUND when no node that answers has it. New reference. */
CX_MUST_CHECK bool cx_runs_get(cx_api *api, const char *id, int64_t timeout_ms, json_t **run,
                               cx_err *err);
/* The same, also for a run that is removed. Of one that cx_run_check refuses, it gives only the id. */
CX_MUST_CHECK bool cx_runs_get_any(cx_api *api, const char *id, int64_t timeout_ms, json_t **run,
                                   cx_err *err);

/* Saves a run as this host's node, if that is possible. For work that must not fail or wait because of its record. */
void cx_runs_report(const cx_config *config, const json_t *run);
/* Ends the run of a command now, by what cx_supervise has returned. problem: NULL if it has succeeded. */
void cx_run_end_supervised(json_t *run, const cx_supervision *outcome, const cx_err *problem,
                           cx_bytes output);
/* USER@HOST of the caller; with sudo, of who called that. Caller owns. */
char *cx_runs_caller(void);
