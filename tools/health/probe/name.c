/* The check `dns`. libc makes the query and knows the host's name servers. It does not send the query, because it keeps no
 * deadline over TCP, and reports a server's failure as a time-out. */
#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <resolv.h>
#include <stdio.h>
#include <string.h>

#include "base/io.h"
#include "base/text.h"
#include "base/time.h"
#include "dns_answer.h"
#include "probe.h"

enum {
    RESEND_MS = 1000, /* a lost packet is no outage */
    RECORDS_SHOWN = 5,
};

struct inquiry {
    struct probe *probe;
    const char *name, *type;
    uint8_t query[NS_PACKETSZ];
    size_t query_size;
    struct sockaddr_storage servers[MAXNS];
    size_t server_count;
    uint8_t answer[NS_MAXMSG];
    size_t answer_size;
};

/* ---- asking. False: errno says why. */

static bool has_answer(const struct inquiry *inquiry)
{
    return dns_is_answer_to((cx_bytes){inquiry->query, inquiry->query_size},
                            (cx_bytes){inquiry->answer, inquiry->answer_size});
}

static bool ask_by_udp(struct inquiry *inquiry, int fd, int64_t until_ms)
{
    while (cx_now_ms() < until_ms) {
        int64_t resend_ms = cx_now_ms() + RESEND_MS;

        if (send(fd, inquiry->query, inquiry->query_size, 0) < 0)
            return false;
        while (probe_wait(fd, POLLIN, resend_ms < until_ms ? resend_ms : until_ms)) {
            ssize_t size = recv(fd, inquiry->answer, sizeof inquiry->answer, 0);

            if (size < 0 && errno != EAGAIN)
                return false;
            inquiry->answer_size = size > 0 ? (size_t)size : 0;
            if (has_answer(inquiry))
                return true;
        }
    }
    errno = ETIMEDOUT;
    return false;
}

static bool receive(int fd, uint8_t *data, size_t size, int64_t until_ms)
{
    for (size_t at = 0; at < size;) {
        ssize_t got = probe_wait(fd, POLLIN, until_ms) ? recv(fd, data + at, size - at, 0) : -1;

        if (got == 0)
            errno = ECONNRESET;
        if (got <= 0)
            return false;
        at += (size_t)got;
    }
    return true;
}

/* Each message follows its size (RFC 1035, 4.2.2). */
static bool ask_by_tcp(struct inquiry *inquiry, int fd, int64_t until_ms)
{
    uint8_t size[2] = {(uint8_t)(inquiry->query_size >> 8), (uint8_t)inquiry->query_size};

    if (send(fd, size, sizeof size, MSG_MORE) < 0 ||
        send(fd, inquiry->query, inquiry->query_size, 0) < 0 ||
        !receive(fd, size, sizeof size, until_ms))
        return false;
    inquiry->answer_size = (size_t)size[0] << 8 | size[1];
    if (!receive(fd, inquiry->answer, inquiry->answer_size, until_ms))
        return false;
    errno = EBADMSG;
    return has_answer(inquiry);
}

/* 0, or the number of the error. */
static int ask_server(struct inquiry *inquiry, const struct sockaddr_storage *server,
                      int64_t until_ms)
{
    const struct sockaddr *address = (const struct sockaddr *)server;
    CX_AUTO(cx_fd_close) int fd = probe_connect(address, sizeof *server, SOCK_DGRAM, until_ms);

    if (fd < 0 || !ask_by_udp(inquiry, fd, until_ms))
        return errno;
    if (!dns_is_truncated((cx_bytes){inquiry->answer, inquiry->answer_size}))
        return 0;
    cx_fd_close(&fd);
    fd = probe_connect(address, sizeof *server, SOCK_STREAM, until_ms);
    return fd >= 0 && ask_by_tcp(inquiry, fd, until_ms) ? 0 : errno;
}

/* ---- whom, and what */

static void add_server(struct inquiry *inquiry, const void *address, size_t size)
{
    if (inquiry->server_count < CX_COUNT(inquiry->servers))
        memcpy(&inquiry->servers[inquiry->server_count++], address, size);
}

static bool add_named_server(struct inquiry *inquiry, const char *server, cx_err *err)
{
    const struct addrinfo wanted = {.ai_socktype = SOCK_DGRAM, .ai_flags = AI_NUMERICSERV};
    CX_AUTO(cx_free) char *host = NULL, *service = NULL;
    struct addrinfo *addresses = NULL;
    uint16_t port = 0;
    int fault;

    if (!cx_parse_host_port(server, NS_DEFAULTPORT, &host, &port, err))
        return false;
    snprintf(inquiry->probe->target, sizeof inquiry->probe->target, "%s", host);
    service = cx_format("%u", port);
    fault = getaddrinfo(host, service, &wanted, &addresses);
    if (fault != 0)
        return cx_fail(err, CX_UNAVAILABLE, "the server %s: %s", host, gai_strerror(fault));
    for (const struct addrinfo *each = addresses; each != NULL; each = each->ai_next)
        add_server(inquiry, each->ai_addr, each->ai_addrlen);
    freeaddrinfo(addresses);
    return true;
}

static bool prepare(struct inquiry *inquiry, cx_err *err)
{
    const char *server = json_string_value(json_object_get(inquiry->probe->check, "server"));
    struct __res_state resolver = {0};
    int size;

    if (res_ninit(&resolver) < 0)
        return cx_fail_errno(err, "read /etc/resolv.conf");
    size =
        res_nmkquery(&resolver, ns_o_query, inquiry->name, ns_c_in, dns_type_number(inquiry->type),
                     NULL, 0, NULL, inquiry->query, sizeof inquiry->query);
    for (int i = 0; server == NULL && i < resolver.nscount; i++)
        if (resolver.nsaddr_list[i].sin_family == AF_INET)
            add_server(inquiry, &resolver.nsaddr_list[i], sizeof(struct sockaddr_in));
        else if (resolver._u._ext.nsaddrs[i] != NULL)
            add_server(inquiry, resolver._u._ext.nsaddrs[i], sizeof(struct sockaddr_in6));
    res_nclose(&resolver);
    if (size < 0)
        return cx_fail(err, CX_INVALID, "this is no name");
    inquiry->query_size = (size_t)size;
    cx_random(inquiry->query, 2); /* the id; that of libc comes from the clock */
    return server == NULL || add_named_server(inquiry, server, err);
}

/* ---- the verdict */

static const char *find_missing(const struct inquiry *inquiry, const cx_list *records)
{
    const json_t *expected;
    size_t i;

    json_array_foreach (json_object_get(inquiry->probe->check, "expect"), i, expected) {
        bool is_there = !json_is_string(expected);

        for (size_t j = 0; j < records->count && !is_there; j++)
            is_there = dns_record_is(dns_type_number(inquiry->type), records->items[j],
                                     json_string_value(expected));
        if (!is_there)
            return json_string_value(expected);
    }
    return NULL;
}

static void judge_answer(const struct inquiry *inquiry)
{
    cx_bytes answer = {inquiry->answer, inquiry->answer_size};
    CX_AUTO(cx_list_free) cx_list records = {0};
    const char *problem = dns_refusal(answer), *missing;
    struct probe *probe = inquiry->probe;

    probe->has_answer = true;
    if (problem == NULL && !dns_read_records(answer, dns_type_number(inquiry->type), &records))
        problem = "the answer is malformed";
    if (problem != NULL) {
        probe_say(probe, CX_HEALTH_CRITICAL, "%s: %s", inquiry->name, problem);
        return;
    }
    if (records.count == 0) {
        probe_say(probe, CX_HEALTH_CRITICAL, "%s has no %s record", inquiry->name, inquiry->type);
        return;
    }
    missing = find_missing(inquiry, &records);
    if (missing != NULL)
        probe_say(probe, CX_HEALTH_CRITICAL, "%s lacks %s %.80s: it has", inquiry->name,
                  inquiry->type, missing);
    else
        probe_say(probe, CX_HEALTH_OK, "%s has %s", inquiry->name, inquiry->type);
    for (size_t i = 0; i < records.count && i < RECORDS_SHOWN; i++)
        cx_buffer_addf(&probe->message, "%s %.80s", i > 0 ? "," : "", records.items[i]);
    if (records.count > RECORDS_SHOWN)
        cx_buffer_addf(&probe->message, " and %zu more", records.count - RECORDS_SHOWN);
}

/* The first server that answers decides. Each gets its share of the time that is left. */
void probe_name(struct probe *probe)
{
    CX_AUTO(cx_free) struct inquiry *inquiry = cx_alloc(1, sizeof *inquiry);
    int fault = EDESTADDRREQ;
    cx_err err;

    inquiry->probe = probe;
    inquiry->name = cx_json_text_or_empty(probe->check, "dns");
    inquiry->type = cx_json_text_or_empty(probe->check, "type");
    if (!prepare(inquiry, &err)) {
        probe_say(probe, CX_HEALTH_CRITICAL, "%s: %s", inquiry->name, err.message);
        return;
    }
    for (size_t i = 0; i < inquiry->server_count && fault != 0; i++) {
        int64_t share_ms = (probe->until_ms - cx_now_ms()) / (int64_t)(inquiry->server_count - i);

        probe_note_address(probe, (const struct sockaddr *)&inquiry->servers[i],
                           sizeof inquiry->servers[i]);
        fault = ask_server(inquiry, &inquiry->servers[i], cx_now_ms() + share_ms);
    }
    if (fault == 0)
        judge_answer(inquiry);
    else
        probe_say(probe, CX_HEALTH_CRITICAL, "%s: no answer from %s: %s", inquiry->name,
                  probe->address, strerrordesc_np(fault));
}
