/* The same questions to a CA on this host and to one over the network: see source.h. */
#include "source.h"

#include <string.h>

#include <openssl/x509.h>

#include "api/client.h"
#include "base/io.h"
#include "base/time.h"
#include "ca/records/admission.h"
#include "ca/records/renewal.h"
#include "pki/anchor.h"
#include "pki/authority.h"
#include "pki/peer.h"
#include "pki/renew.h"

enum { CALL_MS = 15000, BUSY_TRIES = 10, BUSY_PAUSE_MS = 1000 };

/* The server limits the requests of one address, and a host may have many certificates. */
static bool may_try_again(int tries, cx_err *err)
{
    return err->code == CX_BUSY && tries < BUSY_TRIES && cx_api_pause(BUSY_PAUSE_MS, err);
}

static bool replace_anchor(ca_source *source, cx_bytes pem, cx_err *err)
{
    cx_anchor_remove(&source->fetched_anchor);
    if (!cx_anchor_save(pem, &source->fetched_anchor, err))
        return false;
    cx_free(&source->anchor);
    source->anchor = cx_strdup(source->fetched_anchor);
    return true;
}

static bool fetch_anchor(ca_source *source, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer pem = {0};

    if (source->url == NULL)
        return cx_fail(err, CX_USAGE, "--fingerprint needs --url, or ca_url in the configuration");
    return cx_anchor_fetch(source->url, source->fingerprint, "--fingerprint",
                           cx_timeout_within(source->run, CALL_MS), &pem, err) &&
           replace_anchor(source, cx_buffer_bytes(&pem), err);
}

static bool advise_on_server(const ca_source *source, cx_err *err)
{
    if (err->hint[0] != '\0')
        return false;
    if (err->code == CX_CERT_INVALID)
        cx_hint(err,
                "if the cluster has a new CA, `sudo caxton security ca-status` on its host prints "
                "the fingerprint for: caxton security %s --fingerprint SHA256",
                source->node_folder != NULL ? "renew-host" : "refresh --dir DIR");
    else if (err->code == CX_UNAVAILABLE || err->code == CX_CERT_EXPIRED)
        cx_hint(err, "on the CA's host, `sudo caxton security renew-host` starts it");
    return false;
}

static bool ask_for_trust(ca_source *source, bool wants_crl, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *body = json_pack("{s:b}", "crl", wants_crl);
    CX_AUTO(ca_store_close) ca_store *store = NULL;

    if (source->url != NULL)
        return ca_source_call(source, "/trust", body, &source->answer, err) ||
               advise_on_server(source, err);
    if (ca_store_open(source->run, source->options, &store, err))
        return ca_admission_trust(store, wants_crl, &source->answer, err);
    if (err->code == CX_NOT_FOUND)
        cx_hint(err, "for a CA on another host: --url, or ca_url in the configuration");
    return false;
}

static bool renew_here(const ca_source *source, EVP_PKEY *key, X509 *old, X509 **cert, cx_err *err)
{
    CX_AUTO(ca_leaf_request_free) ca_leaf_request request = {.validity_ms = CA_LEAF_VALIDITY_MS};
    CX_AUTO(ca_store_close) ca_store *store = NULL;
    bool is_new;

    cx_cert_sans(old, &request.sans);
    return cx_cert_identity(old, &request.identity, err) &&
           ca_store_open(source->run, source->options, &store, err) &&
           ca_renewal_check(store, NULL, old, &request, err) &&
           ca_leaf_renew(store, key, &request, old, false, cert, &is_new, err);
}

/* node_cert, node_key: the files to show in the handshake, or NULL. */
static bool ask_for_renewal(const ca_source *source, const char *node_cert, const char *node_key,
                            EVP_PKEY *key, X509 *old, X509 **cert, cx_err *err)
{
    const cx_renewal renewal = {.url = source->url,
                                .cert = node_cert,
                                .key = node_key,
                                .ca = source->anchor,
                                .timeout_ms = cx_timeout_within(source->run, CALL_MS)};

    for (int tries = 1; !cx_renew(&renewal, old, key, cert, err); tries++)
        if (!may_try_again(tries, err))
            return false;
    return true;
}

/* The node asks only after a refusal: a service must not depend on its node. */
static bool renew_there(const ca_source *source, EVP_PKEY *key, X509 *old, X509 **cert, cx_err *err)
{
    cx_identity holder;
    cx_err ignored;

    if (ask_for_renewal(source, NULL, NULL, key, old, cert, err))
        return true;
    if (source->node_folder == NULL || !ca_source_has_lapsed(err) ||
        !cx_cert_identity(old, &holder, &ignored) || holder.kind != CX_IDENTITY_SERVICE)
        return false;

    CX_AUTO(cx_free) char *node_cert = cx_path_join(source->node_folder, "node.crt");
    CX_AUTO(cx_free) char *node_key = cx_path_join(source->node_folder, "node.key");

    return ask_for_renewal(source, node_cert, node_key, key, old, cert, &ignored);
}

bool ca_source_has_lapsed(const cx_err *refusal)
{
    return refusal->code == CX_CERT_EXPIRED || refusal->code == CX_CERT_INVALID;
}

void ca_source_choose(const cx_run *run, const ca_key_options *options, const cx_config *config,
                      const char *url, const char *folder, ca_source *source)
{
    const ca_place_options *place = &options->place;

    if (url == NULL && place->ca_dir == NULL && place->ca_key == NULL && config->ca_url[0] != '\0')
        url = config->ca_url;
    *source = (ca_source){.run = run,
                          .options = options,
                          .url = cx_strdup(url),
                          .anchor = place->ca_cert != NULL ? cx_strdup(place->ca_cert)
                                                           : cx_path_join(folder, "ca.crt")};
}

void ca_source_free(ca_source *source)
{
    cx_free(&source->url);
    cx_free(&source->anchor);
    cx_anchor_remove(&source->fetched_anchor);
    cx_json_free(&source->answer);
    cx_certs_free(&source->certs);
}

bool ca_source_fetch(ca_source *source, bool wants_crl, cx_err *err)
{
    static const char where[] = "the CA's answer";
    CX_AUTO(cx_crl_free) X509_CRL *crl = NULL;
    char cluster[CX_ID_SIZE];

    if ((source->fingerprint != NULL && !fetch_anchor(source, err)) ||
        !ask_for_trust(source, wants_crl && !source->run->dry_run, err) ||
        !cx_json_need_text(source->answer, where, "ca_certificate_pem", &source->ca_pem, err) ||
        !cx_json_get_text(source->answer, where, "crl_pem", &source->crl_pem, err) ||
        !cx_certs_from_pem(cx_bytes_of(source->ca_pem), where, &source->certs, err) ||
        !cx_cert_cluster(sk_X509_value(source->certs, 0), cluster, err))
        return false;
    /* While there are two authorities, the other one may sign the new certificates. */
    if (source->fingerprint != NULL && !replace_anchor(source, cx_bytes_of(source->ca_pem), err))
        return false;
    if (source->crl_pem == NULL)
        return !wants_crl || source->run->dry_run ||
               cx_fail(err, CX_PROTOCOL, "%s has no revocation list", where);
    crl = cx_crl_find(cx_bytes_of(source->crl_pem), sk_X509_value(source->certs, 0));
    return crl != NULL ||
           cx_fail(err, CX_CERT_INVALID, "%s: the revocation list is not signed by the CA", where);
}

bool ca_source_call(const ca_source *source, const char *path, const json_t *body, json_t **answer,
                    cx_err *err)
{
    static const char scheme[] = "https://";
    CX_AUTO(cx_free) char *crl = cx_trust_crl_beside(source->anchor);
    CX_AUTO(cx_tls_close) cx_tls *tls = NULL;

    if (!cx_starts_with(source->url, scheme))
        return cx_fail(err, CX_INVALID, "--url: not https://HOST:PORT");
    if (!cx_tls_open(&(cx_tls_files){.ca = source->anchor, .crl = crl}, &tls, err))
        return false;

    const char *host = source->url + strlen(scheme);
    CX_AUTO(cx_free) char *address = cx_strndup(host, strcspn(host, "/"));
    const cx_peer peer = {.tls = tls, .node_id = CX_CA_SERVER_NAME, .api = address, .path = path};

    for (int tries = 1;
         !cx_peer_call(&peer, body, cx_timeout_within(source->run, CALL_MS), answer, err); tries++)
        if (!may_try_again(tries, err))
            return cx_wrap(err, "the CA at %s", source->url);
    return true;
}

bool ca_source_check(const ca_source *source, X509 *cert, cx_err *err)
{
    X509 *authority = cx_authority_of(source->certs, cert);
    CX_AUTO(cx_crl_free) X509_CRL *crl = NULL;
    X509_REVOKED *entry;

    if (authority == NULL)
        return cx_fail(err, CX_CERT_INVALID, "signed by another CA, or by a retired one");
    if (source->crl_pem != NULL)
        crl = cx_crl_find(cx_bytes_of(source->crl_pem), authority);
    return crl == NULL || X509_CRL_get0_by_cert(crl, &entry, cert) == 0 ||
           cx_fail(err, CX_REVOKED, "the certificate is revoked");
}

bool ca_source_is_due(const ca_source *source, X509 *cert)
{
    X509 *signer = sk_X509_value(source->certs, 0);
    int64_t end_ms = cx_cert_not_after_ms(cert);

    return !cx_cert_is_signed_by(cert, signer) ||
           (end_ms - cx_wall_ms() < (end_ms - cx_cert_not_before_ms(cert)) / 3 &&
            end_ms < cx_cert_not_after_ms(signer));
}

bool ca_source_renew(const ca_source *source, EVP_PKEY *key, X509 **cert, cx_err *err)
{
    X509 *new_cert = NULL;

    if (source->run->dry_run)
        return true;
    if (!(source->url != NULL ? renew_there : renew_here)(source, key, *cert, &new_cert, err))
        return false;
    cx_cert_free(cert);
    *cert = new_cert;
    return true;
}

bool ca_source_has_newer_crl(const ca_source *source, cx_bytes present)
{
    X509 *signer = sk_X509_value(source->certs, 0);

    if (source->crl_pem == NULL)
        return false;

    CX_AUTO(cx_crl_free) X509_CRL *offered = cx_crl_find(cx_bytes_of(source->crl_pem), signer);
    CX_AUTO(cx_crl_free) X509_CRL *known = cx_crl_find(present, signer);

    return cx_crl_compare(offered, known) == CX_CRL_TAKE;
}
