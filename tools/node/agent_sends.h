/* Messages that agents send: into the receiver's lane, or into the outbox. */
#pragma once

#include "node/api/parts.h"

/* `send` of node_agents_options; arg is the node_self. */
void node_agent_sends(node_agent *from, node_message *message, void *arg);
