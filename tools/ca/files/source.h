/* Source: where a host gets certificates and trust from: the CA on this host, or `cx-ca serve`. */
#pragma once

#include "ca/records/store.h"
#include "config/config.h"

typedef struct ca_source {
    const cx_run *run;
    const ca_key_options *options;
    char *url;    /* NULL: the CA on this host */
    char *anchor; /* the file ca.crt by which the server is checked */
    const char *
        fingerprint; /* the server is checked by the authority with this one instead; NULL: by the anchor */
    const char *
        node_folder; /* of the node that asks for its services' lapsed certificates (renewal.h); NULL: none */
    /* Set by ca_source_fetch: */
    char *fetched_anchor; /* with a fingerprint: a temporary file */
    json_t *answer;
    const char *ca_pem;
    const char *crl_pem; /* NULL: the CA has no list */
    STACK_OF(X509) * certs;
} ca_source;

/* Without `url`: the CA that the options name, else ca_url of the configuration, else the CA of this host.
 * The anchor is --ca-cert, else ca.crt of `folder`. */
void ca_source_choose(const cx_run *run, const ca_key_options *options, const cx_config *config,
                      const char *url, const char *folder, ca_source *source);
void ca_source_free(ca_source *source);

/* Gets the authorities and the revocation list. wants_crl: a CA that has no list signs an empty one. */
CX_MUST_CHECK bool ca_source_fetch(ca_source *source, bool wants_crl, cx_err *err);
/* POSTs to the server; waits a while when it is busy. */
CX_MUST_CHECK bool ca_source_call(const ca_source *source, const char *path, const json_t *body,
                                  json_t **answer, cx_err *err);

/* All below come after ca_source_fetch. */

/* CERT_INVALID unless an authority of the source has signed the certificate; REVOKED. */
CX_MUST_CHECK bool ca_source_check(const ca_source *source, X509 *cert, cx_err *err);
/* Whether a new authority signs now, or a third of its life is left and renewal would add time. */
bool ca_source_is_due(const ca_source *source, X509 *cert);
/* Replaces *cert by a new one with the same names and key. A dry run leaves it. */
CX_MUST_CHECK bool ca_source_renew(const ca_source *source, EVP_PKEY *key, X509 **cert,
                                   cx_err *err);
/* Whether ca_source_renew has failed for the certificate's age or authority. */
bool ca_source_has_lapsed(const cx_err *refusal);
/* Whether the source's list should replace the text `present`. A list never gives way to an older one,
 * as a CA that came back from a backup would send. */
bool ca_source_has_newer_crl(const ca_source *source, cx_bytes present);
