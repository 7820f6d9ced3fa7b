#include "revocation.h"

#include <string.h>

#include <openssl/x509.h>

#include "base/io.h"
#include "base/time.h"

struct entries {
    cx_crl_entry *items;
    size_t count;
};

static void entries_free(struct entries *entries)
{
    cx_free(&entries->items);
    entries->count = 0;
}

/* A certificate stays on the list for CX_CRL_KEEP_MS after its end, since renewal of expired ones asks the list, and as long
 * after its revocation. An operator's stays for good: nodes check what it signed (pki/order.h), which outlives it. So does
 * a node's, unless it was only replaced: the proof that it signed for its backups (backup/records.h) never expires.
 * So does one that only the audit log describes: that may come from a backup, and lie about its kind and its end. */
static bool read_entries(ca_store *store, struct entries *entries, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;

    if (store->db == NULL)
        return true;
    if (!cx_db_prepare(store->db,
                       "SELECT r.serial, r.revoked_at_ms, r.reason FROM revoked r "
                       "LEFT JOIN issued i ON i.serial = r.serial "
                       "WHERE i.certificate_pem IS NULL "
                       "OR max(i.not_after_ms, r.revoked_at_ms + 1000) >= ? "
                       "OR (i.uri LIKE 'spiffe://%/node/%' AND r.reason != 'superseded') "
                       "OR i.uri LIKE 'spiffe://%/operator/%' ORDER BY r.serial",
                       &statement, err))
        return false;
    cx_bind_int(statement, 1, store->now_ms - CX_CRL_KEEP_MS);
    for (bool row = true;;) {
        cx_crl_entry *entry;
        cx_err unused;

        if (!cx_step(statement, &row, err))
            return false;
        if (!row)
            return true;
        entries->items = cx_realloc(entries->items, entries->count + 1, sizeof(*entries->items));
        entry = &entries->items[entries->count++];
        *entry = (cx_crl_entry){.revoked_at_ms = cx_column_int(statement, 1)};
        strncpy(entry->serial, cx_column_text(statement, 0), CX_SERIAL_SIZE - 1);
        if (!cx_crl_reason_parse(cx_column_text(statement, 2), &entry->reason, &unused))
            entry->reason = CX_REVOKED_UNSPECIFIED;
    }
}

/* A figure that grows with each revocation that is recorded, and when a reason becomes key_compromise. */
static bool count_known(ca_store *store, int64_t *known, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    bool row = false;

    *known = 0;
    if (store->db == NULL)
        return true;
    if (!cx_db_prepare(store->db,
                       "SELECT count(*) + coalesce(sum(reason = 'key_compromise'), 0) FROM revoked",
                       &statement, err) ||
        !cx_step(statement, &row, err))
        return false;
    *known = cx_column_int(statement, 0);
    return true;
}

/* The last recorded list, and how many revocations were known to it; *pem is NULL when it is not kept. number 0: none. */
static bool read_last(ca_store *store, ca_crl_result *last, int64_t *known, char **pem, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    bool row = false;

    *last = (ca_crl_result){0};
    *known = 0;
    *pem = NULL;
    if (store->db == NULL)
        return true;
    if (!cx_db_prepare(store->db,
                       "SELECT number, issued_at_ms, next_update_ms, revoked, crl_pem FROM crl "
                       "ORDER BY number DESC LIMIT 1",
                       &statement, err) ||
        !cx_step(statement, &row, err))
        return false;
    if (!row)
        return true;
    last->number = cx_column_int(statement, 0);
    last->this_update_ms = cx_column_int(statement, 1);
    last->next_update_ms = cx_column_int(statement, 2);
    *known = cx_column_int(statement, 3);
    *pem = cx_strdup(cx_column_text(statement, 4));
    return true;
}

static bool record_crl(ca_store *store, const ca_crl_result *result, int64_t known, const char *pem,
                       cx_err *err)
{
    return cx_db_run(store->db, "DELETE FROM crl WHERE number < ?",
                     CX_ARGS(cx_integer(result->number)), err) &&
           cx_db_run(store->db,
                     "INSERT INTO crl (number, issued_at_ms, next_update_ms, revoked, crl_pem) "
                     "VALUES (?, ?, ?, ?, ?)",
                     CX_ARGS(cx_integer(result->number), cx_integer(result->this_update_ms),
                             cx_integer(result->next_update_ms), cx_integer(known), cx_text(pem)),
                     err) &&
           audit_add(store->db, "crl_signed",
                     json_pack("{s:I, s:o, s:I}", "number", (json_int_t)result->number,
                               "next_update", cx_json_time(result->next_update_ms), "count",
                               (json_int_t)result->count),
                     store->now_ms, err) &&
           cx_db_commit(store->db, err);
}

static bool sign_crl(ca_store *store, const struct entries *entries, const ca_crl_result *result,
                     char **pem, cx_err *err)
{
    X509 *const certs[] = {store->cert, store->other_cert};
    EVP_PKEY *const keys[] = {store->key, store->other_key};
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};

    for (size_t i = 0; i < CX_COUNT(certs) && certs[i] != NULL; i++) {
        CX_AUTO(cx_crl_free) X509_CRL *crl = NULL;

        if (!cx_crl_make(certs[i], keys[i], entries->items, entries->count, result->number,
                         store->now_ms, result->next_update_ms, &crl, err) ||
            !cx_crl_to_pem(crl, &text, err))
            return false;
    }
    *pem = cx_buffer_take_text(&text);
    return true;
}

/* Whether the text has a list of each authority, in their order, and no other. */
static bool has_right_signers(const ca_store *store, const char *pem)
{
    X509 *const certs[] = {store->cert, store->other_cert};
    cx_err ignored;

    for (size_t i = 0; i < CX_COUNT(certs) && certs[i] != NULL; i++) {
        CX_AUTO(cx_crl_free) X509_CRL *crl = NULL;

        if (pem == NULL || !cx_crl_from_pem(cx_bytes_of(pem), "ca.db", &crl, &ignored) ||
            !cx_crl_is_signed_by(crl, certs[i]))
            return false;
        pem = strstr(pem + 1, "-----BEGIN ");
    }
    return pem == NULL;
}

static bool record_entries(ca_store *store, X509_CRL *crl, size_t *news, cx_err *err)
{
    CX_AUTO(entries_free) struct entries entries = {0};

    if (cx_crl_number(crl) > store->crl_number_seen)
        store->crl_number_seen = cx_crl_number(crl);
    cx_crl_entries(crl, &entries.items, &entries.count);
    for (size_t i = 0; i < entries.count; i++) {
        const cx_crl_entry *entry = &entries.items[i];
        bool changed;

        if (!ca_db_revoke(store->db, entry->serial, entry->revoked_at_ms, entry->reason, &changed,
                          err))
            return false;
        *news += changed;
    }
    return true;
}

/* Whether the list has all revocations, and more than half of its life, and of the life that is
 * wanted, is left. */
static bool is_fresh(const ca_store *store, const ca_crl_result *last, int64_t life_ms)
{
    int64_t left_ms = last->next_update_ms - store->now_ms;

    return left_ms > (last->next_update_ms - last->this_update_ms) / 2 && left_ms > life_ms / 2;
}

static bool publish_crl(ca_store *store, const char *pem, bool *changed, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer old = {0};
    cx_err unused;

    if (cx_read_file(store->place.crl, CX_CERTS_BYTES_MAX, &old, &unused) &&
        cx_bytes_equal(cx_buffer_bytes(&old), cx_bytes_of(pem)))
        return true;
    *changed = store->has_new_crl = true;
    return cx_replace(store->place.crl, 0644, cx_bytes_of(pem), err);
}

static bool make_new(ca_store *store, const struct entries *entries, int64_t known, int64_t number,
                     int64_t life_ms, ca_crl_result *result, char **pem, cx_err *err)
{
    *result = (ca_crl_result){
        .changed = true,
        .number = number,
        .this_update_ms = store->now_ms,
        .next_update_ms = store->now_ms + life_ms,
        .count = entries->count,
    };
    cx_free(pem);
    if (!sign_crl(store, entries, result, pem, err))
        return false;
    if (store->dry_run)
        return true;
    if (!cx_db_begin(store->db, err))
        return false;
    if (record_crl(store, result, known, *pem, err))
        return audit_flush(store->db, store->place.audit, err);
    cx_db_rollback(store->db);
    return false;
}

bool ca_crl_take_in(ca_store *store, cx_bytes pem, size_t *news, cx_err *err)
{
    X509 *const certs[] = {store->cert, store->other_cert};

    for (size_t i = 0; i < CX_COUNT(certs) && certs[i] != NULL && store->db != NULL; i++) {
        CX_AUTO(cx_crl_free) X509_CRL *crl = cx_crl_find(pem, certs[i]);

        if (crl == NULL)
            continue;
        if (!cx_db_begin(store->db, err))
            return false;
        if (!record_entries(store, crl, news, err) || !cx_db_commit(store->db, err)) {
            cx_db_rollback(store->db);
            return false;
        }
    }
    return true;
}

bool ca_crl_update(ca_store *store, int64_t life_ms, bool anew, ca_crl_result *result, cx_err *err)
{
    CX_AUTO(entries_free) struct entries entries = {0};
    CX_AUTO(cx_free) char *pem = NULL;
    int64_t number, known, known_to_last;

    if (!read_last(store, result, &known_to_last, &pem, err))
        return false;
    number = result->number > store->crl_number_seen ? result->number : store->crl_number_seen;
    result->changed = store->has_new_crl;
    if (!count_known(store, &known, err) || !read_entries(store, &entries, err))
        return false;
    result->count = entries.count;
    if ((anew || !has_right_signers(store, pem) || number > result->number ||
         known != known_to_last || !is_fresh(store, result, life_ms)) &&
        !make_new(store, &entries, known, number + 1, life_ms, result, &pem, err))
        return false;
    return store->dry_run || publish_crl(store, pem, &result->changed, err);
}

bool ca_crl_keep_up(ca_store *store, cx_err *err)
{
    ca_crl_result unused;
    int64_t known;

    return count_known(store, &known, err) &&
           ((known == 0 && !cx_exists(store->place.crl)) ||
            ca_crl_update(store, CA_CRL_LIFE_MS, false, &unused, err));
}

json_t *ca_crl_describe(const char *path, const ca_crl_result *result)
{
    return json_pack("{s:b, s:o, s:I, s:o, s:o, s:I}", "changed", result->changed, "crl",
                     cx_json_text(path), "number", (json_int_t)result->number, "this_update",
                     cx_json_time(result->this_update_ms), "next_update",
                     cx_json_time(result->next_update_ms), "count", (json_int_t)result->count);
}
