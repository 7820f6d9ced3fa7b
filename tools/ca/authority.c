/* authority status, request, add, switch, retire, cancel: the steps of change.h as commands. */
#include "pki/authority.h"

#include <openssl/x509.h>

#include "ca/records/revocation.h"
#include "change.h"
#include "commands.h"
#include "pki/csr.h"
#include "serve.h"

struct authority_options {
    ca_key_options ca;
    const char *key_type;
    int64_t validity_ms;
    bool force;
};

static const cx_option plain_options[] = {
    CA_KEY_OPTIONS(struct authority_options, ca),
    {0},
};

static const cx_option request_options[] = {
    {"key-type", CX_CHOICE(struct authority_options, key_type), "p256|p384|ed25519", "p256",
     "kind of the new key"},
    CA_KEY_OPTIONS(struct authority_options, ca),
    {0},
};

static const cx_option add_options[] = {
    {"validity", CX_DURATION(struct authority_options, validity_ms), "DUR", "3650d",
     "without FILE: how long the new root is valid"},
    {"key-type", CX_CHOICE(struct authority_options, key_type), "p256|p384|ed25519", "p256",
     "without FILE: kind of the new key"},
    CA_KEY_OPTIONS(struct authority_options, ca),
    {0},
};

static const cx_option retire_options[] = {
    {"force", CX_FLAG(struct authority_options, force), NULL, NULL,
     "even if some certificates were not replaced: they stop working"},
    CA_KEY_OPTIONS(struct authority_options, ca),
    {0},
};

static json_t *describe_authority(const ca_store *store, X509 *cert)
{
    CX_AUTO(cx_free) char *subject = cx_cert_name_text(X509_get_subject_name(cert));
    CX_AUTO(cx_free) char *issuer = cx_cert_name_text(X509_get_issuer_name(cert));
    char fingerprint[CX_FINGERPRINT_SIZE], key_id[CX_KEY_ID_SIZE];

    cx_cert_fingerprint(cert, fingerprint);
    cx_key_id(X509_get0_pubkey(cert), key_id);
    return json_pack("{s:o, s:b, s:b, s:o, s:o, s:s, s:s}", "subject", cx_json_text(subject),
                     "signs", cert == store->cert, "expired", ca_store_has_expired(store, cert),
                     "not_after", cx_json_time(cx_cert_not_after_ms(cert)), "issuer",
                     cx_json_text(issuer), "fingerprint_sha256", fingerprint, "key_sha256", key_id);
}

static bool print_state(cx_run *run, ca_store *store, bool changed, cx_err *err)
{
    json_t *authorities = json_array(), *remaining = json_array();
    CX_AUTO(cx_json_free)
    json_t *document = json_pack("{s:s, s:o, s:o}", "state", ca_change_word(store->state),
                                 "authorities", authorities, "remaining", remaining);

    if (run->command->changes)
        json_object_set_new(document, "changed", json_boolean(changed));
    json_array_append_new(authorities, describe_authority(store, store->cert));
    if (store->other_cert != NULL)
        json_array_append_new(authorities, describe_authority(store, store->other_cert));
    if (store->state == CA_SWITCHED) {
        json_t *keys = json_array();

        json_object_set_new(document, "administrator_keys", keys);
        if (!ca_change_list_administrators(store, keys, err))
            return false;
    }
    return ca_change_list_remaining(store, remaining, err) && cx_emit(run, document, err);
}

/* The revocation list and the files of cx-ca serve follow each step, also a repeated one. */
static bool finish_step(cx_run *run, ca_store *store, bool changed, cx_err *err)
{
    if (!run->dry_run &&
        (!ca_crl_keep_up(store, err) || !serve_follow(run, store, ca_store_serving(store), err)))
        return false;
    if (ca_store_has_expired(store, ca_store_older(store)))
        cx_remark(run, "the old authority has expired, so no host follows by itself: `sudo caxton "
                       "security rotate-ca` does the rest");
    return print_state(run, store, changed, err);
}

static bool show_status(cx_run *run, const void *parsed, cx_err *err)
{
    const struct authority_options *option = parsed;
    CX_AUTO(ca_store_close) ca_store *store = NULL;

    return ca_store_open_any_age(run, &option->ca, &store, err) &&
           print_state(run, store, false, err);
}

static bool print_request(cx_run *run, const void *parsed, cx_err *err)
{
    const struct authority_options *option = parsed;
    CX_AUTO(ca_store_close) ca_store *store = NULL;
    CX_AUTO(cx_buffer_free) cx_buffer pem = {0};
    bool changed = false;
    cx_key_type type;

    if (!cx_key_type_parse(option->key_type, &type, err) ||
        !ca_store_open_any_age(run, &option->ca, &store, err) ||
        !ca_change_request(store, type, &changed, err))
        return false;
    if (run->dry_run)
        return print_state(run, store, changed, err);
    return cx_csr_make_ca(store->other_key, store->cluster, &pem, err) &&
           cx_emit_text(run, (const char *)pem.data, err);
}

static bool add_own_root(ca_store *store, const struct authority_options *option, bool *changed,
                         cx_err *err)
{
    CX_AUTO(cx_certs_free) STACK_OF(X509) *certs = sk_X509_new_null();
    const cx_ca_spec spec = {
        .cluster = store->cluster, .now_ms = store->now_ms, .validity_ms = option->validity_ms};
    X509 *root = NULL;
    cx_key_type type;

    if (store->state == CA_SWITCHED && ca_store_has_expired(store, store->cert))
        return cx_fail(err, CX_CERT_EXPIRED,
                       "the last replacement was not finished, and its new authority has expired, "
                       "too") ||
               cx_hint(err, "`sudo caxton security authority retire --force`, then this again; "
                            "deploy again the agents that only the oldest authority has signed");
    if (store->state == CA_ADDED || store->state == CA_SWITCHED)
        return true;
    if (!cx_cert_check_validity(option->validity_ms, err) ||
        !cx_key_type_parse(option->key_type, &type, err) ||
        !ca_change_request(store, type, changed, err) ||
        !cx_cert_issue_ca(store->other_key, &spec, &root, err))
        return false;
    sk_X509_push(certs, root);
    return ca_change_add(store, certs, changed, err);
}

static bool add_authority(cx_run *run, const void *parsed, cx_err *err)
{
    const struct authority_options *option = parsed;
    CX_AUTO(cx_certs_free) STACK_OF(X509) *certs = NULL;
    CX_AUTO(ca_store_close) ca_store *store = NULL;
    bool changed = false;

    if ((run->arg_count > 0 && !cx_certs_read(run->args[0], &certs, err)) ||
        !ca_store_open_any_age(run, &option->ca, &store, err))
        return false;
    if (certs != NULL && !ca_change_add(store, certs, &changed, err))
        return cx_wrap(err, "%s", run->args[0]);
    return (certs != NULL || add_own_root(store, option, &changed, err)) &&
           finish_step(run, store, changed, err);
}

static bool switch_authority(cx_run *run, const void *parsed, cx_err *err)
{
    const struct authority_options *option = parsed;
    CX_AUTO(ca_store_close) ca_store *store = NULL;
    bool changed = false;

    return ca_store_open_any_age(run, &option->ca, &store, err) &&
           ca_change_switch(store, &changed, err) && finish_step(run, store, changed, err);
}

static bool check_none_remains(ca_store *store, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *remaining = json_array();
    CX_AUTO(cx_buffer_free) cx_buffer names = {0};
    json_t *holder;
    size_t i;

    if (!ca_change_list_remaining(store, remaining, err))
        return false;
    json_array_foreach (remaining, i, holder)
        cx_buffer_addf(&names, "%s%s %s (serial %s)", i > 0 ? ", " : "",
                       cx_json_text_or_empty(holder, "kind"), cx_json_text_or_empty(holder, "name"),
                       cx_json_text_or_empty(holder, "serial"));
    if (names.size == 0)
        return true;
    cx_fail(err, CX_BUSY, "certificates of the old authority are still in use: %s",
            (const char *)names.data);
    return cx_hint(
        err,
        "run sudo caxton security refresh where they are, or revoke them; --force locks them out");
}

static bool retire_authority(cx_run *run, const void *parsed, cx_err *err)
{
    const struct authority_options *option = parsed;
    CX_AUTO(ca_store_close) ca_store *store = NULL;
    bool changed = false;

    if (!ca_store_open_any_age(run, &option->ca, &store, err))
        return false;
    if (store->state == CA_REQUESTED || store->state == CA_ADDED)
        return cx_fail(err, CX_INVALID, "the old authority still signs") ||
               cx_hint(err, "sudo caxton security authority switch comes first");
    return (option->force || check_none_remains(store, err)) &&
           ca_change_drop(run, store, &changed, err) && finish_step(run, store, changed, err);
}

static bool cancel_change(cx_run *run, const void *parsed, cx_err *err)
{
    const struct authority_options *option = parsed;
    CX_AUTO(ca_store_close) ca_store *store = NULL;
    bool changed = false;

    if (!ca_store_open_any_age(run, &option->ca, &store, err))
        return false;
    if (store->state == CA_SWITCHED)
        return cx_fail(err, CX_INVALID, "the new authority signs already") ||
               cx_hint(err, "finish the change: caxton security rotate-ca");
    return ca_change_drop(run, store, &changed, err) && finish_step(run, store, changed, err);
}

const cx_command ca_authority_status = {
    .name = "authority status",
    .summary = "show the authority, and how far its replacement is",
    .description =
        "`remaining` lists the certificates of the old authority that were not replaced yet. "
        "`caxton security rotate-ca` does all steps of a replacement, on all hosts.",
    .options = plain_options,
    .options_size = sizeof(struct authority_options),
    .run = show_status,
};

const cx_command ca_authority_request = {
    .name = "authority request",
    .summary = "make the key of a new authority, and print a request for a CA above it",
    .description = "Prints PEM. The CA of your company, or `caxton security root sign`, signs it. "
                   "Run again, it prints a request for the same key.",
    .options = request_options,
    .options_size = sizeof(struct authority_options),
    .changes = true,
    .run = print_request,
};

const cx_command ca_authority_add = {
    .name = "authority add",
    .arguments = "[FILE]",
    .arguments_max = 1,
    .summary = "add a new authority, which does not sign yet",
    .description =
        "FILE: the certificate for `authority request`, then the CAs above it. Without FILE the "
        "new authority is a root of its own. Next: `caxton security refresh` on every host.",
    .options = add_options,
    .options_size = sizeof(struct authority_options),
    .changes = true,
    .run = add_authority,
};

const cx_command ca_authority_switch = {
    .name = "authority switch",
    .summary = "let the new authority sign",
    .description = "Every host must trust the new authority before this step. Next: `caxton "
                   "security refresh` on every host, and `caxton agents endorse`.",
    .options = plain_options,
    .options_size = sizeof(struct authority_options),
    .changes = true,
    .run = switch_authority,
};

const cx_command ca_authority_retire = {
    .name = "authority retire",
    .summary = "remove the old authority and its key",
    .description =
        "Next: `caxton security refresh` on every host, which ends its trust in the old authority.",
    .options = retire_options,
    .options_size = sizeof(struct authority_options),
    .changes = true,
    .run = retire_authority,
};

const cx_command ca_authority_cancel = {
    .name = "authority cancel",
    .summary = "remove a new authority that does not sign yet",
    .description = "Next: `caxton security refresh` on the hosts that trust it already.",
    .options = plain_options,
    .options_size = sizeof(struct authority_options),
    .changes = true,
    .run = cancel_change,
};
