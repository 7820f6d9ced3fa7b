/* probe: the built-in checks of services, as a monitoring plugin. */
#include <errno.h>
#include <inttypes.h>
#include <netdb.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include "base/io.h"
#include "base/text.h"
#include "base/time.h"
#include "health/checks/check.h"
#include "http/client.h"
#include "services.h"

enum {
    TIMEOUT_MS = 10000,
    BODY_MAX = 64 * 1024,
    EXPIRY_DAYS = 14, /* certificates that renew themselves do it earlier */
};

static const int64_t day_ms = INT64_C(24) * 60 * 60 * 1000;

/* One line and a status, whatever happens: that is the contract of a plugin. */
static bool print_line(cx_run *run, cx_health health, const char *text, double seconds, cx_err *err)
{
    static const char *const words[] = {"OK", "WARNING", "CRITICAL", "UNKNOWN"};
    int status = cx_health_nagios_status(health);
    CX_AUTO(cx_free)
    char *line = seconds < 0 ? cx_format("%s - %s\n", words[status], text)
                             : cx_format("%s - %s|time=%.6fs;;;0\n", words[status], text, seconds);

    run->exit_status = status;
    return cx_emit_text(run, line, err);
}

/* ---- a port */

static bool wait_connected(int fd, int64_t until_ms)
{
    struct pollfd poller = {.fd = fd, .events = POLLOUT};
    int64_t left_ms = until_ms - cx_now_ms();
    int fault = 0;
    socklen_t size = sizeof fault;

    if (left_ms <= 0 || poll(&poller, 1, (int)left_ms) <= 0) {
        errno = ETIMEDOUT;
        return false;
    }
    getsockopt(fd, SOL_SOCKET, SO_ERROR, &fault, &size);
    errno = fault;
    return fault == 0;
}

/* The first of the host's addresses that takes the connection. */
static bool connect_to(const char *host, uint16_t port, int64_t until_ms, cx_err *err)
{
    const struct addrinfo wanted = {.ai_socktype = SOCK_STREAM};
    struct addrinfo *addresses = NULL;
    char service[8];
    bool is_connected = false;
    int fault;

    snprintf(service, sizeof service, "%u", port);
    fault = getaddrinfo(host, service, &wanted, &addresses);
    if (fault != 0)
        return cx_fail(err, CX_UNAVAILABLE, "%s: %s", host, gai_strerror(fault));
    cx_fail(err, CX_UNAVAILABLE, "%s has no address", host);
    for (struct addrinfo *each = addresses; each != NULL && !is_connected; each = each->ai_next) {
        int fd = socket(each->ai_family, each->ai_socktype | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);

        is_connected = fd >= 0 && (connect(fd, each->ai_addr, each->ai_addrlen) == 0 ||
                                   (errno == EINPROGRESS && wait_connected(fd, until_ms)));
        if (!is_connected)
            cx_fail_errno(err, "connect to %s:%u", host, port);
        cx_fd_close(&fd);
    }
    freeaddrinfo(addresses);
    return is_connected;
}

static bool probe_port(cx_run *run, const char *address, int64_t timeout_ms, cx_err *err)
{
    CX_AUTO(cx_free) char *host = NULL;
    CX_AUTO(cx_free) char *text = NULL;
    int64_t started_ms = cx_now_ms();
    uint16_t port = 0;
    cx_err problem = {0};

    if (!cx_parse_host_port(address, 0, &host, &port, err))
        return false;
    if (!connect_to(host, port, started_ms + timeout_ms, &problem))
        return print_line(run, CX_HEALTH_CRITICAL, problem.message, -1, err);
    text = cx_format("%s takes connections", address);
    return print_line(run, CX_HEALTH_OK, text, (double)(cx_now_ms() - started_ms) / 1000, err);
}

/* ---- a page */

static cx_health judge_certificate(const cx_http_answer *answer, cx_buffer *text)
{
    int64_t left_ms = answer->certificate_ends_ms - cx_wall_ms();

    if (answer->certificate_ends_ms == 0 || left_ms > EXPIRY_DAYS * day_ms)
        return CX_HEALTH_OK;
    cx_buffer_addf(text, ", its certificate ends in %" PRId64 " days", left_ms / day_ms);
    return CX_HEALTH_WARNING;
}

static bool probe_page(cx_run *run, const char *url, int64_t timeout_ms, cx_err *err)
{
    CX_AUTO(cx_http_close) cx_http *http = cx_http_open();
    CX_AUTO(cx_http_answer_free) cx_http_answer answer = {0};
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    const cx_http_request request = {.url = url,
                                     .timeout_ms = timeout_ms,
                                     .answer_max = BODY_MAX,
                                     .answer_cut = true,
                                     .verify_by_name = true,
                                     .wants_certificate = true};
    cx_health health;
    cx_err problem = {0};

    if (!cx_http_do(http, &request, &answer, &problem))
        return problem.code != CX_INVALID
                   ? print_line(run, CX_HEALTH_CRITICAL, problem.message, -1, err)
                   : cx_fail(err, CX_USAGE, "%s", problem.message);
    /* Every node shows this line, and a query may hold a secret. */
    cx_buffer_addf(&text, "%.*s answers %d", (int)strcspn(url, "?"), url, answer.status);
    health = answer.status >= 200 && answer.status < 400 ? judge_certificate(&answer, &text)
                                                         : CX_HEALTH_CRITICAL;
    return print_line(run, health, (const char *)text.data, answer.seconds, err);
}

static bool run_probe(cx_run *run, const void *parsed, cx_err *err)
{
    int64_t timeout_ms = cx_timeout_or(run, TIMEOUT_MS);

    (void)parsed;
    return strstr(run->args[0], "://") != NULL ? probe_page(run, run->args[0], timeout_ms, err)
                                               : probe_port(run, run->args[0], timeout_ms, err);
}

const cx_command health_probe = {
    .name = "probe",
    .arguments = "URL|HOST:PORT",
    .arguments_min = 1,
    .arguments_max = 1,
    .summary = "check whether a web page or a port answers, as a monitoring plugin",
    .description = "Prints one line. Exit status 0: it answers; 1: the page's certificate ends "
                   "within 14 days; 2: it does "
                   "not answer, or with an error (a status from 400). For descriptions of services "
                   "(`http:` and `tcp:`), and for "
                   "every program that runs such plugins.",
    .run = run_probe,
};
