/* What the worker of cx-ca serve does with the CA open. */
#include <inttypes.h>
#include <limits.h>
#include <string.h>
#include <unistd.h>

#include "base/io.h"
#include "base/text.h"
#include "base/time.h"
#include "ca/records/renewal.h"
#include "ca/records/revocation.h"
#include "ca/records/tokens.h"
#include "config/address.h"
#include "pki/csr.h"
#include "pki/san.h"
#include "serve.h"

enum { OWN_VALIDITY_DAYS = 90 };

#define OWN_VALIDITY_MS (INT64_C(86400000) * OWN_VALIDITY_DAYS)

static bool make_answer(const serve_self *self, const ca_store *store, X509 *cert, bool with_gossip,
                        bool changed, json_t **answer, cx_err *err)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_json_free) json_t *document = NULL;
    cx_identity identity;

    if (!cx_cert_identity(cert, &identity, err) ||
        !ca_admission_make(store, cert, &identity, changed, &document, err))
        return false;
    if (with_gossip &&
        (!cx_config_load(self->run->config_path, self->run->config_is_default, &config, err) ||
         !ca_admission_add_gossip(config, store, document, err)))
        return false;
    *answer = CX_TAKE(document);
    return true;
}

bool serve_audit(ca_store *store, const char *event, json_t *fields, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *owned = fields;

    if (!cx_db_begin(store->db, err))
        return false;
    if (audit_add(store->db, event, CX_TAKE(owned), store->now_ms, err) &&
        cx_db_commit(store->db, err))
        return audit_flush(store->db, store->place.audit, err);
    cx_db_rollback(store->db);
    return false;
}

/* A refusal is written to the audit log if it concerns a known token, or a right that somebody
 * no longer has. */
static void audit_refusal(ca_store *store, const char *event, const char *node_id,
                          const cx_err *reason)
{
    cx_err unused;

    if (reason->code != CX_TOKEN_USED && reason->code != CX_TOKEN_EXPIRED &&
        reason->code != CX_REVOKED && reason->code != CX_PERMISSION)
        return;
    (void)!serve_audit(store, event,
                       json_pack("{s:o, s:s, s:o, s:s}", "name", cx_json_text(node_id), "code",
                                 cx_code_word(reason->code), "reason",
                                 cx_json_text(reason->message), "from", store->peer),
                       &unused);
}

bool serve_join(const serve_self *self, ca_store *store, const json_t *body, json_t **answer,
                cx_err *err)
{
    static const char *const keys[] = {"token_id", "secret", "node_id", "csr_pem", NULL};
    CX_AUTO(cx_key_free) EVP_PKEY *key = NULL;
    CX_AUTO(cx_cert_free) X509 *cert = NULL;
    ca_token_claim claim = {0};
    const char *csr;
    char unused_name[CX_ID_SIZE];
    bool changed;

    if (!cx_json_only_keys(body, "join", keys, err) ||
        !cx_json_need_text(body, "join", "token_id", &claim.id, err) ||
        !cx_json_need_text(body, "join", "secret", &claim.secret, err) ||
        !cx_json_need_text(body, "join", "node_id", &claim.node_id, err) ||
        !cx_json_need_text(body, "join", "csr_pem", &csr, err) ||
        !cx_csr_parse(cx_bytes_of(csr), "csr_pem", &key, unused_name, err))
        return false;
    if (!ca_token_spend(store, &claim, key, self->option->validity_ms, &cert, &changed, err)) {
        audit_refusal(store, "join_refused", claim.node_id, err);
        return false;
    }
    return make_answer(self, store, cert, true, changed, answer, err);
}

bool serve_certify(const serve_self *self, ca_store *store, const json_t *body, json_t **answer,
                   cx_err *err)
{
    static const char *const keys[] = {"token_id", "secret",  "service", "names",
                                       "sends_to", "csr_pem", NULL};
    CX_AUTO(cx_key_free) EVP_PKEY *key = NULL;
    CX_AUTO(cx_cert_free) X509 *cert = NULL;
    CX_AUTO(cx_list_free) cx_list sans = {0};
    ca_token_claim claim = {.sans = &sans};
    const char *csr, *names = "", *agents = NULL;
    char node_id[CX_ID_SIZE];
    bool changed;

    if (!cx_json_only_keys(body, "certify", keys, err) ||
        !cx_json_need_text(body, "certify", "token_id", &claim.id, err) ||
        !cx_json_need_text(body, "certify", "secret", &claim.secret, err) ||
        !cx_json_need_text(body, "certify", "service", &claim.service, err) ||
        !cx_json_get_text(body, "certify", "names", &names, err) ||
        !cx_json_get_text(body, "certify", "sends_to", &agents, err) ||
        !cx_json_need_text(body, "certify", "csr_pem", &csr, err) ||
        !cx_check_id("service", claim.service, err) ||
        (names[0] != '\0' && !cx_sans_add(&sans, names, err)) ||
        (agents != NULL && !cx_sans_add_agents(&sans, agents, err)) ||
        !cx_csr_parse(cx_bytes_of(csr), "csr_pem", &key, node_id, err))
        return false;
    memcpy(store->kept_on, node_id, strlen(node_id) + 1);
    if (!ca_token_spend(store, &claim, key, self->option->validity_ms, &cert, &changed, err)) {
        audit_refusal(store, "certify_refused", claim.service, err);
        return false;
    }
    return make_answer(self, store, cert, false, changed, answer, err);
}

bool serve_trust(ca_store *store, const json_t *body, json_t **answer, cx_err *err)
{
    static const char *const keys[] = {"crl", NULL};
    bool wants_crl = false;

    return cx_json_only_keys(body, "trust", keys, err) &&
           cx_json_get_bool(body, "trust", "crl", &wants_crl, err) &&
           ca_admission_trust(store, wants_crl, answer, err);
}

/* How long the new one is to be valid: up to what this server gives. */
static bool take_validity(const json_t *body, int64_t *validity_ms, cx_err *err)
{
    int64_t most_ms = *validity_ms;

    if (!cx_json_get_int(body, "renew", "validity_ms", 1000, CX_CERT_VALIDITY_MAX_MS, validity_ms,
                         err))
        return false;
    if (*validity_ms <= most_ms)
        return true;
    cx_fail(err, CX_PERMISSION, "this CA renews for at most %" PRId64 " days over the network",
            most_ms / 86400000);
    return cx_hint(err, "leave --validity out, or start cx-ca serve with a longer one");
}

bool serve_renew(const serve_self *self, ca_store *store, const cx_identity *who,
                 const json_t *body, json_t **answer, cx_err *err)
{
    static const char *const keys[] = {"certificate_pem", "csr_pem", "force", "validity_ms", NULL};
    CX_AUTO(ca_leaf_request_free)
    ca_leaf_request request = {.validity_ms = self->option->validity_ms};
    CX_AUTO(cx_key_free) EVP_PKEY *key = NULL;
    CX_AUTO(cx_cert_free) X509 *old = NULL;
    CX_AUTO(cx_cert_free) X509 *cert = NULL;
    const ca_renewal_terms terms = {.run = self->run,
                                    .who = who,
                                    .grace_ms = self->grace_ms,
                                    .renews_lapsed = self->option->grace == NULL};
    const char *pem, *csr;
    char unused_name[CX_ID_SIZE];
    bool changed, force = false;

    if (!cx_json_only_keys(body, "renew", keys, err) ||
        !cx_json_get_bool(body, "renew", "force", &force, err) ||
        !take_validity(body, &request.validity_ms, err) ||
        !cx_json_need_text(body, "renew", "certificate_pem", &pem, err) ||
        !cx_json_need_text(body, "renew", "csr_pem", &csr, err) ||
        !cx_cert_from_pem(cx_bytes_of(pem), "certificate_pem", &old, err) ||
        !cx_csr_parse(cx_bytes_of(csr), "csr_pem", &key, unused_name, err) ||
        !cx_cert_check_key(old, "certificate_pem", key, "csr_pem", err) ||
        !cx_cert_identity(old, &request.identity, err))
        return false;
    cx_cert_sans(old, &request.sans);
    if (!ca_renewal_check(store, &terms, old, &request, err) ||
        !ca_leaf_renew(store, key, &request, old, force, &cert, &changed, err)) {
        audit_refusal(store, "renew_refused", request.identity.name, err);
        return false;
    }
    return make_answer(self, store, cert, false, changed, answer, err);
}

/* ---- upkeep */

/* Adds the host of HOST[:PORT][/PATH]. False: it names no single host. */
static bool add_host(const char *address, cx_list *sans)
{
    CX_AUTO(cx_free) char *bare = cx_strndup(address, strcspn(address, "/"));
    CX_AUTO(cx_free) char *host = NULL;
    uint16_t port;
    cx_err unused;

    return !cx_address_is_any(bare) &&
           cx_parse_host_port(bare, CX_CA_PORT, &host, &port, &unused) &&
           cx_sans_add(sans, host, &unused);
}

/* The names by which programs such as curl reach this server. Our own tools check its identity instead. */
static void add_own_names(const cx_run *run, const char *listen, cx_list *sans)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    char host_name[HOST_NAME_MAX + 1] = "";
    bool has_one_address = add_host(listen, sans);
    cx_err unused;

    if (gethostname(host_name, sizeof host_name - 1) == 0)
        add_host(host_name, sans);
    if (!cx_config_load(run->config_path, true, &config, &unused))
        return;
    if (!has_one_address)
        add_host(config->advertise_addr, sans);
    if (config->ca_url[0] != '\0')
        add_host(config->ca_url + strlen("https://"), sans);
}

/* A view of the store in which `authority` signs. It owns nothing. */
static ca_store view_signed_by(const ca_store *store, const X509 *authority)
{
    ca_store view = *store;

    if (authority == store->other_cert) {
        view.cert = store->other_cert;
        view.key = store->other_key;
        view.other_cert = store->cert;
        view.other_key = store->key;
    }
    return view;
}

/* The certificate that this server shows: of the reserved name, so that no node can pose as the CA. */
static bool keep_own_certificate(const cx_run *run, const cx_list *names, ca_store *store,
                                 cx_err *err)
{
    CX_AUTO(cx_free) char *folder = cx_path_join(store->place.folder, "serve");
    CX_AUTO(ca_leaf_files_close) ca_leaf_files files = {.lock = -1};
    CX_AUTO(ca_leaf_request_free) ca_leaf_request request = {.validity_ms = OWN_VALIDITY_MS};
    CX_AUTO(cx_key_free) EVP_PKEY *key = NULL;
    CX_AUTO(cx_cert_free) X509 *current = NULL;
    CX_AUTO(cx_cert_free) X509 *cert = NULL;
    bool changed = false, matches = false;
    cx_err unused;

    request.identity = (cx_identity){.kind = CX_IDENTITY_NODE, .name = CX_CA_SERVER_NAME};
    ca_leaf_request_bind(&request, store);
    for (size_t i = 0; i < names->count; i++)
        cx_list_add(&request.sans, names->items[i]);
    if (!cx_sans_add(&request.sans, CX_CA_SERVER_NAME, err) ||
        !ca_leaf_files_open(run, folder, CX_IDENTITY_NODE, &files, err) ||
        !ca_leaf_take_key(store, &files, CX_KEY_P256, false, &key, &changed, err))
        return false;
    if (cx_cert_read(files.cert, &current, &unused) &&
        !ca_leaf_matches(store, current, key, &request, &matches, err))
        return false;
    if (matches && cx_cert_not_after_ms(current) - store->now_ms > OWN_VALIDITY_MS / 3)
        return ca_leaf_publish(store, &files, NULL, &changed, err);
    return ca_leaf_make(store, key, &request, "issued", false, &cert, &changed, err) &&
           ca_leaf_publish(store, &files, cert, &changed, err);
}

bool serve_follow(const cx_run *run, const ca_store *store, const X509 *authority, cx_err *err)
{
    CX_AUTO(cx_free) char *cert_path = cx_path_join(store->place.folder, "serve/node.crt");
    CX_AUTO(cx_free) char *ca_path = cx_path_join(store->place.folder, "serve/ca.crt");
    CX_AUTO(cx_cert_free) X509 *cert = NULL;
    CX_AUTO(cx_buffer_free) cx_buffer pem = {0};
    CX_AUTO(cx_list_free) cx_list names = {0};
    ca_store view = view_signed_by(store, authority);

    if (ca_store_has_expired(store, authority))
        return true;
    if (!cx_cert_read(cert_path, &cert, err))
        return err->code == CX_NOT_FOUND;
    if (ca_store_has_signed(store, cert))
        cx_cert_sans(cert, &names);
    return keep_own_certificate(run, &names, &view, err) &&
           cx_read_file(store->place.cert, CX_CERTS_BYTES_MAX, &pem, err) &&
           cx_replace(ca_path, 0644, cx_buffer_bytes(&pem), err);
}

bool serve_keep_up(const cx_run *run, const serve_options *option, cx_err *err)
{
    CX_AUTO(ca_store_close) ca_store *store = NULL;
    CX_AUTO(cx_list_free) cx_list names = {0};

    if (!ca_store_open(run, &option->ca, &store, err) || !ca_crl_keep_up(store, err))
        return false;

    ca_store view = view_signed_by(store, ca_store_serving(store));

    add_own_names(run, option->listen, &names);
    return keep_own_certificate(run, &names, &view, err);
}
