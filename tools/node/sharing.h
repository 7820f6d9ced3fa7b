/* Sharing: what the node does only when it has a shared store (shared/shared.h). */
#pragma once

#include "node/api/parts.h"

/* Sets node->shared and node->queue. */
CX_MUST_CHECK bool node_sharing_open(node_self *node, const node_queue_options *queue, cx_err *err);
/* Call after a change of the node's mode or queue_max: other nodes need both to accept messages for its agents. */
void node_sharing_admit(node_self *node);
/* The store counts the attempts, so no node is asked (once.h). False: nothing was done, because a message comes from
 * an embedded store. */
bool node_sharing_start(const node_message *messages, size_t count, node_agents_started *done,
                        void *arg);
/* Tells the shared store, if there is one, that this node hosts the agent. */
void node_sharing_claim(node_self *node, const node_spec *spec);
