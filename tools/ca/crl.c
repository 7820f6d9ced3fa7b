/* crl: the signed list of what is revoked, for every node's cert_dir. */
#include <openssl/x509.h>

#include "base/io.h"
#include "ca/files/owned.h"
#include "ca/files/source.h"
#include "ca/records/catch_up.h"
#include "ca/records/revocation.h"
#include "commands.h"

struct crl_options {
    ca_key_options ca;
    const char *output;
    const char *url;
    cx_list merged;
    int64_t next_update_ms;
    bool force;
};

static const cx_option options[] = {
    {"output", CX_TEXT(struct crl_options, output), "FILE", NULL,
     "also write the list to this file (it is always kept beside the CA's key)"},
    {"next-update", CX_DURATION(struct crl_options, next_update_ms), "DUR", "7d",
     "how long the list counts as up to date"},
    {"url", CX_TEXT(struct crl_options, url), "https://HOST:PORT", NULL,
     "fetch the list from this cx-ca serve into --output. Its CA is --ca-cert, else the first "
     "ca.crt of: --ca-dir, this host, the directory of --output"},
    {"merge", CX_LIST(struct crl_options, merged), "FILE", NULL,
     "first record the revocations of this list, such as crl.pem of a node that is down"},
    {"force", CX_FLAG(struct crl_options, force), NULL, NULL,
     "make a new list even if nothing changed"},
    CA_KEY_OPTIONS(struct crl_options, ca),
    {0},
};

/* Copies the list, unless the file has it already. */
static bool copy_crl(const ca_store *store, const char *path, bool *changed, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer list = {0}, old = {0};
    cx_err unused;

    if (!cx_read_file(store->place.crl, CX_CERTS_BYTES_MAX, &list, err))
        return false;
    if (cx_read_file(path, CX_CERTS_BYTES_MAX, &old, &unused) &&
        cx_bytes_equal(cx_buffer_bytes(&old), cx_buffer_bytes(&list)))
        return true;
    *changed = true;
    return cx_replace(path, 0644, cx_buffer_bytes(&list), err);
}

static bool print_fetched(cx_run *run, const char *path, X509_CRL *crl, bool changed, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *document = NULL;
    CX_AUTO(cx_free) cx_crl_entry *entries = NULL;
    ca_crl_result result = {.changed = changed};

    if (crl != NULL) { /* a dry run does not make the CA sign its first list */
        result.number = cx_crl_number(crl);
        result.this_update_ms = cx_crl_this_update_ms(crl);
        result.next_update_ms = cx_crl_next_update_ms(crl);
        cx_crl_entries(crl, &entries, &result.count);
    }
    document = ca_crl_describe(path, &result);
    json_object_set_new(document, "output", cx_json_text(path));
    return cx_emit(run, document, err);
}

static bool fetch_crl(cx_run *run, const struct crl_options *option, cx_err *err)
{
    if (option->output == NULL || option->force || option->merged.count > 0 ||
        option->next_update_ms != CA_CRL_LIFE_MS)
        return cx_fail(err, CX_USAGE,
                       "--url needs --output, and takes no --force, --merge or --next-update");

    CX_AUTO(cx_free) char *beside = ca_folder_of(option->output);
    CX_AUTO(cx_free) char *host_ca = NULL;
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(ca_source_free) ca_source source = {0};
    CX_AUTO(cx_buffer_free) cx_buffer present = {0};
    const char *folder = option->ca.place.ca_dir;

    if (!cx_config_load(run->config_path, run->config_is_default, &config, err))
        return false;
    host_ca = cx_config_cert(config, "ca.crt");
    if (folder == NULL)
        folder = cx_exists(host_ca) ? config->cert_dir : beside;
    ca_source_choose(run, &option->ca, config, option->url, folder, &source);
    if (!ca_source_fetch(&source, true, err) || !ca_owned_read(option->output, &present, err))
        return false;

    bool is_newer = ca_source_has_newer_crl(&source, cx_buffer_bytes(&present));
    cx_bytes text = is_newer ? cx_bytes_of(source.crl_pem) : cx_buffer_bytes(&present);
    CX_AUTO(cx_crl_free) X509_CRL *crl = cx_crl_find(text, sk_X509_value(source.certs, 0));

    return (!is_newer || run->dry_run || ca_owned_write(option->output, text, NULL, err)) &&
           print_fetched(run, option->output, crl, is_newer || crl == NULL, err);
}

static bool merge_lists(const cx_run *run, const struct crl_options *option, ca_store *store,
                        cx_err *err)
{
    for (size_t i = 0; i < option->merged.count; i++) {
        const char *path = option->merged.items[i];
        CX_AUTO(cx_crl_free) X509_CRL *crl = NULL;

        if (!cx_crl_read(path, &crl, err))
            return cx_wrap(err, "--merge");
        if (!cx_crl_is_signed_by(crl, store->cert) &&
            (store->other_cert == NULL || !cx_crl_is_signed_by(crl, store->other_cert)))
            return cx_fail(err, CX_CERT_INVALID, "--merge: %s is not signed by this CA", path);
    }
    for (size_t i = 0; i < option->merged.count; i++)
        if (!ca_catch_up_with(run, store, option->merged.items[i], err))
            return false;
    return option->output == NULL || ca_catch_up_with(run, store, option->output, err);
}

static bool publish_crl(cx_run *run, const void *parsed, cx_err *err)
{
    const struct crl_options *option = parsed;
    CX_AUTO(ca_store_close) ca_store *store = NULL;
    CX_AUTO(cx_json_free) json_t *document = NULL;
    ca_crl_result result;

    if (option->url != NULL)
        return fetch_crl(run, option, err);
    if (option->next_update_ms < 60 * 1000 || option->next_update_ms > CX_CERT_VALIDITY_MAX_MS)
        return cx_fail(err, CX_USAGE, "--next-update: must be from 1m to 100 years");
    if (!ca_store_open(run, &option->ca, &store, err) || !merge_lists(run, option, store, err) ||
        !ca_crl_update(store, option->next_update_ms, option->force, &result, err) ||
        (option->output != NULL && !run->dry_run &&
         !copy_crl(store, option->output, &result.changed, err)))
        return false;
    document = ca_crl_describe(store->place.crl, &result);
    if (option->output != NULL)
        json_object_set_new(document, "output", cx_json_text(option->output));
    return cx_emit(run, document, err);
}

const cx_command ca_crl = {
    .name = "crl",
    .summary = "sign the list of revoked certificates, or fetch it",
    .description =
        "Makes a new list if something was revoked, or if half of the last list's time is over. "
        "Like every command that signs, it first records the revocations that this host or any "
        "reachable node knows. "
        "Nodes read crl.pem in their cert_dir, and load a new one automatically.",
    .options = options,
    .options_size = sizeof(struct crl_options),
    .changes = true,
    .run = publish_crl,
};
