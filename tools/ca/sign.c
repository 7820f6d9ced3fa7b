/* sign: a certificate for a key that was made elsewhere, from a signing request. The request proves
 * its key; names come from the operator. Without --node-id the request's own name is taken, but only
 * while no other key holds a certificate for it. */
#include <string.h>

#include "base/io.h"
#include "base/text.h"
#include "base/time.h"
#include "ca/records/admission.h"
#include "ca/records/withdraw.h"
#include "closed_ports.h"
#include "commands.h"
#include "emit.h"
#include "pki/csr.h"
#include "pki/san.h"

struct sign_options {
    ca_key_options ca;
    ca_leaf_subject subject;
    cx_list sans;
    const char *kept_on;
    int64_t validity_ms;
    bool accept_names;
    bool pem;
    bool no_gossip;
    bool force;
};

static const cx_option options[] = {
    CA_LEAF_SUBJECT_OPTIONS(struct sign_options, subject),
    {"san", CX_LIST(struct sign_options, sans), "DNS:NAME|IP:ADDR", NULL,
     "more alternative names; a node has its own name anyway"},
    {"accept-names", CX_FLAG(struct sign_options, accept_names), NULL, NULL,
     "also the host names and addresses that the request asks for; --dry-run shows them"},
    {"validity", CX_DURATION(struct sign_options, validity_ms), "DUR", "90d",
     "how long it is valid, at most as long as the CA"},
    {"kept-on", CX_TEXT(struct sign_options, kept_on), "HOST", NULL,
     "record that the key is on this node's host: `caxton recover` revokes it when that host is "
     "lost"},
    {"pem", CX_FLAG(struct sign_options, pem), NULL, NULL, "print only the certificate"},
    {"force", CX_FLAG(struct sign_options, force), NULL, NULL,
     "make a new certificate even if the last one for this request is valid for long"},
    {"no-gossip", CX_FLAG(struct sign_options, no_gossip), NULL, NULL,
     "leave the gossip key ring and the seeds out"},
    CA_KEY_OPTIONS(struct sign_options, ca),
    {0},
};

/* A name that only the request proposes must not belong to another key already. */
static bool check_proposed(ca_store *store, const ca_leaf_request *leaf_request,
                           const EVP_PKEY *key, cx_err *err)
{
    CX_AUTO(cx_cert_free) X509 *newest = NULL;
    char uri[CX_URI_SIZE];
    cx_err unused;

    cx_identity_uri(&leaf_request->identity, uri);
    if (!ca_store_newest(store, uri, &newest, err))
        return false;
    if (newest == NULL || cx_cert_not_after_ms(newest) <= store->now_ms ||
        cx_cert_check_key(newest, "", key, "", &unused))
        return true;
    cx_fail(err, CX_EXISTS, "%s has a valid certificate with another key",
            leaf_request->identity.name);
    return cx_hint(err,
                   "--node-id %s signs it all the same; sudo caxton security revoke --node-id %s "
                   "if the old host is gone",
                   leaf_request->identity.name, leaf_request->identity.name);
}

/* The request's names count only with the operator's consent. Remarks say what became of them. */
static bool take_names(const cx_run *run, const struct sign_options *option, cx_bytes request,
                       ca_leaf_request *leaf_request, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list asked = {0}, more = {0};
    size_t others = cx_csr_names(request, &asked);

    if (others > 0)
        cx_remark(run, "names of the request that are no host name or address are left out: %zu",
                  others);
    for (size_t i = 0; i < asked.count; i++)
        if (!cx_list_has(&leaf_request->sans, asked.items[i]))
            cx_list_add(&more, asked.items[i]);
    if (more.count == 0)
        return true;

    CX_AUTO(cx_free) char *names = cx_sans_text(&more);

    if (!option->accept_names) {
        cx_remark(run, "names of the request are left out; --accept-names adds them, or --san %s",
                  names);
        return true;
    }
    cx_remark(run, "names taken from the request: %s", names);
    return cx_sans_add(&leaf_request->sans, names, err);
}

/* Adds the gossip key ring and the seeds for a node, but does not print the secret on a
 * terminal. */
static bool add_gossip(cx_run *run, const struct sign_options *option, const ca_store *store,
                       const ca_leaf_request *leaf_request, json_t *document, cx_err *err)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;

    if (option->no_gossip || run->table || run->dry_run ||
        leaf_request->identity.kind != CX_IDENTITY_NODE)
        return true;
    if (!cx_config_load(run->config_path, run->config_is_default, &config, err) ||
        !ca_admission_add_gossip(config, store, document, err))
        return false;
    if (config->path[0] != '\0' && json_object_get(document, "seeds") == NULL)
        cx_remark(run,
                  "without gossip keys and seeds: the CA that this host trusts (%s/ca.crt) is "
                  "another one",
                  config->cert_dir);
    return true;
}

static bool print_result(cx_run *run, const struct sign_options *option, const ca_store *store,
                         const ca_leaf_request *leaf_request, X509 *cert, bool changed,
                         json_t *revoked, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *document = NULL;
    CX_AUTO(cx_buffer_free) cx_buffer pem = {0};

    if (option->pem && !run->dry_run)
        return cx_cert_to_pem(cert, &pem, err) && cx_emit_text(run, (const char *)pem.data, err);
    if (!ca_admission_make(store, cert, &leaf_request->identity, changed, &document, err) ||
        !add_gossip(run, option, store, leaf_request, document, err))
        return false;
    ca_tell_revoked(run, &leaf_request->identity, revoked, document);
    if (run->dry_run && changed) {
        json_object_set_new(document, "serial", json_null());
        json_object_del(document, "certificate_pem");
    }
    return ca_emit_with_roles(run, document, err);
}

static bool sign_request(cx_run *run, const void *parsed, cx_err *err)
{
    const struct sign_options *option = parsed;
    const char *path = run->arg_count > 0 ? run->args[0] : "-";
    CX_AUTO(ca_store_close) ca_store *store = NULL;
    CX_AUTO(ca_leaf_request_free) ca_leaf_request leaf_request = {0};
    CX_AUTO(cx_buffer_free) cx_buffer request = {0};
    CX_AUTO(cx_key_free) EVP_PKEY *key = NULL;
    CX_AUTO(cx_cert_free) X509 *cert = NULL;
    CX_AUTO(cx_json_free) json_t *revoked = json_array();
    ca_leaf_subject subject = option->subject;
    bool is_proposed =
        subject.node_id == NULL && subject.operator_name == NULL && subject.service == NULL;
    bool changed;
    char name[CX_ID_SIZE];

    if (option->kept_on != NULL && !cx_check_id("--kept-on", option->kept_on, err))
        return false;

    CX_AUTO(cx_free)
    char *how = option->kept_on != NULL ? cx_format(CA_HOW_KEPT_ON "%s", option->kept_on)
                                        : cx_strdup("signed");

    if (!cx_read_file(path, CX_CSR_BYTES_MAX, &request, err) ||
        !cx_csr_parse(cx_buffer_bytes(&request), path, &key, name, err))
        return false;
    if (is_proposed && name[0] == '\0')
        return cx_fail(err, CX_USAGE,
                       "the request has no name: --node-id, --operator or --service is "
                       "needed");
    if (is_proposed)
        subject.node_id = name;
    if (!ca_leaf_request_make(&subject, &option->sans, option->validity_ms, &leaf_request, err) ||
        !take_names(run, option, cx_buffer_bytes(&request), &leaf_request, err) ||
        !ca_store_open(run, &option->ca, &store, err))
        return false;
    ca_leaf_request_bind(&leaf_request, store);
    if ((is_proposed && !check_proposed(store, &leaf_request, key, err)) ||
        !ca_leaf_make(store, key, &leaf_request, how, option->force, &cert, &changed, err) ||
        !ca_withdraw_higher_roles(store, &leaf_request.identity, revoked, err))
        return false;
    if (leaf_request.identity.kind == CX_IDENTITY_NODE)
        ca_remark_on_closed_ports(run, &leaf_request.identity);
    return print_result(run, option, store, &leaf_request, cert, changed, revoked, err);
}

const cx_command ca_sign = {
    .name = "sign",
    .arguments = "[FILE]",
    .arguments_max = 1,
    .summary = "sign a request that was made elsewhere",
    .description = "Reads the request (PEM) from FILE or stdin. Without an option for the name, "
                   "the certificate is for the node that the request names. The same request again "
                   "gets the same certificate while it has two thirds of its life left.",
    .options = options,
    .options_size = sizeof(struct sign_options),
    .changes = true,
    .run = sign_request,
};
