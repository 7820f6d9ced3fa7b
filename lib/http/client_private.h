/* Inside the HTTP client; the contract is http/client.h.
 *
 * client.c queues the requests, client_curl.c makes the transfers, and client_errors.c has their error messages. */
#pragma once

#include <event2/event.h>

#include "http/client.h"

enum { CX_HTTP_HEADERS_MAX = 64 * 1024 }; /* bytes of an answer's head */

#define CX_HTTP_USER_AGENT "cx/" CX_VERSION

/* One request, as libcurl gets it. All of it lives until `ended` or an abort. */
typedef struct cx_http_call {
    const cx_http_request *request;
    cx_http_answer *answer;
    const char *method;
    bool has_body; /* perhaps an empty one */
    bool is_https;
    char *host; /* an IPv6 address has no brackets here */
    uint16_t port;
    char *host_port; /* for messages */
    int64_t started_ms;
    int64_t timeout_ms, connect_timeout_ms; /* from started_ms; both above 0 */
    /* Called from the loop, once, when answer has a status or an error. */
    void (*ended)(struct cx_http_call *call);
    void *transfer; /* client_curl.c's own */
} cx_http_call;

/* ---- Transfers: after `start` has failed, or after `abort`, there is no call of `ended`.
 * No call may be under way at `close`.
 * kept_max: connections that stay open for later requests. */

typedef struct cx_http_curl cx_http_curl;

cx_http_curl *cx_http_curl_open(struct event_base *loop, size_t kept_max);
void cx_http_curl_close(cx_http_curl **owner);
CX_MUST_CHECK bool cx_http_curl_start(cx_http_curl *curl, cx_http_call *call, cx_err *err);
void cx_http_curl_abort(cx_http_curl *curl, cx_http_call *call);

/* ---- Why a call failed. Each sets the error of its answer, and returns false. */

bool cx_http_fail_timeout(cx_http_call *call, bool was_connected);
/* reason: a text of the system or of a library. */
bool cx_http_fail_connect(cx_http_call *call, const char *reason);
bool cx_http_fail_not_http(cx_http_call *call, const char *reason);
/* part: "header" or "body". */
bool cx_http_fail_too_large(cx_http_call *call, const char *part);
/* We refused the peer's certificate. verdict: X509_V_ERR_…, or X509_V_OK with a reason. */
bool cx_http_fail_certificate(cx_http_call *call, long verdict, const char *reason);
/* The connection ended too early. OpenSSL's reason may name an alert: the peer's verdict on us. */
bool cx_http_fail_connection(cx_http_call *call, bool in_handshake, const char *reason);
