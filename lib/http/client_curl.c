/* The transfers of the HTTP client: libcurl on the event loop.
 *
 * Security rule: a request's tls_hook alone decides which member of the cluster is trusted. So a kept connection is used again only
 * for the same address and the same tls_identity. */
#include <assert.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>
#include <strings.h>

#include <curl/curl.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509_vfy.h>

#include "http/client_private.h"
#include "loop/timer.h"

enum {
    STALL_BYTES = 1024, /* a transfer that moves less in a second is stalling */
    /* Longer than the 10 s between a watcher's rounds, shorter than the 15 s that a server waits. */
    KEPT_IDLE_SECONDS = 12,
    /* After this time a new handshake checks the peer's certificate, which may have expired. */
    KEPT_SECONDS = 60,
    /* A host that vanishes does not close its connections. So a kept connection ends when TCP
     * gets no acknowledgement for this time. */
    KEPT_UNCONFIRMED_MS = 3000,
};

struct cx_http_curl {
    struct event_base *loop;
    CURLM *multi;
    struct event *timer; /* libcurl's */
};

struct transfer {
    cx_http_call *call;
    const cx_http_request *request;
    cx_http_answer *answer;
    CURL *handle;
    struct curl_slist *headers;
    const char *too_large; /* "body" or "header" of the answer; NULL: within the limits */
    bool is_cut;           /* the body was too long, and answer_cut allows that */
    curl_off_t sent_bytes; /* that `moved` has heard of */
    cx_err refusal;        /* of the TLS hook */
    SSL_CTX *context;      /* of the connection that this transfer has opened; a reference */
    char detail[CURL_ERROR_SIZE];
};

/* libcurl brings GnuTLS for protocols that cx never speaks. This is its GNUTLS_SKIP_GLOBAL_INIT, which saves each start 1.5 ms. */
int _gnutls_global_init_skip(void);
int _gnutls_global_init_skip(void)
{
    return 1;
}

/* ---- the request */

/* A buffer that grows by itself is copied and cleared again and again, and ends up to twice as large. */
static void reserve_body(const struct transfer *transfer)
{
    curl_off_t size = 0;

    curl_easy_getinfo(transfer->handle, CURLINFO_CONTENT_LENGTH_DOWNLOAD_T, &size);
    if (size > 0 && (uint64_t)size <= transfer->request->answer_max)
        cx_buffer_reserve_raw(&transfer->answer->body, (size_t)size);
}

static size_t on_body(char *data, size_t size, size_t count, void *arg)
{
    struct transfer *transfer = arg;

    (void)size; /* always 1 */
    if (count > transfer->request->answer_max - transfer->answer->body.size) {
        transfer->too_large = "body";
        transfer->is_cut = transfer->request->answer_cut;
        return 0;
    }
    if (transfer->answer->body.capacity == 0)
        reserve_body(transfer);
    cx_buffer_add(&transfer->answer->body, data, count);
    if (transfer->request->moved)
        transfer->request->moved(count, false, transfer->request->moved_arg);
    return count;
}

static int on_progress(void *arg, curl_off_t to_get, curl_off_t got, curl_off_t to_send,
                       curl_off_t sent)
{
    struct transfer *transfer = arg;

    (void)to_get, (void)got, (void)to_send;
    if (sent > transfer->sent_bytes)
        transfer->request->moved((size_t)(sent - transfer->sent_bytes), true,
                                 transfer->request->moved_arg);
    transfer->sent_bytes = sent;
    return 0;
}

static size_t on_header(char *data, size_t size, size_t count, void *arg)
{
    struct transfer *transfer = arg;
    cx_buffer *headers = &transfer->answer->headers;

    (void)size;
    if (count >= 5 && strncasecmp(data, "HTTP/", 5) == 0)
        cx_buffer_clear(headers); /* the lines so far belonged to a 100 Continue */
    if (count > CX_HTTP_HEADERS_MAX - headers->size) {
        transfer->too_large = "header";
        return 0;
    }
    cx_buffer_add(headers, data, count);
    return count;
}

static bool has_header(const cx_http_request *request, const char *name)
{
    size_t size = strlen(name);

    for (const char *const *each = request->headers; each && *each; each++)
        if (strncasecmp(*each, name, size) == 0 && (*each)[size] == ':')
            return true;
    return false;
}

static void set_headers(struct transfer *transfer)
{
    const cx_http_request *request = transfer->request;

    for (const char *const *each = request->headers; each && *each; each++)
        transfer->headers = curl_slist_append(transfer->headers, *each);
    /* A header without a value stops libcurl from adding its own. Not for S3: libcurl would still sign that header. */
    if (!request->aws) {
        transfer->headers = curl_slist_append(transfer->headers, "Expect:");
        if (!has_header(request, "Content-Type"))
            transfer->headers = curl_slist_append(transfer->headers, "Content-Type:");
    }
    curl_easy_setopt(transfer->handle, CURLOPT_HTTPHEADER, transfer->headers);
}

static void set_method(struct transfer *transfer)
{
    const cx_http_request *request = transfer->request;
    const char *method = transfer->call->method;

    if (strcmp(method, "HEAD") == 0) {
        curl_easy_setopt(transfer->handle, CURLOPT_NOBODY, 1L);
        /* No size limit: Content-Length is that of the body which GET would return. */
        curl_easy_setopt(transfer->handle, CURLOPT_MAXFILESIZE_LARGE, (curl_off_t)0);
        return;
    }
    if (transfer->call->has_body) {
        curl_easy_setopt(transfer->handle, CURLOPT_POSTFIELDSIZE_LARGE,
                         (curl_off_t)request->body.size);
        curl_easy_setopt(transfer->handle, CURLOPT_POSTFIELDS,
                         request->body.data ? (const char *)request->body.data : "");
    }
    curl_easy_setopt(transfer->handle, CURLOPT_CUSTOMREQUEST, method);
}

static void set_web_trust(struct transfer *transfer)
{
    CURL *handle = transfer->handle;

    curl_easy_setopt(handle, CURLOPT_SSLVERSION, (long)CURL_SSLVERSION_TLSv1_2);
    curl_easy_setopt(handle, CURLOPT_SSL_VERIFYPEER, 1L);
    curl_easy_setopt(handle, CURLOPT_SSL_VERIFYHOST, 2L);
    if (transfer->request->ca_file) {
        curl_easy_setopt(handle, CURLOPT_CAINFO, transfer->request->ca_file);
        curl_easy_setopt(handle, CURLOPT_CAPATH, NULL);
    }
}

/* The hook's callback may point into tls_arg, which ends with the request. libcurl also keeps a connection that never got an answer. */
static void release_context(struct transfer *transfer)
{
    if (transfer->context != NULL)
        SSL_CTX_set_info_callback(transfer->context, NULL);
    SSL_CTX_free(CX_TAKE(transfer->context));
}

static CURLcode prepare_tls(CURL *handle, void *context, void *arg)
{
    struct transfer *transfer = arg;
    cx_err refusal = {0}; /* a hook may write an error and still succeed */

    (void)handle;
    release_context(transfer);
    SSL_CTX_up_ref(context);
    transfer->context = context;
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER, NULL);
    if (transfer->request->tls_hook(context, transfer->request->tls_arg, &refusal))
        return CURLE_OK;
    transfer->refusal = refusal;
    return CURLE_ABORTED_BY_CALLBACK;
}

static int prepare_socket(void *arg, curl_socket_t fd, curlsocktype purpose)
{
    const struct transfer *transfer = arg;

    (void)purpose;
    fcntl(fd, F_SETFD, FD_CLOEXEC); /* or the command of a job would inherit it */
    if (transfer->request->tls_identity != NULL)
        setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &(int){KEPT_UNCONFIRMED_MS}, sizeof(int));
    return CURL_SOCKOPT_OK;
}

/* libcurl's own checks are off, so it loads no authority: prepare_tls turns OpenSSL's on, with those of the hook alone. */
static void set_member_trust(struct transfer *transfer)
{
    const char *identity = transfer->request->tls_identity;
    CURL *handle = transfer->handle;

    curl_easy_setopt(handle, CURLOPT_SSLVERSION, (long)CURL_SSLVERSION_TLSv1_3);
    curl_easy_setopt(handle, CURLOPT_SSL_VERIFYPEER, 0L);
    curl_easy_setopt(handle, CURLOPT_SSL_VERIFYHOST, 0L);
    curl_easy_setopt(handle, CURLOPT_SSL_SESSIONID_CACHE,
                     0L); /* a resumed session would skip the hook's check */
    curl_easy_setopt(handle, CURLOPT_SSL_CTX_FUNCTION, prepare_tls);
    curl_easy_setopt(handle, CURLOPT_SSL_CTX_DATA, transfer);
    curl_easy_setopt(handle, CURLOPT_CAINFO, NULL);
    /* libcurl shares a connection only among requests with the same path here, and reads nothing from it. */
    curl_easy_setopt(handle, CURLOPT_CAPATH, identity);
    curl_easy_setopt(handle, CURLOPT_FRESH_CONNECT, (long)(identity == NULL));
    curl_easy_setopt(handle, CURLOPT_FORBID_REUSE, (long)(identity == NULL));
    curl_easy_setopt(handle, CURLOPT_MAXAGE_CONN, (long)KEPT_IDLE_SECONDS);
    curl_easy_setopt(handle, CURLOPT_MAXLIFETIME_CONN, (long)KEPT_SECONDS);
    curl_easy_setopt(handle, CURLOPT_PATH_AS_IS,
                     1L); /* an id ".." must not lead to another route */
}

static void set_limits(struct transfer *transfer)
{
    const cx_http_request *request = transfer->request;
    CURL *handle = transfer->handle;

    curl_easy_setopt(handle, CURLOPT_TIMEOUT_MS, (long)transfer->call->timeout_ms);
    curl_easy_setopt(handle, CURLOPT_CONNECTTIMEOUT_MS, (long)transfer->call->connect_timeout_ms);
    /* For libcurl 0 means no limit. on_body enforces the limit in any case. */
    if (request->answer_max > 0 && !request->answer_cut)
        curl_easy_setopt(handle, CURLOPT_MAXFILESIZE_LARGE, (curl_off_t)request->answer_max);
    if (request->stall_seconds > 0) {
        curl_easy_setopt(handle, CURLOPT_LOW_SPEED_LIMIT, (long)STALL_BYTES);
        curl_easy_setopt(handle, CURLOPT_LOW_SPEED_TIME, (long)request->stall_seconds);
    }
    if (request->moved) {
        curl_easy_setopt(handle, CURLOPT_XFERINFOFUNCTION, on_progress);
        curl_easy_setopt(handle, CURLOPT_XFERINFODATA, transfer);
        curl_easy_setopt(handle, CURLOPT_NOPROGRESS, 0L);
    }
    curl_easy_setopt(handle, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(handle, CURLOPT_QUICK_EXIT,
                     1L); /* or the loop would wait for a slow resolver */
    curl_easy_setopt(handle, CURLOPT_FOLLOWLOCATION, 0L);
    curl_easy_setopt(handle, CURLOPT_PROTOCOLS_STR, "http,https");
    curl_easy_setopt(handle, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    if (!request->verify_by_name)
        curl_easy_setopt(handle, CURLOPT_PROXY, ""); /* reached directly */
}

/* Whether a part of the path is "." or ".." (RFC 3986, 3.3). */
static bool has_dot_segment(const char *url)
{
    for (const char *at = strstr(url, "/."); at != NULL; at = strstr(at + 1, "/."))
        if (strcspn(at + (at[2] == '.' ? 3 : 2), "/?") == 0)
            return true;
    return false;
}

static void set_signature(CURL *handle, const char *url, const cx_http_aws *aws)
{
    CX_AUTO(cx_free) char *provider = cx_format("aws:amz:%s:s3", aws->region);

    /* A key with ".." must not lead to another object. Only such keys get the option, because
     * the libcurl of Debian 13 refuses to sign with it. */
    curl_easy_setopt(handle, CURLOPT_PATH_AS_IS, (long)has_dot_segment(url));
    curl_easy_setopt(handle, CURLOPT_AWS_SIGV4, provider);
    /* Its header Expect can't be removed, but a round trip need not be spent on it. */
    curl_easy_setopt(handle, CURLOPT_EXPECT_100_TIMEOUT_MS, 1L);
    curl_easy_setopt(handle, CURLOPT_USERNAME, aws->access_key);
    curl_easy_setopt(handle, CURLOPT_PASSWORD, aws->secret_key);
}

/* ---- the answer */

static bool was_connected(const struct transfer *transfer)
{
    curl_off_t connected_us = 0;
    long connections = 0;

    curl_easy_getinfo(transfer->handle,
                      transfer->call->is_https ? CURLINFO_APPCONNECT_TIME_T
                                               : CURLINFO_CONNECT_TIME_T,
                      &connected_us);
    curl_easy_getinfo(transfer->handle, CURLINFO_NUM_CONNECTS, &connections); /* 0: a kept one */
    return connected_us > 0 || connections == 0;
}

static bool fail_transfer(const struct transfer *transfer, CURLcode result)
{
    cx_http_call *call = transfer->call;
    cx_err *err = &transfer->answer->error;
    const char *detail = transfer->detail[0] ? transfer->detail : curl_easy_strerror(result);
    const char *reason = NULL;
    long number = 0;

    if (transfer->refusal.code != CX_OK) {
        *err = transfer->refusal;
        return false;
    }
    if (transfer->too_large)
        return cx_http_fail_too_large(call, transfer->too_large);
    switch (result) {
    case CURLE_FILESIZE_EXCEEDED: return cx_http_fail_too_large(call, "body");
    case CURLE_OPERATION_TIMEDOUT: return cx_http_fail_timeout(call, was_connected(transfer));
    case CURLE_COULDNT_CONNECT:
        curl_easy_getinfo(transfer->handle, CURLINFO_OS_ERRNO, &number);
        /* When libcurl names another host, that is the proxy. */
        reason =
            number != 0 && strstr(detail, call->host) != NULL ? strerrordesc_np((int)number) : NULL;
        return cx_http_fail_connect(call, reason != NULL ? reason : detail);
    case CURLE_COULDNT_RESOLVE_HOST:
    case CURLE_COULDNT_RESOLVE_PROXY: return cx_http_fail_connect(call, detail);
    case CURLE_URL_MALFORMAT: return cx_fail(err, CX_INVALID, "%s: %s", call->host_port, detail);
    case CURLE_WEIRD_SERVER_REPLY:
    case CURLE_UNSUPPORTED_PROTOCOL: /* HTTP/0.9, which is any garbage */
    case CURLE_BAD_CONTENT_ENCODING: return cx_http_fail_not_http(call, detail);
    case CURLE_SSL_CACERT_BADFILE:
        return cx_fail(err, CX_CONFIG, "read CA certificates of %s: %s",
                       transfer->request->ca_file ? transfer->request->ca_file : "the system",
                       detail);
#if LIBCURL_VERSION_NUM >= 0x080600
    case CURLE_TOO_LARGE:
#endif
    case CURLE_OUT_OF_MEMORY: /* also a header line above libcurl's own bound of 100 KB */
        return cx_http_fail_too_large(call, "header");
    case CURLE_PEER_FAILED_VERIFICATION:
        curl_easy_getinfo(transfer->handle, CURLINFO_SSL_VERIFYRESULT, &number);
        return cx_http_fail_certificate(call, number, detail);
    default: return cx_http_fail_connection(call, result == CURLE_SSL_CONNECT_ERROR, detail);
    }
}

static void fill_answer(const struct transfer *transfer, CURLcode result)
{
    cx_http_answer *answer = transfer->answer;
    long status = 0, sent = 0;

    curl_easy_getinfo(transfer->handle, CURLINFO_REQUEST_SIZE, &sent);
    answer->sent = sent > 0;
    if (!transfer->is_cut && result != CURLE_OK) {
        fail_transfer(transfer, result);
        ERR_clear_error(); /* or the next user of OpenSSL in this thread would see our errors */
        return;
    }
    curl_easy_getinfo(transfer->handle, CURLINFO_RESPONSE_CODE, &status);
    answer->status = (int)status;
}

static void free_transfer(cx_http_curl *curl, struct transfer *transfer)
{
    transfer->call->transfer = NULL;
    curl_multi_remove_handle(curl->multi, transfer->handle);
    curl_easy_cleanup(transfer->handle);
    curl_slist_free_all(transfer->headers);
    release_context(transfer);
    cx_free(&transfer);
}

/* ---- the loop */

/* Lets libcurl work on a socket, or on its timers, and ends the transfers that it has finished. */
static void run_transfers(cx_http_curl *curl, curl_socket_t fd, int action)
{
    CURLMsg *message;
    int count;

    curl_multi_socket_action(curl->multi, fd, action, &count);
    while ((message = curl_multi_info_read(curl->multi, &count)) != NULL) {
        cx_http_call *call = NULL;

        if (message->msg != CURLMSG_DONE)
            continue;
        curl_easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, (char **)&call);
        fill_answer(call->transfer, message->data.result);
        free_transfer(curl, call->transfer);
        call->ended(call);
    }
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
    (void)fd, (void)what;
    run_transfers(arg, CURL_SOCKET_TIMEOUT, 0);
}

static void on_ready(evutil_socket_t fd, short what, void *arg)
{
    run_transfers(arg, fd,
                  ((what & EV_READ) ? CURL_CSELECT_IN : 0) |
                      ((what & EV_WRITE) ? CURL_CSELECT_OUT : 0));
}

static int set_timer(CURLM *multi, long wait_ms, void *arg)
{
    cx_http_curl *curl = arg;

    (void)multi;
    if (wait_ms < 0)
        event_del(curl->timer);
    else
        cx_timer_set(curl->timer, wait_ms);
    return 0;
}

/* libcurl calls this when it begins or stops to wait for a socket. watched: the event of this
 * socket, which libcurl keeps for us. */
static int watch_socket(CURL *handle, curl_socket_t fd, int what, void *arg, void *watched)
{
    cx_http_curl *curl = arg;
    struct event *event = watched;
    short events = EV_PERSIST;

    (void)handle;
    if (event)
        event_free(event);
    event = NULL;
    if (what != CURL_POLL_REMOVE) {
        events |= (what & CURL_POLL_IN) ? EV_READ : 0;
        events |= (what & CURL_POLL_OUT) ? EV_WRITE : 0;
        event = event_new(curl->loop, fd, events, on_ready, curl);
        event_add(event, NULL);
    }
    curl_multi_assign(curl->multi, fd, event);
    return 0;
}

cx_http_curl *cx_http_curl_open(struct event_base *loop, size_t kept_max)
{
    cx_http_curl *curl = cx_alloc(1, sizeof(*curl));

    curl_global_init(CURL_GLOBAL_DEFAULT);
    *curl = (cx_http_curl){
        .loop = loop, .multi = curl_multi_init(), .timer = evtimer_new(loop, on_timer, curl)};
    assert(curl->multi && curl->timer);
    /* Else libcurl keeps four connections for each request that happens to be under way. */
    curl_multi_setopt(curl->multi, CURLMOPT_MAXCONNECTS, (long)kept_max);
    curl_multi_setopt(curl->multi, CURLMOPT_SOCKETFUNCTION, watch_socket);
    curl_multi_setopt(curl->multi, CURLMOPT_SOCKETDATA, curl);
    curl_multi_setopt(curl->multi, CURLMOPT_TIMERFUNCTION, set_timer);
    curl_multi_setopt(curl->multi, CURLMOPT_TIMERDATA, curl);
    return curl;
}

void cx_http_curl_close(cx_http_curl **owner)
{
    if (*owner == NULL)
        return;
    curl_multi_cleanup((*owner)->multi);
    event_free((*owner)->timer);
    cx_free(owner);
}

bool cx_http_curl_start(cx_http_curl *curl, cx_http_call *call, cx_err *err)
{
    const cx_http_request *request = call->request;
    CURL *handle = curl_easy_init();

    if (handle == NULL)
        return cx_fail(err, CX_INTERNAL, "%s: no memory for a transfer", call->host_port);

    struct transfer *transfer = cx_alloc(1, sizeof(*transfer));

    *transfer = (struct transfer){
        .call = call, .request = request, .answer = call->answer, .handle = handle};
    call->transfer = transfer;
    curl_easy_setopt(handle, CURLOPT_PRIVATE, call);
    curl_easy_setopt(handle, CURLOPT_URL, request->url);
    curl_easy_setopt(handle, CURLOPT_USERAGENT, CX_HTTP_USER_AGENT);
    curl_easy_setopt(handle, CURLOPT_ERRORBUFFER, transfer->detail);
    curl_easy_setopt(handle, CURLOPT_WRITEFUNCTION, on_body);
    curl_easy_setopt(handle, CURLOPT_WRITEDATA, transfer);
    curl_easy_setopt(handle, CURLOPT_HEADERFUNCTION, on_header);
    curl_easy_setopt(handle, CURLOPT_HEADERDATA, transfer);
    curl_easy_setopt(handle, CURLOPT_SOCKOPTFUNCTION, prepare_socket);
    curl_easy_setopt(handle, CURLOPT_SOCKOPTDATA, transfer);
    set_limits(transfer);
    set_method(transfer);
    set_headers(transfer);
    if (request->aws)
        set_signature(handle, request->url, request->aws);
    if (request->verify_by_name)
        set_web_trust(transfer);
    else if (call->is_https)
        set_member_trust(transfer);
    curl_multi_add_handle(curl->multi, handle);
    return true;
}

void cx_http_curl_abort(cx_http_curl *curl, cx_http_call *call)
{
    free_transfer(curl, call->transfer);
}
