/* The files of one certificate on this host, and the reload of its service: see cert_files.h. */
#include "cert_files.h"

#include <grp.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/x509.h>

#include "base/io.h"
#include "base/proc.h"
#include "ca/records/leaf.h"
#include "config/address.h"
#include "config/sender.h"
#include "pki/authority.h"
#include "pki/san.h"
#include "sender_config.h"
#include "service/service_command.h"

enum {
    RELOAD_MS = 90 * 1000, /* as long as systemd waits */
    OUTPUT_MAX = 4096,
    UNIT_INACTIVE = 3, /* exit statuses of systemctl is-active */
    UNIT_UNKNOWN = 4,
};

static const char KEY_MARK[] = "PRIVATE KEY-----";
static const char CERT_BEGIN[] = "-----BEGIN CERTIFICATE-----";
static const char CERT_END[] = "-----END CERTIFICATE-----";

/* ---- reading */

static bool has_text(const cx_buffer *buffer, const char *text)
{
    return strstr((const char *)buffer->data, text) != NULL;
}

static bool read_files(ca_holder *holder, const char *lock_path, cx_err *err)
{
    CX_AUTO(cx_secret_free) cx_buffer cert = {0}, key = {0};

    if ((!holder->dry_run && !ca_owned_lock(lock_path, &holder->lock, err)) ||
        !ca_owned_read(holder->cert_path, &cert, err) ||
        !ca_owned_read(holder->key_path, &key, err))
        return false;
    return (!has_text(&cert, CERT_BEGIN) ||
            cx_cert_from_pem(cx_buffer_bytes(&cert), holder->cert_path, &holder->cert, err)) &&
           (key.size == 0 ||
            cx_key_from_pem(cx_buffer_bytes(&key), holder->key_path, NULL, &holder->key, err));
}

static bool find_rights(const json_t *settings, ca_rights *rights, cx_err *err)
{
    const char *owner = cx_json_text_or_empty(settings, "owner");
    const char *group_name = cx_json_text_or_empty(settings, "group");
    const char *mode = cx_json_text_or_empty(settings, "mode");
    const struct passwd *user = getpwnam(owner);

    if (user == NULL)
        return cx_fail(err, CX_CONFIG, "certificate.owner: there is no user %s", owner);
    *rights = (ca_rights){user->pw_uid, user->pw_gid, 0600};
    if (group_name[0] != '\0') {
        const struct group *group = getgrnam(group_name);

        if (group == NULL)
            return cx_fail(err, CX_CONFIG, "certificate.group: there is no group %s", group_name);
        rights->group = group->gr_gid;
        rights->mode = 0640;
    }
    if (mode[0] != '\0')
        rights->mode = (mode_t)strtoul(mode, NULL, 8);
    return true;
}

static bool is_in_folder(const char *path, const char *folder)
{
    CX_AUTO(cx_free) char *file = cx_follow_own_links(path);
    CX_AUTO(cx_free) char *parent = ca_folder_of(file);
    CX_AUTO(cx_free) char *real_parent = realpath(parent, NULL);
    CX_AUTO(cx_free) char *real_folder = realpath(folder, NULL);

    return real_parent != NULL && real_folder != NULL && strcmp(real_parent, real_folder) == 0;
}

/* The keys of the node and the CA must not be given to a service's user. */
static bool check_paths(const ca_holder *holder, const cx_config *config, cx_err *err)
{
    const char *const paths[] = {holder->cert_path, holder->key_path, holder->ca_path,
                                 holder->crl_path};

    for (size_t i = 0; i < CX_COUNT(paths); i++)
        if (paths[i] != NULL &&
            (is_in_folder(paths[i], config->cert_dir) || is_in_folder(paths[i], config->ca_dir))) {
            cx_fail(err, CX_CONFIG, "%s is in the directory of the node or the CA", paths[i]);
            return cx_hint(err, "give the service a directory of its own: cx makes the files");
        }
    return true;
}

/* `ca` is written by us. Somebody may have taken it for a list of CAs to read. */
static bool check_ca_file(const char *path, cx_err *err)
{
    CX_AUTO(cx_secret_free) cx_buffer text = {0};
    CX_AUTO(cx_certs_free) STACK_OF(X509) *certs = NULL;

    if (!ca_owned_read(path, &text, err) ||
        (text.size > 0 && !cx_certs_from_pem(cx_buffer_bytes(&text), path, &certs, err)))
        return false;
    for (int i = 0; i < sk_X509_num(certs); i++) {
        X509 *cert = sk_X509_value(certs, i);

        if (!cx_is_authority(cert) &&
            (i == 0 || !cx_cert_is_signed_by(sk_X509_value(certs, i - 1), cert))) {
            cx_fail(err, CX_EXISTS, "%s holds other CAs, which would be lost", path);
            return cx_hint(err, "set certificate.ca to a new file: cx writes it");
        }
    }
    return true;
}

/* ---- writing */

static bool write_file(ca_holder *holder, const char *path, cx_bytes text, const ca_rights *rights,
                       cx_err *err)
{
    if (ca_owned_is(path, text, rights))
        return true;
    holder->changed = true;
    if (holder->dry_run)
        return true;
    if (holder->mark_path != NULL && !cx_exists(holder->mark_path) &&
        !ca_owned_write(holder->mark_path, cx_bytes_of(""), NULL, err))
        return false;
    return ca_owned_write(path, text, rights, err);
}

/* Appends `old` with `certs` in the place of its certificates. */
static void replace_certificates(const char *old, const char *certs, cx_buffer *text)
{
    const char *begin, *end;

    cx_buffer_reserve(text, strlen(old) + strlen(certs)); /* growing would leave copies of a key */
    while ((begin = strstr(old, CERT_BEGIN)) != NULL && (end = strstr(begin, CERT_END)) != NULL) {
        cx_buffer_add(text, old, (size_t)(begin - old));
        cx_buffer_add_text(text, certs);
        certs = "";
        old = end + strlen(CERT_END);
        old += strspn(old, "\r\n");
    }
    cx_buffer_add_text(text, certs);
    cx_buffer_add_text(text, old);
}

static bool set_key_rights(ca_holder *holder, cx_err *err)
{
    CX_AUTO(cx_secret_free) cx_buffer text = {0};

    return ca_owned_read(holder->key_path, &text, err) &&
           write_file(holder, holder->key_path, cx_buffer_bytes(&text), &holder->key_rights, err);
}

/* ---- a sender's directory */

/* The node's certificate has its name, so any address of this host will do. */
static char *sender_config_of(const cx_config *config, const char *service)
{
    CX_AUTO(cx_free) char *path = cx_sender_path(service, CX_SENDER_CONFIG);
    CX_AUTO(cx_free)
    char *address = cx_address_is_any(config->api_addr)
                        ? cx_format("%s%s", config->api_addr[0] == '[' ? "[::1]" : "127.0.0.1",
                                    strrchr(config->api_addr, ':'))
                        : cx_strdup(config->api_addr);

    return ca_sender_config_text(config, address, path);
}

static bool write_for_sender(ca_holder *holder, const char *name, cx_bytes text,
                             const ca_rights *rights, cx_err *err)
{
    CX_AUTO(cx_free)
    char *path = cx_sender_path(cx_json_text_or_empty(holder->service, "service"), name);

    return holder->sender_config == NULL || write_file(holder, path, text, rights, err);
}

/* A new list of nodes asks for no reload: that may be a restart, and would hit all copies whenever a host joins. */
static bool write_sender_config(ca_holder *holder, cx_err *err)
{
    const char *service = cx_json_text_or_empty(holder->service, "service");
    CX_AUTO(cx_free) char *path = cx_sender_path(service, CX_SENDER_CONFIG);
    CX_AUTO(cx_buffer_free) cx_buffer old = {0};
    cx_bytes text = cx_bytes_of(holder->sender_config);

    if (ca_owned_is(path, text, NULL))
        return true;
    if (!ca_owned_read(path, &old, &(cx_err){0}) ||
        !ca_sender_config_is_alike(cx_buffer_bytes(&old), text))
        return write_file(holder, path, text, NULL, err);
    holder->changed = true;
    return holder->dry_run || ca_owned_write(path, text, NULL, err);
}

static bool write_sender_pair(ca_holder *holder, cx_bytes cert, const ca_rights *cert_rights,
                              cx_err *err)
{
    CX_AUTO(cx_secret_free) cx_buffer key = {0};

    return ca_owned_read(holder->key_path, &key, err) &&
           write_for_sender(holder, "service.key", cx_buffer_bytes(&key), &holder->key_rights,
                            err) &&
           write_for_sender(holder, "service.crt", cert, cert_rights, err);
}

/* ---- reloading */

static bool run_reload(ca_holder *holder, const char *const *argv, const char *const *env,
                       cx_err *err)
{
    const cx_proc_spec spec = {
        .argv = argv, .env = env, .timeout_ms = RELOAD_MS, .output_max = OUTPUT_MAX};
    CX_AUTO(cx_proc_result_free) cx_proc_result result = {0};

    if (!cx_proc_run(&spec, &result, err))
        return false;
    holder->reloaded = result.status == 0;
    if (holder->reloaded)
        return true;
    if (result.errors.size == 0)
        cx_buffer_add_text(&result.errors, "no message");

    const char *reason = (const char *)result.errors.data;
    cx_err *failure = &holder->reload_failure;

    cx_fail(failure, CX_UNAVAILABLE, "the files are written, but the reload failed with status %d",
            result.status);
    cx_hint(
        failure,
        "if the unit has no reload, set certificate.reload; then run sudo caxton security refresh");
    cx_fail(err, failure->code, "%s: %.*s", failure->message, (int)strcspn(reason, "\n"), reason);
    return cx_hint(err, "%s", failure->hint);
}

/* A unit that does not run reads the files when it starts. */
static bool reload_unit(ca_holder *holder, const char *unit, cx_err *err)
{
    const char *const question[] = {"systemctl", "is-active", "--quiet", unit, NULL};
    const char *const reload[] = {"systemctl", "reload", unit, NULL};
    CX_AUTO(cx_proc_result_free) cx_proc_result result = {0};

    if (strcmp(strrchr(unit, '.'), ".service") != 0)
        return true;
    return cx_proc_run(&(cx_proc_spec){.argv = question, .timeout_ms = RELOAD_MS}, &result, err) &&
           (result.status == UNIT_INACTIVE || result.status == UNIT_UNKNOWN ||
            run_reload(holder, reload, NULL, err));
}

static bool reload_service(ca_holder *holder, const char *node_id, cx_err *err)
{
    const json_t *words =
        json_object_get(json_object_get(holder->service, "certificate"), "reload");
    CX_AUTO(cx_list_free) cx_list argv = {0}, env = {0};
    const json_t *unit;
    size_t i;

    if (words != NULL)
        return cx_service_command(holder->service, words, node_id, true, &argv, &env, err) &&
               run_reload(holder, (const char *const *)argv.items, (const char *const *)env.items,
                          err);
    json_array_foreach (json_object_get(holder->service, "unit"), i, unit)
        if (!reload_unit(holder, json_string_value(unit), err))
            return false;
    return true;
}

/* ---- public */

bool ca_holder_open_service(const cx_run *run, const cx_config *config, const json_t *service,
                            ca_holder *holder, cx_err *err)
{
    const json_t *settings = json_object_get(service, "certificate"), *name;
    const char *service_name = cx_json_text_or_empty(service, "service");
    size_t i;

    if (settings == NULL) {
        cx_fail(err, CX_CONFIG, "%s has no `certificate`",
                cx_json_text_or_empty(service, "source"));
        return cx_hint(err, "certificate: {names: [NAME], certificate: FILE, key: FILE}");
    }
    holder->service = service;
    holder->dry_run = run->dry_run;
    holder->cert_path = cx_strdup(cx_json_text_or_empty(settings, "certificate"));
    holder->key_path = cx_strdup(cx_json_text_or_empty(settings, "key"));
    holder->ca_path = cx_strdup(json_string_value(json_object_get(settings, "ca")));
    holder->crl_path = cx_strdup(json_string_value(json_object_get(settings, "crl")));
    json_array_foreach (json_object_get(settings, "names"), i, name)
        if (!cx_sans_add(&holder->names, json_string_value(name), err))
            return cx_wrap(err, "certificate.names");
    json_array_foreach (json_object_get(settings, "sends_to"), i, name)
        if (!cx_sans_add_agents(&holder->names, json_string_value(name), err))
            return cx_wrap(err, "certificate.sends_to");
    if (json_object_get(settings, "sends_to") != NULL)
        holder->sender_config = sender_config_of(config, service_name);

    CX_AUTO(cx_free) char *folder = ca_folder_of(holder->cert_path);
    CX_AUTO(cx_free) char *lock_path = cx_format("%s/.cx-%s.lock", folder, service_name);

    holder->mark_path = cx_format("%s/.cx-%s.reload", folder, service_name);
    return check_paths(holder, config, err) &&
           (holder->ca_path == NULL || check_ca_file(holder->ca_path, err)) &&
           find_rights(settings, &holder->key_rights, err) && read_files(holder, lock_path, err);
}

bool ca_holder_open_folder(const cx_run *run, const char *folder, cx_identity_kind kind,
                           ca_holder *holder, cx_err *err)
{
    CX_AUTO(cx_free) char *lock_path = cx_path_join(folder, ".refresh.lock");

    holder->dry_run = run->dry_run;
    holder->cert_path = cx_format("%s/%s.crt", folder, cx_identity_kind_word(kind));
    holder->key_path = cx_format("%s/%s.key", folder, cx_identity_kind_word(kind));
    holder->ca_path = cx_path_join(folder, "ca.crt");
    holder->crl_path = cx_path_join(folder, "crl.pem");
    return read_files(holder, lock_path, err);
}

void ca_holder_close(ca_holder *holder)
{
    cx_free(&holder->cert_path);
    cx_free(&holder->key_path);
    cx_free(&holder->ca_path);
    cx_free(&holder->crl_path);
    cx_free(&holder->mark_path);
    cx_free(&holder->sender_config);
    cx_list_free(&holder->names);
    cx_cert_free(&holder->cert);
    cx_key_free(&holder->key);
    cx_fd_close(&holder->lock);
}

bool ca_holder_make_key(ca_holder *holder, cx_err *err)
{
    CX_AUTO(cx_secret_free) cx_buffer pem = {0};

    return holder->key != NULL ||
           (cx_key_generate(CX_KEY_P256, &holder->key, err) &&
            cx_key_to_pem(holder->key, NULL, &pem, err) &&
            write_file(holder, holder->key_path, cx_buffer_bytes(&pem), &holder->key_rights, err));
}

bool ca_holder_check_identity(const ca_holder *holder, cx_err *err)
{
    const char *name = cx_json_text_or_empty(holder->service, "service");
    cx_identity identity;

    if (cx_cert_identity(holder->cert, &identity, err) && identity.kind == CX_IDENTITY_SERVICE &&
        strcmp(identity.name, name) == 0)
        return true;
    cx_fail(err, CX_EXISTS, "%s is not a certificate of the service %s", holder->cert_path, name);
    return cx_hint(err,
                   "name another file, or replace it with sudo caxton security certify --force");
}

const char *ca_holder_missing_name(const ca_holder *holder)
{
    CX_AUTO(cx_list_free) cx_list approved = {0};

    cx_cert_sans(holder->cert, &approved);
    return cx_sans_missing(&holder->names, &approved);
}

bool ca_holder_write_trust(ca_holder *holder, const ca_source *source, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer crl = {0};

    /* The list comes first: a program that checks lists refuses an authority that has none. */
    if (holder->crl_path != NULL &&
        (!ca_owned_read(holder->crl_path, &crl, err) ||
         (ca_source_has_newer_crl(source, cx_buffer_bytes(&crl)) &&
          !write_file(holder, holder->crl_path, cx_bytes_of(source->crl_pem), NULL, err))))
        return false;
    if (!write_for_sender(holder, "ca.crt", cx_bytes_of(source->ca_pem), NULL, err) ||
        (holder->sender_config != NULL && !write_sender_config(holder, err)))
        return false;
    return holder->ca_path == NULL ||
           write_file(holder, holder->ca_path, cx_bytes_of(source->ca_pem), NULL, err);
}

bool ca_holder_write_cert(ca_holder *holder, const ca_source *source, cx_err *err)
{
    CX_AUTO(cx_secret_free) cx_buffer certs = {0}, old = {0}, text = {0};
    X509 *authority = cx_authority_of(source->certs, holder->cert);
    ca_rights rights = holder->key_rights;

    if (authority == NULL)
        return cx_fail(err, CX_BUSY, "the CA has changed meanwhile: run this again");
    if (!cx_cert_to_pem(holder->cert, &certs, err) ||
        !cx_authority_to_pem(source->certs, authority, false, &certs, err) ||
        !ca_owned_read(holder->cert_path, &old, err))
        return false;
    replace_certificates((const char *)old.data, (const char *)certs.data, &text);
    if (holder->service == NULL)
        return write_file(holder, holder->cert_path, cx_buffer_bytes(&text), NULL, err);
    if (!has_text(&text, KEY_MARK))
        rights.mode = 0644;
    return set_key_rights(holder, err) &&
           write_file(holder, holder->cert_path, cx_buffer_bytes(&text), &rights, err) &&
           write_sender_pair(holder, cx_buffer_bytes(&text), &rights, err);
}

bool ca_holder_reload(ca_holder *holder, const char *node_id, cx_err *err)
{
    if (holder->mark_path == NULL || !cx_exists(holder->mark_path))
        return true;
    holder->changed = true;
    return holder->dry_run ||
           (reload_service(holder, node_id, err) && ca_owned_remove(holder->mark_path, err));
}

cx_service_renewal ca_holder_loaded(const ca_holder *holder)
{
    CX_AUTO(cx_buffer_free) cx_buffer pem = {0};
    CX_AUTO(cx_crl_free) X509_CRL *crl = NULL;
    cx_service_renewal loaded = {0};
    cx_err ignored;

    if (holder->cert == NULL)
        return loaded;
    loaded.not_before_ms = cx_cert_not_before_ms(holder->cert);
    loaded.not_after_ms = cx_cert_not_after_ms(holder->cert);
    if (holder->crl_path != NULL && !cx_exists(holder->mark_path) &&
        ca_owned_read(holder->crl_path, &pem, &ignored) &&
        cx_crl_from_pem(cx_buffer_bytes(&pem), holder->crl_path, &crl, &ignored))
        loaded.crl_end_ms = cx_crl_next_update_ms(crl);
    return loaded;
}

json_t *ca_holder_describe(const ca_holder *holder)
{
    CX_AUTO(cx_list_free) cx_list names = {0};
    char serial[CX_SERIAL_SIZE], key_id[CX_KEY_ID_SIZE];
    json_t *document =
        json_pack("{s:o, s:b, s:b, s:b}", "certificate", cx_json_text(holder->cert_path), "changed",
                  holder->changed || holder->renewed, "renewed", holder->renewed, "reloaded",
                  holder->reloaded);

    if (holder->cert == NULL || holder->key == NULL)
        return document;
    cx_cert_serial(holder->cert, serial);
    cx_cert_sans(holder->cert, &names);
    cx_key_id(holder->key, key_id);
    json_object_update_new(document, json_pack("{s:o, s:s, s:s}", "not_after",
                                               cx_json_time(cx_cert_not_after_ms(holder->cert)),
                                               "serial", serial, "key_sha256", key_id));
    ca_leaf_put_names(document, &names);
    return document;
}
