#include "trust.h"

#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <openssl/x509.h>

#include "base/io.h"
#include "base/time.h"
#include "config/address.h"
#include "config/settings.h"
#include "http/client.h"
#include "pki/authority.h"
#include "pki/crl.h"
#include "pki/peer.h"

enum { ASK_MS = 2000, PAUSE_MS = 30000, LOCK_MS = 10000, NEEDED_MS = 20000 };
enum { ADDRESSES_MAX = 256, NOTE_MAX = 4096 };

static const char HTTPS[] = "https://";
static const char FOUND_URL[] = "ca_url", FAILURE[] = "trust/failure.json", LOCK[] = "trust/.lock";

/* ---- the pinned files */

/* Only a missing file counts as empty: a list that can't be read must not be replaced by an older one. */
static bool read_pinned(const char *path, cx_buffer *data, cx_err *err)
{
    return cx_read_file(path, CX_CERTS_BYTES_MAX, data, err) || err->code == CX_NOT_FOUND;
}

/* Empty content removes the file. */
static bool write_if_changed(const cx_config *config, const char *name, cx_bytes content,
                             cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_settings_path(config, name);
    CX_AUTO(cx_buffer_free) cx_buffer present = {0};

    if (!read_pinned(path, &present, err))
        return false;
    if (cx_bytes_equal(cx_buffer_bytes(&present), content))
        return true;
    return content.size == 0 ? cx_remove_file(path, err) : cx_replace(path, 0644, content, err);
}

/* Appends the newer list of each authority. Of two lists that have diverged the present one stays. */
static bool choose_lists(STACK_OF(X509) * authorities, cx_bytes offered_pem, cx_bytes present_pem,
                         cx_buffer *chosen, bool *has_diverged, cx_err *err)
{
    for (int i = 0; i < sk_X509_num(authorities); i++) {
        X509 *authority = sk_X509_value(authorities, i);
        CX_AUTO(cx_crl_free) X509_CRL *offered = cx_crl_find(offered_pem, authority);
        CX_AUTO(cx_crl_free) X509_CRL *present = cx_crl_find(present_pem, authority);
        cx_crl_verdict verdict = offered != NULL ? cx_crl_compare(offered, present) : CX_CRL_KEEP;
        X509_CRL *newer = verdict == CX_CRL_TAKE ? offered : present;

        if (!cx_is_authority(authority) || newer == NULL)
            continue;
        *has_diverged |= verdict == CX_CRL_DIVERGED;
        if (!cx_crl_to_pem(newer, chosen, err))
            return false;
    }
    return true;
}

static bool check_authorities(const cx_config *config, STACK_OF(X509) * authorities, cx_err *err)
{
    char cluster[CX_ID_SIZE];

    return cx_cert_cluster(sk_X509_value(authorities, 0), cluster, err) &&
           (strcmp(cluster, config->cluster) == 0 ||
            cx_fail(err, CX_CERT_INVALID, "it is the CA of the cluster %s, not %s", cluster,
                    config->cluster));
}

/* authorities_pem empty: the pinned ones stay. Only a pin opts in, so a refresh can't undo an opt-out.
 * verifier: what was pinned when the CA's answer was verified; NULL for anything but such an answer.
 * While ca.crt is replaced, crl.pem has the lists of the
 * old and the new authorities, so that no reader and no crash sees an authority without its list. */
static bool update_pinned(const cx_config *config, cx_bytes authorities_pem, cx_bytes lists_pem,
                          bool is_pin, const cx_buffer *verifier, cx_err *err)
{
    CX_AUTO(cx_free) char *lock_path = cx_settings_path(config, LOCK);
    CX_AUTO(cx_free) char *ca = cx_settings_path(config, SETTINGS_TRUST_CA);
    CX_AUTO(cx_free) char *crl = cx_settings_path(config, SETTINGS_TRUST_CRL);
    CX_AUTO(cx_certs_free) STACK_OF(X509) *authorities = NULL;
    CX_AUTO(cx_buffer_free) cx_buffer pinned = {0}, present = {0}, chosen = {0}, both = {0};
    CX_AUTO(cx_fd_close) int lock = -1;
    bool has_diverged = false;

    if (!cx_lock_wait(lock_path, LOCK_MS, &lock, err) || !read_pinned(ca, &pinned, err) ||
        !read_pinned(crl, &present, err))
        return false;
    if (!is_pin && pinned.size == 0)
        return cx_fail(err, CX_NOT_FOUND, "%s is missing or empty", ca);
    if (verifier != NULL && !cx_bytes_equal(cx_buffer_bytes(verifier), cx_buffer_bytes(&pinned)) &&
        !cx_bytes_equal(authorities_pem, cx_buffer_bytes(&pinned)))
        return cx_fail(err, CX_BUSY, "%s has changed while the CA was asked", ca);
    if (authorities_pem.size == 0)
        authorities_pem = cx_buffer_bytes(&pinned);
    if (!cx_certs_from_pem(authorities_pem, "ca.crt", &authorities, err) ||
        !check_authorities(config, authorities, err) ||
        !choose_lists(authorities, lists_pem, cx_buffer_bytes(&present), &chosen, &has_diverged,
                      err))
        return false;
    if (!cx_bytes_equal(authorities_pem, cx_buffer_bytes(&pinned))) {
        cx_buffer_add(&both, chosen.data, chosen.size);
        cx_buffer_add(&both, present.data, present.size);
        if (!write_if_changed(config, SETTINGS_TRUST_CRL, cx_buffer_bytes(&both), err) ||
            !write_if_changed(config, SETTINGS_TRUST_CA, authorities_pem, err))
            return false;
    }
    if (!write_if_changed(config, SETTINGS_TRUST_CRL, cx_buffer_bytes(&chosen), err))
        return false;
    return !has_diverged ||
           cx_fail(err, CX_EXISTS, "the CA's list lacks revocations that %s has", crl) ||
           cx_hint(err, "on the CA's host, `caxton security distribute-crl` merges the lists");
}

/* The node gets revocations by distribute-crl, also while the CA is down. Its file is judged without the lock: with thousands
 * of false lists in it, the node's user could keep the lock from those who bring the CA's list. */
static void take_node_list(const cx_config *config)
{
    CX_AUTO(cx_free) char *path = cx_config_cert(config, "crl.pem");
    CX_AUTO(cx_free) char *ca = cx_settings_path(config, SETTINGS_TRUST_CA);
    CX_AUTO(cx_free) char *crl = cx_settings_path(config, SETTINGS_TRUST_CRL);
    CX_AUTO(cx_certs_free) STACK_OF(X509) *authorities = NULL;
    CX_AUTO(cx_buffer_free) cx_buffer pem = {0}, present = {0}, chosen = {0};
    bool has_diverged = false;
    cx_err ignored; /* the CA's list meets the same error */

    cx_read_plain_file(path, CX_CERTS_BYTES_MAX, &pem);
    if (cx_certs_read(ca, &authorities, &ignored) && read_pinned(crl, &present, &ignored) &&
        choose_lists(authorities, cx_buffer_bytes(&pem), cx_buffer_bytes(&present), &chosen,
                     &has_diverged, &ignored) &&
        !cx_bytes_equal(cx_buffer_bytes(&chosen), cx_buffer_bytes(&present)))
        (void)!update_pinned(config, (cx_bytes){0}, cx_buffer_bytes(&chosen), false, NULL,
                             &ignored);
}

/* ---- the CA */

/* NULL: none is recorded. */
static char *read_found_url(const cx_config *config)
{
    CX_AUTO(cx_free) char *path = cx_settings_path(config, FOUND_URL);
    CX_AUTO(cx_buffer_free) cx_buffer line = {0};

    if (cx_settings_opted_in(config))
        cx_read_plain_file(path, NOTE_MAX, &line);
    return line.size > 1 ? cx_strndup((const char *)line.data, line.size - 1) : NULL;
}

/* Only https://HOST:PORT is added, in its normal form, and each address once. */
static void add_url(cx_list *urls, const char *url)
{
    CX_AUTO(cx_free) char *bare = NULL, *address = NULL, *normal = NULL;
    cx_err ignored;

    if (url == NULL || !cx_starts_with(url, HTTPS) || urls->count >= ADDRESSES_MAX)
        return;
    bare = cx_strndup(url + strlen(HTTPS), strcspn(url + strlen(HTTPS), "/"));
    if (!cx_address_normal(bare, 443, &address, &ignored))
        return;
    normal = cx_format("%s%s", HTTPS, address);
    if (!cx_list_has(urls, normal))
        cx_list_add(urls, normal);
}

static void add_hosts(cx_list *urls, const cx_list *addresses, const char *url_with_port)
{
    for (size_t i = 0; addresses != NULL && i < addresses->count; i++) {
        CX_AUTO(cx_free) char *normal = NULL, *address = NULL, *url = NULL;
        cx_err ignored;

        if (!cx_address_normal(addresses->items[i], CX_CA_PORT, &normal, &ignored))
            continue;
        address = cx_address_combine(normal, url_with_port + strlen(HTTPS));
        url = cx_format("%s%s", HTTPS, address);
        add_url(urls, url);
    }
}

static bool fail_without_url(cx_err *err)
{
    return cx_fail(err, CX_UNAVAILABLE, "this host does not know the address of cx-ca serve") ||
           cx_hint(err, "set ca_url in config.yaml");
}

static bool open_tls(const cx_config *config, const char *ca_file, cx_tls **tls, cx_err *err)
{
    CX_AUTO(cx_free) char *crl = cx_trust_crl_beside(ca_file);

    return cx_tls_open(&(cx_tls_files){.ca = ca_file, .crl = crl, .cluster = config->cluster}, tls,
                       err);
}

/* Asks all addresses at once. The first one in the list that proves to be the CA is believed, and
 * *found is its place. Without one, err is the error of the first address. */
static bool fetch_from_first(const cx_config *config, const cx_list *urls, size_t *found,
                             cx_err *err)
{
    static const char *const files[] = {"ca.crt", "crl.pem"};
    size_t count = urls->count * 2;
    CX_AUTO(cx_free) char *ca = cx_settings_path(config, SETTINGS_TRUST_CA);
    CX_AUTO(cx_tls_close) cx_tls *tls = NULL;
    CX_AUTO(cx_free) cx_tls_peer *peers = cx_alloc(count, sizeof *peers);
    CX_AUTO(cx_free) cx_http_request *requests = cx_alloc(count, sizeof *requests);
    CX_AUTO(cx_free) cx_http_answer *answers = cx_alloc(count, sizeof *answers);
    CX_AUTO(cx_list_free) cx_list targets = {0};
    CX_AUTO(cx_http_close) cx_http *http = cx_http_open();
    CX_AUTO(cx_buffer_free) cx_buffer verifier = {0};
    bool is_done;

    if (!read_pinned(ca, &verifier, err) || !open_tls(config, ca, &tls, err))
        return false;
    for (size_t i = 0; i < count; i++) {
        CX_AUTO(cx_free) char *target = cx_format("%s/%s", urls->items[i / 2], files[i % 2]);

        cx_list_add(&targets, target);
        peers[i] = (cx_tls_peer){.tls = tls, .node_id = CX_CA_SERVER_NAME};
        requests[i] = (cx_http_request){.url = targets.items[i],
                                        .answer_max = CX_CERTS_BYTES_MAX,
                                        .timeout_ms = ASK_MS,
                                        .tls_hook = cx_tls_client_hook,
                                        .tls_arg = &peers[i]};
    }
    is_done = cx_http_do_all(http, requests, count, count, answers, err);
    /* 404: the CA has not revoked anything yet. */
    for (*found = 0; is_done && *found < urls->count; ++*found) {
        const cx_http_answer *pair = &answers[*found * 2];

        if (pair[0].status == 200 && (pair[1].status == 200 || pair[1].status == 404))
            break;
    }
    if (is_done && *found < urls->count) {
        is_done =
            update_pinned(config, cx_buffer_bytes(&answers[*found * 2].body),
                          cx_buffer_bytes(&answers[*found * 2 + 1].body), false, &verifier, err);
    } else if (is_done) {
        size_t failed = answers[0].status == 200 ? 1 : 0;

        *err = peers[failed].error.code != CX_OK ? peers[failed].error : answers[failed].error;
        if (err->code == CX_OK)
            cx_fail(err, CX_UNAVAILABLE, "HTTP status %d", answers[failed].status);
        is_done = cx_wrap(err, "the CA at %s", urls->items[0]);
    }
    for (size_t i = 0; i < count; i++)
        cx_http_answer_free(&answers[i]);
    return is_done;
}

/* The address of config.yaml goes first: a hostile member could offer itself as a relay to the CA, and
 * drop the connections once it is recorded. */
static bool search_ca(const cx_config *config, const settings_ca_search *search, cx_err *err)
{
    CX_AUTO(cx_free) char *recorded = read_found_url(config), *line = NULL;
    CX_AUTO(cx_list_free) cx_list urls = {0};
    size_t found = 0;
    bool is_configured;

    add_url(&urls, config->configured_ca_url);
    is_configured = urls.count > 0;
    add_url(&urls, search->url);
    add_url(&urls, recorded);
    if (urls.count == 0)
        return fail_without_url(err);
    if (!fetch_from_first(config, &urls, &found, err)) {
        if (err->code == CX_EXISTS)
            return false;
        add_hosts(&urls, &config->seeds, urls.items[0]);
        add_hosts(&urls, search->members, urls.items[0]);
        if (!fetch_from_first(config, &urls, &found, err))
            return false;
    }
    /* A host without ca_url renews nothing over the network, and a search must not change that. */
    line = !is_configured || found == 0 ? cx_strdup("") : cx_format("%s\n", urls.items[found]);
    return write_if_changed(config, FOUND_URL, cx_bytes_of(line), err);
}

static bool find_known_url(const cx_config *config, const char *given, cx_list *urls, cx_err *err)
{
    CX_AUTO(cx_free) char *recorded = read_found_url(config);

    add_url(urls, given != NULL ? given : recorded != NULL ? recorded : config->configured_ca_url);
    return urls->count > 0 || fail_without_url(err);
}

/* Then err is that failure. A time in the future counts as long ago: the clock was set back. */
static bool has_failed_recently(const char *path, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *failure = NULL;
    int64_t age_ms;

    if (!cx_json_read_file(path, NOTE_MAX, &failure, err))
        return false;
    age_ms = cx_wall_ms() - cx_json_int_or_zero(failure, "at_ms");
    cx_err_from_json(failure, err);
    return age_ms >= 0 && age_ms < PAUSE_MS;
}

/* Only a timeout is worth a pause: every other failure is quick. */
static void note_outcome(const char *path, const cx_err *failure)
{
    CX_AUTO(cx_json_free) json_t *note = NULL;
    CX_AUTO(cx_free) char *line = NULL;
    cx_err ignored;

    if (failure == NULL || failure->code != CX_TIMEOUT) {
        (void)unlink(path);
        return;
    }
    note = cx_err_to_json(failure);
    json_object_set_new(note, "at_ms", json_integer(cx_wall_ms()));
    line = cx_json_line(note);
    (void)!cx_replace(path, 0644, cx_bytes_of(line), &ignored);
}

bool settings_need_opt_in(const cx_config *config, cx_err *err)
{
    return cx_settings_opted_in(config) ||
           cx_fail(err, CX_CONFIG, "%s has not opted in to the cluster's settings",
                   config->node_id) ||
           cx_hint(err, "as root on that host: caxton config opt-in");
}

bool settings_trust_open(const cx_config *config, cx_trust **trust, cx_err *err)
{
    CX_AUTO(cx_free) char *ca = cx_settings_path(config, SETTINGS_TRUST_CA);
    CX_AUTO(cx_free) char *crl = cx_settings_path(config, SETTINGS_TRUST_CRL);

    return settings_need_opt_in(config, err) && cx_trust_open(ca, crl, config->cluster, trust, err);
}

bool settings_trust_signing_id(const cx_config *config, char id[CX_KEY_ID_SIZE], cx_err *err)
{
    CX_AUTO(cx_free) char *ca = cx_settings_path(config, SETTINGS_TRUST_CA);
    CX_AUTO(cx_cert_free) X509 *authority = NULL;

    if (!cx_cert_read(ca, &authority, err))
        return false;
    cx_key_id(X509_get0_pubkey(authority), id);
    return true;
}

json_t *settings_trust_fingerprints(const cx_config *config)
{
    CX_AUTO(cx_free) char *ca = cx_settings_path(config, SETTINGS_TRUST_CA);
    CX_AUTO(cx_certs_free) STACK_OF(X509) *certs = NULL;
    json_t *fingerprints = json_array();
    char fingerprint[CX_FINGERPRINT_SIZE];
    cx_err ignored;

    (void)!cx_certs_read(ca, &certs, &ignored);
    for (int i = 0; i < sk_X509_num(certs); i++) {
        cx_cert_fingerprint(sk_X509_value(certs, i), fingerprint);
        if (cx_is_authority(sk_X509_value(certs, i)))
            json_array_append_new(fingerprints, json_string(fingerprint));
    }
    return fingerprints;
}

bool settings_trust_pin(const cx_config *config, cx_bytes authorities, cx_err *err)
{
    CX_AUTO(cx_free) char *directory = cx_settings_path(config, "trust");

    return cx_make_folders(directory, 0755, NULL, err) &&
           update_pinned(config, authorities, (cx_bytes){0}, true, NULL, err);
}

bool settings_trust_unpin(const cx_config *config, cx_err *err)
{
    CX_AUTO(cx_free) char *lock_path = cx_settings_path(config, LOCK);
    CX_AUTO(cx_free) char *ca = cx_settings_path(config, SETTINGS_TRUST_CA);
    CX_AUTO(cx_fd_close) int lock = -1;

    return cx_lock_wait(lock_path, LOCK_MS, &lock, err) && cx_remove_file(ca, err);
}

bool settings_trust_check_server(const cx_config *config, const char *ca_file, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list urls = {0};
    CX_AUTO(cx_tls_close) cx_tls *tls = NULL;
    CX_AUTO(cx_json_free) json_t *answer = NULL;

    add_url(&urls, config->configured_ca_url);
    if (!open_tls(config, ca_file, &tls, err))
        return false;
    if (urls.count == 0)
        return true;

    const cx_peer ca = {tls, CX_CA_SERVER_NAME, urls.items[0] + strlen(HTTPS), "/ca.crt"};

    return cx_peer_call(&ca, NULL, ASK_MS, &answer, err) || err->code != CX_CERT_INVALID ||
           cx_wrap(err, "%s is not the CA that answers at %s", ca_file, urls.items[0]) ||
           cx_hint(err, "give the fingerprint of the cluster's CA with --fingerprint");
}

bool settings_trust_refresh(const cx_config *config, const settings_ca_search *search, cx_err *err)
{
    CX_AUTO(cx_free) char *failure = cx_settings_path(config, FAILURE);
    CX_AUTO(cx_list_free) cx_list urls = {0};
    size_t found;
    bool is_reached;

    if (!settings_need_opt_in(config, err))
        return false;
    take_node_list(config);
    if (search == NULL && has_failed_recently(failure, err))
        return false;
    is_reached = search != NULL ? search_ca(config, search, err)
                                : find_known_url(config, NULL, &urls, err) &&
                                      fetch_from_first(config, &urls, &found, err);
    note_outcome(failure, is_reached ? NULL : err);
    return is_reached;
}

bool settings_trust_countersign(const cx_config *config, const char *url, const char *ca_file,
                                const json_t *order, const json_t *earlier, bool is_needed,
                                json_t **countersignature, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list urls = {0};
    CX_AUTO(cx_tls_close) cx_tls *tls = NULL;
    CX_AUTO(cx_json_free)
    json_t *answer = NULL,
           *request = json_pack("{s:O, s:O*}", "order", order, "countersignature", earlier);
    cx_identity who;

    if (!find_known_url(config, url, &urls, err) || !open_tls(config, ca_file, &tls, err))
        return false;

    const cx_peer ca = {tls, CX_CA_SERVER_NAME, urls.items[0] + strlen(HTTPS), "/countersign"};

    if (!cx_peer_call(&ca, request, is_needed ? NEEDED_MS : ASK_MS, &answer, err) ||
        !cx_order_check_countersignature(order, json_object_get(answer, "countersignature"),
                                         cx_tls_trust(tls), &who, err))
        return cx_wrap(err, "the CA at %s", urls.items[0]);
    *countersignature = json_incref(json_object_get(answer, "countersignature"));
    return true;
}
