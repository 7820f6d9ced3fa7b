#include "catch_up.h"

#include <string.h>
#include <sys/stat.h>

#include "api/client.h"
#include "base/io.h"
#include "base/time.h"
#include "config/address.h"
#include "config/settings.h"
#include "revocation.h"
#include "tokens.h"

/* A node that hangs delays each signature by this much, until gossip calls it failed. */
enum { ASK_MS = 2000 };

#define BEHIND_EVENT "records_incomplete"

/* What the records lacked. */
struct missing {
    size_t revocations, certificates;
    size_t published; /* those of the revocations that the CA's own crl.pem has */
};

/* ---- taking in */

static bool take_list_file(ca_store *store, const char *path, struct missing *missing, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer pem = {0};
    struct stat info;
    cx_err unused;

    /* The nodes' user could put a pipe there, on which the CA would wait for ever. */
    return stat(path, &info) < 0 || !S_ISREG(info.st_mode) ||
           !cx_read_file(path, CX_CERTS_BYTES_MAX, &pem, &unused) ||
           ca_crl_take_in(store, cx_buffer_bytes(&pem), &missing->revocations, err);
}

/* A recorded certificate can be revoked by its node's name, and no token for any host gets that name. */
static bool take_certificate(ca_store *store, const char *pem, struct missing *missing, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    CX_AUTO(cx_cert_free) X509 *cert = NULL;
    char serial[CX_SERIAL_SIZE];
    cx_identity identity;
    bool is_known = false;
    cx_err unused;

    if (!cx_cert_from_pem(cx_bytes_of(pem), "certificate_pem", &cert, &unused) ||
        !ca_store_has_signed(store, cert) || !cx_cert_identity(cert, &identity, &unused) ||
        identity.kind != CX_IDENTITY_NODE)
        return true;
    cx_cert_serial(cert, serial);
    if (!cx_db_prepare(store->db, "SELECT 1 FROM issued WHERE serial = ?", &statement, err))
        return false;
    cx_bind_text(statement, 1, serial);
    if (!cx_step(statement, &is_known, err))
        return false;
    cx_statement_done(&statement);
    missing->certificates += !is_known;
    return is_known || ca_store_record(store, cert, CA_HOW_FOUND, NULL, err);
}

/* ---- asking */

/* The living members. Where this host's daemons are down, its seeds, at the port of its own node. */
static void find_nodes(cx_api *api, cx_api_nodes *nodes)
{
    const cx_config *config = cx_api_config(api);
    CX_AUTO(cx_json_free) json_t *cluster = NULL;
    const json_t *member;
    cx_err unused;
    size_t i;

    if (!cx_api_cluster(api, ASK_MS, &cluster, &unused))
        for (i = 0; i < config->seeds.count; i++) {
            CX_AUTO(cx_free)
            char *address = cx_address_combine(config->seeds.items[i], config->api_addr);

            cx_api_nodes_add(nodes, "", address, "");
        }
    json_array_foreach (json_object_get(cluster, "members"), i, member) {
        const char *status = cx_json_text_or_empty(member, "status");
        const char *address = cx_api_member_address(member);

        if (address[0] != '\0' && (strcmp(status, "alive") == 0 || strcmp(status, "suspect") == 0))
            cx_api_nodes_add(nodes, cx_json_text_or_empty(member, "node_id"), address, status);
    }
}

static bool ask_nodes(cx_api *api, ca_store *store, struct missing *missing, cx_err *err)
{
    CX_AUTO(cx_api_nodes_free) cx_api_nodes nodes = {0};

    find_nodes(api, &nodes);

    CX_AUTO(cx_free) json_t **answers = cx_alloc(nodes.count + 1, sizeof *answers);
    CX_AUTO(cx_free) cx_err *errors = cx_alloc(nodes.count + 1, sizeof *errors);
    bool ok = nodes.count == 0 || cx_api_call_all(api, &nodes, "GET", "/api/v1/cluster/crl", NULL,
                                                  ASK_MS, answers, errors, err);

    for (size_t i = 0; i < nodes.count; i++) {
        ok =
            ok && (answers[i] == NULL ||
                   (ca_crl_take_in(store, cx_bytes_of(cx_json_text_or_empty(answers[i], "crl_pem")),
                                   &missing->revocations, err) &&
                    take_certificate(store, cx_json_text_or_empty(answers[i], "certificate_pem"),
                                     missing, err)));
        cx_json_free(&answers[i]);
    }
    return ok;
}

/* In the package the CA's user can't read the node's key, and shows the certificate of cx-ca serve. */
static bool ask_cluster(const cx_config *config, ca_store *store, struct missing *missing,
                        cx_err *err)
{
    CX_AUTO(cx_free) char *serve_folder = cx_path_join(store->place.folder, "serve");
    cx_config as_ca = *config;
    CX_AUTO(cx_api_close) cx_api *api = NULL;
    cx_err unused;

    as_ca.cert_dir = serve_folder;
    if (!cx_api_open(config, &api, &unused) && !cx_api_open(&as_ca, &api, &unused))
        return true;
    return ask_nodes(api, store, missing, err);
}

static bool look_around(const cx_run *run, ca_store *store, struct missing *missing, cx_err *err)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    cx_err unused;

    /* The CA works without a configuration, and beside that of another cluster. */
    if (!cx_config_load(run->config_path, true, &config, &unused))
        return true;

    CX_AUTO(cx_free) char *ca = cx_config_cert(config, "ca.crt");
    CX_AUTO(cx_free) char *crl = cx_config_cert(config, "crl.pem");
    /* Root's own copy: the node's user can't take a revocation out of it. */
    CX_AUTO(cx_free) char *pinned = cx_settings_path(config, "trust/crl.pem");

    return take_list_file(store, crl, missing, err) &&
           take_list_file(store, pinned, missing, err) &&
           (config->path[0] == '\0' || !cx_certs_hold(ca, store->cert) ||
            ask_cluster(config, store, missing, err));
}

/* ---- consequences */

static bool revoke_tokens(ca_store *store, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *tokens = json_array();
    const json_t *token;
    bool changed;
    size_t i;

    if (!ca_token_list(store->db, store->now_ms, false, tokens, err))
        return false;
    json_array_foreach (tokens, i, token)
        if (!ca_token_revoke(store, cx_json_text_or_empty(token, "id"), &changed, err))
            return false;
    return true;
}

static bool audit_missing(ca_store *store, const struct missing *missing, cx_err *err)
{
    if (!cx_db_begin(store->db, err))
        return false;
    if (audit_add(store->db, BEHIND_EVENT,
                  json_pack("{s:I, s:I}", "revocations", (json_int_t)missing->revocations,
                            "certificates", (json_int_t)missing->certificates),
                  store->now_ms, err) &&
        cx_db_commit(store->db, err))
        return audit_flush(store->db, store->place.audit, err);
    cx_db_rollback(store->db);
    return false;
}

static bool settle(const cx_run *run, ca_store *store, const struct missing *missing, cx_err *err)
{
    if (missing->revocations + missing->certificates == 0 || store->dry_run)
        return true;
    if (!run->command->is_daemon)
        cx_remark(run,
                  "the CA's records are from an old copy: %zu revocations and %zu certificates of "
                  "nodes were added, and open tokens are revoked",
                  missing->revocations, missing->certificates);
    return revoke_tokens(store, err) && audit_missing(store, missing, err) &&
           (missing->revocations == missing->published || ca_crl_keep_up(store, err));
}

bool ca_catch_up(const cx_run *run, ca_store *store, cx_err *err)
{
    struct missing missing = {0};

    if (store->db == NULL)
        return true;
    if (!take_list_file(store, store->place.crl, &missing, err))
        return false;
    missing.published = missing.revocations;
    return look_around(run, store, &missing, err) && settle(run, store, &missing, err);
}

bool ca_catch_up_with(const cx_run *run, ca_store *store, const char *path, cx_err *err)
{
    struct missing missing = {0};

    return take_list_file(store, path, &missing, err) && settle(run, store, &missing, err);
}

bool ca_was_behind(ca_store *store, bool *was_behind, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    char since[CX_TIME_TEXT_SIZE];

    *was_behind = false;
    if (store->db == NULL)
        return true;
    if (!cx_db_prepare(store->db,
                       "SELECT 1 FROM audit WHERE instr(line, '\"event\":\"" BEHIND_EVENT "\"') "
                       "AND json_extract(line, '$.time') > ?",
                       &statement, err))
        return false;
    cx_bind_text(statement, 1, cx_time_text(store->now_ms - CX_CRL_KEEP_MS, since));
    return cx_step(statement, was_behind, err);
}
