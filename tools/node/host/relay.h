/* Relay: hands requests to this host's follower (`cx-config follow`, which is root) through its socket, on the loop. The node is
 * only the courier: the follower verifies what it gets. A request and its answer are one JSON line each. */
#pragma once

#include <event2/event.h>

#include "base/json.h"

enum { NODE_RELAYS_MAX = 24 }; /* at once; fewer than the follower serves */

typedef struct node_relay node_relay;

node_relay *node_relay_open(struct event_base *loop, const char *socket_path);
void node_relay_close(node_relay **owner); /* open requests get INTERRUPTED */

/* Called once, possibly before node_relay_ask returns. The answer is borrowed; it is NULL when err says why. These codes
 * are the relay's own:
 *   UNAVAILABLE, BUSY     the follower has not got the request: it does not run, or there are too many requests
 *   TIMEOUT, INTERRUPTED  the follower may have acted on the request */
typedef void node_relayed(json_t *answer, const cx_err *err, void *arg);
/* `request` is a JSON text, which is copied. */
void node_relay_ask(node_relay *relay, const char *request, int64_t timeout_ms,
                    node_relayed *relayed, void *arg);
