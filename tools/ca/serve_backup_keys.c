/* POST /backup-keys: the CA records the key with which root on a host signs its backups (pki/recorded_keys.h). The records are
 * lines of the audit log, so they come back with it after a loss. */
#include <string.h>

#include <openssl/x509.h>

#include "base/text.h"
#include "base/time.h"
#include "pki/recorded_keys.h"
#include "serve.h"

enum { KEY_LINE_SIZE = 56, ASKED_MAX = 1000 };

struct recorded {
    json_t *nodes;  /* as in the statement */
    json_t *newest; /* {NODE_ID: the line of its current key} */
};

static void free_recorded(struct recorded *recorded)
{
    cx_json_free(&recorded->nodes);
    cx_json_free(&recorded->newest);
}

static void note_line(struct recorded *recorded, json_t *line)
{
    const char *node_id = cx_json_text_or_empty(line, "name");
    const json_t *before = json_object_get(recorded->newest, node_id);

    if (before == NULL)
        json_object_set_new(recorded->nodes, node_id, json_object());

    json_t *keys = json_object_get(recorded->nodes, node_id);

    if (before != NULL)
        json_object_set_new(keys, cx_json_text_or_empty(before, "sign_key"),
                            json_string(json_is_true(json_object_get(line, "withdraws"))
                                            ? "withdrawn"
                                            : "earlier"));
    json_object_set_new(keys, cx_json_text_or_empty(line, "sign_key"), json_string("current"));
    json_object_set(recorded->newest, node_id, line);

    const json_t *taken;
    size_t at;

    /* A key that this CA has recorded is older than the move. */
    json_array_foreach (json_object_get(line, "takes_back"), at, taken)
        if (json_is_string(taken) && json_object_get(keys, json_string_value(taken)) == NULL)
            json_object_set_new(keys, json_string_value(taken), json_string("taken_back"));
}

static bool read_recorded(ca_store *store, struct recorded *recorded, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;

    free_recorded(recorded);
    *recorded = (struct recorded){json_object(), json_object()};
    if (!cx_db_prepare(
            store->db,
            "SELECT line FROM audit WHERE instr(line, '\"event\":\"backup_key_recorded\"') "
            "ORDER BY seq",
            &statement, err))
        return false;
    for (bool has_row; cx_step(statement, &has_row, err);) {
        if (!has_row)
            return true;

        CX_AUTO(cx_json_free) json_t *line = json_loads(cx_column_text(statement, 0), 0, NULL);

        if (cx_json_has_text(line, "event", "backup_key_recorded"))
            note_line(recorded, line);
    }
    return false;
}

/* Whether another host has got this name since the record: the certificate's key is newer, and has come by a token or after a
 * revocation. A node can cause neither. */
static bool is_new_host(ca_store *store, const json_t *line, X509 *cert, bool *is_new, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    char key_id[CX_KEY_ID_SIZE];

    cx_key_id(X509_get0_pubkey(cert), key_id);
    if (!cx_db_prepare(
            store->db,
            "SELECT 1 FROM issued WHERE key_sha256 = ?1 AND ?1 <> ?2 AND kind = 'node' AND name = "
            "?3 "
            "GROUP BY key_sha256 HAVING min(issued_at_ms) >= ?4 AND (count(token_id) OR EXISTS ("
            "SELECT 1 FROM issued JOIN revoked USING (serial) WHERE kind = 'node' AND name = ?3 "
            "AND "
            "revoked_at_ms >= ?4 - 1000 AND reason <> 'superseded'))",
            &statement, err))
        return false;
    cx_bind_text(statement, 1, key_id);
    cx_bind_text(statement, 2, cx_json_text_or_empty(line, "key_sha256"));
    cx_bind_text(statement, 3, cx_json_text_or_empty(line, "name"));
    cx_bind_int(statement, 4, cx_json_int_or_zero(line, "at_ms"));
    return cx_step(statement, is_new, err);
}

struct request {
    const char *node_id, *sign_key;
    cx_identity who;
    X509 *cert;
    json_t *fields;
    json_t *takes_back; /* keys, of an owner's order; borrowed. NULL: none */
};

static void free_request(struct request *request)
{
    cx_cert_free(&request->cert);
    cx_json_free(&request->fields);
}

static bool is_key_line(const char *text, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer key = {0};

    return strlen(text) == KEY_LINE_SIZE && cx_from_base64(text, KEY_LINE_SIZE, &key, err);
}

static bool read_taken_back(struct request *request, cx_err *err)
{
    const json_t *key;
    size_t at;

    request->takes_back = json_object_get(request->fields, "takes_back");
    if (request->takes_back != NULL && request->who.kind != CX_IDENTITY_OPERATOR)
        return cx_fail(err, CX_PERMISSION, "only an owner takes a move back");
    json_array_foreach (request->takes_back, at, key)
        if (!is_key_line(json_string_value(key) ?: "", err))
            return cx_fail(err, CX_INVALID, "takes_back: not a minisign key");
    return true;
}

/* The order is of the node itself, or of an owner. */
static bool read_request(ca_store *store, const json_t *order, struct request *request, cx_err *err)
{
    CX_AUTO(cx_trust_close) cx_trust *trust = NULL;
    const char *text = NULL;
    char serial[CX_SERIAL_SIZE];
    bool is_revoked;

    if (!cx_trust_open(store->place.cert, NULL, store->cluster, &trust, err) ||
        !cx_order_signer(order, trust, store->now_ms, false, &request->who, err) ||
        !cx_order_certificate(order, &request->cert, err) || !cx_order_text(order, &text, err) ||
        !cx_json_parse(cx_bytes_of(text), SERVE_BODY_MAX, "order", &request->fields, err) ||
        !cx_json_need_text(request->fields, "order", "node_id", &request->node_id, err) ||
        !cx_json_need_text(request->fields, "order", "sign_key", &request->sign_key, err) ||
        !cx_check_id("node_id", request->node_id, err) || !read_taken_back(request, err))
        return false;
    if (!cx_json_has_text(request->fields, "kind", "record_backup_key") ||
        !is_key_line(request->sign_key, err))
        return cx_fail(err, CX_INVALID, "the order does not ask to record a minisign key");
    cx_cert_serial(request->cert, serial);
    if (!ca_db_is_revoked(store->db, serial, &is_revoked, err))
        return false;
    if (is_revoked)
        return cx_fail(err, CX_REVOKED, "certificate is revoked: serial %s", serial);
    return (request->who.kind == CX_IDENTITY_NODE &&
            strcmp(request->who.name, request->node_id) == 0) ||
           serve_check_owner(store, order, trust, &request->who, err);
}

static bool add_line(ca_store *store, const struct request *request, bool withdraws, cx_err *err)
{
    char key_id[CX_KEY_ID_SIZE], uri[CX_URI_SIZE];

    cx_key_id(X509_get0_pubkey(request->cert), key_id);
    cx_identity_uri(&request->who, uri);
    return serve_audit(store, "backup_key_recorded",
                       json_pack("{s:s, s:s, s:b, s:s, s:s, s:I, s:s, s:O*}", "name",
                                 request->node_id, "sign_key", request->sign_key, "withdraws",
                                 withdraws, "by", uri, "key_sha256", key_id, "at_ms",
                                 (json_int_t)store->now_ms, "from", store->peer, "takes_back",
                                 request->takes_back),
                       err);
}

/* A key that may not replace the current one is no error: the answer shows which key counts. */
static bool record_key(ca_store *store, const struct request *request, struct recorded *recorded,
                       cx_err *err)
{
    const json_t *current = json_object_get(recorded->newest, request->node_id);
    const bool is_owner = request->who.kind == CX_IDENTITY_OPERATOR;
    bool is_free = current == NULL;

    /* The new line also keeps is_new_host from taking the certificate of the way back for that of another host. */
    if (request->takes_back != NULL && cx_json_has_text(current, "sign_key", request->sign_key))
        return add_line(store, request, false, err) && read_recorded(store, recorded, err);
    if (json_object_get(json_object_get(recorded->nodes, request->node_id), request->sign_key) !=
        NULL)
        return true;
    if (!is_free && !is_owner && !is_new_host(store, current, request->cert, &is_free, err))
        return false;
    return (!is_free && !is_owner) ||
           (add_line(store, request, !is_free, err) && read_recorded(store, recorded, err));
}

/* Whoever shows no order learns only of the nodes that it names. */
static bool choose_nodes(const json_t *node_ids, struct recorded *recorded, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *all = CX_TAKE(recorded->nodes);
    const json_t *node_id;
    size_t at;

    if (!json_is_array(node_ids) || json_array_size(node_ids) > ASKED_MAX)
        return cx_fail(err, CX_INVALID, "backup-keys: node_ids is not a list of up to %d",
                       ASKED_MAX);
    recorded->nodes = json_object();
    json_array_foreach (node_ids, at, node_id)
        json_object_set(recorded->nodes, json_string_value(node_id),
                        json_object_get(all, json_string_value(node_id)));
    return true;
}

bool serve_backup_keys(ca_store *store, const json_t *body, json_t **answer, cx_err *err)
{
    static const char *const keys[] = {"order", "node_ids", NULL};
    CX_AUTO(free_recorded) struct recorded recorded = {0};
    CX_AUTO(free_request) struct request request = {0};
    const json_t *order = json_object_get(body, "order");

    return cx_json_only_keys(body, "backup-keys", keys, err) &&
           read_recorded(store, &recorded, err) &&
           (order != NULL ? read_request(store, order, &request, err) &&
                                record_key(store, &request, &recorded, err)
                          : choose_nodes(json_object_get(body, "node_ids"), &recorded, err)) &&
           cx_recorded_keys_sign(recorded.nodes, store->key, answer, err);
}
