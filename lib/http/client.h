/* HTTP client: one request or many at once, each with a deadline and a bounded answer.
 *
 * libcurl makes the transfers. A request with a TLS hook goes to a member of the cluster. The process must ignore SIGPIPE.
 *
 * TLS identity is checked by whoever owns the policy (pki: a peer is accepted by its SPIFFE URI):
 * the owner passes a hook that prepares the SSL_CTX; http knows nothing of it. The same address may be
 * asked as two different nodes, so a request with a hook uses a kept connection only when it names the
 * same tls_identity; without one it has a connection of its own. Requests without a hook share
 * connections.
 *
 * TLS 1.3 at least with a hook, 1.2 with verify_by_name. Redirects are not followed; a proxy of the
 * environment is used with verify_by_name only. Codes: UNAVAILABLE (no connection, or lost), TIMEOUT,
 * TOO_LARGE, PROTOCOL (no HTTP), INVALID (the URL), CERT_INVALID, CERT_EXPIRED, REVOKED (we refused
 * the peer, or it says so of us), UNAUTHENTICATED (it refused us), INTERRUPTED, and the hook's. */
#pragma once

#include "base/json.h"

/* Prepares OpenSSL's SSL_CTX (given as void * so that callers need no header of it) for a transfer.
 * False refuses the transfer with err. `arg` is the cx_http_request's tls_arg. */
typedef bool cx_http_tls_hook(void *ssl_ctx, void *arg, cx_err *err);

/* Signs a request to S3 (SigV4). The caller gives what libcurl 7.88 asks for: the payload's hash in a
 * header, path and query in canonical form. */
typedef struct cx_http_aws {
    const char *region, *access_key, *secret_key;
} cx_http_aws;

typedef struct cx_http_request {
    const char *method;         /* NULL: GET, or POST when there is a body */
    const char *url;            /* https://… or http://… */
    const char *const *headers; /* "Name: value", NULL-terminated; NULL: none */
    cx_bytes body;              /* lives until the request is done */
    size_t answer_max;          /* bytes of the answer's body; more fails with TOO_LARGE */
    int64_t timeout_ms;         /* the whole exchange; 0: 30 s */
    int64_t connect_timeout_ms; /* 0: timeout_ms */
    cx_http_tls_hook *tls_hook; /* required for https unless verify_by_name */
    void *tls_arg;
    /* Names which peer the hook accepts, and by which trust; the text changes with either of
     * them. A kept connection with the same text and address is used again, without calling the
     * hook. If the peer has closed it meanwhile, the request is sent again on a new connection,
     * so the peer must be able to take a request twice. NULL: the connection serves this request
     * only. */
    const char *tls_identity;

    bool answer_cut; /* a longer body is left unread, and no failure: the caller needs the status */
    int stall_seconds; /* lost when less than 1 KiB a second moves for so long; 0: never */
    /* Verify as browsers do, by the system's CA store and the host name (webhooks, S3). */
    bool verify_by_name;
    const char *ca_file;    /* with verify_by_name: this CA instead of the system's */
    const cx_http_aws *aws; /* NULL: not signed. Not with cx_http_loop_start. */
    /* Hears of the bytes of both bodies as they move, and may sleep to slow them. Not with cx_http_loop_start. */
    void (*moved)(size_t bytes, bool are_sent, void *arg);
    void *moved_arg;
} cx_http_request;

typedef struct cx_http_answer {
    int status; /* 0 when there was no answer: error says why */
    bool sent;  /* some of the request left this host: without an answer nobody knows what the peer
                   did with it */
    cx_buffer body;
    cx_buffer headers; /* raw header lines */
    double seconds;
    int64_t peer_date_ms; /* wall time of the Date header, 0 when absent: clock skew is measured at
                             every contact */
    cx_err error;
} cx_http_answer;

typedef struct cx_http cx_http; /* keeps connections alive between requests */

cx_http *cx_http_open(void);
void cx_http_close(cx_http **owner);

/* True when an HTTP answer came, whatever its status. */
CX_MUST_CHECK bool cx_http_do(cx_http *http, const cx_http_request *request, cx_http_answer *answer,
                              cx_err *err);
/* Runs count requests in parallel (at most parallel_max at a time); answers[i] belongs to
 * requests[i]. Each answer has its own error. Fails only when interrupted, or without an event loop. */
CX_MUST_CHECK bool cx_http_do_all(cx_http *http, const cx_http_request *requests, size_t count,
                                  size_t parallel_max, cx_http_answer *answers, cx_err *err);
void cx_http_answer_free(cx_http_answer *answer);
/* Value of a header (case-insensitive) in new memory, or NULL. */
char *cx_http_header(const cx_http_answer *answer, const char *name);
/* Wall time of a header in the date format of RFC 9110; 0 if it is missing or has another format. */
int64_t cx_http_header_ms(const cx_http_answer *answer, const char *name);

/* For daemons: the same transfers driven by a libevent loop. */
struct event_base;
typedef struct cx_http_loop cx_http_loop;
typedef void cx_http_done(cx_http_answer *answer, void *arg); /* takes nothing: freed after it */

cx_http_loop *cx_http_loop_open(struct event_base *loop, size_t parallel_max);
/* Aborts what is under way: done gets INTERRUPTED, and must not start anything then. Not from within
 * a done. */
void cx_http_loop_close(cx_http_loop **owner);
/* Copies the request, body and headers too. More than parallel_max wait in order. `done` is called
 * from the loop, exactly once, also on failure (answer->error). */
void cx_http_loop_start(cx_http_loop *http, const cx_http_request *request, cx_http_done *done,
                        void *arg);
