#include "admission.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/io.h"
#include "gossip/crypt.h"
#include "pki/peer.h"
#include "revocation.h"

enum { ASK_MS = 5000 };

static bool add_file(json_t *document, const char *key, const char *path, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};

    if (!cx_read_file(path, CX_CERTS_BYTES_MAX, &text, err))
        return err->code == CX_NOT_FOUND;
    json_object_set_new(document, key, cx_json_text_n((const char *)text.data, text.size));
    return true;
}

/* In the package the CA has a user of its own, who may not read the node's files. So it asks the node of this host. */
static bool ask_own_node(const cx_config *config, const ca_store *store, const char *path,
                         json_t **answer, cx_err *err)
{
    CX_AUTO(cx_free) char *certificates = cx_path_join(store->place.folder, "serve");
    CX_AUTO(cx_tls_close) cx_tls *tls = NULL;

    return cx_tls_open_node(certificates, config->cluster, &tls, err) &&
           cx_peer_call(&(cx_peer){tls, config->node_id, config->api_advertise_addr, path}, NULL,
                        ASK_MS, answer, err);
}

static bool ask_for_keyring(const cx_config *config, const ca_store *store, json_t *document,
                            cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *answer = NULL;

    if (!ask_own_node(config, store, "/api/v1/cluster/keyring", &answer, err))
        return cx_wrap(err, "the gossip keys");
    json_object_set(document, "gossip_keyring", json_object_get(answer, "gossip_keyring"));
    return true;
}

static bool add_keyring(const cx_config *config, const ca_store *store, json_t *document,
                        cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_config_cert(config, "gossip.keys");
    CX_AUTO(cx_secret_free) cx_buffer text = {0};
    json_t *keyring = NULL;

    if (!cx_exists(path))
        return true;
    if (!cx_read_secret_file(path, CX_KEYRING_TEXT_MAX, &text, err))
        return err->code == CX_PERMISSION && ask_for_keyring(config, store, document, err);
    if (!cx_json_parse(cx_buffer_bytes(&text), CX_KEYRING_TEXT_MAX, path, &keyring, err))
        return false;
    json_object_set_new(document, "gossip_keyring", keyring);
    return true;
}

/* This host's seeds and itself. */
static void add_seeds(const cx_config *config, json_t *document)
{
    json_t *seeds = json_array();

    json_array_append_new(seeds, cx_json_text(config->advertise_addr));
    for (size_t i = 0; i < config->seeds.count; i++)
        if (strcmp(config->seeds.items[i], config->advertise_addr) != 0)
            json_array_append_new(seeds, cx_json_text(config->seeds.items[i]));
    json_object_set_new(document, "seeds", seeds);
}

bool ca_admission_make(const ca_store *store, X509 *cert, const cx_identity *identity, bool changed,
                       json_t **document, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *new_document = ca_leaf_describe(cert, identity, changed);
    CX_AUTO(cx_buffer_free) cx_buffer pem = {0};

    if (!cx_cert_to_pem(cert, &pem, err))
        return false;
    json_object_set_new(new_document, "certificate_pem", cx_json_text((const char *)pem.data));
    if (!add_file(new_document, "ca_certificate_pem", store->place.cert, err) ||
        !add_file(new_document, "crl_pem", store->place.crl, err))
        return false;
    *document = CX_TAKE(new_document);
    return true;
}

bool ca_admission_add_gossip(const cx_config *config, const ca_store *store, json_t *document,
                             cx_err *err)
{
    CX_AUTO(cx_free) char *ca = cx_config_cert(config, "ca.crt");

    if (config->path[0] != '\0' && cx_exists(ca) && access(ca, R_OK) < 0 && errno == EACCES) {
        cx_fail(err, CX_UNAVAILABLE, "the CA can't read %s, and so hands out no gossip keys", ca);
        return cx_hint(err, "run sudo caxton bootstrap on the CA's host, and then this again");
    }
    if (config->path[0] == '\0' || !cx_certs_hold(ca, store->cert))
        return true;
    add_seeds(config, document);
    if (config->ca_url[0] != '\0')
        json_object_set_new(document, "ca_url", cx_json_text(config->ca_url));
    return add_keyring(config, store, document, err);
}

bool ca_admission_is_member(const cx_run *run, const ca_store *store, const char *node_id)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_json_free) json_t *answer = NULL, *wanted = cx_json_text(node_id);
    const json_t *known;
    cx_err ignored;
    size_t i;

    if (!cx_config_load(run->config_path, false, &config, &ignored) ||
        !ask_own_node(config, store, "/api/v1/leases", &answer, &ignored))
        return false;
    json_array_foreach (json_object_get(answer, "known_nodes"), i, known)
        if (json_equal(known, wanted))
            return true;
    return false;
}

bool ca_admission_trust(ca_store *store, bool wants_crl, json_t **document, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *trust = json_object();
    ca_crl_result unused;

    if (!(wants_crl ? ca_crl_update(store, CA_CRL_LIFE_MS, false, &unused, err)
                    : ca_crl_keep_up(store, err)) ||
        !add_file(trust, "ca_certificate_pem", store->place.cert, err) ||
        !add_file(trust, "crl_pem", store->place.crl, err))
        return false;
    *document = CX_TAKE(trust);
    return true;
}
