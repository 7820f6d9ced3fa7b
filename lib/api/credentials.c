#include "api/credentials.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <openssl/x509.h>

#include "api/entry.h"
#include "base/io.h"
#include "base/time.h"
#include "config/sender.h"
#include "config/workstation.h"
#include "pki/authority.h"
#include "pki/cert.h"
#include "pki/identity.h"
#include "pki/key.h"
#include "pki/renew.h"

enum {
    RENEW_MS = 3000, /* a command does not wait long for a certificate that is good for weeks */
    TRIES_IN_A_LIFE = 100,
    PAUSE_MAX_MS = 60 * 60 * 1000, /* between two tries that fail */
};

static bool is_readable(const char *path)
{
    return access(path, R_OK) == 0;
}

/* The pair NAME.crt, NAME.key of a folder, if both can be read. */
static bool find_pair(const char *folder, const char *name, api_credentials *credentials)
{
    CX_AUTO(cx_free) char *cert = cx_format("%s/%s.crt", folder, name);
    CX_AUTO(cx_free) char *key = cx_format("%s/%s.key", folder, name);

    if (!is_readable(cert) || !is_readable(key))
        return false;
    credentials->cert = CX_TAKE(cert);
    credentials->key = CX_TAKE(key);
    return true;
}

/* A file of the first folder, or of the second when the first has none. */
static char *choose_path(const char *first, const char *second, const char *name)
{
    char *path = cx_path_join(first, name);

    if (!cx_exists(path)) {
        cx_free(&path);
        path = cx_path_join(second, name);
    }
    return path;
}

/* ---- whose folder */

/* Whether the host's ca.crt has the authority of this certificate, and one that the file `own` lacks. Then
 * the authority is being replaced, or was, and the person's copy is out of date. */
static bool is_host_ahead(const cx_config *config, const char *own, const char *cert_path)
{
    CX_AUTO(cx_free) char *path = cx_config_cert(config, "ca.crt");
    CX_AUTO(cx_buffer_free) cx_buffer own_text = {0}, host_text = {0};
    CX_AUTO(cx_certs_free) STACK_OF(X509) *certs = NULL;
    CX_AUTO(cx_cert_free) X509 *cert = NULL;
    cx_err ignored;

    if (!cx_read_file(path, CX_CERTS_BYTES_MAX, &host_text, &ignored) ||
        !cx_read_file(own, CX_CERTS_BYTES_MAX, &own_text, &ignored) ||
        cx_bytes_equal(cx_buffer_bytes(&host_text), cx_buffer_bytes(&own_text)) ||
        !cx_certs_from_pem(cx_buffer_bytes(&host_text), path, &certs, &ignored) ||
        !cx_cert_read(cert_path, &cert, &ignored) || cx_authority_of(certs, cert) == NULL)
        return false;
    for (int i = 0; i < sk_X509_num(certs); i++)
        if (!cx_certs_hold(own, sk_X509_value(certs, i)))
            return true;
    return false;
}

/* A person may work with several clusters, and two of them may have the same name. */
static bool is_of_cluster(const char *folder, const cx_config *config)
{
    CX_AUTO(cx_free) char *path = cx_path_join(folder, "operator.crt");
    CX_AUTO(cx_free) char *own_ca = cx_path_join(folder, "ca.crt");
    CX_AUTO(cx_free) char *ca = cx_config_cert(config, "ca.crt");
    CX_AUTO(cx_cert_free) X509 *cert = NULL;
    CX_AUTO(cx_cert_free) X509 *authority = NULL;
    CX_AUTO(cx_certs_free) STACK_OF(X509) *trusted = NULL;
    cx_identity identity;
    cx_err ignored;

    if (!cx_cert_read(path, &cert, &ignored) || !cx_cert_identity(cert, &identity, &ignored) ||
        strcmp(identity.cluster, config->cluster) != 0)
        return false;
    return !is_readable(ca) || !cx_cert_read(own_ca, &authority, &ignored) ||
           cx_certs_hold(ca, authority) ||
           (cx_certs_read(ca, &trusted, &ignored) && cx_authority_of(trusted, cert) != NULL);
}

/* The folder of the person's certificate for this cluster; NULL when there is none. */
static char *person_folder(const cx_config *config)
{
    CX_AUTO(cx_free) char *folder = cx_person_path("");
    CX_AUTO(cx_free) char *beside = cx_config_beside(config, "operator.crt");

    if (cx_exists(beside) && cx_config_is_workstation(config)) {
        *strrchr(beside, '/') = '\0';
        return CX_TAKE(beside);
    }
    return folder != NULL && is_of_cluster(folder, config) ? CX_TAKE(folder) : NULL;
}

/* ---- in time */

/* Whether it is time for another try: the file's own time is that of the last one. It is locked meanwhile, since
 * many commands may run at once. */
static bool begin_try(const char *path, int64_t pause_ms, int *lock)
{
    struct stat info;
    cx_err ignored;

    if (stat(path, &info) == 0 && info.st_size > 0) {
        int64_t passed_ms = cx_wall_ms() - (int64_t)info.st_mtim.tv_sec * 1000;

        if (passed_ms >= 0 && passed_ms < pause_ms)
            return false;
    }
    return cx_lock(path, lock, &ignored);
}

static bool renew_certificate(const cx_config *config, const api_credentials *credentials,
                              X509 *old, cx_err *err)
{
    CX_AUTO(cx_key_free) EVP_PKEY *key = NULL;
    CX_AUTO(cx_cert_free) X509 *new_cert = NULL;
    CX_AUTO(cx_list_free) cx_list urls = {0};
    cx_renewal renewal = {.cert = credentials->cert,
                          .key = credentials->key,
                          .ca = credentials->ca,
                          .timeout_ms = RENEW_MS};
    bool changed;

    if (!cx_key_read(credentials->key, NULL, &key, err))
        return false;
    api_ca_urls(config, &urls);
    for (size_t i = 0; i < urls.count; i++) {
        cx_err failure = {0};

        renewal.url = urls.items[i];
        if (cx_renew(&renewal, old, key, &new_cert, &failure))
            return cx_cert_write(credentials->cert, new_cert, &changed, err);
        if (i == 0 || api_is_answer_of_ca(&failure))
            *err = failure;
        if (api_is_answer_of_ca(&failure))
            break;
    }
    return false;
}

static bool fail_expired(const cx_config *config, const cx_identity *identity, const char *path,
                         const cx_err *reason, cx_err *err)
{
    CX_AUTO(cx_free) char *ca_key = cx_path_join(config->ca_dir, "ca.key");
    CX_AUTO(cx_free) char *folder = cx_strndup(path, (size_t)(strrchr(path, '/') - path));
    bool is_here = cx_exists(ca_key) && !cx_config_is_workstation(config);

    cx_fail(err, CX_CERT_EXPIRED, "%s has expired, and the CA did not renew it: %s", path,
            reason->message);
    if (reason->code == CX_REVOKED || reason->code == CX_PERMISSION)
        return cx_hint(err, "ask an owner of the cluster");
    return cx_hint(err,
                   "on the CA's host: `sudo caxton security issue --operator %s --role %s --force "
                   "--output %s`%s",
                   identity->name, cx_identity_role_word(identity),
                   is_here ? folder : identity->name, is_here ? "" : ", and copy its files here");
}

/* Whether the host trusts the certificate's authority, but another one signs now. */
static bool has_old_authority(const cx_config *config, X509 *cert)
{
    CX_AUTO(cx_free) char *path = cx_config_cert(config, "ca.crt");
    CX_AUTO(cx_certs_free) STACK_OF(X509) *certs = NULL;
    cx_err ignored;

    return cx_certs_read(path, &certs, &ignored) && sk_X509_num(certs) > 1 &&
           !cx_cert_is_signed_by(cert, sk_X509_value(certs, 0)) &&
           cx_authority_of(certs, cert) != NULL;
}

static bool has_ended(const char *path)
{
    CX_AUTO(cx_cert_free) X509 *cert = NULL;
    cx_err ignored;

    return cx_cert_read(path, &cert, &ignored) && cx_cert_not_after_ms(cert) <= cx_wall_ms();
}

/* Renews a person's certificate in time, so that nobody who uses the tools has to think of it. */
static bool renew_in_time(const cx_config *config, const api_credentials *credentials, cx_err *err)
{
    CX_AUTO(cx_cert_free) X509 *cert = NULL;
    CX_AUTO(cx_free) char *lock_path = cx_format("%s.renewal", credentials->cert);
    CX_AUTO(cx_fd_close) int lock = -1;
    cx_identity identity;
    cx_err reason = {0};

    if (config->ca_url[0] == '\0' || access(credentials->cert, W_OK) != 0 ||
        !cx_cert_read(credentials->cert, &cert, &reason) ||
        !cx_cert_identity(cert, &identity, &reason) || identity.kind != CX_IDENTITY_OPERATOR)
        return true; /* what is wrong with it, TLS tells */

    int64_t end_ms = cx_cert_not_after_ms(cert), left_ms = end_ms - cx_wall_ms();
    int64_t life_ms = end_ms - cx_cert_not_before_ms(cert);
    int64_t pause_ms = life_ms / TRIES_IN_A_LIFE;

    if (left_ms > life_ms / 3 && !has_old_authority(config, cert))
        return true;
    if (has_ended(credentials->ca))
        return true; /* TLS names the way to a new CA */
    if (pause_ms > PAUSE_MAX_MS)
        pause_ms = PAUSE_MAX_MS;
    if (!begin_try(lock_path, left_ms > 0 ? pause_ms : 0, &lock))
        return true;
    return renew_certificate(config, credentials, cert, &reason) || left_ms > 0 ||
           fail_expired(config, &identity, credentials->cert, &reason, err);
}

/* ---- inside */

bool api_credentials_find(const cx_config *config, bool for_person, api_credentials *credentials,
                          cx_err *err)
{
    if (for_person && cx_config_is_sender(config)) {
        *credentials = (api_credentials){.ca = cx_config_beside(config, "ca.crt"),
                                         .cert = cx_config_beside(config, "service.crt"),
                                         .key = cx_config_beside(config, "service.key"),
                                         .crl = cx_config_beside(config, "crl.pem")};
        return true;
    }

    const char *variable = getenv("CX_CERT_DIR");
    bool is_given = variable != NULL && variable[0] != '\0';
    CX_AUTO(cx_free) char *own = for_person && !is_given ? person_folder(config) : NULL;
    const char *folder = is_given ? variable : own != NULL ? own : config->cert_dir;

    if (!find_pair(folder, "operator", credentials) && !find_pair(folder, "node", credentials) &&
        !find_pair(config->cert_dir, "operator", credentials) &&
        !find_pair(config->cert_dir, "node", credentials)) {
        CX_AUTO(cx_free) char *key = cx_config_cert(config, "node.key");

        cx_fail(err, cx_exists(key) ? CX_PERMISSION : CX_NOT_FOUND,
                "no operator's certificate in %s: operator.crt and operator.key",
                is_given ? folder : "~/.config/caxton");
        /* A new certificate for somebody who has one elsewhere could end the rights of that one. */
        return cx_hint(err,
                       "copy that directory from the host where you have your certificate; who has "
                       "none: as root on the CA's host, caxton security issue --operator NAME "
                       "--role operator --output NAME, and copy NAME here as ~/.config/caxton");
    }
    credentials->ca = choose_path(folder, config->cert_dir, "ca.crt");
    if (is_host_ahead(config, credentials->ca, credentials->cert)) {
        folder = config->cert_dir;
        cx_free(&credentials->ca);
        credentials->ca = cx_config_cert(config, "ca.crt");
    }
    /* The package closes cert_dir to others, also on a workstation, where it is empty. */
    bool is_closed = access(config->cert_dir, X_OK) != 0 && cx_config_is_workstation(config);

    credentials->crl = choose_path(folder, is_closed ? folder : config->cert_dir, "crl.pem");
    return !for_person || renew_in_time(config, credentials, err);
}

void api_credentials_of_node(const cx_config *config, api_credentials *credentials)
{
    *credentials = (api_credentials){.ca = cx_config_cert(config, "ca.crt"),
                                     .cert = cx_config_cert(config, "node.crt"),
                                     .key = cx_config_cert(config, "node.key"),
                                     .crl = cx_config_cert(config, "crl.pem")};
}

void api_credentials_free(api_credentials *credentials)
{
    cx_free(&credentials->ca);
    cx_free(&credentials->cert);
    cx_free(&credentials->key);
    cx_free(&credentials->crl);
}
