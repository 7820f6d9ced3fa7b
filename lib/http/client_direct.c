/* The HTTP client's transport for members of the cluster: HTTP/1.1 over TLS 1.3, without proxies
 * or redirects. Only client.c calls it; the contract is in client_private.h.
 *
 * A transfer takes a kept connection or dials a new one, shakes hands, and then writes the request
 * while it reads the answer. Each step returns false when the transfer has failed.
 *
 * Security rule: the request's tls_hook alone decides who is trusted. So a kept connection is used
 * again only for the same address and the same tls_identity. */
#include <errno.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/queue.h>
#include <sys/socket.h>

#include <openssl/err.h>
#include <openssl/ssl.h>

#include "base/io.h"
#include "base/time.h"
#include "http/client_private.h"
#include "http/dial.h"
#include "http/wire.h"
#include "loop/timer.h"

enum {
    /* Longer than the 10 s between a watcher's rounds, shorter than the 15 s that a server waits. */
    KEPT_IDLE_MS = 12000,
    /* After this time a new handshake checks the peer's certificate, which may have expired. */
    KEPT_MS = 60000,
    /* A host that vanishes does not close its connections. So a kept connection ends when TCP
     * gets no acknowledgement for this time. */
    KEPT_UNCONFIRMED_MS = 3000,
    READS_MAX = 64, /* TLS records in one turn; then the loop's other work goes first */
};

struct connection {
    TAILQ_ENTRY(connection) link;
    char *key; /* address and identity of the peer; NULL: it serves one request only */
    int fd;
    SSL *ssl;
    int64_t opened_ms, used_ms;
};

struct cx_http_direct {
    struct event_base *loop;
    TAILQ_HEAD(, connection) kept; /* the longest idle first */
    size_t kept_count, kept_max;
};

struct transfer {
    cx_http_direct *direct;
    cx_http_call *call;
    char *key;
    cx_dial *dial;
    struct connection *connection;
    bool is_reused;    /* the connection has served an earlier request */
    bool is_connected; /* the handshake is over */
    bool write_failed; /* the peer may have sent its reason before it closed, so we still read */
    cx_buffer output;  /* the request */
    size_t written;
    cx_httpwire_reader reader;
    struct event *ready, *deadline;
};

static void connect_anew(struct transfer *transfer);

/* ---- connections */

static void close_connection(struct connection **owner)
{
    struct connection *connection = *owner;

    if (connection == NULL)
        return;
    if (connection->ssl != NULL && SSL_is_init_finished(connection->ssl))
        SSL_shutdown(connection->ssl);
    SSL_free(connection->ssl);
    ERR_clear_error(); /* or the next user of OpenSSL in this thread would see our errors */
    cx_fd_close(&connection->fd);
    cx_free(&connection->key);
    cx_free(owner);
}

static struct connection *remove_kept(cx_http_direct *direct, struct connection *connection)
{
    TAILQ_REMOVE(&direct->kept, connection, link);
    direct->kept_count--;
    return connection;
}

static void close_kept(cx_http_direct *direct, struct connection *connection)
{
    remove_kept(direct, connection);
    close_connection(&connection);
}

/* Between two requests a server sends nothing. If there is input, the server is closing. */
static bool is_still_open(const struct connection *connection)
{
    char byte;

    return recv(connection->fd, &byte, 1, MSG_PEEK) < 0 && errno == EAGAIN;
}

/* NULL: no connection is kept for this key. Also closes the expired connections that it passes. */
static struct connection *take_kept(cx_http_direct *direct, const char *key)
{
    struct connection *next = TAILQ_FIRST(&direct->kept);
    int64_t now_ms = cx_now_ms();

    while (next != NULL) {
        struct connection *connection = next;
        bool matches = strcmp(connection->key, key) == 0;

        next = TAILQ_NEXT(connection, link);
        if (now_ms - connection->used_ms > KEPT_IDLE_MS ||
            now_ms - connection->opened_ms > KEPT_MS || (matches && !is_still_open(connection)))
            close_kept(direct, connection);
        else if (matches)
            return remove_kept(direct, connection);
    }
    return NULL;
}

static void keep_connection(cx_http_direct *direct, struct connection *connection)
{
    connection->used_ms = cx_now_ms();
    TAILQ_INSERT_TAIL(&direct->kept, connection, link);
    if (++direct->kept_count > direct->kept_max)
        close_kept(direct, TAILQ_FIRST(&direct->kept));
}

/* Each connection has a context of its own, with an empty store of certificates. So the hook alone
 * says who is trusted, and no session is shared. */
static bool start_tls(struct connection *connection, const cx_http_call *call, cx_err *err)
{
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    struct in6_addr address;
    cx_err refusal = {0}; /* not `err`: a hook may write an error and still succeed */

    if (context == NULL)
        return cx_fail(err, CX_INTERNAL, "%s: no TLS context", call->host_port);
    SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION);
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER, NULL);
    SSL_CTX_set_mode(context, SSL_MODE_ENABLE_PARTIAL_WRITE);
    if (call->request->tls_hook(context, call->request->tls_arg, &refusal))
        connection->ssl = SSL_new(context);
    else
        *err = refusal;
    SSL_CTX_free(context);
    if (err->code != CX_OK)
        return false;
    if (connection->ssl == NULL || SSL_set_fd(connection->ssl, connection->fd) != 1)
        return cx_fail(err, CX_INTERNAL, "%s: no TLS connection", call->host_port);
    /* A proxy that passes TLS through chooses the server by this name (RFC 6066, 3). */
    if (strchr(call->host, ':') == NULL && evutil_inet_pton(AF_INET, call->host, &address) != 1)
        SSL_set_tlsext_host_name(connection->ssl, call->host);
    SSL_set_connect_state(connection->ssl);
    return true;
}

/* ---- the end of a transfer */

static void stop_watching(struct transfer *transfer)
{
    if (transfer->ready != NULL)
        event_free(transfer->ready);
    transfer->ready = NULL;
}

static void free_transfer(struct transfer *transfer)
{
    transfer->call->transfer = NULL;
    stop_watching(transfer);
    event_free(transfer->deadline);
    cx_dial_close(&transfer->dial);
    close_connection(&transfer->connection);
    cx_buffer_free(&transfer->output);
    cx_free(&transfer->key);
    cx_free(&transfer);
}

static void end_transfer(struct transfer *transfer)
{
    cx_http_call *call = transfer->call;

    if (call->answer->error.code == CX_OK) {
        call->answer->status = transfer->reader.status;
        if (transfer->key != NULL && transfer->reader.keep_alive &&
            transfer->written == transfer->output.size)
            keep_connection(transfer->direct, CX_TAKE(transfer->connection));
    }
    free_transfer(transfer);
    call->ended(call);
}

/* ---- the steps of a transfer */

static bool is_waiting(int ssl_error)
{
    return ssl_error == SSL_ERROR_WANT_READ || ssl_error == SSL_ERROR_WANT_WRITE;
}

/* Sets the answer's error after a call of OpenSSL has failed. Returns false. */
static bool fail_tls(struct transfer *transfer, int ssl_error)
{
    const char *reason = ssl_error == SSL_ERROR_SYSCALL && errno != 0 ? strerrordesc_np(errno)
                         : ssl_error == SSL_ERROR_SSL ? ERR_reason_error_string(ERR_peek_error())
                                                      : NULL;
    long verdict = SSL_get_verify_result(transfer->connection->ssl);

    if (reason == NULL)
        reason = "the peer has closed it";
    if (!transfer->is_connected &&
        ERR_GET_REASON(ERR_peek_last_error()) == SSL_R_CERTIFICATE_VERIFY_FAILED)
        return cx_http_fail_certificate(transfer->call, verdict, reason);
    return cx_http_fail_connection(transfer->call, !transfer->is_connected, reason);
}

static bool shake_hands(struct transfer *transfer)
{
    const cx_http_call *call = transfer->call;
    SSL *ssl = transfer->connection->ssl;
    int result = SSL_do_handshake(ssl);
    int error = SSL_get_error(ssl, result);

    if (result != 1)
        return is_waiting(error) || fail_tls(transfer, error);
    transfer->is_connected = true;
    cx_timer_set(transfer->deadline, call->started_ms + call->timeout_ms - cx_now_ms());
    return true;
}

static bool has_output(const struct transfer *transfer)
{
    return transfer->written < transfer->output.size && !transfer->write_failed;
}

static void write_request(struct transfer *transfer)
{
    SSL *ssl = transfer->connection->ssl;

    transfer->call->answer->sent = true;
    while (has_output(transfer)) {
        size_t size = 0;

        if (SSL_write_ex(ssl, transfer->output.data + transfer->written,
                         transfer->output.size - transfer->written, &size) != 1) {
            transfer->write_failed = !is_waiting(SSL_get_error(ssl, 0));
            ERR_clear_error();
            return;
        }
        transfer->written += size;
    }
}

static bool take_input(struct transfer *transfer, cx_bytes input)
{
    cx_http_call *call = transfer->call;

    switch (
        cx_httpwire_read(&transfer->reader, input, &call->answer->headers, &call->answer->body)) {
    case CX_HTTPWIRE_FINE: break;
    case CX_HTTPWIRE_MALFORMED:
        return cx_http_fail_not_http(call, "it breaks the rules of HTTP/1.1");
    case CX_HTTPWIRE_HEAD_TOO_LARGE: return cx_http_fail_too_large(call, "header");
    case CX_HTTPWIRE_BODY_TOO_LARGE: return cx_http_fail_too_large(call, "body");
    }
    return true;
}

static bool read_answer(struct transfer *transfer)
{
    SSL *ssl = transfer->connection->ssl;
    uint8_t record[SSL3_RT_MAX_PLAIN_LENGTH]; /* a whole record, so OpenSSL buffers no rest */

    for (int i = 0; i < READS_MAX && transfer->reader.state != CX_READER_DONE; i++) {
        size_t size = 0;

        if (SSL_read_ex(ssl, record, sizeof(record), &size) != 1) {
            int error = SSL_get_error(ssl, 0);

            if (error == SSL_ERROR_ZERO_RETURN && transfer->reader.state == CX_READER_UNTIL_CLOSE)
                transfer->reader.state = CX_READER_DONE;
            else if (!is_waiting(error) || transfer->write_failed)
                return fail_tls(transfer, error);
            return true;
        }
        if (!take_input(transfer, (cx_bytes){record, size}))
            return false;
    }
    return true;
}

static bool run_steps(struct transfer *transfer, bool is_readable)
{
    ERR_clear_error();
    errno = 0;
    if (!transfer->is_connected && !shake_hands(transfer))
        return false;
    if (!transfer->is_connected)
        return true;
    write_request(transfer);
    return !(is_readable || transfer->write_failed) || read_answer(transfer);
}

/* The peer may close a kept connection while our request is on its way. */
static bool may_try_again(const struct transfer *transfer)
{
    const cx_http_answer *answer = transfer->call->answer;

    return transfer->is_reused && answer->headers.size == 0 && answer->error.code == CX_UNAVAILABLE;
}

static void on_ready(evutil_socket_t fd, short what, void *arg)
{
    struct transfer *transfer = arg;
    bool is_ok = run_steps(transfer, (what & EV_READ) != 0);

    if (!is_ok && may_try_again(transfer)) {
        transfer->call->answer->error = (cx_err){0};
        connect_anew(transfer);
    } else if (!is_ok || transfer->reader.state == CX_READER_DONE) {
        end_transfer(transfer);
    } else {
        bool wants_write = transfer->is_connected ? has_output(transfer)
                                                  : SSL_want_write(transfer->connection->ssl);

        event_del(transfer->ready);
        event_assign(transfer->ready, transfer->direct->loop, fd,
                     EV_READ | (wants_write ? EV_WRITE : 0), on_ready, transfer);
        event_add(transfer->ready, NULL);
    }
}

static void start_watching(struct transfer *transfer)
{
    transfer->ready =
        event_new(transfer->direct->loop, transfer->connection->fd, 0, on_ready, transfer);
    event_active(transfer->ready, EV_WRITE, 0);
}

static void on_dialled(int fd, const cx_err *err, void *arg)
{
    struct transfer *transfer = arg;
    cx_http_call *call = transfer->call;

    cx_dial_close(&transfer->dial);
    if (fd < 0) {
        if (err->code == CX_TIMEOUT)
            cx_http_fail_timeout(call, false);
        else
            cx_http_fail_connect(call, err->message);
        end_transfer(transfer);
        return;
    }
    transfer->connection = cx_alloc(1, sizeof(*transfer->connection));
    *transfer->connection =
        (struct connection){.key = cx_strdup(transfer->key), .fd = fd, .opened_ms = cx_now_ms()};
    if (start_tls(transfer->connection, call, &call->answer->error))
        start_watching(transfer);
    else
        end_transfer(transfer);
}

static void connect_anew(struct transfer *transfer)
{
    const cx_http_call *call = transfer->call;
    int64_t left_ms = call->started_ms + call->timeout_ms - cx_now_ms();
    int64_t limit_ms = call->connect_timeout_ms < left_ms ? call->connect_timeout_ms : left_ms;

    stop_watching(transfer);
    close_connection(&transfer->connection);
    transfer->is_reused = transfer->is_connected = transfer->write_failed = false;
    transfer->written = 0;
    cx_timer_set(transfer->deadline, limit_ms);
    transfer->dial =
        cx_dial_open(transfer->direct->loop,
                     &(cx_dial_options){.host = call->host,
                                        .port = call->port,
                                        .timeout_ms = limit_ms,
                                        .unconfirmed_ms = transfer->key ? KEPT_UNCONFIRMED_MS : 0,
                                        .done = on_dialled,
                                        .arg = transfer});
}

static void on_deadline(evutil_socket_t fd, short what, void *arg)
{
    struct transfer *transfer = arg;

    (void)fd, (void)what;
    cx_http_fail_timeout(transfer->call, transfer->is_connected);
    end_transfer(transfer);
}

static void format_request(const cx_http_call *call, cx_buffer *output)
{
    const cx_http_request *request = call->request;

    cx_buffer_addf(output, "%s %s%s HTTP/1.1\r\nHost: %s\r\nUser-Agent: %s\r\n", call->method,
                   call->target[0] == '/' ? "" : "/", call->target, call->host_port,
                   CX_HTTP_USER_AGENT);
    for (const char *const *header = request->headers; header && *header; header++)
        cx_buffer_addf(output, "%s\r\n", *header);
    if (call->has_body)
        cx_buffer_addf(output, "Content-Length: %zu\r\n", request->body.size);
    cx_buffer_add_text(output, "\r\n");
    cx_buffer_add(output, request->body.data, request->body.size);
}

cx_http_direct *cx_http_direct_open(struct event_base *loop, size_t kept_max)
{
    cx_http_direct *direct = cx_alloc(1, sizeof(*direct));

    *direct = (cx_http_direct){.loop = loop, .kept_max = kept_max};
    TAILQ_INIT(&direct->kept);
    return direct;
}

void cx_http_direct_close(cx_http_direct **owner)
{
    cx_http_direct *direct = *owner;

    while (direct != NULL && !TAILQ_EMPTY(&direct->kept))
        close_kept(direct, TAILQ_FIRST(&direct->kept));
    cx_free(owner);
}

void cx_http_direct_start(cx_http_direct *direct, cx_http_call *call)
{
    const cx_http_request *request = call->request;
    struct transfer *transfer = cx_alloc(1, sizeof(*transfer));

    *transfer = (struct transfer){
        .direct = direct,
        .call = call,
        .reader = {.head_max = CX_HTTP_HEADERS_MAX,
                   .body_max = request->answer_max,
                   .is_for_head = strcmp(call->method, "HEAD") == 0},
        .deadline = evtimer_new(direct->loop, on_deadline, transfer),
    };
    call->transfer = transfer;
    format_request(call, &transfer->output);
    if (request->tls_identity != NULL) {
        transfer->key = cx_format("%s %s", call->host_port, request->tls_identity);
        transfer->connection = take_kept(direct, transfer->key);
    }
    if (transfer->connection == NULL) {
        connect_anew(transfer);
        return;
    }
    transfer->is_reused = transfer->is_connected = true;
    cx_timer_set(transfer->deadline, call->timeout_ms);
    start_watching(transfer);
}

void cx_http_direct_abort(cx_http_call *call)
{
    free_transfer(call->transfer);
}
