/* POST /countersign: the CA confirms that a version of the settings is signed by a valid owner. The
 * order proves itself, so anybody may ask. */

#include "pki/order.h"
#include "serve.h"

/* A step, or any other order of an owner, must not outlast the owner's certificate. */
static bool check_is_version(const ca_store *store, const char *text, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *manifest = NULL;

    if (!cx_json_parse(cx_bytes_of(text), CX_ORDER_TEXT_MAX, "order", &manifest, err))
        return false;
    return (cx_json_has_text(manifest, "kind", "settings") &&
            cx_json_has_text(manifest, "cluster", store->cluster)) ||
           cx_fail(err, CX_INVALID, "the order is not a version of the settings of %s",
                   store->cluster);
}

bool serve_check_owner(ca_store *store, const json_t *order, const cx_trust *trust,
                       cx_identity *who, cx_err *err)
{
    CX_AUTO(cx_cert_free) X509 *cert = NULL;
    char serial[CX_SERIAL_SIZE];
    bool is_revoked, is_recorded;

    if (!cx_order_check(order, trust, store->now_ms, false, who, err) ||
        !cx_identity_need_owner(who, err) || !cx_order_certificate(order, &cert, err))
        return false;
    cx_cert_serial(cert, serial);
    if (!ca_db_is_revoked(store->db, serial, &is_revoked, err) ||
        !ca_store_is_recorded(store, cert, who, &is_recorded, err))
        return false;
    if (is_revoked)
        return cx_fail(err, CX_REVOKED, "certificate is revoked: serial %s", serial);
    return is_recorded ||
           cx_fail(err, CX_PERMISSION, "the CA has no record of the certificate of %s",
                   who->name) ||
           cx_hint(
               err,
               "as root on the CA's host: caxton security issue --operator %s --role owner --force",
               who->name);
}

/* One line for each version and authority, however many hosts ask. */
static bool audit_once(ca_store *store, const char *text, const cx_identity *who,
                       const json_t *countersignature, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    const char *authority = cx_json_text_or_empty(countersignature, "authority");
    char id[CX_FINGERPRINT_SIZE];
    bool is_known = false;

    cx_order_id(text, id);
    if (!cx_db_prepare(store->db,
                       "SELECT 1 FROM audit WHERE instr(line, ?) AND instr(line, ?) AND "
                       "instr(line, '\"settings_countersigned\"')",
                       &statement, err))
        return false;
    cx_bind_text(statement, 1, id);
    cx_bind_text(statement, 2, authority);
    if (!cx_step(statement, &is_known, err))
        return false;
    cx_statement_done(&statement);
    return is_known || serve_audit(store, "settings_countersigned",
                                   json_pack("{s:s, s:s, s:s, s:s}", "id", id, "name", who->name,
                                             "key_sha256", authority, "from", store->peer),
                                   err);
}

bool serve_countersign(ca_store *store, const json_t *body, json_t **answer, cx_err *err)
{
    static const char *const keys[] = {"order", "countersignature", NULL};
    CX_AUTO(cx_trust_close) cx_trust *trust = NULL;
    CX_AUTO(cx_json_free) json_t *countersignature = NULL;
    const json_t *order = json_object_get(body, "order");
    const char *text = NULL;
    char uri[CX_URI_SIZE];
    cx_identity who;

    if (!cx_json_only_keys(body, "countersign", keys, err) || !cx_order_text(order, &text, err) ||
        !check_is_version(store, text, err) ||
        !cx_trust_open(store->place.cert, NULL, store->cluster, &trust, err))
        return false;
    /* What the old authority has countersigned, the new one countersigns too. */
    if (!cx_order_check_countersignature(order, json_object_get(body, "countersignature"), trust,
                                         &who, err) &&
        !serve_check_owner(store, order, trust, &who, err))
        return false;
    if (!cx_order_countersign(order, store->key, &countersignature, err) ||
        !audit_once(store, text, &who, countersignature, err))
        return false;
    cx_identity_uri(&who, uri);
    *answer = json_pack("{s:O, s:s}", "countersignature", countersignature, "uri", uri);
    return true;
}
