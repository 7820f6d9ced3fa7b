/* Leaf: compares the certificate that is wanted with the one that is there, makes a new one if
 * needed, and writes it to a folder for the program that uses it.
 *
 * The folder never has a key and a certificate that don't belong together: the key is made once,
 * first, and kept; the certificate is replaced last, in one step. */
#pragma once

#include "cli/cli.h"
#include "store.h"

#define CA_LEAF_VALIDITY_MS (INT64_C(90) * 24 * 60 * 60 * 1000) /* unless an option says else */

/* What is wanted. */
typedef struct ca_leaf_request {
    cx_identity identity;
    cx_list sans; /* as of cx_sans_add */
    int64_t validity_ms;
} ca_leaf_request;

/* A node id as an argument; INVALID else. The name of the CA's own server is kept for it. */
CX_MUST_CHECK bool ca_leaf_check_node_id(const char *node_id, cx_err *err);

/* Whom a certificate is for, as options name it: one of the first three, and a role for an operator. */
typedef struct ca_leaf_subject {
    const char *node_id;
    const char *operator_name;
    const char *service;
    const char *role;
    cx_list sends_to; /* of a service: agents, each item as for cx_sans_add_agents */
} ca_leaf_subject;

#define CA_LEAF_SUBJECT_OPTIONS(type, field)                                                  \
    {"node-id", CX_TEXT(type, field.node_id), "ID", NULL, "for this node"},                   \
        {"operator", CX_TEXT(type, field.operator_name), "NAME", NULL, "for this person"},    \
        {"role", CX_CHOICE(type, field.role), "viewer|operator|admin|owner", NULL,            \
         "what the person may do"},                                                           \
        {"sends-to", CX_LIST(type, field.sends_to), "AGENT", NULL,                            \
         "the service may send messages to these agents, and read the answers"},              \
    {                                                                                         \
        "service", CX_TEXT(type, field.service), "NAME", NULL,                                \
            "for a program that does not belong to the cluster, like a web server: gives no " \
            "right here, except by --sends-to"                                                \
    }

/* A node's own name is its first alternative name; a service has those of --san alone, since its name may
 * be that of a host. sans are those of --san. */
CX_MUST_CHECK bool ca_leaf_request_make(const ca_leaf_subject *subject, const cx_list *sans,
                                        int64_t validity_ms, ca_leaf_request *request, cx_err *err);
/* The same for a service, from a list that has its agents, too (pki/san.h). */
CX_MUST_CHECK bool ca_leaf_request_for_service(const char *service, const cx_list *sans,
                                               int64_t validity_ms, ca_leaf_request *request,
                                               cx_err *err);
/* The cluster is the CA's. */
void ca_leaf_request_bind(ca_leaf_request *request, const ca_store *store);
void ca_leaf_request_free(ca_leaf_request *request);

/* Whether the certificate is what is wanted: identity, role, names, this CA, this key, in date, not
 * revoked. */
CX_MUST_CHECK bool ca_leaf_matches(const ca_store *store, X509 *cert, const EVP_PKEY *key,
                                   const ca_leaf_request *request, bool *matches, cx_err *err);
/* A certificate for the key: the newest recorded one when it is what is wanted and has two thirds of
 * its life left (a run that was cut short after the record), else a new one, recorded. *changed tells
 * whether it is new. `anew` forces a new one. REVOKED for a key that was revoked as compromised. */
CX_MUST_CHECK bool ca_leaf_make(ca_store *store, EVP_PKEY *key, const ca_leaf_request *request,
                                const char *how, bool anew, X509 **cert, bool *changed,
                                cx_err *err);

/* A certificate in place of `old`, for the same key: `old` itself only if it ends with the CA, and not `anew`.
 * PERMISSION when the latest
 * certificate of an operator has another role: an older one does not bring a role back. Else as
 * ca_leaf_make. */
CX_MUST_CHECK bool ca_leaf_renew(ca_store *store, EVP_PKEY *key, const ca_leaf_request *request,
                                 X509 *old, bool anew, X509 **cert, bool *changed, cx_err *err);

/* A new certificate, recorded together with the token that is spent on it. */
CX_MUST_CHECK bool ca_leaf_make_for_token(ca_store *store, EVP_PKEY *key,
                                          const ca_leaf_request *request, const char *token_id,
                                          X509 **cert, cx_err *err);

/* The files of a leaf in a folder. */
typedef struct ca_leaf_files {
    char *folder;
    char *cert; /* node.crt, operator.crt or service.crt */
    char *key;
    char *ca;
    char *crl;
    int lock;
    bool dropped_crl; /* by ca_leaf_publish */
} ca_leaf_files;

/* Makes and locks the folder, unless it is a dry run. CANT_CREATE when it can't be written to. */
CX_MUST_CHECK bool ca_leaf_files_open(const cx_run *run, const char *folder, cx_identity_kind kind,
                                      ca_leaf_files *files, cx_err *err);
void ca_leaf_files_close(ca_leaf_files *files);
/* The key that is there, else a new one, which is then there (a certificate without its key is
 * removed first: beside another key it would be worse than none). */
CX_MUST_CHECK bool ca_leaf_take_key(const ca_store *store, const ca_leaf_files *files,
                                    cx_key_type type, bool anew, EVP_PKEY **key, bool *changed,
                                    cx_err *err);
/* Whether this CA's certificate may stand in the folder: EXISTS when another CA's does. */
CX_MUST_CHECK bool ca_leaf_check_ca_file(const ca_store *store, const ca_leaf_files *files,
                                         cx_err *err);
/* The CA's certificate, its revocation list (where it has none, one of another CA is removed), and last the
 * certificate. cert NULL: only the first two. *changed is set when any of them was not there as it is. */
CX_MUST_CHECK bool ca_leaf_publish(const ca_store *store, ca_leaf_files *files, X509 *cert,
                                   bool *changed, cx_err *err);

/* Sets "names", and for a sender "sends_to". */
void ca_leaf_put_names(json_t *document, const cx_list *sans);
/* Sets "sends_to" if the certificate is a sender's. */
void ca_leaf_put_agents(json_t *document, X509 *cert);
/* {"changed","serial","subject","uri",…,"not_after"}: what issue, sign and renew print. */
json_t *ca_leaf_describe(X509 *cert, const cx_identity *identity, bool changed);
