/* Authorities in a list of certificates, and whether one can be used: see authority.h. */
#include "pki/authority.h"

#include "pki/key.h"
#include "pki/openssl.h"
#include "pki/san.h"

enum { TRIAL_VALIDITY_MS = 60 * 1000 };

/* The position behind the chain of the authority at `first`. */
static int find_chain_end(STACK_OF(X509) * certs, int first)
{
    int end = first + 1;

    while (end < sk_X509_num(certs) &&
           cx_cert_is_signed_by(sk_X509_value(certs, end - 1), sk_X509_value(certs, end)))
        end++;
    return end;
}

static bool verify_for(X509 *authority, X509 *leaf, int purpose, cx_err *err)
{
    X509_STORE *store = X509_STORE_new();
    X509_STORE_CTX *context = X509_STORE_CTX_new();
    int error = X509_V_ERR_UNSPECIFIED;

    if (store != NULL && context != NULL && X509_STORE_add_cert(store, authority) == 1 &&
        X509_STORE_set_flags(store, X509_V_FLAG_PARTIAL_CHAIN) == 1 &&
        X509_STORE_CTX_init(context, store, leaf, NULL) == 1 &&
        X509_STORE_CTX_set_purpose(context, purpose) == 1)
        error = X509_verify_cert(context) == 1 ? X509_V_OK : X509_STORE_CTX_get_error(context);
    X509_STORE_CTX_free(context);
    X509_STORE_free(store);
    return error == X509_V_OK ||
           cx_fail(err, CX_CERT_INVALID, "a certificate of this CA would be refused: %s",
                   X509_verify_cert_error_string(error));
}

bool cx_is_authority(X509 *cert)
{
    char cluster[CX_ID_SIZE];
    cx_err ignored;

    return cx_cert_cluster(cert, cluster, &ignored);
}

X509 *cx_authority_of(STACK_OF(X509) * certs, X509 *leaf)
{
    for (int i = 0; i < sk_X509_num(certs); i++) {
        X509 *cert = sk_X509_value(certs, i);

        if (cx_is_authority(cert) && cx_cert_is_signed_by(leaf, cert))
            return cert;
    }
    return NULL;
}

bool cx_authority_to_pem(STACK_OF(X509) * certs, X509 *authority, bool with_root, cx_buffer *pem,
                         cx_err *err)
{
    int first = cx_certs_find(certs, authority);

    if (first < 0)
        return cx_fail(err, CX_CERT_INVALID, "the CA is not among the trusted ones");
    for (int i = first, end = find_chain_end(certs, first); i < end; i++) {
        X509 *cert = sk_X509_value(certs, i);

        if ((with_root || !cx_cert_is_signed_by(cert, cert)) && !cx_cert_to_pem(cert, pem, err))
            return false;
    }
    return true;
}

int64_t cx_authority_end_ms(STACK_OF(X509) * certs)
{
    int64_t earliest_ms = INT64_MAX;

    for (int i = 0, end = find_chain_end(certs, 0); i < end; i++) {
        int64_t end_ms = cx_cert_not_after_ms(sk_X509_value(certs, i));

        if (end_ms < earliest_ms)
            earliest_ms = end_ms;
    }
    return earliest_ms;
}

bool cx_authority_allows(X509 *authority, X509 *leaf, cx_err *err)
{
    return verify_for(authority, leaf, X509_PURPOSE_SSL_CLIENT, err);
}

bool cx_authority_check(X509 *authority, EVP_PKEY *key, int64_t now_ms, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list sans = {0};
    CX_AUTO(cx_key_free) EVP_PKEY *leaf_key = NULL;
    CX_AUTO(cx_cert_free) X509 *leaf = NULL;
    cx_cert_spec spec = {.identity = {.kind = CX_IDENTITY_NODE, .name = CX_CA_SERVER_NAME},
                         .sans = &sans,
                         .now_ms = now_ms,
                         .validity_ms = TRIAL_VALIDITY_MS};

    if (!cx_cert_cluster(authority, spec.identity.cluster, err))
        return false;
    if ((X509_get_key_usage(authority) & KU_CRL_SIGN) == 0)
        return cx_fail(err, CX_CERT_INVALID,
                       "the CA may not sign revocation lists: its keyUsage needs cRLSign");
    if (X509_get0_subject_key_id(authority) == NULL)
        return cx_fail(err, CX_CERT_INVALID, "the CA's certificate needs a subjectKeyIdentifier");
    return cx_sans_add(&sans, CX_CA_SERVER_NAME, err) &&
           cx_key_generate(CX_KEY_P256, &leaf_key, err) &&
           cx_cert_issue(authority, key, leaf_key, &spec, &leaf, err) &&
           verify_for(authority, leaf, X509_PURPOSE_SSL_SERVER, err) &&
           verify_for(authority, leaf, X509_PURPOSE_SSL_CLIENT, err);
}
