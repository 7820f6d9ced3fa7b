/* The store's files ca.key and ca.crt, which hold two authorities while one is replaced (change.h). */
#include <string.h>

#include <openssl/x509.h>

#include "base/io.h"
#include "store.h"

/* "no CA here" with what to do, in place of "no such file". */
static bool explain_missing(const ca_store *store, const char *path, cx_err *err)
{
    if (err->code != CX_NOT_FOUND)
        return ca_place_advise(&store->place, err);
    if (ca_place_has_moved(&store->place)) {
        cx_fail(err, CX_NOT_FOUND, "%s: the CA has moved to another host", store->place.folder);
        return cx_hint(err, "caxton config get ca_url says where; if a move was interrupted, run "
                            "caxton security move-ca on the host that is to have the CA");
    }
    if (strcmp(path, store->place.key) == 0 && cx_exists(store->place.cert)) {
        cx_fail(err, CX_NOT_FOUND, "%s: no CA key here, only its certificate", path);
        return cx_hint(err, "run this on the CA's host, or name the key with --ca-key") ||
               ca_place_name_host(&store->place, err);
    }
    cx_fail(err, CX_NOT_FOUND, "%s: no CA here", path);
    return cx_hint(err, "sudo caxton security init-ca makes one; --ca-dir, --ca-cert and --ca-key "
                        "name another place") ||
           ca_place_name_host(&store->place, err);
}

/* The text behind the first key, if it holds another key; else NULL. */
static const char *find_second_key(const char *text)
{
    static const char mark[] = "PRIVATE KEY-----";
    const char *begin = strstr(text, mark);
    const char *end = begin != NULL ? strstr(begin + 1, mark) : NULL;

    return end != NULL && strstr(end + 1, mark) != NULL ? end + strlen(mark) : NULL;
}

static bool has_key(const X509 *cert, const EVP_PKEY *key)
{
    return key != NULL && X509_get0_pubkey(cert) != NULL &&
           EVP_PKEY_eq(X509_get0_pubkey(cert), key) == 1;
}

/* The first certificate says which key signs. */
static void find_state(ca_store *store)
{
    if (has_key(store->cert, store->other_key)) {
        EVP_PKEY *key = store->key;

        store->key = store->other_key;
        store->other_key = key;
        store->state = CA_SWITCHED;
    }
    store->other_cert = NULL;
    for (int i = 1; i < sk_X509_num(store->certs); i++)
        if (has_key(sk_X509_value(store->certs, i), store->other_key))
            store->other_cert = sk_X509_value(store->certs, i);
    if (store->other_key != NULL && store->state != CA_SWITCHED)
        store->state = store->other_cert != NULL ? CA_ADDED : CA_REQUESTED;
}

bool ca_store_read_key(ca_store *store, const ca_key_options *options, cx_err *err)
{
    CX_AUTO(cx_secret_free) cx_buffer text = {0};
    const char *second;

    if (options->passphrase_file != NULL &&
        !cx_passphrase_read(options->passphrase_file, &store->passphrase, &store->is_passphrase_cut,
                            err))
        return cx_wrap(err, "--passphrase-file");
    /* Stricter than cx_key_read: no group may read the CA's key. */
    if (!cx_read_secret_file(store->place.key, CX_KEY_BYTES_MAX, &text, err))
        return explain_missing(store, store->place.key, err);
    second = find_second_key((const char *)text.data);
    return cx_key_from_pem(cx_buffer_bytes(&text), store->place.key, store->passphrase, &store->key,
                           err) &&
           (second == NULL || cx_key_from_pem(cx_bytes_of(second), store->place.key,
                                              store->passphrase, &store->other_key, err));
}

bool ca_store_read_cert(ca_store *store, cx_err *err)
{
    cx_cert_free(&store->cert);
    cx_certs_free(&store->certs);
    if (!cx_certs_read(store->place.cert, &store->certs, err))
        return explain_missing(store, store->place.cert, err);
    store->cert = sk_X509_value(store->certs, 0);
    X509_up_ref(store->cert);
    find_state(store);
    return cx_cert_cluster(store->cert, store->cluster, err) ||
           cx_wrap(err, "%s", store->place.cert);
}

bool ca_store_add_key(ca_store *store, cx_key_type type, cx_err *err)
{
    CX_AUTO(cx_secret_free) cx_buffer text = {0};

    if (store->is_passphrase_cut)
        return cx_passphrase_refuse_cut(err);
    cx_buffer_reserve(&text, CX_KEY_BYTES_MAX); /* growing would leave copies of a key behind */
    store->state = CA_REQUESTED;
    return cx_key_generate(type, &store->other_key, err) &&
           cx_key_to_pem(store->key, store->passphrase, &text, err) &&
           cx_key_to_pem(store->other_key, store->passphrase, &text, err) &&
           (store->dry_run || cx_rewrite(store->place.key, cx_buffer_bytes(&text), err));
}

bool ca_store_drop_other_key(ca_store *store, cx_err *err)
{
    CX_AUTO(cx_secret_free) cx_buffer text = {0};

    cx_key_free(&store->other_key);
    store->state = CA_SINGLE;
    return cx_key_to_pem(store->key, store->passphrase, &text, err) &&
           cx_rewrite(store->place.key, cx_buffer_bytes(&text), err);
}

X509 *ca_store_older(const ca_store *store)
{
    return store->state == CA_SWITCHED && store->other_cert != NULL ? store->other_cert
                                                                    : store->cert;
}

bool ca_store_has_expired(const ca_store *store, const X509 *authority)
{
    return cx_cert_not_after_ms(authority) <= store->now_ms;
}

X509 *ca_store_serving(const ca_store *store)
{
    return ca_store_has_expired(store, ca_store_older(store)) ? store->cert : ca_store_older(store);
}

bool ca_store_has_signed(const ca_store *store, X509 *cert)
{
    return cx_cert_is_signed_by(cert, store->cert) ||
           (store->other_cert != NULL && cx_cert_is_signed_by(cert, store->other_cert));
}
