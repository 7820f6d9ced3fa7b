/* Access: which route a request takes, and whether who asks may use it.
 *
 * Pure. Identities come from verified certificates (pki/identity.h). A node's certificate of this
 * very node rules it; another node's may read and send messages on. A service's may nothing, but a
 * sender's may use two routes, whose handlers keep it to its agents and its own messages (routes/send_sender.c, own_message.c). */
#pragma once

#include "node/store/audit.h"
#include "pki/identity.h"

struct node_call; /* call.h */

typedef struct node_route {
    const char *method;
    const char *path; /* {id} stands for one segment */
    cx_role role;     /* the least role that may, NODE_NO_OPERATOR or NODE_OWNER */
    bool peers;       /* other nodes of the cluster may */
    const char *verb; /* its name in the audit log; NULL: a read, not audited when it is allowed */
    void (*handle)(struct node_call *call);
} node_route;

/* Above every role: for certificates of nodes alone. */
#define NODE_NO_OPERATOR ((cx_role)(CX_ROLE_ADMIN + 1))
/* For owners alone: no node may, not even this one. */
#define NODE_OWNER ((cx_role)(CX_ROLE_ADMIN + 2))

enum { NODE_ROUTE_ID_SIZE = 129 };

/* The route of a request, its {id} in id. The list of all routes ends with one whose method is NULL. NOT_FOUND: no such path; USAGE: a path that doesn't know
 * the method (the hint names those that it knows). */
CX_MUST_CHECK bool node_route_find(const node_route *routes, const char *method, const char *path,
                                   char id[NODE_ROUTE_ID_SIZE], const node_route **route,
                                   cx_err *err);
/* PERMISSION with a message that names who and what. */
CX_MUST_CHECK bool node_access_check(const node_route *route, const cx_identity *who,
                                     const char *cluster, const char *node_id, cx_err *err);
