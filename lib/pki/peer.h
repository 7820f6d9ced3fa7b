/* One node asks another, on a loop: HTTPS to a node that must show the certificate of its id. */
#pragma once

#include "http/client.h"
#include "pki/tls.h"

typedef struct cx_peer {
    cx_tls *tls; /* outlives the request */
    const char *node_id;
    const char *api;  /* host:port */
    const char *path; /* with its query */
} cx_peer;

/* The request says all but the URL and who is trusted. `done` is called as cx_http_loop_start does; when a
 * certificate was the reason that no answer came, the answer's error says so. */
void cx_peer_ask(cx_http_loop *http, const cx_peer *peer, const cx_http_request *request,
                 cx_http_done *done, void *arg);
/* For a command, without a loop: POSTs the body, or GETs when it is NULL. Gives the answer's document, or
 * fails with its error. */
CX_MUST_CHECK bool cx_peer_call(const cx_peer *peer, const json_t *body, int64_t timeout_ms,
                                json_t **document, cx_err *err);
