/* Request: what root does for whoever may write to the follower's socket. That is the node's user, who is not trusted:
 * a handler verifies all that it is given.
 *
 * A request is one JSON line {"op",…}, and the answer one JSON line, or {"error"}. Each request has a process of its own. That
 * process is killed when its time is over or the follower ends, so what must outlive it needs a fork and a session of its own. */
#pragma once

#include "base/log.h"
#include "config/config.h"

typedef struct follow_request {
    const cx_config *config; /* read anew for this request */
    const cx_log *log;
    const json_t *body;
    int fd;          /* the connection; a process that outlives the request closes it */
    bool is_trusted; /* it comes from the follower's own user: root */
} follow_request;

/* Sets *answer, a new reference. It is called only on a host that has opted in, except for a step's output. */
typedef bool follow_handler(const follow_request *request, json_t **answer, cx_err *err);
