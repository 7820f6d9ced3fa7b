#include "renewal.h"

#include <string.h>

#include <openssl/x509.h>

#include "admission.h"
#include "base/time.h"
#include "pki/san.h"

/* A node has one key. A person or a service may have one on each host. Without the signature of a present authority (?2), only the
 * whole recorded certificate proves its names. */
static const char END_OF_LATEST[] =
    "SELECT latest.not_after_ms FROM issued old JOIN issued latest ON latest.rowid = ("
    " SELECT max(rowid) FROM issued WHERE uri = old.uri"
    " AND (old.kind = 'node' OR key_sha256 = old.key_sha256)) "
    "WHERE old.serial = ?1 AND (?2 OR (old.certificate_pem = ?3 AND old.how <> '" CA_HOW_FOUND
    "')) "
    "AND latest.key_sha256 = old.key_sha256 AND latest.serial NOT IN (SELECT serial FROM revoked)";

/* Finds the end of the holder's latest certificate. 0: `old` is not recorded, or the latest is revoked or has another key. */
static bool find_latest_end(ca_store *store, X509 *old, int64_t *end_ms, cx_err *err)
{
    CX_AUTO(cx_statement_done) cx_statement *row = NULL;
    CX_AUTO(cx_buffer_free) cx_buffer pem = {0};
    char serial[CX_SERIAL_SIZE];
    bool has_row = false;

    if (!cx_cert_to_pem(old, &pem, err) || !cx_db_prepare(store->db, END_OF_LATEST, &row, err))
        return false;
    cx_cert_serial(old, serial);
    cx_bind_text(row, 1, serial);
    cx_bind_int(row, 2, ca_store_has_signed(store, old));
    cx_bind_text(row, 3, (const char *)pem.data);
    if (!cx_step(row, &has_row, err))
        return false;
    *end_ms = has_row ? cx_column_int(row, 0) : 0;
    return true;
}

static bool is_asked_by_node(const ca_renewal_terms *terms)
{
    return terms->who != NULL && terms->who->kind == CX_IDENTITY_NODE;
}

static bool check_asker(const ca_renewal_terms *terms, const cx_identity *holder, cx_err *err)
{
    const cx_identity *who = terms->who;

    return who == NULL || (who->kind == holder->kind && strcmp(who->name, holder->name) == 0) ||
           (holder->kind == CX_IDENTITY_SERVICE && is_asked_by_node(terms)) ||
           cx_fail(err, CX_PERMISSION, "%s may not renew the certificate of %s", who->name,
                   holder->name);
}

static bool may_return(const ca_store *store, const ca_renewal_terms *terms, X509 *old,
                       const cx_identity *holder, int64_t latest_end_ms)
{
    if (terms == NULL)
        return holder->kind != CX_IDENTITY_OPERATOR;
    if (!terms->renews_lapsed)
        return false;
    switch (holder->kind) {
    case CX_IDENTITY_NODE: return ca_admission_is_member(terms->run, store, holder->name);
    case CX_IDENTITY_SERVICE: return is_asked_by_node(terms);
    case CX_IDENTITY_OPERATOR: /* an old copy of a directory whose original is still renewed */
        return ca_store_has_signed(store, old) && latest_end_ms + terms->grace_ms >= store->now_ms;
    }
    return false;
}

static bool advise_approval(const ca_leaf_request *request, cx_err *err)
{
    const char *name = request->identity.name;

    switch (request->identity.kind) {
    case CX_IDENTITY_NODE:
        return cx_hint(
            err,
            "if the CA's own node is down, there: `sudo caxton security renew-host`. A "
            "host that was removed joins again: caxton security token create --node-id %s",
            name);
    case CX_IDENTITY_SERVICE: {
        CX_AUTO(cx_free) char *options = cx_sans_options(&request->sans);

        return cx_hint(err,
                       "on the CA's host: `sudo caxton security issue --service %s%s --output %s`, "
                       "then copy that directory here",
                       name, options, name);
    }
    case CX_IDENTITY_OPERATOR:
        return cx_hint(err,
                       "on the CA's host: `sudo caxton security issue --operator %s --role %s "
                       "--force --output ~/.config/caxton`",
                       name, cx_identity_role_word(&request->identity));
    }
    return false;
}

bool ca_renewal_check(ca_store *store, const ca_renewal_terms *terms, X509 *old,
                      const ca_leaf_request *request, cx_err *err)
{
    char serial[CX_SERIAL_SIZE], end[CX_TIME_TEXT_SIZE];
    int64_t end_ms = cx_cert_not_after_ms(old), latest_end_ms;
    bool is_signed = ca_store_has_signed(store, old), is_revoked;

    cx_cert_serial(old, serial);
    if ((terms != NULL && !check_asker(terms, &request->identity, err)) ||
        !ca_db_is_revoked(store->db, serial, &is_revoked, err))
        return false;
    /* A refusal as REVOKED goes to the audit log, so a stranger's own certificate must not cause one. */
    if (is_signed && is_revoked)
        return cx_fail(err, CX_REVOKED, "certificate is revoked: serial %s", serial);
    if (is_signed && (terms == NULL || end_ms + terms->grace_ms >= store->now_ms))
        return true;
    if (!find_latest_end(store, old, &latest_end_ms, err))
        return false;
    if (!is_revoked && latest_end_ms != 0 &&
        may_return(store, terms, old, &request->identity, latest_end_ms))
        return true;
    if (is_signed)
        cx_fail(err, CX_CERT_EXPIRED, "certificate has expired: %s, longer ago than --grace allows",
                cx_time_text(end_ms, end));
    else
        cx_fail(err, CX_CERT_INVALID, "certificate is signed by another CA, or by a retired one");
    return advise_approval(request, err);
}
