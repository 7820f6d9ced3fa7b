#include "api/own_ca.h"

#include <openssl/x509.h>

#include "base/io.h"
#include "config/ca_dir.h"
#include "config/settings.h"
#include "pki/cert.h"
#include "pki/key.h"

/* NULL if there are none. */
static STACK_OF(X509) * read_certs(const char *path)
{
    CX_AUTO(cx_buffer_free) cx_buffer pem = {0};
    STACK_OF(X509) *certs = NULL;
    cx_err ignored;

    cx_read_plain_file(path, CX_CERTS_BYTES_MAX, &pem);
    return pem.size > 0 && cx_certs_from_pem(cx_buffer_bytes(&pem), path, &certs, &ignored) ? certs
                                                                                            : NULL;
}

static bool has_cert_for(STACK_OF(X509) * certs, const EVP_PKEY *key)
{
    for (int i = 0; key != NULL && i < sk_X509_num(certs); i++)
        if (EVP_PKEY_eq(X509_get0_pubkey(sk_X509_value(certs, i)), key) == 1)
            return true;
    return false;
}

/* An encrypted key proves nothing. */
static bool is_key_pinned(const char *path, STACK_OF(X509) * pinned)
{
    CX_AUTO(cx_secret_free) cx_buffer pem = {0};
    CX_AUTO(cx_key_free) EVP_PKEY *key = NULL;
    cx_err ignored;

    cx_read_plain_file(path, CX_KEY_BYTES_MAX, &pem);
    return pem.size > 0 && cx_key_from_pem(cx_buffer_bytes(&pem), path, NULL, &key, &ignored) &&
           has_cert_for(pinned, key);
}

/* A host may hold a CA that a release up to 0.3.0 has moved, unchecked, from below cert_dir to a place that counts. */
static bool is_other_than_pinned(const char *dir, STACK_OF(X509) * pinned)
{
    CX_AUTO(cx_free) char *path = cx_path_join(dir, "ca.crt");
    CX_AUTO(cx_certs_free) STACK_OF(X509) *own = read_certs(path);

    for (int i = 0; i < sk_X509_num(own); i++)
        if (has_cert_for(pinned, X509_get0_pubkey(sk_X509_value(own, i))))
            return false;
    return own != NULL && pinned != NULL;
}

bool api_has_own_ca(const cx_config *config, const char **unproven, cx_err *err)
{
    CX_AUTO(cx_free) char *key = cx_path_join(config->ca_dir, "ca.key");
    CX_AUTO(cx_free) char *pinned_path = cx_settings_path(config, "trust/ca.crt");
    CX_AUTO(cx_certs_free)
    STACK_OF(X509) *pinned = cx_settings_opted_in(config) ? read_certs(pinned_path) : NULL;

    *unproven = config->unproven_ca_dir;
    if (config->ca_dir_basis == CX_CA_BY_PIN && !is_key_pinned(key, pinned))
        *unproven = config->ca_dir;
    if (*unproven != NULL)
        return cx_ca_dir_refuse(*unproven, err);
    if (!cx_exists(key))
        return cx_fail(err, CX_NOT_FOUND, "the CA's key is not on this host: there is no %s",
                       key) ||
               cx_hint(
                   err,
                   "run this on the host of the CA. If that host is lost: caxton recover --help");
    if (config->ca_dir_basis == CX_CA_BY_NAME || !is_other_than_pinned(config->ca_dir, pinned))
        return true;
    *unproven = config->ca_dir;
    return cx_fail(err, CX_PERMISSION, "the CA in %s is not used: root has pinned another one",
                   config->ca_dir) ||
           cx_hint(err, "remove it; or, if it is the cluster's CA: sudo caxton config opt-out, "
                        "then sudo caxton config opt-in");
}
