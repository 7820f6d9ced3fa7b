/* Trust: a cluster's roots and its revocation list, and the verdict about a certificate.
 *
 * A revocation list still counts after its next update was due: the certificates on it stay
 * refused, and no others. Refusing every certificate because a new list was not signed in time
 * has taken down whole fleets (easy-rsa#1231). cx_trust_crl_stale_since reports an old list, so
 * that a check can warn. A list that is damaged or not the CA's is an error when it is loaded.
 * Beside a list of the CA, that of another one is ignored: it is of the next or the last authority. */
#pragma once

#include <openssl/types.h>

#include "pki/cert.h"

typedef struct cx_trust cx_trust;

typedef enum cx_purpose { CX_PURPOSE_ANY, CX_PURPOSE_SERVER, CX_PURPOSE_CLIENT } cx_purpose;

/* ca: PEM as authority.h says. crl: PEM, NULL or a missing file: nothing is revoked. cluster: what
 * the roots and every certificate must belong to; NULL: the roots' own. NOT_FOUND, MALFORMED,
 * CERT_INVALID. */
CX_MUST_CHECK bool cx_trust_open(const char *ca, const char *crl, const char *cluster,
                                 cx_trust **trust, cx_err *err);
/* Removes the revocation list crl when it does not open beside ca: it is another CA's, or damaged. For those
 * who replace ca: with such a list no node starts. */
CX_MUST_CHECK bool cx_trust_drop_foreign_crl(const char *ca, const char *crl, bool *dropped,
                                             cx_err *err);
/* Whether pem is a revocation list that a CA of the file ca has signed and that is newer than the one in the file
 * crl (cx_crl_compare). If not, that file revokes all that pem does. CERT_INVALID when no CA there signed it, or when it
 * lacks the list of one of two authorities; EXISTS when each has revocations that the other lacks. */
CX_MUST_CHECK bool cx_trust_is_newer_crl(const char *ca, const char *crl, const char *pem,
                                         bool *is_newer, cx_err *err);
/* The path of crl.pem in the directory of ca, if it opens beside ca; else NULL. For clients of cx-ca serve, which must still
 * be able to fetch a good list. Caller owns. */
char *cx_trust_crl_beside(const char *ca);
/* Another owner of the same trust; each closes it. */
cx_trust *cx_trust_keep(cx_trust *trust);
void cx_trust_close(cx_trust **owner);
X509_STORE *cx_trust_store(const cx_trust *trust); /* borrowed */
int cx_trust_authority_count(const cx_trust *trust);
/* Whether one of the authorities is not a root, but signed by another CA. */
bool cx_trust_has_intermediate(const cx_trust *trust);
/* Why a revocation list has this serial number (cx_cert_serial). Distrusted: its key may be stolen, or no reason is given.
 * Retired: its holder has gone, or has another certificate. Both are refused from then on. */
bool cx_trust_is_distrusted(const cx_trust *trust, const char *serial);
bool cx_trust_is_retired(const cx_trust *trust, const char *serial);
int64_t cx_trust_end_ms(const cx_trust *trust); /* see cx_authority_end_ms */
/* When the revocation list should have been replaced, if that is past; 0: it is fresh, or there is
 * none. */
int64_t cx_trust_crl_stale_since(const cx_trust *trust, int64_t now_ms);

/* Chain, dates, revocation, purpose, cluster, exactly one identity; the node, where node_id isn't
 * NULL. The refusal is one of: CERT_EXPIRED "certificate has expired …", REVOKED "certificate is
 * revoked …", CERT_INVALID "signed by another CA", "cluster other, not prod", "node node-2, not
 * node-1", … */
CX_MUST_CHECK bool cx_trust_verify(const cx_trust *trust, X509 *cert, cx_purpose purpose,
                                   const char *node_id, cx_err *err);
/* Checks the signer of a text of the time at_ms. The certificate is judged as of that time, so
 * what an operator signed stays valid after the certificate has expired. The signature of a
 * revoked signer never counts, whatever time the text names, unless was_kept: the signature was
 * checked before, and the text has been in use since. */
CX_MUST_CHECK bool cx_trust_verify_signer(const cx_trust *trust, X509 *cert, int64_t at_ms,
                                          bool was_kept, cx_err *err);
/* The same for a verification that OpenSSL prepared (a handshake's); sets the context's error, from
 * which the alert for the other side is made. */
CX_MUST_CHECK bool cx_trust_judge(const cx_trust *trust, X509_STORE_CTX *context,
                                  const char *node_id, cx_err *err);
