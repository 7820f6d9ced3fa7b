#include "gossip_link.h"

#include "loop/timer.h"

enum { RETRY_MS = 5000, ANSWER_MS = 5000, SETTLE_MS = 50, REFRESH_MS = 30000 };

struct node_gossip {
    node_gossip_options options;
    cx_link *link;
    struct event *tags_timer, *nodes_timer;
};

static void on_tags_set(const json_t *answer, const cx_err *err, void *arg)
{
    node_gossip *gossip = arg;

    (void)answer;
    /* The link logs a lost connection itself. */
    if (err != NULL && node_gossip_is_connected(gossip))
        cx_log_error(gossip->options.log, CX_WARN, "gossip_tags_failed", err);
}

static void on_tags_timer(evutil_socket_t fd, short what, void *arg)
{
    node_gossip *gossip = arg;

    (void)fd;
    (void)what;
    node_gossip_ask(gossip,
                    json_pack("{s:s, s:o}", "command", "tags_set", "tags",
                              gossip->options.tags(gossip->options.arg)),
                    on_tags_set, gossip);
}

static void on_nodes_told(const json_t *answer, const cx_err *err, void *arg)
{
    node_gossip *gossip = arg;

    (void)answer;
    if (err != NULL && node_gossip_is_connected(gossip))
        cx_log_error(gossip->options.log, CX_WARN, "gossip_nodes_failed", err);
}

static void on_nodes_timer(evutil_socket_t fd, short what, void *arg)
{
    node_gossip *gossip = arg;
    json_t *nodes = gossip->options.nodes(gossip->options.arg);

    (void)fd;
    (void)what;
    if (nodes == NULL)
        return;
    json_object_set_new(nodes, "command", json_string("nodes"));
    node_gossip_ask(gossip, nodes, on_nodes_told, gossip);
}

static void on_connected(void *arg)
{
    on_tags_timer(-1, 0, arg);
    on_nodes_timer(-1, 0, arg);
}

static void on_members(const json_t *answer, int64_t asked_ms, void *arg)
{
    const node_gossip *gossip = arg;

    (void)asked_ms;
    gossip->options.members(answer, gossip->options.arg);
}

node_gossip *node_gossip_open(const node_gossip_options *options)
{
    node_gossip *gossip = cx_alloc(1, sizeof *gossip);

    gossip->options = *options;
    gossip->tags_timer = evtimer_new(options->loop, on_tags_timer, gossip);
    gossip->nodes_timer = evtimer_new(options->loop, on_nodes_timer, gossip);
    gossip->link = cx_link_open(&(cx_link_options){.loop = options->loop,
                                                   .log = options->log,
                                                   .socket_path = options->socket_path,
                                                   .events = json_array(),
                                                   .retry_ms = RETRY_MS,
                                                   .answer_ms = ANSWER_MS,
                                                   .settle_ms = SETTLE_MS,
                                                   .refresh_ms = REFRESH_MS,
                                                   .connected = on_connected,
                                                   .members = on_members,
                                                   .arg = gossip});
    return gossip;
}

void node_gossip_close(node_gossip **owner)
{
    if (*owner == NULL)
        return;
    cx_link_close(&(*owner)->link);
    event_free((*owner)->tags_timer);
    event_free((*owner)->nodes_timer);
    cx_free(owner);
}

bool node_gossip_is_connected(const node_gossip *gossip)
{
    return cx_link_is_connected(gossip->link);
}

void node_gossip_tags_changed(node_gossip *gossip)
{
    if (node_gossip_is_connected(gossip) && !evtimer_pending(gossip->tags_timer, NULL))
        cx_timer_set(gossip->tags_timer, SETTLE_MS);
}

void node_gossip_nodes_changed(node_gossip *gossip)
{
    if (node_gossip_is_connected(gossip) && !evtimer_pending(gossip->nodes_timer, NULL))
        cx_timer_set(gossip->nodes_timer, SETTLE_MS);
}

void node_gossip_ask(node_gossip *gossip, json_t *request, cx_link_answered *answered, void *arg)
{
    cx_link_ask(gossip->link, request, answered, arg);
}
