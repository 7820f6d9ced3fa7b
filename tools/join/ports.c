#include "ports.h"

#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>

#include "base/io.h"
#include "base/text.h"
#include "config/address.h"
#include "join.h"

enum {
    CONNECT_MS = 3000,
    PORT_STEP = 10, /* neighbors, such as 9180 and 9181, get different free ports */
    PORTS_TRIED_MAX = 30,
};

/* Calls try for each address of host:port until one works; the last failure is err. */
static bool each_address(const char *address, uint16_t default_port, int type,
                         bool (*try)(const struct addrinfo *info, const char *address, cx_err *err),
                         cx_err *err)
{
    CX_AUTO(cx_free) char *host = NULL;
    struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = type};
    struct addrinfo *found = NULL;
    char service[8];
    uint16_t port;
    bool done = false;

    if (!cx_parse_host_port(address, default_port, &host, &port, err))
        return false;
    snprintf(service, sizeof service, "%u", (unsigned)port);

    int status = getaddrinfo(host, service, &hints, &found);

    if (status != 0)
        return cx_fail(err, CX_UNAVAILABLE, "resolve %s: %s", host, gai_strerror(status));
    for (struct addrinfo *info = found; info && !done; info = info->ai_next)
        done = try(info, address, err);
    freeaddrinfo(found);
    return done;
}

static bool try_connect(const struct addrinfo *info, const char *address, cx_err *err)
{
    CX_AUTO(cx_fd_close)
    int fd = socket(info->ai_family, info->ai_socktype | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    int failure = 0;
    socklen_t size = sizeof failure;

    if (fd < 0)
        return cx_fail_errno(err, "socket");
    if (connect(fd, info->ai_addr, info->ai_addrlen) < 0) {
        if (errno != EINPROGRESS)
            return cx_fail_errno(err, "connect to %s", address);

        struct pollfd wait = {.fd = fd, .events = POLLOUT};

        if (poll(&wait, 1, CONNECT_MS) <= 0)
            return cx_fail(err, CX_TIMEOUT, "connect to %s: no answer in %d s", address,
                           CONNECT_MS / 1000);
        getsockopt(fd, SOL_SOCKET, SO_ERROR, &failure, &size);
        errno = failure;
        if (failure)
            return cx_fail_errno(err, "connect to %s", address);
    }
    return true;
}

static bool try_bind(const struct addrinfo *info, const char *address, cx_err *err)
{
    CX_AUTO(cx_fd_close) int fd = socket(info->ai_family, info->ai_socktype | SOCK_CLOEXEC, 0);
    int yes = 1;

    if (fd < 0)
        return cx_fail_errno(err, "socket");
    if (info->ai_socktype == SOCK_STREAM) /* as the daemons do: a closed connection holds no port */
        (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
    if (bind(fd, info->ai_addr, info->ai_addrlen) < 0 ||
        (info->ai_socktype == SOCK_STREAM && listen(fd, 1) < 0))
        return cx_fail_errno(err, "%s (%s)", address,
                             info->ai_socktype == SOCK_STREAM ? "TCP" : "UDP");
    return true;
}

/* A daemon holds its lock as long as it lives: the agent's is in run_dir, the node's in data_dir. */
static bool is_held(const char *path)
{
    CX_AUTO(cx_fd_close) int lock = -1;
    cx_err err = {0};

    return cx_exists(path) && !cx_lock(path, &lock, &err) && err.code == CX_BUSY;
}

static bool can_listen(const char *address, bool with_udp, cx_err *err)
{
    return each_address(address, 0, SOCK_STREAM, try_bind, err) &&
           (!with_udp || each_address(address, 0, SOCK_DGRAM, try_bind, err));
}

/* Returns null if there is none nearby, as for the address of another host. */
static json_t *find_free_port(const char *address, bool with_udp)
{
    for (int i = 1; i <= PORTS_TRIED_MAX; i++) {
        int port = cx_address_port(address) + i * PORT_STEP;
        CX_AUTO(cx_free)
        char *other = cx_format("%.*s:%d", (int)(strrchr(address, ':') - address), address, port);
        cx_err err;

        if (can_listen(other, with_udp, &err))
            return json_integer(port);
    }
    return json_null();
}

/* Returns whether the daemon with this lock, which may be NULL, has the port. */
static bool try_port(const char *name, const char *address, bool with_udp, const char *lock,
                     json_t *unusable)
{
    cx_err err = {0};

    if (can_listen(address, with_udp, &err))
        return false;
    if (lock != NULL && is_held(lock))
        return true;
    json_array_append_new(unusable,
                          json_pack("{s:o, s:s, s:o, s:o}", "name", cx_json_text(name), "address",
                                    address, "reason", cx_json_text(err.message), "free_port",
                                    find_free_port(address, with_udp)));
    return false;
}

bool ports_try_seed(const char *seed, cx_err *err)
{
    return each_address(seed, CX_CONFIG_GOSSIP_PORT, SOCK_STREAM, try_connect, err);
}

bool ports_try_node(const cx_config *config, json_t *unusable)
{
    CX_AUTO(cx_free) char *agent_lock = cx_config_run(config, "gossip.lock");
    CX_AUTO(cx_free) char *node_lock = cx_config_data(config, "node.lock");
    bool has_agent = try_port("bind-addr", config->bind_addr, true, agent_lock, unusable);

    return try_port("api-addr", config->api_addr, false, node_lock, unusable) || has_agent;
}

/* ---- the command */

struct ports_options {
    cx_list others;
};

static const cx_option options[] = {
    {"also", CX_LIST(struct ports_options, others), "NAME=HOST:PORT", NULL,
     "a further TCP address to try; may be given many times"},
    {0},
};

static bool run_ports(cx_run *run, const void *parsed, cx_err *err)
{
    const cx_list *others = &((const struct ports_options *)parsed)->others;
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_json_free) json_t *document = json_pack("{s:[]}", "unusable");
    json_t *unusable = json_object_get(document, "unusable");

    if (!cx_config_load(run->config_path, run->config_is_default, &config, err))
        return false;
    ports_try_node(config, unusable);
    for (size_t i = 0; i < others->count; i++) {
        const char *word = others->items[i], *equals = strchr(word, '=');

        if (equals == NULL)
            return cx_fail(err, CX_USAGE, "--also: %s is not NAME=HOST:PORT", word);

        CX_AUTO(cx_free) char *name = cx_strndup(word, (size_t)(equals - word));
        CX_AUTO(cx_free) char *address = NULL;

        if (!cx_address_normal(equals + 1, 0, &address, err))
            return cx_wrap(err, "%s", name);
        try_port(name, address, false, NULL, unusable);
    }
    run->answer_no = json_array_size(unusable) > 0;
    return cx_emit(run, document, err);
}

const cx_command join_ports = {
    .name = "ports",
    .summary = "list the addresses at which this node can't listen, each with a free port",
    .options = options,
    .options_size = sizeof(struct ports_options),
    .run = run_ports,
};
