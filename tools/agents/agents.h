/* cx-agents: what its commands share. */
#pragma once

#include "command/ask.h"
#include "selection.h"

extern const cx_command agents_list, agents_count, agents_show, agents_slow, agents_deploy,
    agents_endorse, agents_remove, agents_suspend, agents_resume, agents_restart;

/* The agents of all answers that the selection names. New reference. */
json_t *agents_selected(const cx_gathered *gathered, const cx_api_nodes *nodes,
                        const cx_agent_selection *selection);
/* The list as it is printed: for people only the columns that fit a line. Takes the reference. */
json_t *agents_rows(const cx_run *run, json_t *agents);

/* ---- changes, one agent at a time */

/* The result of a change under way: what was done, and what failed. */
typedef struct agents_change {
    json_t *agents; /* agent objects with "changed" */
    json_t *errors;
    cx_err first; /* the first failure */
    bool changed;
} agents_change;

void agents_change_free(agents_change *change);
/* Takes one call's answer: the agent (may be NULL) and whether anything changed. */
void agents_change_add(agents_change *change, const cx_api_node *node, const char *id,
                       json_t *agent, bool changed);
void agents_change_fail(agents_change *change, const cx_api_node *node, const char *id,
                        const cx_err *error);
/* For --wait of commands that replace a process: 10 s, counted from when the old one has finished its messages. */
enum { AGENTS_WAIT_DEFAULT = -1 };
/* Reads such a --wait; text is NULL when it was not given. */
CX_MUST_CHECK bool agents_read_wait(const char *text, int64_t *wait_ms, cx_err *err);
/* Waits until every agent of the change is in the state, or failed, or the time is over: then the
 * answer is no. */
CX_MUST_CHECK bool agents_wait(cx_run *run, cx_api_scope *scope, agents_change *change,
                               const char *state, int64_t wait_ms, cx_err *err);
/* Prints the change. If nothing was done, fails with the first error instead. */
CX_MUST_CHECK bool agents_change_emit(cx_run *run, agents_change *change, cx_err *err);

/* POST /api/v1/agents/ID/VERB for each selected agent, then waits for the state. verb may end with a query. */
CX_MUST_CHECK bool agents_post(cx_run *run, const cx_target *target, cx_agent_selection selection,
                               const char *verb, const char *state, int64_t wait_ms, cx_err *err);
