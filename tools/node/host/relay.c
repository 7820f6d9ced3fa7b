#include "relay.h"

#include <errno.h>
#include <string.h>

#include <event2/buffer.h>
#include <event2/bufferevent.h>

#include "base/io.h"
#include "loop/timer.h"

enum { ANSWER_MAX = 8 * 1024 * 1024 };

typedef struct exchange {
    struct bufferevent *socket; /* NULL: this place is free */
    struct event *timer;
    node_relayed *relayed;
    void *arg;
} exchange;

struct node_relay {
    struct event_base *loop;
    char *socket_path;
    exchange exchanges[NODE_RELAYS_MAX];
};

static void end_exchange(exchange *place, json_t *answer, const cx_err *err)
{
    exchange ended = *place;

    *place = (exchange){0};
    bufferevent_free(ended.socket);
    event_free(ended.timer);
    ended.relayed(answer, err, ended.arg);
}

static void fail_exchange(exchange *place, cx_code code, const char *message)
{
    cx_err err;

    cx_fail(&err, code, "%s", message);
    end_exchange(place, NULL, &err);
}

static void on_read(struct bufferevent *socket, void *arg)
{
    size_t size = 0;
    CX_AUTO(cx_free)
    char *line = evbuffer_readln(bufferevent_get_input(socket), &size, EVBUFFER_EOL_LF);
    CX_AUTO(cx_json_free) json_t *answer = NULL;
    cx_err err;

    if (line == NULL)
        return;
    if (cx_json_parse((cx_bytes){(uint8_t *)line, size}, ANSWER_MAX, "follower", &answer, &err) &&
        (json_object_get(answer, "error") == NULL || cx_err_from_json(answer, &err)))
        end_exchange(arg, answer, NULL);
    else
        end_exchange(arg, NULL, &err);
}

static void on_closed(struct bufferevent *socket, short what, void *arg)
{
    (void)socket, (void)what;
    fail_exchange(arg, CX_INTERRUPTED, "the follower of the settings ended before it answered");
}

static void on_timeout(evutil_socket_t fd, short what, void *arg)
{
    (void)fd, (void)what;
    fail_exchange(arg, CX_TIMEOUT, "the follower of the settings did not answer in time");
}

/* A Unix socket connects at once, or not at all. */
static bool connect_socket(const char *path, int *fd, cx_err *err)
{
    struct sockaddr_un address;

    errno = ENAMETOOLONG;
    *fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (*fd >= 0 && cx_unix_address(path, &address) &&
        connect(*fd, (struct sockaddr *)&address, sizeof address) == 0)
        return true;
    cx_fail(err, errno == EAGAIN ? CX_BUSY : CX_UNAVAILABLE,
            "the follower of the settings does not answer at %s: %s", path, strerror(errno));
    cx_fd_close(fd);
    return cx_hint(err, "as root on that host: systemctl start cx-settings");
}

node_relay *node_relay_open(struct event_base *loop, const char *socket_path)
{
    node_relay *relay = cx_alloc(1, sizeof *relay);

    relay->loop = loop;
    relay->socket_path = cx_strdup(socket_path);
    return relay;
}

void node_relay_close(node_relay **owner)
{
    node_relay *relay = *owner;

    if (relay == NULL)
        return;
    for (size_t i = 0; i < NODE_RELAYS_MAX; i++)
        if (relay->exchanges[i].socket != NULL)
            fail_exchange(&relay->exchanges[i], CX_INTERRUPTED, "the node is stopping");
    cx_free(&relay->socket_path);
    cx_free(owner);
}

void node_relay_ask(node_relay *relay, const char *request, int64_t timeout_ms,
                    node_relayed *relayed, void *arg)
{
    exchange *place = relay->exchanges, *end = place + NODE_RELAYS_MAX;
    cx_err err;
    int fd;

    while (place < end && place->socket != NULL)
        place++;
    if (place == end)
        cx_fail(&err, CX_BUSY, "%d requests wait for the follower already", NODE_RELAYS_MAX);
    if (place == end || !connect_socket(relay->socket_path, &fd, &err)) {
        relayed(NULL, &err, arg);
        return;
    }
    *place = (exchange){.socket = bufferevent_socket_new(relay->loop, fd, BEV_OPT_CLOSE_ON_FREE),
                        .timer = evtimer_new(relay->loop, on_timeout, place),
                        .relayed = relayed,
                        .arg = arg};
    bufferevent_setcb(place->socket, on_read, NULL, on_closed, place);
    bufferevent_setwatermark(place->socket, EV_READ, 0, ANSWER_MAX);
    bufferevent_enable(place->socket, EV_READ);
    bufferevent_write(place->socket, request, strlen(request));
    bufferevent_write(place->socket, "\n", 1);
    cx_timer_set(place->timer, timeout_ms);
}
