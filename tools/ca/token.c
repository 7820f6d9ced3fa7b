/* token create, list, revoke: what lets hosts join over the network. */
#include <stdio.h>
#include <string.h>

#include "base/io.h"
#include "base/text.h"
#include "base/time.h"
#include "ca/records/tokens.h"
#include "closed_ports.h"
#include "commands.h"
#include "config/address.h"
#include "config/config.h"

#define TTL_MAX_MS (INT64_C(30) * 24 * 60 * 60 * 1000)

/* Without a name, a cluster of three is the usual wish: two more hosts. */
enum { HOSTS_DEFAULT = 2, HOSTS_MAX = 1000 };

/* ---- create */

struct create_options {
    ca_key_options ca;
    const char *node_id;
    const char *service;
    cx_list sans;
    cx_list sends_to;
    int64_t hosts;
    int64_t ttl_ms;
    const char *url;
};

static const cx_option create_table[] = {
    {"node-id", CX_TEXT(struct create_options, node_id), "NODE_ID", NULL,
     "only this node may join, once"},
    {"service", CX_TEXT(struct create_options, service), "SERVICE", NULL,
     "not for a node: for the certificate of this service (caxton security certify)"},
    {"san", CX_LIST(struct create_options, sans), "DNS:NAME|IP:ADDR", NULL,
     "the names that you approve for the service"},
    {"sends-to", CX_LIST(struct create_options, sends_to), "AGENT", NULL,
     "the agents that you allow the service to send to"},
    {"hosts", CX_INT(struct create_options, hosts), "N", NULL,
     "how many hosts may join, each with a name that the CA has never given to a node "
     "(default: 2); or how many may certify the service (default: 1)"},
    {"ttl", CX_DURATION(struct create_options, ttl_ms), "DUR", "1h", "how long the token is valid"},
    {"url", CX_TEXT(struct create_options, url), "https://HOST:PORT", NULL,
     "where cx-ca serve is reached (default: ca_url of the configuration, else its own address, "
     "port 8443)"},
    CA_KEY_OPTIONS(struct create_options, ca),
    {0},
};

/* What the configuration says, else the host that others reach this one by, with the CA's port. */
static bool own_url(const cx_run *run, char url[CX_TOKEN_URL_MAX + 1], cx_err *err)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_free) char *host = NULL;
    uint16_t port;

    if (!cx_config_load(run->config_path, run->config_is_default, &config, err))
        return false;
    if (config->ca_url[0] != '\0' && strlen(config->ca_url) <= CX_TOKEN_URL_MAX) {
        strcpy(url, config->ca_url);
        return true;
    }
    if (!cx_parse_host_port(config->advertise_addr, CX_CONFIG_GOSSIP_PORT, &host, &port, err))
        return false;
    if (strcmp(host, "0.0.0.0") == 0 || strcmp(host, "::") == 0) {
        cx_fail(err, CX_USAGE, "--url is needed: the configuration names no address of this host");
        return cx_hint(err, "--url https://HOST:%d", CX_CA_PORT);
    }
    snprintf(url, CX_TOKEN_URL_MAX + 1,
             strchr(host, ':') != NULL ? "https://[%s]:%d" : "https://%s:%d", host, CX_CA_PORT);
    return true;
}

static bool set_url(const cx_run *run, const char *url, cx_token *token, cx_err *err)
{
    size_t size;

    if (url == NULL)
        return own_url(run, token->url, err);
    size = strlen(url);
    while (size > 0 && url[size - 1] == '/')
        size--;
    if (!cx_starts_with(url, "https://") || size <= 8 || size > CX_TOKEN_URL_MAX)
        return cx_fail(err, CX_INVALID, "--url: not https://HOST:PORT");
    memcpy(token->url, url, size);
    return true;
}

/* A host that began alone passes its port on: a node looks for the API of a seed at its own port. */
static bool set_api_port(const cx_run *run, cx_token *token, cx_err *err)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;

    if (!cx_config_load(run->config_path, true, &config, err))
        return false;
    if (config->ports != CX_PORTS_UNCHOSEN && cx_address_port(config->api_addr) != CX_API_PORT)
        token->api_port = cx_address_port(config->api_addr);
    return true;
}

static bool fill_token(cx_run *run, const struct create_options *option, const ca_store *store,
                       cx_token *token, cx_err *err)
{
    cx_token_generate(store->now_ms, token);
    memcpy(token->cluster, store->cluster, CX_ID_SIZE);
    if (option->node_id != NULL)
        memcpy(token->node_id, option->node_id, strlen(option->node_id) + 1);
    cx_cert_fingerprint(ca_store_serving(store), token->ca_sha256);
    return set_url(run, option->url, token, err) && set_api_port(run, token, err);
}

static bool create_token(cx_run *run, const void *parsed, cx_err *err)
{
    const struct create_options *option = parsed;
    CX_AUTO(ca_store_close) ca_store *store = NULL;
    CX_AUTO(cx_token_wipe) cx_token token = {0};
    CX_AUTO(cx_free_secret) char *text = NULL;
    CX_AUTO(cx_json_free) json_t *document = NULL;
    CX_AUTO(ca_leaf_request_free) ca_leaf_request service = {0};
    bool is_for_service = option->service != NULL;
    int64_t expires_at_ms, hosts = option->hosts != 0 ? option->hosts : HOSTS_DEFAULT;

    if (option->node_id != NULL && option->hosts != 0)
        return cx_fail(err, CX_USAGE, "--node-id is for one host: leave --hosts out");
    if (is_for_service ? option->node_id != NULL : option->sans.count > 0)
        return cx_fail(err, CX_USAGE, "--san goes with --service, and --node-id does not");
    if (!is_for_service && option->sends_to.count > 0)
        return cx_fail(err, CX_USAGE, "--sends-to goes with --service");
    if (is_for_service && !ca_leaf_request_make(&(ca_leaf_subject){.service = option->service,
                                                                   .sends_to = option->sends_to},
                                                &option->sans, CA_LEAF_VALIDITY_MS, &service, err))
        return false;
    if (option->node_id != NULL || (is_for_service && option->hosts == 0))
        hosts = 1;
    if (hosts < 1 || hosts > HOSTS_MAX)
        return cx_fail(err, CX_USAGE, "--hosts: must be from 1 to %d", HOSTS_MAX);
    if (option->ttl_ms < 1000 || option->ttl_ms > TTL_MAX_MS)
        return cx_fail(err, CX_USAGE, "--ttl: must be from 1s to 30d");
    if ((option->node_id != NULL && !ca_leaf_check_node_id(option->node_id, err)) ||
        !ca_store_open(run, &option->ca, &store, err) ||
        !fill_token(run, option, store, &token, err))
        return false;
    if (is_for_service)
        ca_remark_on_closed_ports(run, NULL);
    else if (!ca_need_open_ports(run, err))
        return false;
    expires_at_ms = store->now_ms + option->ttl_ms;
    if (!run->dry_run &&
        !ca_token_add(store, &token, is_for_service ? &service : NULL, hosts, expires_at_ms, err))
        return false;
    text = cx_token_text(&token);
    document = json_pack("{s:b, s:o, s:o, s:s?, s:I, s:s, s:o}", "changed", true, "token",
                         run->dry_run ? json_null() : json_string(text), "id",
                         run->dry_run ? json_null() : json_string(token.id), "node_id",
                         option->node_id, "hosts", (json_int_t)hosts, "url", token.url,
                         "expires_at", cx_json_time(expires_at_ms));
    if (is_for_service) {
        json_object_set_new(document, "service", json_string(option->service));
        ca_leaf_put_names(document, &service.sans);
    }
    return cx_emit(run, document, err);
}

const cx_command ca_token_create = {
    .name = "token create",
    .summary = "make a token with which hosts join the cluster, or certify a service",
    .description =
        "The token contains the CA's address and the hash of its certificate, so that "
        "the new host can check the CA before it sends anything. On the new host, with "
        "the token on standard input: caxton bootstrap --token-file -. Where the ports are closed, "
        "`caxton security token create` opens them for a host, and cx-ca itself refuses.",
    .options = create_table,
    .options_size = sizeof(struct create_options),
    .changes = true,
    .run = create_token,
};

/* ---- list */

struct list_options {
    ca_place_options place;
    bool all;
};

static const cx_option list_table[] = {
    {"all", CX_FLAG(struct list_options, all), NULL, NULL, "also used, expired and revoked ones"},
    CA_PLACE_OPTIONS(struct list_options, place),
    {0},
};

static bool list_tokens(cx_run *run, const void *parsed, cx_err *err)
{
    const struct list_options *option = parsed;
    CX_AUTO(ca_place_free) ca_place place = {0};
    CX_AUTO(cx_db_close) cx_db *db = NULL;
    CX_AUTO(cx_json_free) json_t *tokens = json_array();
    CX_AUTO(cx_json_free) json_t *document = NULL;

    if (!ca_place_find(run, &option->place, &place, err) || !ca_db_open_read(&place, &db, err) ||
        !ca_token_list(db, cx_wall_ms(), option->all, tokens, err))
        return false;
    document =
        json_pack("{s:O, s:I}", "tokens", tokens, "count", (json_int_t)json_array_size(tokens));
    return cx_emit(run, document, err);
}

const cx_command ca_token_list_command = {
    .name = "token list",
    .summary = "list the valid tokens",
    .options = list_table,
    .options_size = sizeof(struct list_options),
    .run = list_tokens,
};

/* ---- revoke */

struct revoke_options {
    ca_key_options ca;
};

static const cx_option revoke_table[] = {
    CA_KEY_OPTIONS(struct revoke_options, ca),
    {0},
};

static bool revoke_token(cx_run *run, const void *parsed, cx_err *err)
{
    const struct revoke_options *option = parsed;
    CX_AUTO(ca_store_close) ca_store *store = NULL;
    CX_AUTO(cx_json_free) json_t *document = NULL;
    bool changed;

    if (!ca_store_open(run, &option->ca, &store, err) ||
        !ca_token_revoke(store, run->args[0], &changed, err))
        return false;
    document = json_pack("{s:b, s:o}", "changed", changed, "id", cx_json_text(run->args[0]));
    return cx_emit(run, document, err);
}

const cx_command ca_token_revoke_command = {
    .name = "token revoke",
    .arguments = "ID|-",
    .arguments_min = 1,
    .arguments_max = 1,
    .ids = {.kind = "token"},
    .summary = "revoke a token",
    .options = revoke_table,
    .options_size = sizeof(struct revoke_options),
    .changes = true,
    .run = revoke_token,
};
