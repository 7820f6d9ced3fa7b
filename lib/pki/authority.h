/* Authorities: what a file ca.crt holds, and certificates of CAs below a root.
 *
 * An authority is a CA whose certificate has the URI spiffe://CLUSTER. The first certificate of ca.crt
 * is the authority that signs. While it is replaced, the file has a second one. An authority that is no
 * root is followed by its chain: the CAs above it. The chain is there for other programs. cx trusts the
 * authorities alone, so the other CAs of a company can't make a node or an operator. */
#pragma once

#include "pki/cert.h"

bool cx_is_authority(X509 *cert);
/* The authority among certs that has signed the leaf; NULL: none. Borrowed. */
X509 *cx_authority_of(STACK_OF(X509) * certs, X509 *leaf);
/* Appends an authority of certs and its chain, as PEM. A server shows no root: with_root false. */
CX_MUST_CHECK bool cx_authority_to_pem(STACK_OF(X509) * certs, X509 *authority, bool with_root,
                                       cx_buffer *pem, cx_err *err);
/* When the first authority of certs ends, or a CA of its chain if that is earlier. */
int64_t cx_authority_end_ms(STACK_OF(X509) * certs);
/* CERT_INVALID when the authority's own limits (names, purposes, dates) forbid this leaf. */
CX_MUST_CHECK bool cx_authority_allows(X509 *authority, X509 *leaf, cx_err *err);
/* Whether a cluster can work with an authority that was made elsewhere: tries it out with a node's
 * certificate. CERT_INVALID says what is missing. */
CX_MUST_CHECK bool cx_authority_check(X509 *authority, EVP_PKEY *key, int64_t now_ms, cx_err *err);
