/* Renewal over the network: a certificate that ends soon is replaced by `cx-ca serve`, which knows its
 * holder by the old one. */
#pragma once

#include "pki/cert.h"

typedef struct cx_renewal {
    const char *url;  /* of cx-ca serve */
    const char *cert; /* files: the old certificate, its key, the CA's certificate */
    const char *key;  /* NULL together with cert: no certificate is shown in the handshake */
    const char *ca;
    bool force;          /* a new one though a newer one than `old` is recorded */
    int64_t validity_ms; /* 0: what the CA gives */
    int64_t timeout_ms;
} cx_renewal;

/* Asks for a new certificate for the same key. The old one is shown in the handshake while it is
 * valid; in any case the request proves its key. */
CX_MUST_CHECK bool cx_renew(const cx_renewal *renewal, X509 *old, EVP_PKEY *key, X509 **new_cert,
                            cx_err *err);
