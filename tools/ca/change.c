/* The steps by which the authority is replaced: see change.h. */
#include "change.h"

#include <string.h>

#include <openssl/x509.h>

#include "base/io.h"
#include "ca/records/revocation.h"
#include "pki/authority.h"
#include "serve.h"

/* A node has one key. A person or a service may have one on each host. Once the old authority has expired (?2), a node
 * counts also with an expired certificate: it needs that authority to read its agents and settings. */
static const char LATEST_CERTIFICATES[] = CA_WITH_KEPT
    "SELECT kind, name, serial, key_sha256, not_after_ms, certificate_pem FROM issued i "
    "LEFT JOIN kept k USING (uri, key_sha256) "
    "WHERE (not_after_ms > ?1 OR (?2 AND kind = 'node')) "
    "AND serial NOT IN (SELECT serial FROM revoked) "
    "AND NOT (kind = 'node' AND name = '" CX_CA_SERVER_NAME "') "
    "AND NOT EXISTS (SELECT 1 FROM issued n LEFT JOIN kept nk USING (uri, key_sha256) "
    "WHERE n.uri = i.uri AND n.rowid > i.rowid "
    "AND (i.kind = 'node' OR n.key_sha256 = i.key_sha256 OR nk.node_id = k.node_id)) "
    "ORDER BY kind, name, serial";

enum { KIND, NAME, SERIAL, KEY, NOT_AFTER, PEM };

static bool audit_step(ca_store *store, const char *event, const X509 *authority, cx_err *err)
{
    char fingerprint[CX_FINGERPRINT_SIZE];

    cx_cert_fingerprint(authority, fingerprint);
    if (!cx_db_begin(store->db, err))
        return false;
    if (audit_add(store->db, event, json_pack("{s:s}", "fingerprint_sha256", fingerprint),
                  store->now_ms, err) &&
        cx_db_commit(store->db, err))
        return audit_flush(store->db, store->place.audit, err);
    cx_db_rollback(store->db);
    return false;
}

/* Replaces ca.crt. The audit log comes first: a step may stand there twice, but is never missing. */
static bool write_authorities(ca_store *store, const cx_buffer *pem, const char *event,
                              const X509 *authority, cx_err *err)
{
    return store->dry_run || (audit_step(store, event, authority, err) &&
                              cx_rewrite(store->place.cert, cx_buffer_bytes(pem), err) &&
                              ca_store_read_cert(store, err) && ca_store_record_ca(store, err));
}

static bool check_chain(STACK_OF(X509) * certs, int64_t now_ms, cx_err *err)
{
    for (int i = 1; i < sk_X509_num(certs); i++) {
        X509 *above = sk_X509_value(certs, i);

        if (!cx_cert_is_signed_by(sk_X509_value(certs, i - 1), above)) {
            cx_fail(err, CX_CERT_INVALID, "certificate %d has not signed the one before it", i + 1);
            return cx_hint(err, "the order is: the new authority, the CA above it, …, the root");
        }
        if (cx_is_authority(above))
            return cx_fail(err, CX_CERT_INVALID,
                           "certificate %d has a cluster's URI: only the first one may", i + 1);
        if (cx_cert_not_after_ms(above) <= now_ms)
            return cx_fail(err, CX_CERT_EXPIRED, "certificate %d has expired", i + 1);
    }
    return true;
}

static bool check_new_authority(const ca_store *store, STACK_OF(X509) * certs, cx_err *err)
{
    X509 *authority = sk_X509_value(certs, 0);
    char cluster[CX_ID_SIZE];

    if (!cx_cert_check_key(authority, "the certificate", store->other_key, "the request", err) ||
        !cx_cert_cluster(authority, cluster, err))
        return false;
    if (strcmp(cluster, store->cluster) != 0)
        return cx_fail(err, CX_CERT_INVALID, "the certificate is for cluster %s, not %s", cluster,
                       store->cluster);
    /* Some programs find a CA and its revocation list by the subject alone. */
    if (X509_subject_name_cmp(authority, store->cert) == 0)
        return cx_fail(err, CX_CERT_INVALID, "the new authority has the subject of the old one");
    return check_chain(certs, store->now_ms, err) &&
           cx_authority_check(authority, store->other_key, store->now_ms, err);
}

static bool fail_out_of_turn(const ca_store *store, cx_err *err)
{
    cx_fail(err, CX_INVALID, "this is not the next step for an authority in the state \"%s\"",
            ca_change_word(store->state));
    return cx_hint(
        err, "the steps of caxton security authority are: request (optional), add, switch, retire");
}

const char *ca_change_word(ca_change_state state)
{
    switch (state) {
    case CA_SINGLE: return "single";
    case CA_REQUESTED: return "requested";
    case CA_ADDED: return "added";
    case CA_SWITCHED: return "switched";
    }
    return NULL;
}

bool ca_change_request(ca_store *store, cx_key_type type, bool *changed, cx_err *err)
{
    if (store->state != CA_SINGLE)
        return store->state == CA_REQUESTED || fail_out_of_turn(store, err);
    *changed = true;
    return ca_store_add_key(store, type, err);
}

bool ca_change_add(ca_store *store, STACK_OF(X509) * certs, bool *changed, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer pem = {0};
    X509 *authority = sk_X509_value(certs, 0);

    if (cx_certs_find(store->certs, authority) >= 0 && cx_is_authority(authority))
        return true;
    if (store->state != CA_REQUESTED)
        return fail_out_of_turn(store, err);
    *changed = true;
    return check_new_authority(store, certs, err) &&
           cx_authority_to_pem(store->certs, store->cert, true, &pem, err) &&
           cx_authority_to_pem(certs, authority, true, &pem, err) &&
           write_authorities(store, &pem, "authority_added", authority, err);
}

bool ca_change_switch(ca_store *store, bool *changed, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer pem = {0};

    if (store->state != CA_ADDED)
        return store->state == CA_SWITCHED || fail_out_of_turn(store, err);
    *changed = true;
    return cx_authority_check(store->other_cert, store->other_key, store->now_ms, err) &&
           cx_authority_to_pem(store->certs, store->other_cert, true, &pem, err) &&
           cx_authority_to_pem(store->certs, store->cert, true, &pem, err) &&
           write_authorities(store, &pem, "authority_switched", store->other_cert, err);
}

bool ca_change_drop(const cx_run *run, ca_store *store, bool *changed, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer pem = {0};

    if (store->other_key == NULL)
        return true;
    *changed = true;
    if (store->dry_run)
        return true;
    /* cx-ca serve needs a certificate of the authority that stays before the other one goes. */
    if (store->other_cert != NULL &&
        (!ca_crl_keep_up(store, err) || !serve_follow(run, store, store->cert, err) ||
         !cx_authority_to_pem(store->certs, store->cert, true, &pem, err) ||
         !write_authorities(store, &pem, "authority_removed", store->other_cert, err)))
        return false;
    return ca_store_drop_other_key(store, err);
}

bool ca_change_list_remaining(ca_store *store, json_t *remaining, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *row = NULL;
    bool has_row = false;

    if (store->db == NULL || store->other_cert == NULL)
        return true;
    if (!cx_db_prepare(store->db, LATEST_CERTIFICATES, &row, err))
        return false;
    cx_bind_int(row, 1, store->now_ms);
    cx_bind_int(row, 2, ca_store_has_expired(store, ca_store_older(store)));
    while (cx_step(row, &has_row, err)) {
        CX_AUTO(cx_cert_free) X509 *cert = NULL;

        if (!has_row)
            return true;
        /* A record from the audit log has no certificate. It counts as old. */
        if (!cx_column_is_null(row, PEM) &&
            !cx_cert_from_pem(cx_bytes_of(cx_column_text(row, PEM)), "ca.db", &cert, err))
            return false;
        if (cert == NULL || cx_cert_is_signed_by(cert, ca_store_older(store)))
            json_array_append_new(
                remaining,
                json_pack("{s:s, s:s, s:s, s:s, s:o}", "kind", cx_column_text(row, KIND), "name",
                          cx_column_text(row, NAME), "serial", cx_column_text(row, SERIAL),
                          "key_sha256", cx_column_text(row, KEY), "not_after",
                          cx_json_time(cx_column_int(row, NOT_AFTER))));
    }
    return false;
}

bool ca_change_list_administrators(ca_store *store, json_t *keys, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *row = NULL;
    bool has_row = false;

    if (store->db == NULL)
        return true;
    if (!cx_db_prepare(store->db,
                       "SELECT DISTINCT key_sha256 FROM issued WHERE role IN ('admin', 'owner')",
                       &row, err))
        return false;
    while (cx_step(row, &has_row, err)) {
        if (!has_row)
            return true;
        json_array_append_new(keys, cx_json_text(cx_column_text(row, 0)));
    }
    return false;
}
