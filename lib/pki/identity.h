/* Identity: who a certificate speaks for. The URI SAN is `spiffe://CLUSTER/node/NODE_ID`,
 * `spiffe://CLUSTER/operator/NAME` or `spiffe://CLUSTER/service/NAME` (SPIFFE ID and X.509-SVID
 * specifications); exactly one URI SAN counts. An operator's role stands in the subject's OU; a node's
 * OU is "node", a service's "service".
 *
 * An owner is an admin whose certificate also has the extension CX_OWNER_OID. The extension is not
 * critical, so a program that does not know it sees an admin.
 *
 * A service is a program that is no part of cx, such as a web server. Its certificate proves its name
 * to others and gives no right in the cluster. The exception is a sender: a service whose certificate names agents
 * (san.h) that it may send to. A kind that this version does not know is refused. */
#pragma once

#include "base/err.h"

typedef enum cx_identity_kind {
    CX_IDENTITY_NODE,
    CX_IDENTITY_OPERATOR,
    CX_IDENTITY_SERVICE,
} cx_identity_kind;

/* In order of power: each may do what those before it may. */
typedef enum cx_role { CX_ROLE_VIEWER, CX_ROLE_OPERATOR, CX_ROLE_ADMIN } cx_role;

enum { CX_ID_SIZE = 65, CX_URI_SIZE = 160 };

typedef struct cx_identity {
    char cluster[CX_ID_SIZE];
    char name[CX_ID_SIZE];
    cx_identity_kind kind;
    cx_role role;   /* of an operator; a node's is decided by whom it speaks to */
    bool is_owner;  /* an admin who may also change the settings and order any step */
    bool is_sender; /* a service that may send to some agents: cx_cert_agents */
} cx_identity;

/* A UUID under the arc that Microsoft offers for that, without registration. Below 2.25 the UUID would be
 * one number, too large for the certificate parser of Go. The extension's value is NULL. */
#define CX_OWNER_OID  "1.2.840.113556.1.8000.2554.38145.16428.434.18231.33657.2372033.9385902"
#define CX_OWNER_WORD "owner"

/* The node id of `cx-ca serve` itself: no node gets it, so none can pose as the CA. */
#define CX_CA_SERVER_NAME "ca"

const char *cx_role_word(cx_role role);
CX_MUST_CHECK bool cx_role_parse(const char *text, cx_role *role, cx_err *err);
/* An operator's role as --role names it: "owner" for an owner, else as cx_role_word. */
const char *cx_identity_role_word(const cx_identity *identity);
/* PERMISSION for all but an owner, with the hint how to become one. */
CX_MUST_CHECK bool cx_identity_need_owner(const cx_identity *identity, cx_err *err);
const char *cx_identity_kind_word(cx_identity_kind kind); /* "node", "operator", "service" */
/* PERMISSION for a service, with the certificates that are needed in its place; true for the others. */
CX_MUST_CHECK bool cx_identity_has_rights(const cx_identity *identity, cx_err *err);
/* Adds the hint how an operator gets a certificate with this role; NULL name: of whoever asks. Returns false. */
bool cx_identity_advise(cx_err *err, const char *name, cx_role role);
void cx_identity_uri(const cx_identity *identity, char uri[CX_URI_SIZE]);
/* Everything but the role. CERT_INVALID when the URI has another shape. */
CX_MUST_CHECK bool cx_identity_parse_uri(const char *uri, cx_identity *identity, cx_err *err);
