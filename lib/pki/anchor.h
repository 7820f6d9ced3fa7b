/* Anchor: the first trust in a CA, for a host that knows only its address and the fingerprint of its certificate. */
#pragma once

#include "pki/cert.h"

/* Appends the certificate with this fingerprint from the `cx-ca serve` at url, as PEM. CERT_INVALID: the server has none.
 * origin says where the fingerprint is from, such as "the token". */
CX_MUST_CHECK bool cx_anchor_fetch(const char *url, const char *fingerprint, const char *origin,
                                   int64_t timeout_ms, cx_buffer *pem, cx_err *err);
/* Writes pem to a temporary file, since a TLS context reads only files. Ends with cx_anchor_remove, also after a failure. */
CX_MUST_CHECK bool cx_anchor_save(cx_bytes pem, char **path, cx_err *err);
void cx_anchor_remove(char **path);
