/* Serve: the CA over the network. The loop takes requests; one worker opens the CA, does one of them
 * and closes it, so that the commands of cx-ca can be used at the same time. */
#pragma once

#include "base/log.h"
#include "ca/records/admission.h"
#include "cli/cli.h"
#include "http/server.h"
#include "limit.h"
#include "loop/pool.h"
#include "pki/order.h"
#include "pki/tls.h"

/* Only /countersign takes the larger body: an order, which JSON may escape to twice its size. */
enum { SERVE_BODY_MAX = 64 * 1024, SERVE_ORDER_BODY_MAX = SERVE_BODY_MAX + 2 * CX_ORDER_TEXT_MAX };

typedef struct serve_options {
    ca_key_options ca;
    const char *listen;
    int64_t validity_ms;
    const char *grace; /* a duration; NULL: not given */
} serve_options;

typedef struct serve_self {
    const cx_run *run;
    const serve_options *option;
    int64_t grace_ms;
    cx_log log;
    char *log_place; /* of its file, which a rotation may move; NULL: it goes to no file */
    ca_place place;
    struct event_base *loop;
    cx_pool *pool;
    cx_tls *tls;
    cx_httpd *httpd;
    struct event *ending; /* looks whether all is answered; NULL until a signal came */
    int64_t end_by_ms;
    int64_t kept_up_ms; /* wall time of the last upkeep */
    ca_limit limit;
} serve_self;

/* Handler of the HTTP server; arg is serve_self *. */
void serve_on_request(cx_exchange *exchange, void *arg);

/* What a joining host posts, done in the worker: {"token_id","secret","node_id","csr_pem"}. */
CX_MUST_CHECK bool serve_join(const serve_self *self, ca_store *store, const json_t *body,
                              json_t **answer, cx_err *err);
/* {"certificate_pem","csr_pem"}: the old certificate, and a request that proves its key. `who` is who
 * the client is by TLS, NULL when it showed no certificate (an expired one can't be shown). */
CX_MUST_CHECK bool serve_renew(const serve_self *self, ca_store *store, const cx_identity *who,
                               const json_t *body, json_t **answer, cx_err *err);
/* What a host posts for its service: {"token_id","secret","service","names","csr_pem"}. */
CX_MUST_CHECK bool serve_certify(const serve_self *self, ca_store *store, const json_t *body,
                                 json_t **answer, cx_err *err);
/* {"crl"}: see ca_admission_trust. */
CX_MUST_CHECK bool serve_trust(ca_store *store, const json_t *body, json_t **answer, cx_err *err);
/* {"order","countersignature"?}: a version of the settings. Answers {"countersignature","uri"}. */
CX_MUST_CHECK bool serve_countersign(ca_store *store, const json_t *body, json_t **answer,
                                     cx_err *err);
/* {"order"} of a node or an owner, with {"kind":"record_backup_key","node_id","sign_key"}; or {"node_ids"}, which only asks.
 * Answers with the statement of pki/recorded_keys.h. */
CX_MUST_CHECK bool serve_backup_keys(ca_store *store, const json_t *body, json_t **answer,
                                     cx_err *err);
/* Fails unless an owner has signed the order, by the CA's own records, which are newer than any revocation list. */
CX_MUST_CHECK bool serve_check_owner(ca_store *store, const json_t *order, const cx_trust *trust,
                                     cx_identity *who, cx_err *err);
/* Adds a line to the audit log, durably. Takes `fields`. */
CX_MUST_CHECK bool serve_audit(ca_store *store, const char *event, json_t *fields, cx_err *err);
/* For a command that changes the authorities: gives the server, if there is one, the new ca.crt and a
 * certificate of `authority`. */
CX_MUST_CHECK bool serve_follow(const cx_run *run, const ca_store *store, const X509 *authority,
                                cx_err *err);
/* The server's own certificate and the revocation list, made anew in good time. */
CX_MUST_CHECK bool serve_keep_up(const cx_run *run, const serve_options *option, cx_err *err);
