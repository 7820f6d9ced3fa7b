#include "tokens.h"

#include <stdio.h>
#include <string.h>

#include <sodium.h>

#include "base/text.h"
#include "base/time.h"
#include "pki/san.h"

/* For a service, the column node_id has "SERVICE/NAME,NAME". For a sender it has "SERVICE+AGENT,AGENT/NAME,NAME". */

/* A token as it is recorded. */
struct record {
    char node_id[CX_ID_SIZE]; /* "": for any host with a new name */
    char service[CX_ID_SIZE]; /* "": for nodes */
    cx_list sans;             /* approved for the service */
    char secret_sha256[CX_FINGERPRINT_SIZE];
    char serial[CX_SERIAL_SIZE]; /* of the last certificate that it was spent on, "" */
    int64_t expires_at_ms;
    bool is_revoked;
    bool is_used;
};

static void copy_column(cx_statement *row, int at, char *to, size_t size)
{
    const char *text = cx_column_text(row, at);

    strncpy(to, text != NULL ? text : "", size - 1);
}

static void free_record(struct record *record)
{
    cx_list_free(&record->sans);
}

static bool parse_subject(const char *text, struct record *record, cx_err *err)
{
    const char *slash = strchr(text, '/'), *end = text + strcspn(text, "+/");
    CX_AUTO(cx_free) char *agents = *end == '+' ? cx_strndup(end + 1, strcspn(end + 1, "/")) : NULL;

    snprintf(slash != NULL ? record->service : record->node_id, CX_ID_SIZE, "%.*s",
             (int)(end - text), text);
    return (agents == NULL || cx_sans_add_agents(&record->sans, agents, err)) &&
           (slash == NULL || slash[1] == '\0' || cx_sans_add(&record->sans, slash + 1, err));
}

static bool read_record(cx_db *db, const char *id, struct record *record, bool *found, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *row = NULL;

    *record = (struct record){0};
    if (!cx_db_prepare(db,
                       "SELECT node_id, secret_sha256, serial, expires_at_ms, revoked_at_ms, "
                       "used_at_ms FROM tokens WHERE id = ?",
                       &row, err))
        return false;
    cx_bind_text(row, 1, id);
    if (!cx_step(row, found, err))
        return false;
    if (*found) {
        copy_column(row, 1, record->secret_sha256, sizeof(record->secret_sha256));
        copy_column(row, 2, record->serial, sizeof(record->serial));
        record->expires_at_ms = cx_column_int(row, 3);
        record->is_revoked = !cx_column_is_null(row, 4);
        record->is_used = !cx_column_is_null(row, 5);
    }
    return !*found || parse_subject(cx_column_text(row, 0), record, err);
}

static json_t *node_id_json(const char *node_id)
{
    return node_id[0] != '\0' ? cx_json_text(node_id) : json_null();
}

static bool insert_token(ca_store *store, const cx_token *token, const ca_leaf_request *service,
                         int64_t hosts, int64_t expires_at_ms, cx_err *err)
{
    CX_AUTO(cx_free) char *names = service != NULL ? cx_sans_text(&service->sans) : NULL;
    CX_AUTO(cx_free) char *agents = service != NULL ? cx_sans_agents_text(&service->sans) : NULL;
    const char *service_name = service != NULL ? service->identity.name : NULL;
    CX_AUTO(cx_free)
    char *subject = service == NULL  ? cx_strdup(token->node_id)
                    : agents == NULL ? cx_format("%s/%s", service_name, names)
                                     : cx_format("%s+%s/%s", service_name, agents, names);
    char hash[CX_FINGERPRINT_SIZE];

    cx_token_secret_hash(token->secret, hash);
    return cx_db_run(store->db,
                     "INSERT INTO tokens (id, node_id, secret_sha256, url, created_at_ms, "
                     "expires_at_ms, hosts) VALUES (?, ?, ?, ?, ?, ?, ?)",
                     CX_ARGS(cx_text(token->id), cx_text(subject), cx_text(hash),
                             cx_text(token->url), cx_integer(store->now_ms),
                             cx_integer(expires_at_ms), cx_integer(hosts)),
                     err) &&
           audit_add(store->db, "token_created",
                     json_pack("{s:s, s:o, s:I, s:o, s:s*, s:s*, s:s*}", "token_id", token->id,
                               "node_id", node_id_json(token->node_id), "hosts", (json_int_t)hosts,
                               "expires_at", cx_json_time(expires_at_ms), "service", service_name,
                               "names", names, "sends_to", agents),
                     store->now_ms, err) &&
           cx_db_commit(store->db, err);
}

static bool mark_revoked(ca_store *store, const char *id, bool *changed, cx_err *err)
{
    if (!cx_db_run(store->db,
                   "UPDATE tokens SET revoked_at_ms = ? WHERE id = ? AND revoked_at_ms IS NULL "
                   "AND used_at_ms IS NULL AND expires_at_ms > ?",
                   CX_ARGS(cx_integer(store->now_ms), cx_text(id), cx_integer(store->now_ms)), err))
        return false;
    *changed = cx_db_changes(store->db) > 0;
    return (!*changed || audit_add(store->db, "token_revoked", json_pack("{s:s}", "token_id", id),
                                   store->now_ms, err)) &&
           cx_db_commit(store->db, err);
}

static const char *status_of(cx_statement *row, int64_t now_ms)
{
    if (!cx_column_is_null(row, 4))
        return "used";
    if (!cx_column_is_null(row, 5))
        return "revoked";
    return cx_column_int(row, 3) <= now_ms ? "expired" : "active";
}

static void set_time_or_null(json_t *object, const char *key, cx_statement *row, int at)
{
    json_object_set_new(object, key,
                        cx_column_is_null(row, at) ? json_null()
                                                   : cx_json_time(cx_column_int(row, at)));
}

/* ---- spending */

/* Checks that the host knows the secret, and that the token allows this name at this time. */
static bool check_claim(const ca_store *store, const ca_token_claim *claim,
                        const struct record *record, bool found, cx_err *err)
{
    static const char nothing[CX_FINGERPRINT_SIZE] = "";
    char hash[CX_FINGERPRINT_SIZE] = "";

    /* An unknown token and a wrong secret take the same time. */
    cx_token_secret_hash(claim->secret, hash);
    if (sodium_memcmp(hash, found ? record->secret_sha256 : nothing, sizeof(hash)) != 0 || !found) {
        cx_fail(err, CX_TOKEN_INVALID, "the token is not one of this CA's");
        return cx_hint(err, "sudo caxton security token create makes one, on the CA's host");
    }
    if (strcmp(record->service, claim->service != NULL ? claim->service : "") != 0)
        return cx_fail(err, CX_TOKEN_INVALID, "the token is for %s%s",
                       record->service[0] != '\0' ? "the service " : "a node", record->service);
    if (claim->service != NULL && cx_sans_missing(claim->sans, &record->sans) != NULL)
        return cx_fail(err, CX_PERMISSION, "the token does not approve the name %s",
                       cx_sans_missing(claim->sans, &record->sans));
    if (record->node_id[0] != '\0' && strcmp(record->node_id, claim->node_id) != 0)
        return cx_fail(err, CX_TOKEN_INVALID, "the token is for node %s, not for %s",
                       record->node_id, claim->node_id);
    if (record->is_revoked)
        return cx_fail(err, CX_TOKEN_INVALID, "the token is revoked");
    if (record->expires_at_ms <= store->now_ms) {
        cx_fail(err, CX_TOKEN_EXPIRED, "the token has expired");
        return cx_hint(err, "sudo caxton security token create makes another, on the CA's host");
    }
    return true;
}

/* The certificate that this key got for this token and name; NULL when it got none. */
static bool find_given(ca_store *store, const ca_token_claim *claim, const EVP_PKEY *key,
                       X509 **cert, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *row = NULL;
    char key_id[CX_KEY_ID_SIZE];
    bool found = false;

    *cert = NULL;
    if (!cx_db_prepare(store->db,
                       "SELECT certificate_pem FROM issued WHERE token_id = ? AND key_sha256 = ? "
                       "AND name = ? AND certificate_pem IS NOT NULL "
                       "AND serial NOT IN (SELECT serial FROM revoked) ORDER BY rowid DESC",
                       &row, err))
        return false;
    cx_key_id(key, key_id);
    cx_bind_text(row, 1, claim->id);
    cx_bind_text(row, 2, key_id);
    cx_bind_text(row, 3, claim->service != NULL ? claim->service : claim->node_id);
    return cx_step(row, &found, err) &&
           (!found || cx_cert_from_pem(cx_bytes_of(cx_column_text(row, 0)), "ca.db", cert, err));
}

static bool has_names(X509 *cert, const cx_list *wanted)
{
    CX_AUTO(cx_list_free) cx_list sans = {0};

    cx_cert_sans(cert, &sans);
    return cx_sans_equal(&sans, wanted);
}

static bool refuse_used(const struct record *record, cx_err *err)
{
    if (record->node_id[0] == '\0') {
        cx_fail(err, CX_TOKEN_USED, "the token has let in as many hosts as it may");
        return cx_hint(err, "sudo caxton security token create makes another; sudo caxton security "
                            "list shows who joined");
    }
    cx_fail(err, CX_TOKEN_USED, "the token was used already");
    return cx_hint(err, "if that was not you: sudo caxton security revoke --serial %s",
                   record->serial);
}

/* A host with a token for any host chooses its name. The name must be new, even if all
 * certificates for it were revoked, so that no host can take another's place. Upper and lower
 * case are the same, as in DNS. */
static bool check_new_name(ca_store *store, const char *node_id, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *row = NULL;
    bool found = false;

    if (!ca_leaf_check_node_id(node_id, err) ||
        !cx_db_prepare(store->db,
                       "SELECT 1 FROM issued WHERE kind = 'node' AND name = ? COLLATE NOCASE "
                       "LIMIT 1",
                       &row, err))
        return false;
    cx_bind_text(row, 1, node_id);
    if (!cx_step(row, &found, err))
        return false;
    if (!found)
        return true;
    cx_fail(err, CX_EXISTS, "the name %s is taken: the CA has given it to a host before", node_id);
    return cx_hint(err,
                   "for another host, choose a name with --node-id; for a reinstalled host, use a "
                   "token from caxton security token create --node-id %s",
                   node_id);
}

bool ca_token_add(ca_store *store, const cx_token *token, const ca_leaf_request *service,
                  int64_t hosts, int64_t expires_at_ms, cx_err *err)
{
    if (!cx_db_begin(store->db, err))
        return false;
    if (insert_token(store, token, service, hosts, expires_at_ms, err))
        return audit_flush(store->db, store->place.audit, err);
    cx_db_rollback(store->db);
    return false;
}

bool ca_token_revoke(ca_store *store, const char *id, bool *changed, cx_err *err)
{
    CX_AUTO(free_record) struct record record = {0};
    bool found = false;

    *changed = false;
    if (store->db != NULL && !read_record(store->db, id, &record, &found, err))
        return false;
    if (!found)
        return cx_fail(err, CX_NOT_FOUND, "no token %.40s", id);
    if (store->dry_run) {
        *changed = !record.is_revoked && !record.is_used && record.expires_at_ms > store->now_ms;
        return true;
    }
    if (!cx_db_begin(store->db, err))
        return false;
    if (mark_revoked(store, id, changed, err))
        return audit_flush(store->db, store->place.audit, err);
    cx_db_rollback(store->db);
    return false;
}

bool ca_token_list(cx_db *db, int64_t now_ms, bool all, json_t *tokens, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *row = NULL;

    if (!cx_db_prepare(db,
                       "SELECT id, node_id, created_at_ms, expires_at_ms, used_at_ms, "
                       "revoked_at_ms, serial, url, hosts, joined FROM tokens ORDER BY id",
                       &row, err))
        return false;
    for (bool is_there = true;;) {
        CX_AUTO(free_record) struct record record = {0};
        const char *status;
        json_t *token;

        if (!cx_step(row, &is_there, err))
            return false;
        if (!is_there)
            return true;
        status = status_of(row, now_ms);
        if (!all && strcmp(status, "active") != 0)
            continue;
        if (!parse_subject(cx_column_text(row, 1), &record, err))
            return false;
        token = json_pack("{s:s, s:o, s:I, s:I, s:s, s:s}", "id", cx_column_text(row, 0), "node_id",
                          node_id_json(record.node_id), "hosts", (json_int_t)cx_column_int(row, 8),
                          "joined", (json_int_t)cx_column_int(row, 9), "status", status, "url",
                          cx_column_text(row, 7));
        if (record.service[0] != '\0') {
            json_object_set_new(token, "service", json_string(record.service));
            ca_leaf_put_names(token, &record.sans);
        }
        set_time_or_null(token, "created_at", row, 2);
        set_time_or_null(token, "expires_at", row, 3);
        set_time_or_null(token, "used_at", row, 4);
        set_time_or_null(token, "revoked_at", row, 5);
        json_object_set_new(token, "serial",
                            cx_column_is_null(row, 6) ? json_null()
                                                      : cx_json_text(cx_column_text(row, 6)));
        json_array_append_new(tokens, token);
    }
}

bool ca_token_spend(ca_store *store, const ca_token_claim *claim, EVP_PKEY *key,
                    int64_t validity_ms, X509 **cert, bool *changed, cx_err *err)
{
    CX_AUTO(ca_leaf_request_free) ca_leaf_request request = {0};
    CX_AUTO(free_record) struct record record = {0};
    bool found;

    *changed = false;
    if (!read_record(store->db, claim->id, &record, &found, err) ||
        !check_claim(store, claim, &record, found, err) ||
        !find_given(store, claim, key, cert, err))
        return false;
    if (*cert != NULL && (claim->service == NULL || has_names(*cert, claim->sans)))
        return true;
    cx_cert_free(cert);
    if (record.is_used)
        return refuse_used(&record, err);
    if ((claim->service == NULL && record.node_id[0] == '\0' &&
         !check_new_name(store, claim->node_id, err)) ||
        (claim->service == NULL &&
         !ca_leaf_request_make(&(ca_leaf_subject){.node_id = claim->node_id}, &(cx_list){0},
                               validity_ms, &request, err)) ||
        (claim->service != NULL &&
         !ca_leaf_request_for_service(claim->service, claim->sans, validity_ms, &request, err)))
        return false;
    ca_leaf_request_bind(&request, store);
    *changed = true;
    return ca_leaf_make_for_token(store, key, &request, claim->id, cert, err);
}
