#include "leaf.h"

#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <openssl/x509.h>

#include "base/io.h"
#include "base/text.h"
#include "base/time.h"
#include "pki/authority.h"
#include "pki/san.h"
#include "pki/trust.h"

enum { LOCK_WAIT_MS = 10000 };

/* ---- what is wanted */

static bool set_identity(cx_identity_kind kind, const char *name, ca_leaf_request *request,
                         cx_err *err)
{
    static const char *const options[] = {"--node-id", "--operator", "--service"};

    if (!cx_check_id(options[kind], name, err))
        return false;
    request->identity.kind = kind;
    memcpy(request->identity.name, name, strlen(name) + 1);
    return true;
}

static bool set_role(const char *role, ca_leaf_request *request, cx_err *err)
{
    if (role == NULL) {
        cx_fail(err, CX_USAGE, "--operator needs --role");
        return cx_hint(err, "viewer reads; operator drains, suspends and sends; admin deploys; "
                            "owner changes the settings");
    }
    request->identity.is_owner = strcmp(role, CX_OWNER_WORD) == 0;
    request->identity.role = CX_ROLE_ADMIN;
    return request->identity.is_owner || cx_role_parse(role, &request->identity.role, err);
}

bool ca_leaf_check_node_id(const char *node_id, cx_err *err)
{
    if (strcmp(node_id, CX_CA_SERVER_NAME) == 0)
        return cx_fail(err, CX_INVALID, "--node-id: the name \"%s\" is kept for cx-ca serve",
                       node_id);
    return cx_check_id("--node-id", node_id, err);
}

bool ca_leaf_request_make(const ca_leaf_subject *subject, const cx_list *sans, int64_t validity_ms,
                          ca_leaf_request *request, cx_err *err)
{
    const char *node_id = subject->node_id;

    if ((node_id != NULL) + (subject->operator_name != NULL) + (subject->service != NULL) != 1)
        return cx_fail(err, CX_USAGE, "one of --node-id, --operator and --service is needed");
    if (subject->operator_name == NULL && subject->role != NULL)
        return cx_fail(err, CX_USAGE, "--role goes with --operator");
    if (subject->service == NULL && subject->sends_to.count > 0)
        return cx_fail(err, CX_USAGE, "--sends-to goes with --service");
    if (!cx_cert_check_validity(validity_ms, err))
        return cx_wrap(err, "--validity");
    request->validity_ms = validity_ms;
    if (node_id != NULL) {
        if (!ca_leaf_check_node_id(node_id, err) ||
            !set_identity(CX_IDENTITY_NODE, node_id, request, err) ||
            (cx_is_dns_name(node_id) && !cx_sans_add(&request->sans, node_id, err)))
            return false;
    } else if (subject->service != NULL) {
        if (!set_identity(CX_IDENTITY_SERVICE, subject->service, request, err))
            return false;
    } else if (!set_identity(CX_IDENTITY_OPERATOR, subject->operator_name, request, err) ||
               !set_role(subject->role, request, err)) {
        return false;
    }
    for (size_t i = 0; i < sans->count; i++)
        if (!cx_sans_add(&request->sans, sans->items[i], err))
            return cx_wrap(err, "--san");
    for (size_t i = 0; i < subject->sends_to.count; i++)
        if (!cx_sans_add_agents(&request->sans, subject->sends_to.items[i], err))
            return cx_wrap(err, "--sends-to");
    return true;
}

bool ca_leaf_request_for_service(const char *service, const cx_list *sans, int64_t validity_ms,
                                 ca_leaf_request *request, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list hosts = {0}, agents = {0};

    cx_sans_split(sans, &hosts, &agents);
    return ca_leaf_request_make(&(ca_leaf_subject){.service = service, .sends_to = agents}, &hosts,
                                validity_ms, request, err);
}

void ca_leaf_request_bind(ca_leaf_request *request, const ca_store *store)
{
    memcpy(request->identity.cluster, store->cluster, CX_ID_SIZE);
}

void ca_leaf_request_free(ca_leaf_request *request)
{
    cx_list_free(&request->sans);
}

/* ---- the certificate */

static bool same_identity(const cx_identity *a, const cx_identity *b)
{
    return a->kind == b->kind && strcmp(a->cluster, b->cluster) == 0 &&
           strcmp(a->name, b->name) == 0 && a->is_owner == b->is_owner &&
           (a->kind != CX_IDENTITY_OPERATOR || a->role == b->role);
}

static bool is_revoked(const ca_store *store, X509 *cert, bool *revoked, cx_err *err)
{
    char serial[CX_SERIAL_SIZE];

    cx_cert_serial(cert, serial);
    return ca_db_is_revoked(store->db, serial, revoked, err);
}

bool ca_leaf_matches(const ca_store *store, X509 *cert, const EVP_PKEY *key,
                     const ca_leaf_request *request, bool *matches, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list sans = {0};
    cx_identity identity;
    bool revoked;
    cx_err unused;

    *matches = false;
    if (!is_revoked(store, cert, &revoked, err))
        return false;
    cx_cert_sans(cert, &sans);
    *matches = !revoked && cx_cert_identity(cert, &identity, &unused) &&
               same_identity(&identity, &request->identity) &&
               cx_sans_equal(&sans, &request->sans) && cx_cert_not_after_ms(cert) > store->now_ms &&
               cx_cert_is_signed_by(cert, store->cert) &&
               cx_cert_check_key(cert, "", key, "", &unused);
    return true;
}

/* The newest recorded certificate, where it will do; else NULL. */
static bool find_recorded(ca_store *store, const EVP_PKEY *key, const ca_leaf_request *request,
                          X509 **cert, cx_err *err)
{
    CX_AUTO(cx_cert_free) X509 *newest = NULL;
    char uri[CX_URI_SIZE];
    bool matches;

    cx_identity_uri(&request->identity, uri);
    if (!ca_store_newest(store, uri, &newest, err))
        return false;
    if (newest == NULL)
        return true;
    if (!ca_leaf_matches(store, newest, key, request, &matches, err))
        return false;
    if (matches && cx_cert_not_after_ms(newest) >= store->now_ms + request->validity_ms / 3 * 2)
        *cert = CX_TAKE(newest);
    return true;
}

static bool check_key(ca_store *store, const EVP_PKEY *key, cx_err *err)
{
    bool compromised;

    if (!ca_store_is_compromised(store, key, &compromised, err))
        return false;
    if (!compromised)
        return true;
    cx_fail(err, CX_REVOKED, "the key was revoked as compromised: it gets no certificate any more");
    return cx_hint(err, "make a new key: sudo caxton security issue --new-key");
}

static bool check_clock(const ca_store *store, cx_err *err)
{
    int64_t start_ms = cx_cert_not_before_ms(store->cert);
    char start[CX_TIME_TEXT_SIZE], now[CX_TIME_TEXT_SIZE];

    if (store->now_ms >= start_ms)
        return true;
    cx_fail(err, CX_CERT_INVALID, "the CA is not valid yet: it begins on %s, and the clock says %s",
            cx_time_text(start_ms, start), cx_time_text(store->now_ms, now));
    return cx_hint(err, "check the clock of this host");
}

/* A company may have limited the names that its intermediate CA signs. */
static bool issue_leaf(const ca_store *store, EVP_PKEY *key, const cx_cert_spec *spec, X509 **cert,
                       cx_err *err)
{
    return cx_cert_issue(store->cert, store->key, key, spec, cert, err) &&
           (X509_get_ext_by_NID(store->cert, NID_name_constraints, -1) < 0 ||
            cx_authority_allows(store->cert, *cert, err));
}

bool ca_leaf_make(ca_store *store, EVP_PKEY *key, const ca_leaf_request *request, const char *how,
                  bool anew, X509 **cert, bool *changed, cx_err *err)
{
    CX_AUTO(cx_cert_free) X509 *new_cert = NULL;
    cx_cert_spec spec = {.identity = request->identity,
                         .sans = &request->sans,
                         .now_ms = store->now_ms,
                         .validity_ms = request->validity_ms};

    if (!check_clock(store, err) || !check_key(store, key, err))
        return false;
    if (!anew && !find_recorded(store, key, request, &new_cert, err))
        return false;
    *changed = new_cert == NULL;
    if (new_cert == NULL &&
        (!issue_leaf(store, key, &spec, &new_cert, err) ||
         (!store->dry_run && !ca_store_record(store, new_cert, how, NULL, err))))
        return false;
    *cert = CX_TAKE(new_cert);
    return true;
}

/* An operator keeps the role that was given last: renewal gives only more time. */
static bool check_role(ca_store *store, const cx_identity *identity, cx_err *err)
{
    char latest[CA_ROLE_SIZE];

    if (identity->kind != CX_IDENTITY_OPERATOR)
        return true;
    if (!ca_store_latest_role(store, identity, latest, err))
        return false;
    if (latest[0] == '\0' || strcmp(latest, cx_identity_role_word(identity)) == 0)
        return true;
    cx_fail(err, CX_PERMISSION,
            "%s was given the role %s later: the older certificate with the role %s is not renewed",
            identity->name, latest, cx_identity_role_word(identity));
    return cx_hint(err,
                   "use the newer certificate; sudo caxton security issue --operator %s --role %s "
                   "gives the role again",
                   identity->name, cx_identity_role_word(identity));
}

/* Whether the certificate is valid, and a new one would end no later. */
static bool ends_with_ca(const ca_store *store, X509 *cert)
{
    int64_t end_ms = cx_cert_not_after_ms(cert);

    return end_ms > store->now_ms && end_ms >= cx_cert_not_after_ms(store->cert) &&
           cx_cert_is_signed_by(cert, store->cert);
}

/* A service keeps the names that were approved last: an older certificate brings none back. */
static bool check_names(ca_store *store, const EVP_PKEY *key, const ca_leaf_request *request,
                        cx_err *err)
{
    CX_AUTO(cx_cert_free) X509 *latest = NULL;
    CX_AUTO(cx_list_free) cx_list approved = {0};
    const char *missing;

    if (request->identity.kind == CX_IDENTITY_SERVICE &&
        !ca_store_latest_of_key(store, &request->identity, key, &latest, err))
        return false;
    if (latest == NULL)
        return true;
    cx_cert_sans(latest, &approved);
    missing = cx_sans_missing(&request->sans, &approved);
    return missing == NULL ||
           cx_fail(err, CX_PERMISSION, "%s is no longer approved for this key", missing);
}

/* The old authority may be replaced because its key was stolen. What the thief has signed must not
 * become a certificate of the new one. */
static bool check_recorded(ca_store *store, X509 *cert, const cx_identity *identity, cx_err *err)
{
    bool is_recorded;

    if (store->state == CA_SINGLE)
        return true;
    if (!ca_store_is_recorded(store, cert, identity, &is_recorded, err))
        return false;
    return is_recorded || cx_fail(err, CX_PERMISSION, "the CA has no record of this certificate") ||
           cx_hint(
               err,
               "while the authority is replaced, only caxton security issue or sign replaces it");
}

/* After the CA came back from an old copy, revoking a name misses the certificates that were made since. They must not
 * outlive their own end by renewal. */
static bool check_predecessor(ca_store *store, const EVP_PKEY *key, X509 *old,
                              const cx_identity *identity, cx_err *err)
{
    CX_AUTO(cx_cert_free) X509 *latest = NULL;
    bool is_recorded, revoked = false;

    if (!ca_store_is_recorded(store, old, identity, &is_recorded, err) ||
        (!is_recorded && !ca_store_latest_of_key(store, identity, key, &latest, err)) ||
        (latest != NULL && !is_revoked(store, latest, &revoked, err)))
        return false;
    return !revoked || cx_fail(err, CX_REVOKED, "the last recorded certificate of %s is revoked",
                               identity->name);
}

bool ca_leaf_renew(ca_store *store, EVP_PKEY *key, const ca_leaf_request *request, X509 *old,
                   bool anew, X509 **cert, bool *changed, cx_err *err)
{
    CX_AUTO(cx_cert_free) X509 *found = NULL;

    if (!check_role(store, &request->identity, err) || !check_names(store, key, request, err) ||
        !check_recorded(store, old, &request->identity, err) ||
        !check_predecessor(store, key, old, &request->identity, err))
        return false;
    if (!anew && ends_with_ca(store, old)) {
        X509_up_ref(old);
        *cert = old;
        *changed = false;
        return true;
    }
    /* An interrupted run may have recorded a newer certificate without writing its file. */
    if (!ca_leaf_make(store, key, request, "renewed", anew, &found, changed, err))
        return false;
    if (*changed || X509_cmp(found, old) != 0) {
        *cert = CX_TAKE(found);
        return true;
    }
    return ca_leaf_make(store, key, request, "renewed", true, cert, changed, err);
}

bool ca_leaf_make_for_token(ca_store *store, EVP_PKEY *key, const ca_leaf_request *request,
                            const char *token_id, X509 **cert, cx_err *err)
{
    CX_AUTO(cx_cert_free) X509 *new_cert = NULL;
    cx_cert_spec spec = {.identity = request->identity,
                         .sans = &request->sans,
                         .now_ms = store->now_ms,
                         .validity_ms = request->validity_ms};

    if (!check_clock(store, err) || !check_key(store, key, err) ||
        !issue_leaf(store, key, &spec, &new_cert, err) ||
        !ca_store_record(store, new_cert, "token", token_id, err))
        return false;
    *cert = CX_TAKE(new_cert);
    return true;
}

/* ---- the folder */

static bool fail_unwritable(const char *folder, cx_err *err)
{
    CX_AUTO(cx_free) char *reason = cx_strdup(err->message);

    if (err->code == CX_BUSY || err->code == CX_INTERRUPTED)
        return false;
    cx_fail(err, CX_CANT_CREATE, "--output %s: %s", folder, reason);
    return cx_hint(err, "name a directory that can be written to");
}

static char *find_file(const char *folder, const char *name)
{
    CX_AUTO(cx_free) char *path = cx_path_join(folder, name);

    return cx_follow_own_links(path);
}

bool ca_leaf_files_open(const cx_run *run, const char *folder, cx_identity_kind kind,
                        ca_leaf_files *files, cx_err *err)
{
    const char *stem = cx_identity_kind_word(kind);
    CX_AUTO(cx_free) char *cert = cx_format("%s.crt", stem);
    CX_AUTO(cx_free) char *key = cx_format("%s.key", stem);
    CX_AUTO(cx_free) char *lock = cx_path_join(folder, ".lock");

    *files = (ca_leaf_files){
        .folder = cx_strdup(folder),
        .cert = find_file(folder, cert),
        .key = find_file(folder, key),
        .ca = cx_path_join(folder, "ca.crt"),
        .crl = cx_path_join(folder, "crl.pem"),
        .lock = -1,
    };
    if (run->dry_run)
        return true;
    return (cx_make_folders(folder, 0700, NULL, err) &&
            cx_lock_wait(lock, cx_timeout_for(run, LOCK_WAIT_MS), &files->lock, err) &&
            cx_sweep_stages(folder, err)) ||
           fail_unwritable(folder, err);
}

void ca_leaf_files_close(ca_leaf_files *files)
{
    cx_free(&files->folder);
    cx_free(&files->cert);
    cx_free(&files->key);
    cx_free(&files->ca);
    cx_free(&files->crl);
    cx_fd_close(&files->lock);
}

/* A new key gets the owner, group and mode of the old one, unless that mode was too open. */
static bool write_key(const char *path, cx_bytes pem, cx_err *err)
{
    struct stat old;

    if (lstat(path, &old) == 0 && S_ISREG(old.st_mode) &&
        (old.st_mode & (S_IWGRP | S_IXGRP | S_IRWXO)) == 0)
        return cx_rewrite(path, pem, err);
    return cx_replace(path, 0600, pem, err);
}

bool ca_leaf_take_key(const ca_store *store, const ca_leaf_files *files, cx_key_type type,
                      bool anew, EVP_PKEY **key, bool *changed, cx_err *err)
{
    CX_AUTO(cx_secret_free) cx_buffer pem = {0};

    if (cx_exists(files->key) && !anew)
        return cx_key_read(files->key, NULL, key, err);
    *changed = true;
    if (!store->dry_run && !cx_remove_file(files->cert, err))
        return false;
    return cx_key_generate(type, key, err) && cx_key_to_pem(*key, NULL, &pem, err) &&
           (store->dry_run || write_key(files->key, cx_buffer_bytes(&pem), err));
}

bool ca_leaf_check_ca_file(const ca_store *store, const ca_leaf_files *files, cx_err *err)
{
    CX_AUTO(cx_certs_free) STACK_OF(X509) *certs = NULL;

    if (!cx_exists(files->ca) || cx_is_same_file(files->ca, store->place.cert))
        return true;
    if (!cx_certs_read(files->ca, &certs, err))
        return false;
    if (cx_certs_find(certs, store->cert) < 0 && cx_certs_find(certs, ca_store_older(store)) < 0) {
        cx_fail(err, CX_EXISTS, "%s is the certificate of another CA", files->ca);
        return cx_hint(err, "--force replaces it, and %s", files->cert);
    }
    return true;
}

/* Replaces path unless it has these bytes already. */
static bool write_if_changed(const char *path, cx_bytes bytes, bool *changed, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer old = {0};
    cx_err unused;

    if (cx_read_file(path, CX_CERTS_BYTES_MAX, &old, &unused) &&
        cx_bytes_equal(cx_buffer_bytes(&old), bytes))
        return true;
    *changed = true;
    return cx_replace(path, 0644, bytes, err);
}

static bool publish_ca(const ca_store *store, const ca_leaf_files *files, bool *changed,
                       cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer pem = {0};

    if (cx_is_same_file(files->ca, store->place.cert) ||
        (store->other_cert == NULL && cx_certs_hold(files->ca, store->cert)))
        return true;
    return cx_read_file(store->place.cert, CX_CERTS_BYTES_MAX, &pem, err) &&
           write_if_changed(files->ca, cx_buffer_bytes(&pem), changed, err);
}

/* Writes the CA's revocation list. If the CA has none, a list of another CA is removed. */
static bool publish_crl(const ca_store *store, ca_leaf_files *files, bool *changed, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer pem = {0}, present = {0};
    cx_err unused;

    if (cx_is_same_file(files->crl, store->place.crl))
        return true;
    if (!cx_exists(store->place.crl)) {
        if (!cx_trust_drop_foreign_crl(files->ca, files->crl, &files->dropped_crl, err))
            return false;
        *changed = *changed || files->dropped_crl;
        return true;
    }
    if (!cx_read_file(store->place.crl, CX_CERTS_BYTES_MAX, &pem, err))
        return false;
    return (cx_read_file(files->crl, CX_CERTS_BYTES_MAX, &present, &unused) &&
            cx_crl_would_undo(cx_buffer_bytes(&pem), cx_buffer_bytes(&present), store->cert)) ||
           write_if_changed(files->crl, cx_buffer_bytes(&pem), changed, err);
}

bool ca_leaf_publish(const ca_store *store, ca_leaf_files *files, X509 *cert, bool *changed,
                     cx_err *err)
{
    if (store->dry_run)
        return true;
    if (!publish_ca(store, files, changed, err) || !publish_crl(store, files, changed, err))
        return false;
    return cert == NULL || cx_cert_write(files->cert, cert, changed, err);
}

void ca_leaf_put_names(json_t *document, const cx_list *sans)
{
    CX_AUTO(cx_list_free) cx_list hosts = {0}, agents = {0};

    cx_sans_split(sans, &hosts, &agents);
    json_object_set_new(document, "names", cx_json_texts(&hosts));
    if (agents.count > 0)
        json_object_set_new(document, "sends_to", cx_json_texts(&agents));
}

void ca_leaf_put_agents(json_t *document, X509 *cert)
{
    CX_AUTO(cx_list_free) cx_list agents = {0};

    cx_cert_agents(cert, &agents);
    if (agents.count > 0)
        json_object_set_new(document, "sends_to", cx_json_texts(&agents));
}

json_t *ca_leaf_describe(X509 *cert, const cx_identity *identity, bool changed)
{
    CX_AUTO(cx_free) char *subject = cx_cert_name_text(X509_get_subject_name(cert));
    char serial[CX_SERIAL_SIZE], uri[CX_URI_SIZE];
    json_t *document;

    cx_cert_serial(cert, serial);
    cx_identity_uri(identity, uri);
    document =
        json_pack("{s:b, s:s, s:o, s:s, s:s}", "changed", changed, "serial", serial, "subject",
                  cx_json_text(subject), "uri", uri, "cluster", identity->cluster);
    switch (identity->kind) {
    case CX_IDENTITY_NODE:
        json_object_set_new(document, "node_id", json_string(identity->name));
        break;
    case CX_IDENTITY_OPERATOR:
        json_object_set_new(document, "role", json_string(cx_role_word(identity->role)));
        if (identity->is_owner)
            json_object_set_new(document, "owner", json_true());
        break;
    case CX_IDENTITY_SERVICE:
        json_object_set_new(document, "service", json_string(identity->name));
        ca_leaf_put_agents(document, cert);
        break;
    }
    json_object_set_new(document, "not_before", cx_json_time(cx_cert_not_before_ms(cert)));
    json_object_set_new(document, "not_after", cx_json_time(cx_cert_not_after_ms(cert)));
    return document;
}
