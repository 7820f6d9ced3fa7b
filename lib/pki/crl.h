/* Revocation lists (RFC 5280, version 2, numbered): made by the CA, read by everybody. */
#pragma once

#include <openssl/types.h>

#include "pki/cert.h"

/* Why a certificate was revoked; the words are RFC 5280's CRLReason, snake_case in JSON. */
typedef enum cx_crl_reason {
    CX_REVOKED_UNSPECIFIED = 0,
    CX_REVOKED_KEY_COMPROMISE = 1,
    CX_REVOKED_CA_COMPROMISE = 2,
    CX_REVOKED_AFFILIATION_CHANGED = 3,
    CX_REVOKED_SUPERSEDED = 4,
    CX_REVOKED_CESSATION_OF_OPERATION = 5,
} cx_crl_reason;

const char *cx_crl_reason_word(cx_crl_reason reason); /* NULL after the last one */
CX_MUST_CHECK bool cx_crl_reason_parse(const char *text, cx_crl_reason *reason, cx_err *err);

typedef struct cx_crl_entry {
    char serial[CX_SERIAL_SIZE];
    int64_t revoked_at_ms;
    cx_crl_reason reason;
} cx_crl_entry;

/* Signs a list. number grows from one to the next; next_update_ms is a wall time. */
CX_MUST_CHECK bool cx_crl_make(X509 *ca, EVP_PKEY *ca_key, const cx_crl_entry *entries,
                               size_t count, int64_t number, int64_t now_ms, int64_t next_update_ms,
                               X509_CRL **crl, cx_err *err);
void cx_crl_free(X509_CRL **owner);
CX_MUST_CHECK bool cx_crl_to_pem(X509_CRL *crl, cx_buffer *pem, cx_err *err);
/* The first list of a PEM file. NOT_FOUND, MALFORMED. */
CX_MUST_CHECK bool cx_crl_read(const char *path, X509_CRL **crl, cx_err *err);
CX_MUST_CHECK bool cx_crl_from_pem(cx_bytes pem, const char *name, X509_CRL **crl, cx_err *err);
/* The first list of a PEM text that ca has signed; NULL: none. Caller owns. */
X509_CRL *cx_crl_find(cx_bytes pem, X509 *ca);
/* Whether ca signed it. */
bool cx_crl_is_signed_by(X509_CRL *crl, X509 *ca);
int64_t cx_crl_number(const X509_CRL *crl); /* -1: it has none */
int64_t cx_crl_this_update_ms(const X509_CRL *crl);
int64_t cx_crl_next_update_ms(const X509_CRL *crl); /* 0: it has none */
/* How long a revocation stays on the list at least. The CA may drop it later, once the certificate is long expired. */
#define CX_CRL_KEEP_MS (INT64_C(366) * 24 * 60 * 60 * 1000)

/* What to do with a list of the same CA as the present one. The entries decide; the number only where both have the same.
 * A CA that was put back from an old copy uses its numbers again. */
typedef enum cx_crl_verdict {
    CX_CRL_KEEP,     /* the offered list revokes nothing new */
    CX_CRL_TAKE,     /* it is newer, and undoes no revocation */
    CX_CRL_DIVERGED, /* each list has revocations that the other lacks */
} cx_crl_verdict;
cx_crl_verdict cx_crl_compare(X509_CRL *offered,
                              X509_CRL *present); /* present NULL: there is none */
/* Whether writing the PEM text `offered` over `present` would undo a revocation of ca. */
bool cx_crl_would_undo(cx_bytes offered, cx_bytes present, X509 *ca);
/* The entries; caller frees *entries with cx_free. Serials longer than 20 bytes are left out. */
void cx_crl_entries(X509_CRL *crl, cx_crl_entry **entries, size_t *count);
