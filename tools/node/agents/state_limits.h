/* State limits: enforces limits.state_bytes, the size that an agent's state folder may have.
 *
 * node.c opens it; after that it runs on a timer. A worker thread measures one agent's folder every
 * 5 s, or less often if measuring is slow. So with N limited agents, each is checked every 5 * N s
 * at best. The result goes to node_agent_apply_state_limit. An agent whose folder is too large
 * or can't be read is ended, and starts again when the folder is within the limit. */
#pragma once

#include "agents.h"

typedef struct node_state_limits node_state_limits;

CX_MUST_CHECK bool node_state_limits_open(struct event_base *loop, const char *data_dir,
                                          node_agents *agents, node_state_limits **limits,
                                          cx_err *err);
void node_state_limits_close(node_state_limits **owner); /* call it before the agents are closed */
