#include "http/dial.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/io.h"
#include "base/time.h"
#include "loop/timer.h"

enum { ADDRESSES_MAX = 8 };

/* Plain data, so that the resolver's thread can send it through a socket. */
struct addresses {
    int error; /* of getaddrinfo */
    size_t count;
    struct sockaddr_storage items[ADDRESSES_MAX];
    socklen_t sizes[ADDRESSES_MAX];
};

/* Belongs to the resolver's thread, which may outlive the dial. */
struct lookup {
    char *host;
    uint16_t port;
    int fd;
};

struct cx_dial {
    struct event_base *loop;
    cx_dial_options options; /* without host */
    int64_t deadline_ms;
    struct addresses addresses;
    size_t tried;
    int error; /* errno of the last attempt */
    int fd;    /* to the resolver's thread, then the socket that connects */
    struct event *event;
};

static void try_next_address(cx_dial *dial);

static void find_addresses(const char *host, uint16_t port, int flags, struct addresses *addresses)
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV | flags};
    struct addrinfo *list = NULL;
    char service[sizeof("65535")];

    snprintf(service, sizeof(service), "%u", port);
    *addresses = (struct addresses){.error = getaddrinfo(host, service, &hints, &list)};
    if (addresses->error != 0)
        return;
    for (struct addrinfo *each = list; each && addresses->count < ADDRESSES_MAX;
         each = each->ai_next) {
        memcpy(&addresses->items[addresses->count], each->ai_addr, each->ai_addrlen);
        addresses->sizes[addresses->count++] = each->ai_addrlen;
    }
    freeaddrinfo(list);
}

static void free_lookup(struct lookup **owner)
{
    if (*owner == NULL)
        return;
    cx_fd_close(&(*owner)->fd);
    cx_free(&(*owner)->host);
    cx_free(owner);
}

static void *run_lookup(void *arg)
{
    CX_AUTO(free_lookup) struct lookup *lookup = arg;
    struct addresses addresses;

    find_addresses(lookup->host, lookup->port, 0, &addresses);
    send(lookup->fd, &addresses, sizeof(addresses), MSG_NOSIGNAL); /* fails if the dial is closed */
    return NULL;
}

/* False: errno says why. */
static bool start_lookup(cx_dial *dial, const char *host)
{
    struct lookup *lookup;
    sigset_t all, before;
    pthread_t thread;
    int pair[2], error;

    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) < 0)
        return false;
    dial->fd = pair[0];
    lookup = cx_alloc(1, sizeof(*lookup));
    *lookup = (struct lookup){.host = cx_strdup(host), .port = dial->options.port, .fd = pair[1]};
    sigfillset(&all); /* signals are for the thread of the loop */
    pthread_sigmask(SIG_SETMASK, &all, &before);
    error = pthread_create(&thread, NULL, run_lookup, lookup);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (error == 0)
        pthread_detach(thread);
    else
        free_lookup(&lookup);
    errno = error;
    return error == 0;
}

static void stop_waiting(cx_dial *dial)
{
    if (dial->event != NULL)
        event_free(dial->event);
    dial->event = NULL;
    cx_fd_close(&dial->fd);
}

static void on_connected(evutil_socket_t fd, short what, void *arg)
{
    cx_dial *dial = arg;
    socklen_t size = sizeof(dial->error);

    dial->error = ETIMEDOUT;
    if ((what & EV_WRITE) != 0)
        getsockopt(fd, SOL_SOCKET, SO_ERROR, &dial->error, &size);
    if (dial->error != 0) {
        try_next_address(dial);
        return;
    }
    dial->fd = -1;
    dial->options.done(fd, NULL, dial->options.arg);
}

/* False: errno says why. */
static bool start_connect(cx_dial *dial, const struct sockaddr_storage *address, socklen_t size)
{
    dial->fd = socket(address->ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (dial->fd < 0)
        return false;
    setsockopt(dial->fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    setsockopt(dial->fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &dial->options.unconfirmed_ms, sizeof(int));
    return connect(dial->fd, (const struct sockaddr *)address, size) == 0 || errno == EINPROGRESS;
}

static void try_next_address(cx_dial *dial)
{
    const struct addresses *addresses = &dial->addresses;
    cx_err err = {0};

    while (dial->tried < addresses->count) {
        size_t index = dial->tried++;
        int64_t left_ms = dial->deadline_ms - cx_now_ms();

        stop_waiting(dial);
        if (!start_connect(dial, &addresses->items[index], addresses->sizes[index])) {
            dial->error = errno;
            continue;
        }
        dial->event = event_new(dial->loop, dial->fd, EV_WRITE, on_connected, dial);
        if (dial->tried < addresses->count && left_ms > 0)
            cx_timer_set(dial->event, left_ms / 2);
        else
            event_add(dial->event, NULL);
        return;
    }
    if (dial->error == 0)
        cx_fail(&err, CX_UNAVAILABLE, "could not resolve the name: %s",
                gai_strerror(addresses->error));
    else
        cx_fail(&err, dial->error == ETIMEDOUT ? CX_TIMEOUT : CX_UNAVAILABLE, "%s",
                strerrordesc_np(dial->error));
    dial->options.done(-1, &err, dial->options.arg);
}

static void on_addresses(evutil_socket_t fd, short what, void *arg)
{
    cx_dial *dial = arg;

    if ((what & EV_READ) != 0 && recv(fd, &dial->addresses, sizeof(dial->addresses), 0) < 0)
        dial->error = errno;
    try_next_address(dial);
}

cx_dial *cx_dial_open(struct event_base *loop, const cx_dial_options *options)
{
    cx_dial *dial = cx_alloc(1, sizeof(*dial));

    *dial = (cx_dial){.loop = loop,
                      .options = *options,
                      .deadline_ms = cx_now_ms() + options->timeout_ms,
                      .fd = -1};
    dial->options.host = NULL;
    find_addresses(options->host, options->port, AI_NUMERICHOST, &dial->addresses);
    if (dial->addresses.count == 0 && !start_lookup(dial, options->host))
        dial->error = errno;
    dial->event = event_new(loop, dial->fd, EV_READ, on_addresses, dial);
    if (dial->addresses.count == 0 && dial->error == 0)
        event_add(dial->event, NULL);
    else
        event_active(dial->event, EV_TIMEOUT, 0);
    return dial;
}

void cx_dial_close(cx_dial **owner)
{
    if (*owner == NULL)
        return;
    stop_waiting(*owner);
    cx_free(owner);
}
