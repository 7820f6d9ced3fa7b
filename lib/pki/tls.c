#include "pki/tls.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include <openssl/err.h>
#include <openssl/ssl.h>

#include "base/io.h"
#include "base/time.h"
#include "pki/key.h"
#include "pki/openssl.h"
#include "pki/trust.h"

enum {
    LOOK_EVERY_MS = 1000, /* a context that is asked for looks at the files this often */
    FILES = 4,
};

/* What makes one state of a file different from the next. All zero: it isn't there. */
struct stamp {
    dev_t device;
    ino_t inode;
    off_t size;
    struct timespec modified;
    struct timespec changed;
};

/* All that comes from the files; replaced as a whole. */
struct loaded {
    cx_trust *trust;
    X509 *cert; /* NULL together with key */
    EVP_PKEY *key;
    SSL_CTX *server;
    SSL_CTX *server_optional; /* made when it is first asked for: only the CA's service does */
    char serial[CX_SERIAL_SIZE];
    struct stamp stamps[FILES];
    cx_err own_fault; /* our own certificate is revoked or over; CX_OK: it is not */
};

struct cx_tls {
    char *ca, *cert, *key, *crl, *cluster;
    struct loaded *loaded;
    uint64_t generation; /* how often the files were loaded */
    int64_t looked_ms;
};

/* Hangs on an SSL_CTX and verifies its connections. */
struct guard {
    cx_trust *trust;
    char *node_id;     /* NULL: any */
    cx_tls_peer *peer; /* a client's: told of the reason until the other side has answered */
};

/* What the peer's certificate says. It is read once for a connection: in TLS 1.3 the certificate never changes. */
struct shown {
    cx_identity identity;
    int64_t not_after_ms;
};

/* ---- data on OpenSSL's objects
 *
 * OpenSSL gives out the slots for such data per process, so their numbers are the one thing here that
 * is made once and kept: a constant in all but name. */

struct get_slots {
    int guard;   /* of an SSL_CTX */
    int refusal; /* of an SSL: cx_err */
    int shown;   /* of an SSL: struct shown */
};

static struct get_slots slots_;
static pthread_once_t slots_made_ = PTHREAD_ONCE_INIT;

static void guard_free(void *parent, void *value, CRYPTO_EX_DATA *data, int index, long number,
                       void *arg)
{
    struct guard *guard = value;

    (void)parent, (void)data, (void)index, (void)number, (void)arg;
    if (guard == NULL)
        return;
    cx_trust_close(&guard->trust);
    cx_free(&guard->node_id);
    cx_free(&guard);
}

static void free_plain_data(void *parent, void *value, CRYPTO_EX_DATA *data, int index, long number,
                            void *arg)
{
    (void)parent, (void)data, (void)index, (void)number, (void)arg;
    cx_free(&value);
}

static void make_slots(void)
{
    slots_.guard = SSL_CTX_get_ex_new_index(0, NULL, NULL, NULL, guard_free);
    slots_.refusal = SSL_get_ex_new_index(0, NULL, NULL, NULL, free_plain_data);
    slots_.shown = SSL_get_ex_new_index(0, NULL, NULL, NULL, free_plain_data);
}

static const struct get_slots *get_slots(void)
{
    pthread_once(&slots_made_, make_slots);
    return &slots_;
}

static struct guard *guard_of(const SSL *ssl)
{
    return SSL_CTX_get_ex_data(SSL_get_SSL_CTX(ssl), get_slots()->guard);
}

/* ---- reasons */

/* The first reason counts: what follows is its consequence. */
static void note_refusal(SSL *ssl, const cx_err *reason)
{
    struct guard *guard = guard_of(ssl);
    cx_err *refusal;

    if (guard != NULL && guard->peer != NULL && guard->peer->error.code == CX_OK)
        guard->peer->error = *reason;
    if (SSL_get_ex_data(ssl, get_slots()->refusal) != NULL)
        return;
    refusal = cx_alloc(1, sizeof(*refusal));
    *refusal = *reason;
    if (SSL_set_ex_data(ssl, get_slots()->refusal, refusal) != 1)
        cx_free(&refusal);
}

/* What the other side says of us in its alert (RFC 8446, 6.2). */
static void explain_alert(int alert, cx_err *reason)
{
    switch (alert) {
    case SSL_AD_CERTIFICATE_REQUIRED:
        cx_fail(reason, CX_UNAUTHENTICATED, "the peer wants a client certificate");
        break;
    case SSL_AD_CERTIFICATE_EXPIRED:
        cx_fail(reason, CX_CERT_EXPIRED, "the peer says that our certificate has expired");
        cx_hint(reason, "renew it, or compare the clocks of both hosts");
        break;
    case SSL_AD_CERTIFICATE_REVOKED:
        cx_fail(reason, CX_REVOKED, "the peer says that our certificate is revoked");
        break;
    case SSL_AD_UNKNOWN_CA:
        cx_fail(reason, CX_CERT_INVALID, "the peer says that our certificate is of another CA");
        break;
    case SSL_AD_PROTOCOL_VERSION:
        cx_fail(reason, CX_PROTOCOL, "the peer doesn't speak TLS 1.3");
        break;
    case SSL_AD_BAD_CERTIFICATE:
    case SSL_AD_UNSUPPORTED_CERTIFICATE:
    case SSL_AD_CERTIFICATE_UNKNOWN:
    case SSL_AD_ACCESS_DENIED:
    case SSL_AD_HANDSHAKE_FAILURE:
        cx_fail(reason, CX_UNAUTHENTICATED, "the peer refused our certificate (%s)",
                SSL_alert_desc_string_long(alert));
        break;
    default:
        cx_fail(reason, CX_PROTOCOL, "the peer closed the connection: %s",
                SSL_alert_desc_string_long(alert));
    }
}

/* Why a handshake failed that no verification refused. */
static void explain_failure(unsigned long error, cx_err *reason)
{
    int number = ERR_GET_REASON(error);

    if (ERR_GET_LIB(error) == ERR_LIB_SSL && number > SSL_AD_REASON_OFFSET) {
        explain_alert(number - SSL_AD_REASON_OFFSET, reason);
        return;
    }
    switch (number) {
    case SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE:
        cx_fail(reason, CX_UNAUTHENTICATED, "no client certificate");
        break;
    case SSL_R_UNSUPPORTED_PROTOCOL:
    case SSL_R_VERSION_TOO_LOW: cx_fail(reason, CX_PROTOCOL, "TLS 1.3 is required"); break;
    case SSL_R_HTTP_REQUEST: cx_fail(reason, CX_PROTOCOL, "plain HTTP, not TLS"); break;
    case SSL_R_WRONG_VERSION_NUMBER: cx_fail(reason, CX_PROTOCOL, "not TLS"); break;
    default: {
        const char *text = ERR_reason_error_string(error);

        cx_fail(reason, CX_PROTOCOL, "%s", text != NULL ? text : "TLS failed");
    }
    }
}

/* ---- callbacks of a connection */

/* The server that we connect to must be a node. A service's certificate could also be used by a
 * server, but only a node may answer here. */
static bool is_node(X509_STORE_CTX *context, cx_err *reason)
{
    cx_identity identity;

    if (!cx_cert_identity(X509_STORE_CTX_get0_cert(context), &identity, reason))
        return false;
    if (identity.kind == CX_IDENTITY_NODE)
        return true;
    X509_STORE_CTX_set_error(context, X509_V_ERR_APPLICATION_VERIFICATION);
    return cx_fail(reason, CX_CERT_INVALID, "%s %s, not a node",
                   cx_identity_kind_word(identity.kind), identity.name);
}

static int verify_peer(X509_STORE_CTX *context, void *arg)
{
    const struct guard *guard = arg;
    SSL *ssl = X509_STORE_CTX_get_ex_data(context, SSL_get_ex_data_X509_STORE_CTX_idx());
    cx_err reason = {0};

    if (cx_trust_judge(guard->trust, context, guard->node_id, &reason) &&
        (SSL_is_server(ssl) || is_node(context, &reason)))
        return 1;
    note_refusal(ssl, &reason);
    return 0;
}

static void on_info(const SSL *const_ssl, int where, int value)
{
    SSL *ssl = (SSL *)(uintptr_t)const_ssl; /* the slot's setter wants it; OpenSSL has none const */
    cx_err reason = {0};

    if ((where & SSL_CB_READ_ALERT) == SSL_CB_READ_ALERT && (value >> 8) == SSL3_AL_FATAL) {
        explain_alert(value & 0xff, &reason);
        note_refusal(ssl, &reason);
    } else if ((where & SSL_CB_EXIT) != 0 && value <= 0 && ERR_peek_last_error() != 0) {
        explain_failure(ERR_peek_last_error(), &reason);
        note_refusal(ssl, &reason);
    }
}

/* A client's handshake ends before the server has judged its certificate. Only the first data
 * from the server shows that it was accepted. After that the peer struct may be freed, so it is
 * forgotten here. */
static void forget_peer(int is_write, int version, int type, const void *data, size_t size,
                        SSL *ssl, void *arg)
{
    (void)version, (void)arg;
    if (!is_write && type == SSL3_RT_INNER_CONTENT_TYPE && size == 1 &&
        *(const uint8_t *)data == SSL3_RT_APPLICATION_DATA)
        guard_of(ssl)->peer = NULL;
}

/* ---- contexts */

/* What every context of ours has in common. */
static bool set_up_context(SSL_CTX *context, const struct loaded *loaded, const char *node_id,
                           cx_tls_peer *peer, int verify_mode, cx_err *err)
{
    struct guard *guard = cx_alloc(1, sizeof(*guard));

    guard->trust = cx_trust_keep(loaded->trust);
    guard->node_id = cx_strdup(node_id);
    guard->peer = peer;
    if (SSL_CTX_set_ex_data(context, get_slots()->guard, guard) != 1) {
        guard_free(NULL, guard, NULL, 0, 0, NULL);
        return cx_openssl_fail(err, CX_INTERNAL, "TLS context");
    }
    SSL_CTX_set_options(context, SSL_OP_NO_TICKET | SSL_OP_NO_COMPRESSION);
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    /* The peer has our root, so it is not sent (RFC 8446, 4.4.2). That saves each side a
     * signature check and the decoding of a certificate. */
    if (!cx_trust_has_intermediate(loaded->trust))
        SSL_CTX_set_mode(context, SSL_MODE_NO_AUTO_CHAIN);
    SSL_CTX_set_verify(context, verify_mode, NULL);
    SSL_CTX_set_cert_verify_callback(context, verify_peer, guard);
    SSL_CTX_set_info_callback(context, on_info);
    SSL_CTX_set1_cert_store(context, cx_trust_store(loaded->trust));
    if (SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) != 1 ||
        SSL_CTX_set_max_proto_version(context, 0) != 1 || SSL_CTX_set_num_tickets(context, 0) != 1)
        return cx_openssl_fail(err, CX_INTERNAL, "TLS context");
    if (loaded->cert != NULL && (SSL_CTX_use_certificate(context, loaded->cert) != 1 ||
                                 SSL_CTX_use_PrivateKey(context, loaded->key) != 1))
        return cx_openssl_fail(err, CX_CERT_INVALID, "our certificate");
    return true;
}

static bool make_server(const struct loaded *loaded, int verify_mode, SSL_CTX **context,
                        cx_err *err)
{
    *context = SSL_CTX_new(TLS_server_method());
    if (*context == NULL)
        return cx_openssl_fail(err, CX_INTERNAL, "TLS context");
    return set_up_context(*context, loaded, NULL, NULL, SSL_VERIFY_PEER | verify_mode, err);
}

/* ---- files */

static struct stamp stamp_of(const char *path)
{
    struct stat status;

    if (path == NULL || stat(path, &status) < 0)
        return (struct stamp){0};
    return (struct stamp){.device = status.st_dev,
                          .inode = status.st_ino,
                          .size = status.st_size,
                          .modified = status.st_mtim,
                          .changed = status.st_ctim};
}

static bool same_stamp(const struct stamp *a, const struct stamp *b)
{
    return a->device == b->device && a->inode == b->inode && a->size == b->size &&
           a->modified.tv_sec == b->modified.tv_sec && a->modified.tv_nsec == b->modified.tv_nsec &&
           a->changed.tv_sec == b->changed.tv_sec && a->changed.tv_nsec == b->changed.tv_nsec;
}

static void take_stamps(const cx_tls *tls, struct stamp stamps[FILES])
{
    const char *const paths[FILES] = {tls->ca, tls->cert, tls->key, tls->crl};

    for (size_t i = 0; i < FILES; i++)
        stamps[i] = stamp_of(paths[i]);
}

static bool is_changed(const cx_tls *tls)
{
    struct stamp stamps[FILES];

    take_stamps(tls, stamps);
    for (size_t i = 0; i < FILES; i++)
        if (!same_stamp(&stamps[i], &tls->loaded->stamps[i]))
            return true;
    return false;
}

static void loaded_free(struct loaded **owner)
{
    struct loaded *loaded = *owner;

    if (loaded == NULL)
        return;
    SSL_CTX_free(loaded->server);
    SSL_CTX_free(loaded->server_optional);
    cx_key_free(&loaded->key);
    cx_cert_free(&loaded->cert);
    cx_trust_close(&loaded->trust);
    cx_free(owner);
}

static void advise_renewal(const cx_tls *tls, X509 *cert, cx_err *err)
{
    cx_identity identity;

    if (cx_cert_identity(cert, &identity, &(cx_err){0}) && identity.kind == CX_IDENTITY_NODE)
        cx_hint(err,
                "`sudo caxton security renew-host`; for this file alone: caxton security renew "
                "--cert %s --key %s",
                tls->cert, tls->key);
    else
        cx_hint(err,
                "caxton security renew --cert %s --key %s; with --url https://HOST:8443 when the "
                "CA is on another host",
                tls->cert, tls->key);
}

static bool load_certificate(const cx_tls *tls, struct loaded *loaded, cx_err *err)
{
    if (!cx_cert_read(tls->cert, &loaded->cert, err) ||
        !cx_key_read(tls->key, NULL, &loaded->key, err) ||
        !cx_cert_check_key(loaded->cert, tls->cert, loaded->key, tls->key, err))
        return false;
    cx_cert_serial(loaded->cert, loaded->serial);
    if (cx_trust_verify(loaded->trust, loaded->cert, CX_PURPOSE_ANY, NULL, err))
        return true;
    cx_wrap(err, "%s", tls->cert);
    if (err->code != CX_REVOKED && err->code != CX_CERT_EXPIRED)
        return false;
    if (err->code == CX_CERT_EXPIRED && err->hint[0] == '\0')
        advise_renewal(tls, loaded->cert, err);
    loaded->own_fault = *err;
    return true;
}

static bool load_files(const cx_tls *tls, struct loaded **loaded, cx_err *err)
{
    CX_AUTO(loaded_free) struct loaded *new_loaded = cx_alloc(1, sizeof(*new_loaded));

    /* Taken before the files are read, so that a change in between is noticed next time. */
    take_stamps(tls, new_loaded->stamps);
    if (!cx_trust_open(tls->ca, tls->crl, tls->cluster, &new_loaded->trust, err) ||
        (tls->cert != NULL && !load_certificate(tls, new_loaded, err)) ||
        !make_server(new_loaded, SSL_VERIFY_FAIL_IF_NO_PEER_CERT, &new_loaded->server, err))
        return false;
    *loaded = CX_TAKE(new_loaded);
    return true;
}

/* The contexts, reloaded if the files changed. The files are looked at only once in a while; if
 * they are faulty, the old contexts stay in use. */
static struct loaded *get_fresh(cx_tls *tls)
{
    int64_t now_ms = cx_now_ms();
    cx_err unused;

    if (now_ms - tls->looked_ms >= LOOK_EVERY_MS) {
        tls->looked_ms = now_ms;
        if (!cx_tls_reload(tls, NULL, &unused))
            return tls->loaded;
    }
    return tls->loaded;
}

static void *new_reference(SSL_CTX *context)
{
    return SSL_CTX_up_ref(context) == 1 ? context : NULL;
}

bool cx_tls_open(const cx_tls_files *files, cx_tls **tls, cx_err *err)
{
    CX_AUTO(cx_tls_close) cx_tls *new_tls = cx_alloc(1, sizeof(*new_tls));

    new_tls->ca = cx_strdup(files->ca);
    new_tls->cert = cx_strdup(files->cert);
    new_tls->key = cx_strdup(files->key);
    new_tls->crl = cx_strdup(files->crl);
    new_tls->cluster = cx_strdup(files->cluster);
    new_tls->looked_ms = cx_now_ms();
    if (!load_files(new_tls, &new_tls->loaded, err))
        return false;
    if (new_tls->loaded->own_fault.code != CX_OK) {
        *err = new_tls->loaded->own_fault;
        return false;
    }
    *tls = CX_TAKE(new_tls);
    return true;
}

bool cx_tls_open_node(const char *cert_dir, const char *cluster, cx_tls **tls, cx_err *err)
{
    CX_AUTO(cx_free) char *ca = cx_path_join(cert_dir, "ca.crt");
    CX_AUTO(cx_free) char *cert = cx_path_join(cert_dir, "node.crt");
    CX_AUTO(cx_free) char *key = cx_path_join(cert_dir, "node.key");
    CX_AUTO(cx_free) char *crl = cx_path_join(cert_dir, "crl.pem");

    return cx_tls_open(&(cx_tls_files){ca, cert, key, crl, cluster}, tls, err);
}

void cx_tls_close(cx_tls **owner)
{
    cx_tls *tls = *owner;

    if (tls == NULL)
        return;
    loaded_free(&tls->loaded);
    cx_free(&tls->ca);
    cx_free(&tls->cert);
    cx_free(&tls->key);
    cx_free(&tls->crl);
    cx_free(&tls->cluster);
    cx_free(owner);
}

bool cx_tls_reload(cx_tls *tls, bool *changed, cx_err *err)
{
    struct loaded *loaded = NULL;

    if (changed != NULL)
        *changed = false;
    if (!is_changed(tls))
        return true;
    if (!load_files(tls, &loaded, err))
        return false;
    loaded_free(&tls->loaded);
    tls->loaded = loaded;
    tls->generation++;
    if (changed != NULL)
        *changed = true;
    if (loaded->own_fault.code == CX_OK)
        return true;
    *err = loaded->own_fault;
    return false;
}

void *cx_tls_server(void *tls)
{
    return new_reference(get_fresh(tls)->server);
}

void *cx_tls_server_optional(void *tls)
{
    struct loaded *loaded = get_fresh(tls);
    cx_err unused;

    if (loaded->server_optional == NULL &&
        !make_server(loaded, 0, &loaded->server_optional, &unused)) {
        SSL_CTX_free(CX_TAKE(loaded->server_optional));
        return NULL;
    }
    return new_reference(loaded->server_optional);
}

bool cx_tls_client_hook(void *ssl_ctx, void *arg, cx_err *err)
{
    cx_tls_peer *peer = arg;

    peer->error = (cx_err){0};
    SSL_CTX_set_msg_callback(ssl_ctx, forget_peer);
    return set_up_context(ssl_ctx, get_fresh(peer->tls), peer->node_id, peer, SSL_VERIFY_PEER, err);
}

const char *cx_tls_identity(cx_tls_peer *peer)
{
    get_fresh(peer->tls);
    snprintf(peer->identity, sizeof(peer->identity), "%p/%" PRIu64 "/%s", (void *)peer->tls,
             peer->tls->generation, peer->node_id != NULL ? peer->node_id : "");
    return peer->identity;
}

bool cx_tls_authenticate(cx_tls *tls, SSL *ssl, cx_identity *identity, cx_err *err)
{
    X509 *cert = SSL_get0_peer_certificate(ssl);
    const struct guard *guard = guard_of(ssl);
    cx_purpose purpose = SSL_is_server(ssl) ? CX_PURPOSE_CLIENT : CX_PURPOSE_SERVER;
    struct shown *shown = SSL_get_ex_data(ssl, get_slots()->shown);

    if (cert == NULL)
        return cx_fail(err, CX_UNAUTHENTICATED, "no client certificate");
    if ((guard == NULL || guard->trust != get_fresh(tls)->trust ||
         cx_wall_ms() >= (shown != NULL ? shown->not_after_ms : cx_cert_not_after_ms(cert))) &&
        !cx_trust_verify(tls->loaded->trust, cert, purpose, NULL, err))
        return false;
    if (shown != NULL) {
        *identity = shown->identity;
        return true;
    }
    if (!cx_cert_identity(cert, identity, err))
        return false;
    shown = cx_alloc(1, sizeof(*shown));
    *shown = (struct shown){*identity, cx_cert_not_after_ms(cert)};
    if (SSL_set_ex_data(ssl, get_slots()->shown, shown) != 1)
        cx_free(&shown);
    return true;
}

const char *cx_tls_refusal(const SSL *ssl)
{
    const cx_err *refusal = SSL_get_ex_data(ssl, get_slots()->refusal);

    return refusal != NULL ? refusal->message : "";
}

const cx_trust *cx_tls_trust(cx_tls *tls)
{
    return get_fresh(tls)->trust;
}

int64_t cx_tls_not_after_ms(const cx_tls *tls)
{
    return tls->loaded->cert != NULL ? cx_cert_not_after_ms(tls->loaded->cert) : 0;
}

const char *cx_tls_serial(const cx_tls *tls)
{
    return tls->loaded->serial;
}
