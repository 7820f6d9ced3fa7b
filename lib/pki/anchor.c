#include "pki/anchor.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <openssl/ssl.h>

#include "base/io.h"
#include "http/client.h"

static int accept_certificate(X509_STORE_CTX *context, void *arg)
{
    (void)context, (void)arg;
    return 1;
}

/* Any certificate is accepted here, because nothing secret is sent before the hash was compared. */
static bool accept_any(void *ssl_ctx, void *arg, cx_err *err)
{
    (void)arg, (void)err;
    SSL_CTX_set_cert_verify_callback(ssl_ctx, accept_certificate, NULL);
    SSL_CTX_set_min_proto_version(ssl_ctx, TLS1_3_VERSION);
    return true;
}

bool cx_anchor_fetch(const char *url, const char *fingerprint, const char *origin,
                     int64_t timeout_ms, cx_buffer *pem, cx_err *err)
{
    CX_AUTO(cx_free) char *file_url = cx_format("%s/ca.crt", url);
    CX_AUTO(cx_http_close) cx_http *http = cx_http_open();
    CX_AUTO(cx_http_answer_free) cx_http_answer answer = {0};
    CX_AUTO(cx_certs_free) STACK_OF(X509) *certs = NULL;
    X509 *ca = NULL;
    char found[CX_FINGERPRINT_SIZE] = "";
    cx_http_request request = {.url = file_url,
                               .answer_max = CX_CERTS_BYTES_MAX,
                               .timeout_ms = timeout_ms,
                               .tls_hook = accept_any};

    if (!cx_http_do(http, &request, &answer, err)) {
        cx_wrap(err, "CA");
        if (err->code == CX_UNAVAILABLE || err->code == CX_TIMEOUT)
            cx_hint(err, "this host must reach that port: is a firewall between them, or has "
                         "cx-ca serve ended there?");
        return false;
    }
    if (answer.status != 200)
        return cx_fail(err, CX_UNAVAILABLE, "CA: %s answered with status %d", file_url,
                       answer.status);
    if (!cx_certs_from_pem(cx_buffer_bytes(&answer.body), file_url, &certs, err))
        return false;
    /* There are two while the authority is replaced. */
    for (int i = 0; i < sk_X509_num(certs) && strcmp(found, fingerprint) != 0; i++) {
        ca = sk_X509_value(certs, i);
        cx_cert_fingerprint(ca, found);
    }
    if (strcmp(found, fingerprint) != 0) {
        cx_fail(err, CX_CERT_INVALID,
                "the CA at %s does not match %s: its certificate has SHA-256 %.16s…, "
                "%s says %.16s…",
                url, origin, found, origin, fingerprint);
        return cx_hint(
            err, "another host may be intercepting the connection, or %s is for another cluster",
            origin);
    }
    return cx_cert_to_pem(ca, pem, err);
}

bool cx_anchor_save(cx_bytes pem, char **path, cx_err *err)
{
    const char *folder = getenv("TMPDIR");
    CX_AUTO(cx_free)
    char *name = cx_path_join(folder && folder[0] ? folder : "/tmp", "cx-anchor-XXXXXX");
    CX_AUTO(cx_fd_close) int fd = mkostemp(name, O_CLOEXEC);

    if (fd < 0)
        return cx_fail_errno(err, "%s", name);
    *path = CX_TAKE(name);
    return cx_write_all(fd, pem, *path, err);
}

void cx_anchor_remove(char **path)
{
    if (*path != NULL)
        unlink(*path);
    cx_free(path);
}
