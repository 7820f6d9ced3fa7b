#include "withdraw.h"

#include "revocation.h"

/* How long after its end a certificate might still be renewed: the most that serve's --grace makes sense
 * for, and more. */
#define RENEWABLE_MS (INT64_C(366) * 24 * 60 * 60 * 1000)

/* The certificates that can still do harm; its parameter is now - RENEWABLE_MS. What a person or a node has signed outlives
 * the certificate (pki/order.h), so theirs never stop counting. A service signs nothing that is kept, but the latest
 * certificate of each of its keys can be renewed at any age (renewal.h). */
#define STILL_COUNTS                             \
    "(kind != 'service' OR not_after_ms > ? OR " \
    "rowid IN (SELECT max(rowid) FROM issued GROUP BY uri, key_sha256))"

enum { SERIALS_MAX = 10000 };

/* Adds the first column of all rows to the list. */
static bool collect_serials(cx_statement *statement, cx_list *serials, cx_err *err)
{
    for (bool row = true;;) {
        if (!cx_step(statement, &row, err))
            return false;
        if (!row)
            return true;
        if (serials->count == SERIALS_MAX)
            return cx_fail(err, CX_TOO_LARGE, "more than %d certificates", SERIALS_MAX);
        if (!cx_list_has(serials, cx_column_text(statement, 0)))
            cx_list_add(serials, cx_column_text(statement, 0));
    }
}

/* {"serial","uri"?,"changed"} */
static bool describe_revoked(ca_store *store, const char *serial, bool changed, json_t *revoked,
                             cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;
    json_t *item = json_pack("{s:s, s:b}", "serial", serial, "changed", changed);
    bool found = false;

    json_array_append_new(revoked, item);
    if (store->db == NULL)
        return true;
    if (!cx_db_prepare(store->db, "SELECT uri FROM issued WHERE serial = ?", &statement, err))
        return false;
    cx_bind_text(statement, 1, serial);
    if (!cx_step(statement, &found, err))
        return false;
    if (found)
        json_object_set_new(item, "uri", cx_json_text(cx_column_text(statement, 0)));
    return true;
}

static bool mark_revoked(ca_store *store, const cx_list *serials, cx_crl_reason reason,
                         json_t *revoked, bool *changed, cx_err *err)
{
    for (size_t i = 0; i < serials->count; i++) {
        bool is_new = false, is_marked;

        if (store->dry_run) {
            if (!ca_db_is_revoked(store->db, serials->items[i], &is_marked, err))
                return false;
            is_new = !is_marked;
        } else if (!ca_db_revoke(store->db, serials->items[i], store->now_ms, reason, &is_new,
                                 err)) {
            return false;
        }
        *changed |= is_new;
        if (!describe_revoked(store, serials->items[i], is_new, revoked, err))
            return false;
    }
    return true;
}

/* Those that are not revoked yet. */
static bool find_higher_roles(ca_store *store, const cx_identity *identity, cx_list *serials,
                              cx_err *err)
{
    char uri[CX_URI_SIZE];

    cx_identity_uri(identity, uri);
    for (cx_role role = identity->role; cx_role_word(role) != NULL && !identity->is_owner; role++) {
        const char *higher = role == CX_ROLE_ADMIN ? CX_OWNER_WORD : cx_role_word(role + 1);
        CX_AUTO(cx_statement_done) cx_statement *statement = NULL;

        if (!cx_db_prepare(store->db,
                           "SELECT serial FROM issued WHERE uri = ? AND role = ? "
                           "AND serial NOT IN (SELECT serial FROM revoked) "
                           "ORDER BY issued_at_ms, serial",
                           &statement, err))
            return false;
        cx_bind_text(statement, 1, uri);
        cx_bind_text(statement, 2, higher);
        if (!collect_serials(statement, serials, err))
            return false;
    }
    return true;
}

bool ca_withdraw(ca_store *store, const cx_list *serials, cx_crl_reason reason, json_t *revoked,
                 bool *changed, cx_err *err)
{
    if (store->dry_run)
        return mark_revoked(store, serials, reason, revoked, changed, err);
    if (!cx_db_begin(store->db, err))
        return false;
    if (mark_revoked(store, serials, reason, revoked, changed, err) && cx_db_commit(store->db, err))
        return audit_flush(store->db, store->place.audit, err);
    cx_db_rollback(store->db);
    return false;
}

bool ca_find_by_name(ca_store *store, cx_identity_kind kind, const char *name, cx_list *serials,
                     cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *statement = NULL;

    if (store->db == NULL)
        return true;
    if (!cx_db_prepare(store->db,
                       "SELECT serial FROM issued WHERE kind = ? AND name = ? "
                       "AND " STILL_COUNTS " ORDER BY issued_at_ms, serial",
                       &statement, err))
        return false;
    cx_bind_text(statement, 1, cx_identity_kind_word(kind));
    cx_bind_text(statement, 2, name);
    cx_bind_int(statement, 3, store->now_ms - RENEWABLE_MS);
    return collect_serials(statement, serials, err);
}

bool ca_find_same_key(ca_store *store, cx_list *serials, bool *unknown, cx_err *err)
{
    size_t named = serials->count;

    for (size_t i = 0; i < named; i++) {
        CX_AUTO(cx_statement_done) cx_statement *key = NULL;
        CX_AUTO(cx_statement_done) cx_statement *same_key = NULL;
        bool found = false;

        if (store->db == NULL)
            return true;
        if (!cx_db_prepare(store->db, "SELECT key_sha256 FROM issued WHERE serial = ?", &key, err))
            return false;
        cx_bind_text(key, 1, serials->items[i]);
        if (!cx_step(key, &found, err))
            return false;
        if (!found) {
            *unknown = true;
            continue;
        }
        if (!cx_db_prepare(store->db,
                           "SELECT serial FROM issued WHERE key_sha256 = ? AND " STILL_COUNTS
                           " ORDER BY issued_at_ms, serial",
                           &same_key, err))
            return false;
        cx_bind_text(same_key, 1, cx_column_text(key, 0));
        cx_bind_int(same_key, 2, store->now_ms - RENEWABLE_MS);
        if (!collect_serials(same_key, serials, err))
            return false;
    }
    return true;
}

bool ca_withdraw_higher_roles(ca_store *store, const cx_identity *identity, json_t *revoked,
                              cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list serials = {0};
    bool changed = false;

    if (identity->kind != CX_IDENTITY_OPERATOR || store->db == NULL)
        return true;
    /* The list is looked at in any case: an earlier run may have ended before it was signed. */
    return find_higher_roles(store, identity, &serials, err) &&
           (serials.count == 0 ||
            ca_withdraw(store, &serials, CX_REVOKED_SUPERSEDED, revoked, &changed, err)) &&
           (store->dry_run || ca_crl_keep_up(store, err));
}

void ca_tell_revoked(const cx_run *run, const cx_identity *identity, json_t *revoked,
                     json_t *document)
{
    if (json_array_size(revoked) == 0)
        return;
    json_object_set(document, "revoked", revoked);
    cx_remark(run,
              "%s has the role %s from now on: older certificates with a higher role %s revoked "
              "(%zu). run caxton security distribute-crl: until then, nodes still accept them",
              identity->name, cx_identity_role_word(identity), run->dry_run ? "would be" : "are",
              json_array_size(revoked));
}
