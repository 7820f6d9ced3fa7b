#include "probe.h"

#include <errno.h>
#include <math.h>
#include <netdb.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/io.h"
#include "base/text.h"
#include "base/time.h"

enum { SAID_MAX = 1024 };

void probe_say(struct probe *probe, cx_health health, const char *format, ...)
{
    char text[SAID_MAX];
    va_list arguments;

    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    probe->health = health;
    cx_buffer_add_text(&probe->message, text);
}

void probe_note_address(struct probe *probe, const struct sockaddr *address, socklen_t size)
{
    if (getnameinfo(address, size, probe->address, sizeof probe->address, NULL, 0, NI_NUMERICHOST))
        probe->address[0] = '\0';
}

static bool is_public_ipv6(const struct sockaddr_in6 *address)
{
    return (address->sin6_addr.s6_addr[0] & 0xe0) == 0x20; /* 2000::/3 */
}

bool probe_has_route(const struct sockaddr *address, socklen_t size)
{
    CX_AUTO(cx_fd_close) int fd = socket(address->sa_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    union {
        struct sockaddr any;
        struct sockaddr_in ipv4;
        struct sockaddr_in6 ipv6;
    } from = {.ipv6 = {0}}, to = {.ipv6 = {0}};

    if (fd < 0 || size > sizeof to || connect(fd, address, size) < 0 ||
        getsockname(fd, &from.any, &(socklen_t){sizeof from}) < 0)
        return false;
    memcpy(&to, address, size);
    if (address->sa_family == AF_INET)
        return ntohl(to.ipv4.sin_addr.s_addr) >> IN_CLASSA_NSHIFT != IN_LOOPBACKNET;
    return !IN6_IS_ADDR_LOOPBACK(&to.ipv6.sin6_addr) && !IN6_IS_ADDR_V4MAPPED(&to.ipv6.sin6_addr) &&
           (is_public_ipv6(&from.ipv6) || !is_public_ipv6(&to.ipv6));
}

int64_t probe_ms_of(const json_t *check, const char *key)
{
    return llround(json_number_value(json_object_get(check, key)) * 1000);
}

bool probe_wait(int fd, short events, int64_t until_ms)
{
    int64_t left_ms;

    while ((left_ms = until_ms - cx_now_ms()) > 0)
        if (poll(&(struct pollfd){.fd = fd, .events = events}, 1, (int)left_ms) > 0)
            return true;
    errno = ETIMEDOUT;
    return false;
}

int probe_connect(const struct sockaddr *address, socklen_t size, int type, int64_t until_ms)
{
    int fd = socket(address->sa_family, type | SOCK_CLOEXEC | SOCK_NONBLOCK, 0), fault = 0;

    if (fd < 0 || connect(fd, address, size) == 0)
        return fd;
    if (errno != EINPROGRESS || !probe_wait(fd, POLLOUT, until_ms) ||
        getsockopt(fd, SOL_SOCKET, SO_ERROR, &fault, &(socklen_t){sizeof fault}) < 0)
        fault = errno;
    if (fault != 0)
        cx_fd_close(&fd);
    errno = fault;
    return fd;
}

/* The first of the host's addresses that takes the connection. One that is silent leaves time for the next. */
void probe_port(struct probe *probe)
{
    const struct addrinfo wanted = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV};
    const char *place = cx_json_text_or_empty(probe->check, "tcp");
    CX_AUTO(cx_free) char *host = NULL;
    CX_AUTO(cx_fd_close) int fd = -1;
    struct addrinfo *addresses = NULL;
    char service[sizeof "65535"];
    uint16_t port = 0;
    cx_err err;
    int fault;

    if (!cx_parse_host_port(place, 0, &host, &port, &err)) {
        probe_say(probe, CX_HEALTH_UNKNOWN, "%s", err.message);
        return;
    }
    snprintf(probe->target, sizeof probe->target, "%s", host);
    snprintf(service, sizeof service, "%u", port);
    fault = getaddrinfo(host, service, &wanted, &addresses);
    if (fault != 0) {
        probe_say(probe, CX_HEALTH_CRITICAL, "%s: %s", host, gai_strerror(fault));
        return;
    }
    for (const struct addrinfo *each = addresses; each != NULL && fd < 0; each = each->ai_next) {
        int64_t spared_ms = each->ai_next != NULL ? (probe->until_ms - cx_now_ms()) / 2 : 0;

        probe_note_address(probe, each->ai_addr, each->ai_addrlen);
        fd = probe_connect(each->ai_addr, each->ai_addrlen, SOCK_STREAM,
                           probe->until_ms - spared_ms);
        fault = errno;
    }
    freeaddrinfo(addresses);
    probe->has_answer = fd >= 0;
    if (probe->has_answer)
        probe_say(probe, CX_HEALTH_OK, "%s takes connections", place);
    else
        probe_say(probe, CX_HEALTH_CRITICAL, "connect to %s: %s", place, strerrordesc_np(fault));
}

static void judge_time(struct probe *probe, int64_t duration_ms)
{
    int64_t limit_ms = probe_ms_of(probe->check, "response_time_seconds");
    char taken[CX_TIME_TEXT_SIZE], limit[CX_TIME_TEXT_SIZE];

    if (limit_ms > 0 && duration_ms > limit_ms &&
        (probe->health == CX_HEALTH_OK || probe->health == CX_HEALTH_WARNING))
        probe_say(probe, CX_HEALTH_WARNING, ", but took %s (the limit is %s)",
                  cx_duration_text(duration_ms, taken), cx_duration_text(limit_ms, limit));
}

json_t *probe_run(const json_t *check)
{
    const char *kind = cx_json_text_or_empty(check, "kind");
    int64_t started_ms = cx_now_ms(), timeout_ms = probe_ms_of(check, "timeout_seconds");
    struct probe probe = {
        .check = check, .timeout_ms = timeout_ms, .until_ms = started_ms + timeout_ms};

    if (strcmp(kind, "http") == 0)
        probe_page(&probe);
    else if (strcmp(kind, "tcp") == 0)
        probe_port(&probe);
    else if (strcmp(kind, "dns") == 0)
        probe_name(&probe);
    else
        probe_say(&probe, CX_HEALTH_UNKNOWN, "the kind of a probe is http, tcp or dns");

    int64_t duration_ms = cx_now_ms() - started_ms - probe.uncounted_ms;

    judge_time(&probe, duration_ms);

    json_t *result =
        json_pack("{s:s, s:o, s:I, s:b}", "status", cx_health_word(probe.health), "message",
                  cx_json_text((const char *)probe.message.data), "duration_ms",
                  (json_int_t)duration_ms, "answered", probe.has_answer);

    if (probe.target[0] != '\0')
        json_object_set_new(result, "target", cx_json_text(probe.target));
    if (probe.address[0] != '\0')
        json_object_set_new(result, "address", cx_json_text(probe.address));
    if (probe.body != NULL)
        json_object_set_new(result, "body", json_string(probe.body));
    if (probe.certificate_ends_ms != 0)
        json_object_set_new(result, "certificate_ends_at", cx_json_time(probe.certificate_ends_ms));
    cx_buffer_free(&probe.message);
    return result;
}
