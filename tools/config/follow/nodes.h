/* Nodes: how root talks to the gossip agent and to nodes, without trusting them.
 *
 * The node's user can replace the gossip socket and the certificate files by links to anything. So they are opened with the
 * rights of that user. Every answer has a limit of size and of time. */
#pragma once

#include "api/nodes.h"
#include "config/config.h"

enum { FOLLOW_MEMBERS_MAX = 1000 }; /* that one sync looks at */

/* The "members" of the gossip agent: an empty list if it does not answer. New reference. */
json_t *follow_members(const cx_config *config);

typedef struct follow_question {
    const char *path;
    const json_t *body; /* is PUT; NULL: GET */
    size_t answer_max;
    int64_t timeout_ms;
} follow_question;

/* Asks the nodes in parallel, with the node's certificate. Returns a list with each node's document, which may be an
 * {"error"}, or null if the node did not answer. New reference. */
json_t *follow_ask(const cx_config *config, const cx_api_node *nodes, size_t count,
                   const follow_question *question);
/* Gives root's revocation list to this host's node, if the node's list is older. False: it is still older. */
bool follow_give_revocations(const cx_config *config);
