/* Certificate signing requests (PKCS #10, RFC 2986). A request proves only that its sender holds
 * the key. Names and extensions in it are proposals; the CA sets its own. */
#pragma once

#include "pki/cert.h"

enum { CX_CSR_BYTES_MAX = 64 * 1024 };

/* Appends a request for `key` that proposes a name. */
CX_MUST_CHECK bool cx_csr_make(EVP_PKEY *key, const char *name, cx_buffer *pem, cx_err *err);
/* The key of a request whose signature was verified with it, and the name it proposes (its CN, ""
 * when that is no id). MALFORMED; CERT_INVALID for a false signature; INVALID for a key that we don't
 * use. `from` says in errors where the request is from. */
CX_MUST_CHECK bool cx_csr_parse(cx_bytes pem, const char *from, EVP_PKEY **key,
                                char name[CX_ID_SIZE], cx_err *err);
/* Appends a request for the authority of a cluster, with the extensions that it needs. */
CX_MUST_CHECK bool cx_csr_make_ca(EVP_PKEY *key, const char *cluster, cx_buffer *pem, cx_err *err);
/* Adds the host names and addresses that a request proposes, as of cx_sans_add. Returns how many other
 * alternative names it has: malformed ones, URIs, mail addresses. */
size_t cx_csr_names(cx_bytes pem, cx_list *sans);
