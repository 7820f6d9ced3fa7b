/* renew: a new certificate in place of one that ends soon: same identity, names and key. From the CA
 * on this host, where one that has expired can be renewed too (who holds both keys may), else from
 * `cx-ca serve`, which allows that for a while. */
#include "pki/renew.h"

#include <string.h>
#include <unistd.h>

#include <openssl/x509.h>

#include "base/io.h"
#include "base/time.h"
#include "ca/records/leaf.h"
#include "commands.h"
#include "config/config.h"
#include "emit.h"

enum { CALL_MS = 15000 };

struct renew_options {
    ca_key_options ca;
    const char *cert;
    const char *key;
    int64_t before_expiry_ms;
    int64_t validity_ms;
    bool force;
    const char *url;
};

static const cx_option options[] = {
    {"cert", CX_TEXT(struct renew_options, cert), "FILE", NULL, "the certificate to replace"},
    {"key", CX_TEXT(struct renew_options, key), "FILE", NULL, "its key, which stays"},
    {"before-expiry", CX_DURATION(struct renew_options, before_expiry_ms), "DUR", "30d",
     "renew only when less than this is left"},
    {"validity", CX_DURATION(struct renew_options, validity_ms), "DUR", NULL,
     "how long the new one is valid (default: 90d; with --url what cx-ca serve gives, which is "
     "also "
     "the most)"},
    {"force", CX_FLAG(struct renew_options, force), NULL, NULL,
     "renew even if the certificate is valid for long"},
    {"url", CX_TEXT(struct renew_options, url), "https://HOST:PORT", NULL,
     "renew at this cx-ca serve, whose CA is --ca-cert or ca.crt beside the certificate; default: "
     "the CA on this host or, if its key can't be read, ca_url of the configuration"},
    CA_KEY_OPTIONS(struct renew_options, ca),
    {0},
};

static bool check_old(const ca_store *store, const char *path, X509 *cert, cx_err *err)
{
    char serial[CX_SERIAL_SIZE];
    bool revoked;

    cx_cert_serial(cert, serial);
    if (!ca_store_has_signed(store, cert))
        return cx_fail(err, CX_CERT_INVALID, "%s is signed by another CA", path);
    if (!ca_db_is_revoked(store->db, serial, &revoked, err))
        return false;
    if (revoked) {
        cx_fail(err, CX_REVOKED, "%s is revoked (serial %s)", path, serial);
        return cx_hint(err, "sudo caxton security issue makes one for a new key");
    }
    return true;
}

static bool make_request(X509 *cert, int64_t validity_ms, ca_leaf_request *request, cx_err *err)
{
    if (!cx_cert_check_validity(validity_ms, err))
        return cx_wrap(err, "--validity");
    request->validity_ms = validity_ms;
    cx_cert_sans(cert, &request->sans);
    return cx_cert_identity(cert, &request->identity, err);
}

static bool is_due(const struct renew_options *option, X509 *cert)
{
    return option->force || cx_cert_not_after_ms(cert) - cx_wall_ms() < option->before_expiry_ms;
}

/* The new certificate takes the place of the old one, also in its file, which may hold more. */
static bool put_in_place(const cx_run *run, const char *path, X509 *fresh, X509 **cert, cx_err *err)
{
    bool unused;

    if (!run->dry_run && !cx_cert_write(path, fresh, &unused, err))
        return false;
    X509_up_ref(fresh);
    cx_cert_free(cert);
    *cert = fresh;
    return true;
}

static void remark_on_ca_end(cx_run *run, X509 *ca, X509 *cert)
{
    char end[CX_TIME_TEXT_SIZE];

    if (cx_cert_not_after_ms(cert) == cx_cert_not_after_ms(ca))
        cx_remark(run, "the CA ends on %s: no renewal makes the certificate last longer",
                  cx_time_text(cx_cert_not_after_ms(ca), end));
}

static bool renew_here(cx_run *run, const struct renew_options *option, EVP_PKEY *key,
                       const ca_leaf_request *request, X509 **cert, cx_err *err)
{
    CX_AUTO(ca_store_close) ca_store *store = NULL;
    CX_AUTO(cx_cert_free) X509 *fresh = NULL;
    bool is_new;

    if (!ca_store_open(run, &option->ca, &store, err) ||
        !check_old(store, option->cert, *cert, err))
        return false;
    if (!is_due(option, *cert))
        return true;
    if (!ca_leaf_renew(store, key, request, *cert, option->force, &fresh, &is_new, err))
        return false;
    remark_on_ca_end(run, store->cert, fresh);
    return put_in_place(run, option->cert, fresh, cert, err);
}

static bool renew_there(cx_run *run, const struct renew_options *option, const char *url,
                        EVP_PKEY *key, X509 **cert, cx_err *err)
{
    CX_AUTO(cx_free) char *folder = ca_folder_of(option->cert);
    CX_AUTO(cx_free) char *sibling = cx_path_join(folder, "ca.crt");
    CX_AUTO(cx_cert_free) X509 *fresh = NULL;
    CX_AUTO(cx_cert_free) X509 *ca = NULL;
    cx_renewal request = {
        .url = url,
        .force = option->force,
        .validity_ms = option->validity_ms,
        .cert = option->cert,
        .key = option->key,
        .ca = option->ca.place.ca_cert != NULL ? option->ca.place.ca_cert : sibling,
        .timeout_ms = cx_timeout_for(run, CALL_MS),
    };

    if (!is_due(option, *cert) || run->dry_run)
        return true;
    if (!cx_cert_read(request.ca, &ca, err) || !cx_renew(&request, *cert, key, &fresh, err))
        return false;
    remark_on_ca_end(run, ca, fresh);
    return put_in_place(run, option->cert, fresh, cert, err);
}

/* Where to ask: *url stays NULL for the CA of this host. Without --url that one is asked when an option names
 * it or its key can be read: the nodes' user can't, though the CA may be here. */
static bool find_url(const cx_run *run, const struct renew_options *option, char **url, cx_err *err)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(ca_place_free) ca_place place = {0};
    const ca_place_options *place_option = &option->ca.place;

    if (option->url != NULL) {
        *url = cx_strdup(option->url);
        return true;
    }
    if (place_option->ca_dir != NULL || place_option->ca_cert != NULL ||
        place_option->ca_key != NULL)
        return true;
    if (!ca_place_look(run, place_option, &place, err) ||
        !cx_config_load(run->config_path, run->config_is_default, &config, err))
        return false;
    if (access(place.key, R_OK) != 0 && config->ca_url[0] != '\0')
        *url = cx_strdup(config->ca_url);
    return true;
}

/* What only a CA on this host has a use for. */
static bool check_url(const struct renew_options *option, cx_err *err)
{
    const char *name = option->ca.place.ca_dir != NULL      ? "ca-dir"
                       : option->ca.place.ca_key != NULL    ? "ca-key"
                       : option->ca.passphrase_file != NULL ? "passphrase-file"
                                                            : NULL;

    return option->url == NULL || name == NULL ||
           cx_fail(err, CX_USAGE, "--%s is for a CA on this host, not for one at --url", name);
}

static bool renew_certificate(cx_run *run, const void *parsed, cx_err *err)
{
    const struct renew_options *option = parsed;
    CX_AUTO(ca_leaf_request_free) ca_leaf_request request = {0};
    CX_AUTO(cx_cert_free) X509 *cert = NULL;
    CX_AUTO(cx_key_free) EVP_PKEY *key = NULL;
    CX_AUTO(cx_json_free) json_t *document = NULL;
    CX_AUTO(cx_free) char *url = NULL;
    char before[CX_SERIAL_SIZE], after[CX_SERIAL_SIZE];
    bool changed;

    if (option->cert == NULL || option->key == NULL)
        return cx_fail(err, CX_USAGE, "--cert FILE and --key FILE are needed");
    if (!check_url(option, err) || !find_url(run, option, &url, err) ||
        !cx_cert_read(option->cert, &cert, err) || !cx_key_read(option->key, NULL, &key, err) ||
        !cx_cert_check_key(cert, option->cert, key, option->key, err) ||
        !make_request(cert, option->validity_ms != 0 ? option->validity_ms : CA_LEAF_VALIDITY_MS,
                      &request, err))
        return false;
    changed = is_due(option, cert);
    cx_cert_serial(cert, before);
    if (!(url != NULL ? renew_there(run, option, url, key, &cert, err)
                      : renew_here(run, option, key, &request, &cert, err)))
        return false;
    cx_cert_serial(cert, after);
    changed = run->dry_run && url != NULL ? changed : strcmp(before, after) != 0;
    document = ca_leaf_describe(cert, &request.identity, changed);
    json_object_set_new(document, "certificate", cx_json_text(option->cert));
    if (changed && run->dry_run)
        json_object_set_new(document, "serial", json_null());
    return ca_emit_with_roles(run, document, err);
}

const cx_command ca_renew = {
    .name = "renew",
    .summary = "replace a certificate that ends soon by one with the same name and key",
    .description = "Daemons load the new certificate automatically. Other content of the "
                   "certificate's file is kept, and so are its owner and mode.",
    .options = options,
    .options_size = sizeof(struct renew_options),
    .changes = true,
    .run = renew_certificate,
};
