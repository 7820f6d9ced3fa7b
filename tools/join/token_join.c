/* join: joins with a token, over the network. The host checks the CA's certificate against the
 * hash in the token before it sends anything to the CA. The key is made on this host and never
 * leaves it. */
#include <string.h>
#include <unistd.h>

#include <openssl/ssl.h>

#include "admit.h"
#include "ask.h"
#include "base/io.h"
#include "base/text.h"
#include "base/time.h"
#include "http/client.h"
#include "pki/anchor.h"
#include "pki/key.h"
#include "pki/tls.h"
#include "pki/token.h"
#include "reach.h"

struct join_options {
    const char *token_file, *node_id;
    struct place_options place;
};

static const cx_option options[] = {
    {"token-file", CX_TEXT(struct join_options, token_file), "FILE", NULL,
     "a file with what caxton security token create printed, `-` for standard input"},
    {"node-id", CX_TEXT(struct join_options, node_id), "ID", NULL,
     "this node's name; default: the token's, which is then the only one allowed, else that of the "
     "configuration, else the host's"},
    PLACE_OPTIONS(struct join_options),
    {0},
};

/* ---- the token */

/* Chooses the name for a token that any host may use. A host that has lost its configuration keeps that of its certificate. */
static bool choose_name(const cx_config *config, const char *node_id, cx_token *token, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_config_cert(config, "node.crt");
    CX_AUTO(cx_cert_free) X509 *cert = NULL;
    cx_identity identity;
    cx_err ignored;

    if (node_id == NULL && config->path[0] == '\0' && cx_cert_read(path, &cert, &ignored) &&
        cx_cert_identity(cert, &identity, &ignored))
        node_id = identity.name;
    if (node_id == NULL)
        node_id = config->node_id;
    if (!cx_check_id("--node-id", node_id, err))
        return false;
    strcpy(token->node_id, node_id);
    return true;
}

static bool take_token(const cx_config *config, const struct join_options *option, cx_token *token,
                       cx_err *err)
{
    CX_AUTO(cx_secret_free) cx_buffer file = {0};

    if (!option->token_file)
        return cx_fail(err, CX_USAGE, "--token-file is needed");
    if (!cx_read_file(option->token_file, CX_TOKEN_TEXT_MAX, &file, err))
        return false;
    cx_buffer_add(&file, "", 1);
    if (!cx_token_parse((const char *)file.data, token, err))
        return false;
    if (token->node_id[0] == '\0')
        return choose_name(config, option->node_id, token, err);
    if (option->node_id && strcmp(option->node_id, token->node_id) != 0) {
        cx_fail(err, CX_TOKEN_INVALID, "the token is for node %s, not for %s", token->node_id,
                option->node_id);
        return cx_hint(err, "sudo caxton security token create --node-id %s makes one",
                       option->node_id);
    }
    return true;
}

/* ---- the CA */

/* The CA's certificate in a file for the TLS context; it goes when the context is made. */
static bool open_tls(const cx_buffer *ca_pem, const char *cluster, cx_tls **tls, cx_err *err)
{
    CX_AUTO(cx_anchor_remove) char *path = NULL;

    return cx_anchor_save(cx_buffer_bytes(ca_pem), &path, err) &&
           cx_tls_open(&(cx_tls_files){.ca = path, .cluster = cluster}, tls, err);
}

static bool ask_ca(const cx_run *run, cx_http *http, cx_tls *tls, const cx_token *token,
                   const char *csr, json_t **document, cx_err *err)
{
    CX_AUTO(cx_free) char *url = cx_format("%s/join", token->url);
    CX_AUTO(cx_json_free)
    json_t *json = json_pack("{s:s, s:s, s:s, s:s}", "token_id", token->id, "secret", token->secret,
                             "node_id", token->node_id, "csr_pem", csr);
    CX_AUTO(cx_free_secret) char *body = cx_json_line(json);
    struct join_question question = {.who = "CA",
                                     .url = url,
                                     .body = cx_bytes_of(body),
                                     .peer_id = CX_CA_SERVER_NAME,
                                     .timeout_ms = cx_timeout_within(run, JOIN_CALL_MS)};

    return join_ask(http, tls, &question, document, err) || cx_wrap(err, "join");
}

/* ---- the command */

/* Refuses a host that trusts another CA: it belongs to another cluster, even if that has the
 * same name, and what it has, such as the gossip keys, would not fit. */
static bool check_ca(const cx_config *config, const cx_token *token, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_config_cert(config, "ca.crt");
    CX_AUTO(cx_free) char *own_ca = cx_path_join(config->ca_dir, "ca.key");
    CX_AUTO(cx_certs_free) STACK_OF(X509) *known = NULL;
    char fingerprint[CX_FINGERPRINT_SIZE];

    if (!cx_exists(path))
        return true;
    if (!cx_certs_read(path, &known, err))
        return false;
    for (int i = 0; i < sk_X509_num(known); i++) {
        cx_cert_fingerprint(sk_X509_value(known, i), fingerprint);
        if (strcmp(fingerprint, token->ca_sha256) == 0)
            return true;
    }
    cx_fail(err, CX_EXISTS,
            "%s belongs to another CA than the token: this host is in another cluster%s", path,
            cx_exists(own_ca) ? ", which it has created itself" : "");
    return cx_hint(
        err,
        "`sudo caxton reset` sets that cluster's files aside; then run the same command again");
}

/* A node that has joined already has a certificate of this cluster and name, and the gossip keys. */
static bool is_joined(const struct place *place, const cx_token *token)
{
    CX_AUTO(cx_free) char *ca = place_cert(place, "ca.crt");
    CX_AUTO(cx_free) char *cert = place_cert(place, "node.crt");
    CX_AUTO(cx_free) char *key = place_cert(place, "node.key");
    CX_AUTO(cx_free) char *keyring = place_cert(place, "gossip.keys");
    CX_AUTO(cx_tls_close) cx_tls *tls = NULL;
    CX_AUTO(cx_cert_free) X509 *leaf = NULL;
    cx_identity identity;
    cx_err ignored = {0};

    return cx_exists(place->config_path) && (!place->present->encrypt || cx_exists(keyring)) &&
           cx_tls_open(&(cx_tls_files){ca, cert, key, NULL, token->cluster}, &tls, &ignored) &&
           cx_cert_read(cert, &leaf, &ignored) && cx_cert_identity(leaf, &identity, &ignored) &&
           strcmp(identity.name, token->node_id) == 0;
}

/* Whether the CA itself refused, and not something on the way to it. */
static bool is_refusal(cx_code code)
{
    return code == CX_TOKEN_INVALID || code == CX_TOKEN_EXPIRED || code == CX_TOKEN_USED ||
           code == CX_REVOKED || code == CX_PERMISSION || code == CX_EXISTS;
}

/* With a key of our own, ask and write; a refusal takes the key away again. */
static bool request_admission(struct place *place, const cx_token *token, cx_http *http,
                              cx_tls *tls, cx_err *err)
{
    CX_AUTO(cx_key_free) EVP_PKEY *key = NULL;
    CX_AUTO(cx_json_free) json_t *document = NULL;
    CX_AUTO(cx_free) char *csr = NULL;
    CX_AUTO(cx_free) char *key_path = place_cert(place, "node.key");
    bool is_new_key;

    if (!admit_key(place, &key, &is_new_key, err) || !admit_request(key, token->node_id, &csr, err))
        return false;
    if (!ask_ca(place->run, http, tls, token, csr, &document, err)) {
        cx_err ignored = {0};

        /* If the CA did not refuse, it may have used the token for this key. Then the key must
         * stay, so that it can ask again. */
        if (is_new_key && is_refusal(err->code))
            (void)!cx_remove_file(key_path, &ignored);
        return false;
    }
    if (!admit_write(place, key, document, err))
        return false;
    return reach_write_config(place, token->url, err);
}

/* A dry run does not spend the token: it looks at everything up to the question. */
static bool join_by_token(struct place *place, const cx_token *token, cx_err *err)
{
    CX_AUTO(cx_http_close) cx_http *http = cx_http_open();
    CX_AUTO(cx_tls_close) cx_tls *tls = NULL;
    CX_AUTO(cx_buffer_free) cx_buffer ca_pem = {0};

    if (!cx_anchor_fetch(token->url, token->ca_sha256, "the token",
                         cx_timeout_within(place->run, JOIN_CALL_MS), &ca_pem, err) ||
        !open_tls(&ca_pem, token->cluster, &tls, err))
        return false;
    if (place->run->dry_run) {
        place_record(place, "node_certificate", true, place->cert_dir);
        return place_write_config(place, err);
    }
    return place_make_folders(place, err) && request_admission(place, token, http, tls, err);
}

static bool join_cluster(cx_run *run, const void *parsed, cx_err *err)
{
    const struct join_options *option = parsed;
    struct place_options place_option = option->place;
    CX_AUTO(place_close) struct place place = {.lock = -1};
    CX_AUTO(cx_token_wipe) cx_token token = {0};
    CX_AUTO(cx_json_free) json_t *result = NULL;
    CX_AUTO(cx_config_free) cx_config *config = NULL;

    if (!cx_config_load(run->config_path, true, &config, err))
        return false;
    if (option->place.cert_dir != NULL)
        config->cert_dir = option->place.cert_dir;
    if (!take_token(config, option, &token, err) || !check_ca(config, &token, err))
        return false;
    place_option.cluster = token.cluster;
    place_option.node_id = token.node_id;
    if (!place_open(run, &place_option, &place, err))
        return false;
    /* A configuration that somebody wrote before stays as it is. */
    json_object_set_new(place.config, "ca_url", json_string(token.url));
    if (is_joined(&place, &token) ? !reach_check(run, place.present, &place.present->seeds, err)
                                  : !join_by_token(&place, &token, err))
        return false;
    result = place_result(&place);
    if (json_object_get(place.config, "seeds") != NULL)
        json_object_set(result, "seeds", json_object_get(place.config, "seeds"));
    return cx_emit(run, result, err);
}

const cx_command join_join = {
    .name = "join",
    .summary = "join a cluster with a token: makes the key and the configuration, gets the "
               "certificate and the gossip keys",
    .description =
        "The private key is made on this host and never leaves it. After an interruption, run it "
        "again to finish. On a node that has joined it changes nothing.",
    .options = options,
    .options_size = sizeof(struct join_options),
    .changes = true,
    .run = join_cluster,
};
