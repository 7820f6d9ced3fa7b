/* cx-starter: between a node and its agents. `start` makes the agent's surroundings, `enter` becomes the agent within
 * them. */
#pragma once

#include "cli/cli.h"
#include "view.h"

extern const cx_command starter_start;
extern const cx_command starter_enter;
extern const cx_command starter_check;
extern const cx_command starter_serve;
extern const cx_command starter_share;

/* Becomes the agent; returns only if that fails. view: what it may see where mounts don't show it; else NULL. */
bool enter_agent(agent_order *order, const agent_view *view, cx_err *err);
/* What `check` prints. New reference. */
json_t *host_abilities(void);
/* Adds bwrap and its options for namespaces that show the view, without `--` and a command. */
void sandbox_words(const agent_view *view, const agent_order *order, cx_list *words);
