#include "pki/renew.h"

#include <string.h>

#include "base/time.h"
#include "http/client.h"
#include "pki/csr.h"
#include "pki/key.h"
#include "pki/tls.h"
#include "pki/trust.h"

enum { ANSWER_MAX = 1024 * 1024, SKEW_NOTED_MS = 5000 };

/* Shows the certificate in the handshake, unless it has expired: then the CA decides whether its
 * holder may still renew. */
static bool open_tls(const cx_renewal *renewal, cx_tls **tls, cx_err *err)
{
    CX_AUTO(cx_free) char *crl = cx_trust_crl_beside(renewal->ca);
    cx_tls_files with = {.ca = renewal->ca, .cert = renewal->cert, .key = renewal->key, .crl = crl};

    if (cx_tls_open(&with, tls, err))
        return true;
    if (err->code != CX_CERT_EXPIRED)
        return false;
    return cx_tls_open(&(cx_tls_files){.ca = renewal->ca, .crl = crl}, tls, err);
}

static bool make_body(const cx_renewal *renewal, X509 *old, EVP_PKEY *key, char **body, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer pem = {0}, csr = {0};
    CX_AUTO(cx_json_free) json_t *document = NULL;
    cx_identity identity;

    if (!cx_cert_identity(old, &identity, err) || !cx_cert_to_pem(old, &pem, err) ||
        !cx_csr_make(key, identity.name, &csr, err))
        return false;
    document = json_pack("{s:s, s:s}", "certificate_pem", (const char *)pem.data, "csr_pem",
                         (const char *)csr.data);
    if (renewal->force)
        json_object_set_new(document, "force", json_true());
    if (renewal->validity_ms != 0)
        json_object_set_new(document, "validity_ms", json_integer(renewal->validity_ms));
    *body = cx_json_line(document);
    return true;
}

/* The CA's answer is checked, too: the certificate must be signed by our CA, for the same name
 * and our key. */
static bool check_fresh(const char *ca, X509 *old, X509 *new_cert, EVP_PKEY *key, cx_err *err)
{
    CX_AUTO(cx_trust_close) cx_trust *trust = NULL;
    cx_identity old_identity, new_identity;

    if (!cx_cert_identity(old, &old_identity, err) ||
        !cx_cert_identity(new_cert, &new_identity, err) ||
        !cx_trust_open(ca, NULL, old_identity.cluster, &trust, err) ||
        !cx_trust_verify(trust, new_cert, CX_PURPOSE_ANY, NULL, err))
        return false;
    if (old_identity.kind != new_identity.kind || strcmp(old_identity.name, new_identity.name) != 0)
        return cx_fail(err, CX_CERT_INVALID, "the new certificate is for %s, not for %s",
                       new_identity.name, old_identity.name);
    return cx_cert_check_key(new_cert, "the new certificate", key, "the key", err);
}

static bool read_answer(const cx_http_answer *answer, const char *ca, X509 *old, EVP_PKEY *key,
                        X509 **new_cert, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *document = NULL;
    CX_AUTO(cx_cert_free) X509 *cert = NULL;
    int64_t skew_ms = answer->peer_date_ms != 0 ? cx_wall_ms() - answer->peer_date_ms : 0;
    const char *pem;

    if (!cx_json_parse(cx_buffer_bytes(&answer->body), ANSWER_MAX, "the CA's answer", &document,
                       err))
        return false;
    if (answer->status != 200) {
        cx_err_from_json(document, err);
        if (err->hint[0] == '\0' && (skew_ms > SKEW_NOTED_MS || skew_ms < -SKEW_NOTED_MS))
            cx_hint(err, "this host's clock is %.0f s %s the CA's", (double)skew_ms / 1000.0,
                    skew_ms > 0 ? "ahead of" : "behind");
        return false;
    }
    if (!cx_json_need_text(document, "the CA's answer", "certificate_pem", &pem, err) ||
        !cx_cert_from_pem(cx_bytes_of(pem), "the CA's answer", &cert, err) ||
        !check_fresh(ca, old, cert, key, err))
        return false;
    *new_cert = CX_TAKE(cert);
    return true;
}

bool cx_renew(const cx_renewal *renewal, X509 *old, EVP_PKEY *key, X509 **new_cert, cx_err *err)
{
    static const char *const headers[] = {"Content-Type: application/json", NULL};
    CX_AUTO(cx_tls_close) cx_tls *tls = NULL;
    CX_AUTO(cx_http_close) cx_http *http = cx_http_open();
    CX_AUTO(cx_http_answer_free) cx_http_answer answer = {0};
    CX_AUTO(cx_free) char *body = NULL;
    size_t size = strlen(renewal->url);

    while (size > 0 && renewal->url[size - 1] == '/')
        size--;

    CX_AUTO(cx_free) char *url = cx_format("%.*s/renew", (int)size, renewal->url);
    cx_tls_peer peer = {.node_id = CX_CA_SERVER_NAME};

    if (!cx_starts_with(renewal->url, "https://"))
        return cx_fail(err, CX_INVALID, "--url: not https://HOST:PORT");
    if (!open_tls(renewal, &tls, err) || !make_body(renewal, old, key, &body, err))
        return false;
    peer.tls = tls;
    if (cx_http_do(http,
                   &(cx_http_request){.url = url,
                                      .method = "POST",
                                      .headers = headers,
                                      .body = cx_bytes_of(body),
                                      .answer_max = ANSWER_MAX,
                                      .timeout_ms = renewal->timeout_ms,
                                      .tls_hook = cx_tls_client_hook,
                                      .tls_arg = &peer},
                   &answer, err))
        return read_answer(&answer, renewal->ca, old, key, new_cert, err) || cx_wrap(err, "renew");
    if (peer.error.code != CX_OK)
        *err = peer.error;
    return cx_wrap(err, "renew at %s", renewal->url);
}
