/* The check `http`: what a visitor gets. Each run has new connections and no cookies, as a new visitor has.
 *
 * Redirects are followed here and not by libcurl, which would send all headers but two to any host. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include <curl/curl.h>

#include "base/io.h"
#include "base/secret.h"
#include "base/time.h"
#include "page_text.h"
#include "probe.h"

enum {
    BODY_READ = 64 * 1024, /* so much of a page must arrive; more only in search of the text */
    EXPIRY_DAYS = 14,      /* certificates that renew themselves do it earlier */
    URGENT_DAYS = 3,
    OTHER_FAMILY_MS = 4000, /* enough for a connection whose first two packets are lost */
};

static const int64_t day_ms = INT64_C(24) * 60 * 60 * 1000;

/* The parts of a URL that may be shown. A query or a user may be a secret, and every node shows the message. */
struct place {
    char *scheme, *host, *port, *shown;
};

struct visit {
    struct probe *probe;
    CURL *handle;
    const char *text; /* that the page must have; or NULL */
    int64_t redirects_max;
    cx_list headers; /* secret */
    struct curl_slist *header_list;
    const char *cookie; /* the value of that header */
    struct place first, place;
    int64_t certificate_ends_ms; /* the earliest on the way; 0: no TLS */
    int64_t certificate_life_ms;
    bool is_end_of_issuer;
    long family;                          /* by which the first host is asked: CURL_IPRESOLVE_… */
    char first_address[INET6_ADDRSTRLEN]; /* that the first request has tried last; or "" */
    bool has_connected;                   /* the first request */
    /* Of the request under way. */
    long status;
    size_t body_size;
    cx_buffer tail;
    bool has_text, has_enough, is_late;
    char detail[CURL_ERROR_SIZE];
};

/* ---- places */

static void place_free(struct place *place)
{
    cx_free(&place->scheme);
    cx_free(&place->host);
    cx_free(&place->port);
    cx_free(&place->shown);
}

static char *url_part(CURLU *url, CURLUPart part, unsigned flags)
{
    char *text = NULL, *copy;

    curl_url_get(url, part, &text, flags);
    copy = cx_strdup(text != NULL ? text : "");
    curl_free(text);
    return copy;
}

/* False: it is no URL of http or https. */
static bool place_read(const char *text, struct place *place)
{
    CURLU *url = curl_url();
    bool is_url = curl_url_set(url, CURLUPART_URL, text, 0) == CURLUE_OK;
    CX_AUTO(cx_free) char *port = url_part(url, CURLUPART_PORT, 0);
    CX_AUTO(cx_free) char *path = url_part(url, CURLUPART_PATH, 0);

    place_free(place);
    place->scheme = url_part(url, CURLUPART_SCHEME, 0);
    place->host = url_part(url, CURLUPART_HOST, 0);
    place->port = url_part(url, CURLUPART_PORT, CURLU_DEFAULT_PORT);
    /* After a semicolon, Java's servers put the session. */
    path[strcspn(path, ";")] = '\0';
    place->shown =
        cx_format("%s://%s%s%s%s", place->scheme, place->host, port[0] ? ":" : "", port, path);
    curl_url_cleanup(url);
    return is_url && (strcmp(place->scheme, "http") == 0 || strcmp(place->scheme, "https") == 0);
}

static bool is_at(const struct place *place, const char *scheme, const char *port)
{
    return strcmp(place->scheme, scheme) == 0 && strcmp(place->port, port) == 0;
}

/* Another port may be another program, and plain HTTP after HTTPS can be read on the way. */
static bool may_get_headers(const struct place *first, const struct place *place)
{
    return strcasecmp(first->host, place->host) == 0 &&
           (is_at(place, first->scheme, first->port) ||
            (is_at(first, "http", "80") && is_at(place, "https", "443")));
}

/* ---- one request */

static bool is_listed(const struct visit *visit)
{
    const json_t *status;
    size_t i;

    json_array_foreach (json_object_get(visit->probe->check, "status"), i, status)
        if (json_integer_value(status) == visit->status)
            return true;
    return false;
}

/* One that the check expects is the answer itself. */
static bool is_redirect_to_follow(const struct visit *visit)
{
    long status = visit->status;

    return ((status >= 301 && status <= 303) || status == 307 || status == 308) &&
           visit->redirects_max > 0 && !is_listed(visit);
}

static bool has_good_status(const struct visit *visit)
{
    return json_object_get(visit->probe->check, "status") != NULL
               ? is_listed(visit)
               : visit->status >= 200 && visit->status < 400;
}

static size_t on_body(char *data, size_t size, size_t count, void *arg)
{
    struct visit *visit = arg;

    (void)size; /* always 1 */
    curl_easy_getinfo(visit->handle, CURLINFO_RESPONSE_CODE, &visit->status);
    /* libcurl does not look at the clock while it unpacks, and a few bytes can unpack to gigabytes. */
    visit->is_late = cx_now_ms() > visit->probe->until_ms;
    if (is_redirect_to_follow(visit))
        return visit->is_late ? 0 : count;
    if (!visit->has_text)
        visit->has_text =
            page_search(visit->text, (cx_bytes){(uint8_t *)data, count}, &visit->tail);
    visit->body_size += count;
    visit->has_enough =
        !has_good_status(visit) || (visit->has_text && visit->body_size > BODY_READ);
    return visit->has_enough || visit->is_late ? 0 : count;
}

/* libcurl tells the address only of a connection that was made. */
static curl_socket_t open_socket(void *arg, curlsocktype purpose, struct curl_sockaddr *to)
{
    struct visit *visit = arg;

    (void)purpose;
    if (visit->family != CURL_IPRESOLVE_WHATEVER && visit->first_address[0] == '\0' &&
        !probe_has_route(&to->addr, to->addrlen))
        return CURL_SOCKET_BAD;
    probe_note_address(visit->probe, &to->addr, to->addrlen);
    return socket(to->family, to->socktype | SOCK_CLOEXEC, to->protocol);
}

/* Keeps the second visit to the addresses that the first has got, so that it costs no question to DNS. */
static int refuses_to_resolve(void *resolver, void *reserved, void *arg)
{
    const struct visit *visit = arg;

    (void)resolver;
    (void)reserved;
    return visit->family != CURL_IPRESOLVE_WHATEVER && visit->first_address[0] == '\0';
}

static CURLcode perform(struct visit *visit)
{
    int64_t left_ms = visit->probe->until_ms - cx_now_ms();

    if (left_ms <= 0)
        return CURLE_OPERATION_TIMEDOUT;
    curl_easy_setopt(visit->handle, CURLOPT_TIMEOUT_MS, (long)left_ms);
    return curl_easy_perform(visit->handle);
}

/* To read the file of all CAs takes ten times as long as a handshake. Their directory gives the one that is needed, so
 * the file is only asked before a certificate is refused. */
static CURLcode perform_trusting(struct visit *visit)
{
    char *all_cas = NULL;
    CURLcode result;

    curl_easy_setopt(visit->handle, CURLOPT_CAINFO, NULL);
    result = perform(visit);
    if (result != CURLE_PEER_FAILED_VERIFICATION && result != CURLE_SSL_CACERT_BADFILE)
        return result;
    curl_easy_getinfo(visit->handle, CURLINFO_CAINFO, &all_cas);
    curl_easy_setopt(visit->handle, CURLOPT_CAINFO, all_cas);
    return perform(visit);
}

/* A time of a certificate, from libcurl's text of it; 0: not known. */
static int64_t read_time_ms(const struct curl_slist *fields, const char *name)
{
    for (const struct curl_slist *field = fields; field != NULL; field = field->next)
        if (cx_starts_with(field->data, name)) {
            time_t seconds = curl_getdate(field->data + strlen(name), NULL);

            return seconds > 0 ? (int64_t)seconds * 1000 : 0;
        }
    return 0;
}

/* Notes the earliest end in the peer's chain. A certificate that has expired without failing the handshake is not needed. */
static void note_earliest_end(struct visit *visit)
{
    struct curl_certinfo *chain = NULL;

    curl_easy_getinfo(visit->handle, CURLINFO_CERTINFO, &chain);
    for (int i = 0; chain != NULL && i < chain->num_of_certs; i++) {
        int64_t ends_ms = read_time_ms(chain->certinfo[i], "Expire date:");

        if (ends_ms == 0 || (i > 0 && ends_ms < cx_wall_ms()))
            continue;
        if (visit->certificate_ends_ms == 0 || ends_ms < visit->certificate_ends_ms) {
            visit->certificate_ends_ms = ends_ms;
            visit->certificate_life_ms = ends_ms - read_time_ms(chain->certinfo[i], "Start date:");
            visit->is_end_of_issuer = i > 0;
        }
    }
}

static CURLcode request(struct visit *visit, const char *url)
{
    bool is_trusted = may_get_headers(&visit->first, &visit->place);
    const char *host = visit->place.host + (visit->place.host[0] == '[');
    struct probe *probe = visit->probe;
    char *address = NULL;
    CURLcode result;

    snprintf(probe->target, sizeof probe->target, "%.*s", (int)strcspn(host, "]"), host);
    probe->address[0] = '\0';
    curl_easy_setopt(visit->handle, CURLOPT_URL, url);
    curl_easy_setopt(visit->handle, CURLOPT_HTTPHEADER, is_trusted ? visit->header_list : NULL);
    curl_easy_setopt(visit->handle, CURLOPT_COOKIE, is_trusted ? visit->cookie : NULL);
    curl_easy_setopt(visit->handle, CURLOPT_IPRESOLVE,
                     strcasecmp(visit->first.host, visit->place.host) == 0
                         ? visit->family
                         : CURL_IPRESOLVE_WHATEVER);
    result = perform_trusting(visit);
    curl_easy_getinfo(visit->handle, CURLINFO_RESPONSE_CODE, &visit->status);
    curl_easy_getinfo(visit->handle, CURLINFO_PRIMARY_IP, &address);
    /* After a failure, that may be the address of the request before. */
    if (address != NULL && address[0] != '\0' &&
        (visit->status != 0 || probe->address[0] == '\0') && result != CURLE_COULDNT_RESOLVE_HOST)
        snprintf(probe->address, sizeof probe->address, "%s", address);
    note_earliest_end(visit);
    if (visit->has_enough)
        return CURLE_OK;
    return visit->is_late ? CURLE_OPERATION_TIMEDOUT : result;
}

/* ---- the verdict */

/* A server may repeat what it was sent. */
static char *without_secrets(const struct visit *visit, char *text)
{
    for (size_t i = 0; i < visit->headers.count; i++)
        if (strncasecmp(visit->headers.items[i], "Host:", strlen("Host:")) != 0)
            cx_secret_hide(text, strchr(visit->headers.items[i], ' ') + 1);
    return text;
}

/* Begins the message with the subject of a sentence. */
static void say_place(struct visit *visit, int64_t redirects)
{
    cx_buffer_add_text(&visit->probe->message, visit->first.shown);
    if (redirects > 0)
        cx_buffer_addf(&visit->probe->message, " leads to %.100s, which",
                       without_secrets(visit, visit->place.shown));
}

static void judge_failure(struct visit *visit, CURLcode result)
{
    const char *reason = visit->detail[0] != '\0' ? without_secrets(visit, visit->detail)
                                                  : curl_easy_strerror(result);
    char limit[CX_TIME_TEXT_SIZE];
    long number = 0;

    curl_easy_getinfo(visit->handle, CURLINFO_OS_ERRNO, &number);
    if (result == CURLE_COULDNT_CONNECT && number != 0)
        reason = strerrordesc_np((int)number);
    /* Only libcurl's text says in which step the time ran out. */
    if (result == CURLE_COULDNT_RESOLVE_HOST || cx_starts_with(reason, "Resolving timed out"))
        probe_say(visit->probe, CX_HEALTH_CRITICAL,
                  " can't be reached: its name can't be resolved%s",
                  result == CURLE_OPERATION_TIMEDOUT ? ", since DNS does not answer" : "");
    else if (result == CURLE_OPERATION_TIMEDOUT)
        probe_say(visit->probe, CX_HEALTH_CRITICAL, " gives no %sanswer within %s",
                  visit->status != 0 ? "complete " : "",
                  cx_duration_text(visit->probe->timeout_ms, limit));
    else
        probe_say(visit->probe, CX_HEALTH_CRITICAL, " %s: %s",
                  visit->status != 0 ? "breaks off its answer" : "can't be reached", reason);
    if (result == CURLE_PEER_FAILED_VERIFICATION &&
        strstr(reason, "signed cert") != NULL) /* OpenSSL's text */
        cx_buffer_add_text(&visit->probe->message,
                           ". To accept that, give the check `insecure: true`");
}

/* Two kinds of certificates are renewed late by design, when a third of their life is left: those of a day or less (Caddy,
 * step-ca), and those of six days (Let's Encrypt). */
static bool is_short_lived(int64_t life_ms)
{
    return life_ms < day_ms * 3 / 2 || life_ms / day_ms == 6;
}

/* Says with how much time left a certificate is critical. */
static int64_t urgent_ms(int64_t life_ms)
{
    return is_short_lived(life_ms) ? life_ms / 6 : URGENT_DAYS * day_ms;
}

/* Says with how much time left a certificate is a warning. A server sees only now and then that a renewal is due. */
static int64_t warning_ms(int64_t life_ms)
{
    int64_t share_ms = life_ms / (is_short_lived(life_ms) ? 4 : 3);

    return share_ms < EXPIRY_DAYS * day_ms ? share_ms : EXPIRY_DAYS * day_ms;
}

/* Only a check with `insecure` gets here with an expired certificate. One that nobody has renewed for a month, as that of an old
 * device, is no outage. */
static void judge_certificate(const struct visit *visit)
{
    enum { ABANDONED_DAYS = 30 };
    int64_t left_ms = visit->certificate_ends_ms - cx_wall_ms();
    struct probe *probe = visit->probe;

    probe_say(probe,
              left_ms < -ABANDONED_DAYS * day_ms                  ? CX_HEALTH_WARNING
              : left_ms <= urgent_ms(visit->certificate_life_ms)  ? CX_HEALTH_CRITICAL
              : left_ms <= warning_ms(visit->certificate_life_ms) ? CX_HEALTH_WARNING
                                                                  : CX_HEALTH_OK,
              ", its %scertificate ", visit->is_end_of_issuer ? "issuer's " : "");
    if (left_ms <= 0)
        cx_buffer_add_text(&probe->message, "has expired");
    else if (left_ms < day_ms)
        cx_buffer_addf(&probe->message, "ends in %" PRId64 " hours", left_ms * 24 / day_ms);
    else
        cx_buffer_addf(&probe->message, "ends in %" PRId64 " days", left_ms / day_ms);
}

static void judge_page(const struct visit *visit)
{
    struct probe *probe = visit->probe;
    const json_t *status;
    size_t i;

    probe->has_answer = true;
    if (visit->status == 200)
        probe->body = visit->body_size > 0 ? "filled" : "empty";
    probe->certificate_ends_ms = visit->certificate_ends_ms;
    probe_say(probe, CX_HEALTH_OK, " answers %ld", visit->status);
    if (!has_good_status(visit)) {
        probe->health = CX_HEALTH_CRITICAL;
        json_array_foreach (json_object_get(probe->check, "status"), i, status)
            cx_buffer_addf(&probe->message, "%s %d", i == 0 ? ", not" : " or",
                           (int)json_integer_value(status));
    } else if (!visit->has_text) {
        probe_say(probe, CX_HEALTH_CRITICAL, ", but without the text \"%.80s\"", visit->text);
    } else if (visit->certificate_ends_ms != 0) {
        judge_certificate(visit);
    }
}

/* A URL may come twice on a way that ends, since a cookie was set in between. So only the count tells a loop. */
static void follow(struct visit *visit, const char *first_url)
{
    CX_AUTO(cx_free) char *url = cx_strdup(first_url);

    for (int64_t redirects = 0;; redirects++) {
        CX_AUTO(place_free) struct place next = {0};
        CURLcode result = request(visit, url);
        char *location = NULL;

        if (redirects == 0) {
            memcpy(visit->first_address, visit->probe->address, sizeof visit->first_address);
            visit->has_connected = result != CURLE_COULDNT_CONNECT;
        }
        curl_easy_getinfo(visit->handle, CURLINFO_REDIRECT_URL, &location);
        if (result == CURLE_OK && is_redirect_to_follow(visit) && location != NULL &&
            place_read(location, &next) && redirects < visit->redirects_max) {
            cx_free(&url);
            url = cx_strdup(location);
            place_free(&visit->place);
            visit->place = next;
            next = (struct place){0};
            continue;
        }
        say_place(visit, redirects);
        if (result != CURLE_OK)
            judge_failure(visit, result);
        else if (!is_redirect_to_follow(visit))
            judge_page(visit);
        else if (location != NULL && redirects == visit->redirects_max)
            probe_say(visit->probe, CX_HEALTH_CRITICAL,
                      " redirects again: a loop, or more than %" PRId64 " redirects", redirects);
        else
            probe_say(visit->probe, CX_HEALTH_CRITICAL,
                      " answers %ld, but names no URL of http or https", visit->status);
        return;
    }
}

/* ---- the visit */

static void visit_close(struct visit *visit)
{
    if (visit->handle != NULL) {
        curl_easy_cleanup(visit->handle);
        curl_slist_free_all(visit->header_list);
    }
    cx_list_free(&visit->headers);
    cx_buffer_free(&visit->tail);
    place_free(&visit->first);
    place_free(&visit->place);
}

/* At each run, so a new secret counts at once. */
static bool read_headers(struct visit *visit, cx_err *err)
{
    const char *path = json_string_value(json_object_get(visit->probe->check, "headers_file"));
    CX_AUTO(cx_buffer_free) cx_buffer file = {0};

    if (path == NULL)
        return true;
    if (!cx_read_file(path, PAGE_HEADERS_MAX, &file, err))
        return cx_wrap(err, "headers_file");
    if (!page_read_headers(cx_buffer_bytes(&file), &visit->headers, err))
        return cx_wrap(err, "headers_file: %s", path);
    for (size_t i = 0; i < visit->headers.count; i++) {
        const char *header = visit->headers.items[i];

        /* libcurl joins it with the cookies that are set on the way. */
        if (strncasecmp(header, "Cookie: ", strlen("Cookie: ")) == 0)
            visit->cookie = header + strlen("Cookie: ");
        else
            visit->header_list = curl_slist_append(visit->header_list, header);
    }
    return true;
}

static bool visit_open(struct visit *visit, const char *url, cx_err *err)
{
    CX_AUTO(cx_free) char *agent = cx_format("cx/%s", cx_version);
    const long checks_certificate = !json_is_true(json_object_get(visit->probe->check, "insecure"));
    CURL *handle;

    if (!place_read(url, &visit->first) || !place_read(url, &visit->place))
        return cx_fail(err, CX_USAGE, "this is no URL of http or https");
    handle = visit->handle = curl_easy_init();
    if (handle == NULL)
        return cx_fail(err, CX_INTERNAL, "no memory for a transfer");
    curl_easy_setopt(handle, CURLOPT_USERAGENT, agent);
    curl_easy_setopt(handle, CURLOPT_ERRORBUFFER, visit->detail);
    curl_easy_setopt(handle, CURLOPT_WRITEFUNCTION, on_body);
    curl_easy_setopt(handle, CURLOPT_WRITEDATA, visit);
    curl_easy_setopt(handle, CURLOPT_OPENSOCKETFUNCTION, open_socket);
    curl_easy_setopt(handle, CURLOPT_OPENSOCKETDATA, visit);
    curl_easy_setopt(handle, CURLOPT_RESOLVER_START_FUNCTION, refuses_to_resolve);
    curl_easy_setopt(handle, CURLOPT_RESOLVER_START_DATA, visit);
    curl_easy_setopt(handle, CURLOPT_PROTOCOLS_STR, "http,https");
    curl_easy_setopt(handle, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    curl_easy_setopt(handle, CURLOPT_SSLVERSION, (long)CURL_SSLVERSION_TLSv1_2);
    curl_easy_setopt(handle, CURLOPT_SSL_VERIFYPEER, checks_certificate);
    curl_easy_setopt(handle, CURLOPT_SSL_VERIFYHOST, 2 * checks_certificate);
    curl_easy_setopt(handle, CURLOPT_CERTINFO, 1L);
    curl_easy_setopt(handle, CURLOPT_COOKIEFILE, ""); /* keeps cookies, in memory */
    curl_easy_setopt(handle, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(handle, CURLOPT_QUICK_EXIT, 1L); /* never waits for the resolver */
    if (visit->text != NULL)
        curl_easy_setopt(handle, CURLOPT_ACCEPT_ENCODING, ""); /* all that it can unpack */
    return read_headers(visit, err);
}

/* ---- the other family of addresses */

static bool has_passed(const struct probe *probe)
{
    return probe->health == CX_HEALTH_OK || probe->health == CX_HEALTH_WARNING;
}

/* Visits the page again, with the handle of the first visit, which knows the name's addresses. Returns the address that was asked;
 * NULL: the name has none of that family, or this host has no route to it. Caller owns. */
static char *visit_again(struct visit *visit, struct probe *probe, long family, const char *url)
{
    visit->probe = probe;
    visit->family = family;
    visit->first_address[0] = '\0';
    visit->certificate_ends_ms = 0;
    visit->body_size = 0;
    visit->has_text = visit->text == NULL;
    visit->has_enough = visit->is_late = false;
    cx_buffer_free(&visit->tail);
    place_read(url, &visit->place);
    curl_easy_setopt(visit->handle, CURLOPT_COOKIELIST, "ALL"); /* forgets them */
    follow(visit, url);
    return visit->first_address[0] != '\0' ? cx_strdup(visit->first_address) : NULL;
}

/* Warns if only one of IPv4 and IPv6 works: libcurl takes whichever connects first, but many visitors have no choice. The second
 * visit ends well before the check's time-out, and is left out where that would give a slow site no fair chance. */
static void compare_families(struct visit *visit, const char *url)
{
    struct probe *probe = visit->probe;
    int64_t now_ms = cx_now_ms(), left_ms = probe->until_ms - now_ms;
    int64_t taken_ms = probe->timeout_ms - left_ms, limit_ms = OTHER_FAMILY_MS + 2 * taken_ms;
    CX_AUTO(cx_free) char *address = cx_strdup(visit->first_address), *other_address = NULL;
    bool is_ipv6 = strchr(address, ':') != NULL;

    if (limit_ms > left_ms * 3 / 4)
        limit_ms = left_ms * 3 / 4;
    if (!has_passed(probe))
        limit_ms = left_ms;
    else if (limit_ms < 2 * taken_ms)
        return;
    /* libcurl would ask an address of the URL again, whatever its family. */
    if (address[0] == '\0' || !visit->has_connected || visit->first.host[0] == '[' ||
        strcmp(visit->first.host, address) == 0)
        return;

    struct probe other = {
        .check = probe->check, .timeout_ms = limit_ms, .until_ms = now_ms + limit_ms};

    other_address =
        visit_again(visit, &other, is_ipv6 ? CURL_IPRESOLVE_V4 : CURL_IPRESOLVE_V6, url);
    visit->probe = probe;
    if (other_address != NULL && has_passed(probe) != has_passed(&other)) {
        const char *failed_address = has_passed(probe) ? other_address : address;

        if (has_passed(&other)) {
            struct probe failed = *probe;

            *probe = other;
            other = failed;
        }
        probe_say(probe, CX_HEALTH_WARNING, "; but by %s, at %s, %s",
                  strchr(failed_address, ':') != NULL ? "IPv6" : "IPv4", failed_address,
                  (const char *)other.message.data);
    }
    probe->uncounted_ms = cx_now_ms() - now_ms;
    cx_buffer_free(&other.message);
}

void probe_page(struct probe *probe)
{
    const char *url = cx_json_text_or_empty(probe->check, "http");
    const char *text = json_string_value(json_object_get(probe->check, "text"));
    CX_AUTO(visit_close)
    struct visit visit = {.probe = probe,
                          .text = text,
                          .has_text = text == NULL,
                          .redirects_max = cx_json_int_or_zero(probe->check, "redirects")};
    cx_err err;

    if (!visit_open(&visit, url, &err)) {
        probe_say(probe, CX_HEALTH_UNKNOWN, "%s", err.message);
        return;
    }
    follow(&visit, url);
    compare_families(&visit, url);
}
