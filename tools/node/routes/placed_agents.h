/* /api/v1/agents for agents with placement any: what an operator says to one node becomes a version of
 * the spec that all nodes get. The handlers of agents.c come here.
 *
 * Each change is signed by an operator (placed.h). So a request without an order is checked like one with it, and
 * then answered 403 with {"error","sign"}: "sign" has the fields of the order that the client is to add. It asks
 * again with {"order":…} as its body (when it deploys: {"spec":…,"order":…}). */
#pragma once

#include "routes.h"

/* Takes the spec. order: NULL when the request has none. */
void node_deploy_placed(node_call *call, node_spec *spec, const json_t *order);
/* For a pinned agent that is to replace a placed one: reads the order that removes the latter. False: the call
 * was answered. */
CX_MUST_CHECK bool node_need_removal(node_call *call, const json_t *order, node_placed *removal);
/* Refused while messages are queued for it, here or where it runs, unless the query says force=1. */
void node_remove_placed(node_call *call);
void node_suspend_placed(node_call *call, bool suspended);
/* What there is of an agent that does not run here; NULL after an answer that there is none. */
json_t *node_need_placed(node_call *call);
