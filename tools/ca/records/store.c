#include "store.h"

#include <stdio.h>
#include <string.h>

#include <openssl/x509.h>

#include "base/formats.h"
#include "base/io.h"
#include "base/text.h"
#include "base/time.h"
#include "catch_up.h"

enum { LOCK_WAIT_MS = 10000 };

static const char *const MIGRATIONS[] = {
    "CREATE TABLE ca ("
    " id INTEGER PRIMARY KEY CHECK (id = 1),"
    " cluster TEXT NOT NULL,"
    " fingerprint_sha256 TEXT NOT NULL,"
    " certificate_pem TEXT NOT NULL) STRICT;"
    /* certificate_pem is NULL for what was taken over from the audit log. */
    "CREATE TABLE issued ("
    " serial TEXT PRIMARY KEY,"
    " kind TEXT NOT NULL,"
    " name TEXT NOT NULL,"
    " role TEXT,"
    " uri TEXT NOT NULL,"
    " key_sha256 TEXT NOT NULL,"
    " how TEXT NOT NULL,"
    " not_before_ms INTEGER NOT NULL,"
    " not_after_ms INTEGER NOT NULL,"
    " issued_at_ms INTEGER NOT NULL,"
    " certificate_pem TEXT) STRICT;"
    "CREATE INDEX issued_by_uri ON issued (uri, issued_at_ms);"
    "CREATE INDEX issued_by_end ON issued (not_after_ms);"
    "CREATE INDEX issued_by_key ON issued (key_sha256);"
    "CREATE TABLE revoked ("
    " serial TEXT PRIMARY KEY,"
    " revoked_at_ms INTEGER NOT NULL,"
    " reason TEXT NOT NULL) STRICT;"
    "CREATE TABLE crl ("
    " number INTEGER PRIMARY KEY,"
    " issued_at_ms INTEGER NOT NULL,"
    " next_update_ms INTEGER NOT NULL,"
    " revoked INTEGER NOT NULL,"
    " crl_pem TEXT) STRICT;"
    "CREATE TABLE tokens ("
    " id TEXT PRIMARY KEY,"
    " node_id TEXT NOT NULL,"
    " secret_sha256 TEXT NOT NULL,"
    " url TEXT NOT NULL,"
    " created_at_ms INTEGER NOT NULL,"
    " expires_at_ms INTEGER NOT NULL,"
    " revoked_at_ms INTEGER,"
    " used_at_ms INTEGER,"
    " serial TEXT) STRICT;"
    "CREATE TABLE audit ("
    " seq INTEGER PRIMARY KEY,"
    " line TEXT NOT NULL) STRICT;"
    /* What was recorded stays as it is, whichever program opens the file. */
    "CREATE TRIGGER revoked_stays BEFORE DELETE ON revoked"
    " BEGIN SELECT RAISE(ABORT, 'revocations are kept'); END;"
    "CREATE TRIGGER issued_stays BEFORE DELETE ON issued"
    " BEGIN SELECT RAISE(ABORT, 'records of certificates are kept'); END;"
    "CREATE TRIGGER audit_stays BEFORE DELETE ON audit"
    " BEGIN SELECT RAISE(ABORT, 'the audit log is append-only'); END;"
    "CREATE TRIGGER audit_unchanged BEFORE UPDATE ON audit"
    " BEGIN SELECT RAISE(ABORT, 'the audit log is append-only'); END;",
    /* A token may let several hosts in; which ones, their certificates tell. */
    "ALTER TABLE tokens ADD COLUMN hosts INTEGER NOT NULL DEFAULT 1;"
    "ALTER TABLE tokens ADD COLUMN joined INTEGER NOT NULL DEFAULT 0;"
    "UPDATE tokens SET joined = 1 WHERE used_at_ms IS NOT NULL;"
    "ALTER TABLE issued ADD COLUMN token_id TEXT;"
    "UPDATE issued SET token_id = (SELECT id FROM tokens WHERE tokens.serial = issued.serial);",
};
_Static_assert(CX_COUNT(MIGRATIONS) == CX_FORMAT_CA_DB, "base/formats.h");

static char *pem_of(X509 *cert)
{
    CX_AUTO(cx_buffer_free) cx_buffer pem = {0};
    cx_err unused;

    if (!cx_cert_to_pem(cert, &pem, &unused))
        return NULL;
    return cx_buffer_take_text(&pem);
}

static bool insert_ca(ca_store *store, const char *fingerprint, cx_err *err)
{
    CX_AUTO(cx_free) char *pem = pem_of(store->cert);

    return cx_db_run(store->db,
                     "INSERT OR REPLACE INTO ca "
                     "(id, cluster, fingerprint_sha256, certificate_pem) VALUES (1, ?, ?, ?)",
                     CX_ARGS(cx_text(store->cluster), cx_text(fingerprint), cx_text(pem)), err);
}

/* The recorded certificate, NULL when there is none. */
static bool read_recorded_ca(cx_db *db, X509 **cert, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    bool row = false;

    *cert = NULL;
    if (!cx_db_prepare(db, "SELECT certificate_pem FROM ca", &statement, err) ||
        !cx_step(statement, &row, err))
        return false;
    return !row || cx_cert_from_pem(cx_bytes_of(cx_column_text(statement, 0)), "ca.db", cert, err);
}

static bool insert_issued(ca_store *store, X509 *cert, const cx_identity *identity, const char *how,
                          const char *token_id, cx_err *err)
{
    CX_AUTO(cx_free) char *pem = pem_of(cert);
    char serial[CX_SERIAL_SIZE], uri[CX_URI_SIZE], key_id[CX_KEY_ID_SIZE];
    bool is_operator = identity->kind == CX_IDENTITY_OPERATOR;

    cx_cert_serial(cert, serial);
    cx_identity_uri(identity, uri);
    cx_key_id(X509_get0_pubkey(cert), key_id);
    return cx_db_run(store->db,
                     "INSERT INTO issued (serial, kind, name, role, uri, key_sha256, how, "
                     "not_before_ms, not_after_ms, issued_at_ms, certificate_pem, token_id) "
                     "VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)",
                     CX_ARGS(cx_text(serial), cx_text(cx_identity_kind_word(identity->kind)),
                             cx_text(identity->name),
                             cx_text(is_operator ? cx_identity_role_word(identity) : NULL),
                             cx_text(uri), cx_text(key_id), cx_text(how),
                             cx_integer(cx_cert_not_before_ms(cert)),
                             cx_integer(cx_cert_not_after_ms(cert)), cx_integer(store->now_ms),
                             cx_text(pem), cx_text(token_id)),
                     err);
}

/* All that apply_issued of the audit log needs to make the record anew. */
static json_t *audit_fields(const ca_store *store, X509 *cert, const cx_identity *identity,
                            const char *how)
{
    char serial[CX_SERIAL_SIZE], uri[CX_URI_SIZE], key_id[CX_KEY_ID_SIZE];
    CX_AUTO(cx_list_free) cx_list agents = {0};
    json_t *fields;

    cx_cert_agents(cert, &agents);
    cx_cert_serial(cert, serial);
    cx_identity_uri(identity, uri);
    cx_key_id(X509_get0_pubkey(cert), key_id);
    fields = json_pack("{s:s, s:s, s:s, s:s, s:s, s:s, s:o, s:o}", "serial", serial, "kind",
                       cx_identity_kind_word(identity->kind), "name", identity->name, "uri", uri,
                       "key_sha256", key_id, "how", how, "not_before",
                       cx_json_time(cx_cert_not_before_ms(cert)), "not_after",
                       cx_json_time(cx_cert_not_after_ms(cert)));
    if (identity->kind == CX_IDENTITY_OPERATOR)
        json_object_set_new(fields, "role", json_string(cx_identity_role_word(identity)));
    /* Readers go by `owner`: in the lines that 0.3.0 has stored, an owner's role is "admin". */
    if (identity->is_owner)
        json_object_set_new(fields, "owner", json_true());
    if (identity->is_sender)
        json_object_set_new(fields, "sends_to", cx_json_texts(&agents));
    if (store->kept_on[0] != '\0')
        json_object_set_new(fields, "kept_on", json_string(store->kept_on));
    if (store->peer[0] != '\0')
        json_object_set_new(fields, "from", cx_json_text(store->peer));
    return fields;
}

/* Counts the certificate's host as one that the token has let in, if it may let one more in. After the last
 * one the token is used. */
static bool spend_token(ca_store *store, const char *id, X509 *cert, cx_err *err)
{
    char serial[CX_SERIAL_SIZE];

    cx_cert_serial(cert, serial);
    if (!cx_db_run(store->db,
                   "UPDATE tokens SET joined = joined + 1, serial = ?2, "
                   "used_at_ms = CASE WHEN joined + 1 >= hosts THEN ?1 END WHERE id = ?3 "
                   "AND used_at_ms IS NULL AND revoked_at_ms IS NULL AND expires_at_ms > ?1",
                   CX_ARGS(cx_integer(store->now_ms), cx_text(serial), cx_text(id)), err))
        return false;
    if (cx_db_changes(store->db) == 0)
        return cx_fail(err, CX_TOKEN_USED, "the token was used already");
    return audit_add(store->db, "token_used",
                     json_pack("{s:s, s:s}", "token_id", id, "serial", serial), store->now_ms, err);
}

static bool record_in_transaction(ca_store *store, X509 *cert, const cx_identity *identity,
                                  const char *how, const char *token_id, cx_err *err)
{
    return (token_id == NULL || spend_token(store, token_id, cert, err)) &&
           insert_issued(store, cert, identity, how, token_id, err) &&
           audit_add(store->db, "certificate_issued", audit_fields(store, cert, identity, how),
                     store->now_ms, err) &&
           cx_db_commit(store->db, err);
}

static bool record_ca_in_transaction(ca_store *store, cx_err *err)
{
    char fingerprint[CX_FINGERPRINT_SIZE];

    cx_cert_fingerprint(store->cert, fingerprint);
    return insert_ca(store, fingerprint, err) &&
           audit_add(store->db, "ca_recorded",
                     json_pack("{s:s, s:s, s:o}", "cluster", store->cluster, "fingerprint_sha256",
                               fingerprint, "not_after",
                               cx_json_time(cx_cert_not_after_ms(store->cert))),
                     store->now_ms, err) &&
           cx_db_commit(store->db, err);
}

static bool check_in_date(const ca_store *store, cx_err *err)
{
    int64_t end_ms = cx_cert_not_after_ms(store->cert);
    char end[CX_TIME_TEXT_SIZE];

    if (end_ms > store->now_ms)
        return true;
    cx_fail(err, CX_CERT_EXPIRED, "%s: the CA has expired on %s", store->place.cert,
            cx_time_text(end_ms, end));
    return cx_hint(err, CX_CA_EXPIRED_HINT);
}

bool ca_store_begin(const cx_run *run, const ca_key_options *options, ca_store **store, cx_err *err)
{
    CX_AUTO(ca_store_close) ca_store *new_store = cx_alloc(1, sizeof(*new_store));

    new_store->lock = -1;
    new_store->now_ms = cx_wall_ms();
    new_store->dry_run = run->dry_run;
    if (!ca_place_find(run, &options->place, &new_store->place, err))
        return false;
    if (!new_store->dry_run && cx_exists(new_store->place.folder)) {
        if (!cx_lock_wait(new_store->place.lock, cx_timeout_for(run, LOCK_WAIT_MS),
                          &new_store->lock, err) ||
            !cx_sweep_stages(new_store->place.folder, err))
            return cx_wrap(err, "the CA in %s", new_store->place.folder) ||
                   ca_place_advise(&new_store->place, err);
    }
    *store = CX_TAKE(new_store);
    return true;
}

bool ca_store_open_db(ca_store *store, cx_err *err)
{
    size_t recovered;

    if (store->dry_run)
        return !cx_exists(store->place.db) ||
               cx_db_open_copy(store->place.db, MIGRATIONS, CX_COUNT(MIGRATIONS), &store->db, err);
    return cx_db_open(store->place.db, MIGRATIONS, CX_COUNT(MIGRATIONS), false, &store->db, err) &&
           audit_recover(store->db, store->place.audit, &recovered, err) &&
           audit_flush(store->db, store->place.audit, err);
}

bool ca_store_open_any_age(const cx_run *run, const ca_key_options *options, ca_store **store,
                           cx_err *err)
{
    CX_AUTO(ca_store_close) ca_store *new_store = NULL;

    if (!ca_store_begin(run, options, &new_store, err) ||
        !ca_store_read_key(new_store, options, err) || !ca_store_read_cert(new_store, err) ||
        !cx_cert_check_key(new_store->cert, new_store->place.cert, new_store->key,
                           new_store->place.key, err) ||
        !ca_store_open_db(new_store, err) || !ca_store_record_ca(new_store, err) ||
        !ca_catch_up(run, new_store, err))
        return false;
    *store = CX_TAKE(new_store);
    return true;
}

bool ca_store_open(const cx_run *run, const ca_key_options *options, ca_store **store, cx_err *err)
{
    CX_AUTO(ca_store_close) ca_store *new_store = NULL;

    if (!ca_store_open_any_age(run, options, &new_store, err) || !check_in_date(new_store, err))
        return false;
    *store = CX_TAKE(new_store);
    return true;
}

void ca_store_close(ca_store **owner)
{
    ca_store *store = *owner;

    if (store == NULL)
        return;
    cx_db_close(&store->db);
    cx_key_free(&store->key);
    cx_key_free(&store->other_key);
    cx_passphrase_free(&store->passphrase);
    cx_certs_free(&store->certs);
    cx_cert_free(&store->cert);
    ca_place_free(&store->place);
    cx_fd_close(&store->lock);
    cx_free(owner);
}

bool ca_db_open_read(const ca_place *place, cx_db **db, cx_err *err)
{
    if (cx_db_open(place->db, MIGRATIONS, CX_COUNT(MIGRATIONS), true, db, err))
        return true;
    /* A reader changes nothing, so it migrates a copy of a file with an older schema. */
    if (err->code == CX_CONFIG)
        return cx_db_open_copy(place->db, MIGRATIONS, CX_COUNT(MIGRATIONS), db, err);
    if (err->code != CX_NOT_FOUND)
        return ca_place_advise(place, err);
    cx_fail(err, CX_NOT_FOUND, "%s: no CA has kept its records here", place->db);
    return cx_hint(err, "--ca-dir or --ca-key names another place; caxton security show FILE reads "
                        "a single certificate") ||
           ca_place_name_host(place, err);
}

bool ca_store_record_ca(ca_store *store, cx_err *err)
{
    CX_AUTO(cx_cert_free) X509 *known = NULL;

    if (store->dry_run)
        return true;
    if (!read_recorded_ca(store->db, &known, err))
        return false;
    if (known != NULL && X509_cmp(known, store->cert) == 0)
        return true;
    if (!cx_db_begin(store->db, err))
        return false;
    if (!record_ca_in_transaction(store, err)) {
        cx_db_rollback(store->db);
        return false;
    }
    return audit_flush(store->db, store->place.audit, err);
}

bool ca_store_recorded_ca(ca_store *store, const char *cluster, X509 **cert, cx_err *err)
{
    CX_AUTO(cx_cert_free) X509 *known = NULL;
    char its_cluster[CX_ID_SIZE];

    *cert = NULL;
    if (store->db == NULL)
        return true;
    if (!read_recorded_ca(store->db, &known, err))
        return false;
    if (known == NULL || EVP_PKEY_eq(X509_get0_pubkey(known), store->key) != 1 ||
        !cx_cert_cluster(known, its_cluster, err) || strcmp(its_cluster, cluster) != 0)
        return true;
    *cert = CX_TAKE(known);
    return true;
}

bool ca_store_record(ca_store *store, X509 *cert, const char *how, const char *token_id,
                     cx_err *err)
{
    cx_identity identity;

    if (!cx_cert_identity(cert, &identity, err) || !cx_db_begin(store->db, err))
        return false;
    if (!record_in_transaction(store, cert, &identity, how, token_id, err)) {
        cx_db_rollback(store->db);
        return false;
    }
    return store->dry_run || audit_flush(store->db, store->place.audit, err);
}

bool ca_store_newest(ca_store *store, const char *uri, X509 **cert, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    bool row = false;

    *cert = NULL;
    if (store->db == NULL)
        return true;
    if (!cx_db_prepare(store->db,
                       "SELECT certificate_pem FROM issued WHERE uri = ? "
                       "AND serial NOT IN (SELECT serial FROM revoked) "
                       "ORDER BY issued_at_ms DESC, rowid DESC LIMIT 1",
                       &statement, err))
        return false;
    cx_bind_text(statement, 1, uri);
    if (!cx_step(statement, &row, err))
        return false;
    if (!row || cx_column_is_null(statement, 0))
        return true;
    return cx_cert_from_pem(cx_bytes_of(cx_column_text(statement, 0)), "ca.db", cert, err);
}

bool ca_store_latest_of_key(ca_store *store, const cx_identity *identity, const EVP_PKEY *key,
                            X509 **cert, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    char uri[CX_URI_SIZE], key_id[CX_KEY_ID_SIZE];
    bool row = false;

    if (store->db == NULL)
        return true;
    if (!cx_db_prepare(store->db,
                       "SELECT certificate_pem FROM issued WHERE uri = ? AND key_sha256 = ? "
                       "ORDER BY rowid DESC LIMIT 1",
                       &statement, err))
        return false;
    cx_identity_uri(identity, uri);
    cx_key_id(key, key_id);
    cx_bind_text(statement, 1, uri);
    cx_bind_text(statement, 2, key_id);
    return cx_step(statement, &row, err) &&
           (!row || cx_column_is_null(statement, 0) ||
            cx_cert_from_pem(cx_bytes_of(cx_column_text(statement, 0)), "ca.db", cert, err));
}

bool ca_store_is_recorded(ca_store *store, X509 *cert, const cx_identity *identity,
                          bool *is_recorded, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    CX_AUTO(cx_free) char *pem = pem_of(cert);
    char serial[CX_SERIAL_SIZE], uri[CX_URI_SIZE], key_id[CX_KEY_ID_SIZE];

    *is_recorded = false;
    if (store->db == NULL)
        return true;
    if (!cx_db_prepare(store->db,
                       "SELECT 1 FROM issued WHERE serial = ? AND uri = ? AND key_sha256 = ? "
                       "AND (certificate_pem IS NULL OR certificate_pem = ?) "
                       "AND how <> '" CA_HOW_FOUND "'",
                       &statement, err))
        return false;
    cx_cert_serial(cert, serial);
    cx_identity_uri(identity, uri);
    cx_key_id(X509_get0_pubkey(cert), key_id);
    cx_bind_text(statement, 1, serial);
    cx_bind_text(statement, 2, uri);
    cx_bind_text(statement, 3, key_id);
    cx_bind_text(statement, 4, pem);
    return cx_step(statement, is_recorded, err);
}

bool ca_store_latest_role(ca_store *store, const cx_identity *identity, char role[CA_ROLE_SIZE],
                          cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    char uri[CX_URI_SIZE];
    bool row = false;

    role[0] = '\0';
    if (store->db == NULL)
        return true;
    /* In the order of the record: the clock may have been set back. */
    if (!cx_db_prepare(store->db,
                       "SELECT role FROM issued WHERE uri = ? ORDER BY rowid DESC LIMIT 1",
                       &statement, err))
        return false;
    cx_identity_uri(identity, uri);
    cx_bind_text(statement, 1, uri);
    if (!cx_step(statement, &row, err))
        return false;
    if (row && !cx_column_is_null(statement, 0))
        snprintf(role, CA_ROLE_SIZE, "%s", cx_column_text(statement, 0));
    return true;
}

bool ca_store_is_compromised(ca_store *store, const EVP_PKEY *key, bool *compromised, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    char key_id[CX_KEY_ID_SIZE];

    *compromised = false;
    if (store->db == NULL)
        return true;
    if (!cx_db_prepare(store->db,
                       "SELECT 1 FROM issued i JOIN revoked r ON r.serial = i.serial "
                       "WHERE i.key_sha256 = ? AND r.reason = 'key_compromise' LIMIT 1",
                       &statement, err))
        return false;
    cx_key_id(key, key_id);
    cx_bind_text(statement, 1, key_id);
    return cx_step(statement, compromised, err);
}

bool ca_db_is_revoked(cx_db *db, const char *serial, bool *revoked, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;

    *revoked = false;
    if (db == NULL)
        return true;
    if (!cx_db_prepare(db, "SELECT 1 FROM revoked WHERE serial = ?", &statement, err))
        return false;
    cx_bind_text(statement, 1, serial);
    return cx_step(statement, revoked, err);
}

bool ca_db_revoke(cx_db *db, const char *serial, int64_t at_ms, cx_crl_reason reason, bool *changed,
                  cx_err *err)
{
    if (!cx_db_run(db, AUDIT_REVOKE,
                   CX_ARGS(cx_text(serial), cx_integer(at_ms), cx_text(cx_crl_reason_word(reason))),
                   err))
        return false;
    *changed = cx_db_changes(db) > 0;
    return !*changed || audit_add(db, "certificate_revoked",
                                  json_pack("{s:s, s:s}", "serial", serial, "reason",
                                            cx_crl_reason_word(reason)),
                                  at_ms, err);
}
