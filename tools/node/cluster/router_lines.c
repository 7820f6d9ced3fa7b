/* Single messages on their way to another node: those that come in the same turn of the loop, or while a
 * request is under way, go together in the next one. A request costs both nodes more than a message in it. */
#include "loop/timer.h"
#include "node/agents/lines.h"
#include "router_private.h"

enum {
    BATCH_MAX = 200, /* messages; below what a node takes in one request (send.c) */
    BATCH_BYTES_MAX = 1024 * 1024,
    TOGETHER_MS = 2, /* for each request under way: a node may be far away, or hang */
};

typedef struct batch_line {
    node_line_forwarded *done;
    void *arg;
} batch_line;

typedef struct batch {
    struct peer_batches *to;
    cx_buffer body;
    batch_line lines[BATCH_MAX];
    size_t count;
} batch;

/* To one node. */
typedef struct peer_batches {
    node_router *router;
    char *node_id;
    batch *waiting; /* NULL: none */
    size_t under_way;
    struct event *timer; /* when the waiting ones go in any case */
} peer_batches;

static void on_forwarded(cx_http_answer *answer, void *arg);

static void send_waiting(peer_batches *to)
{
    batch *sent = CX_TAKE(to->waiting);

    event_del(to->timer);
    to->under_way++;
    node_router_forward(to->router,
                        &(node_forward){.node = to->node_id,
                                        .content_type = "application/x-ndjson",
                                        .query = "",
                                        .body = cx_buffer_bytes(&sent->body),
                                        .timeout_ms = NODE_FORWARD_MS},
                        on_forwarded, sent);
}

static void on_forwarded(cx_http_answer *answer, void *arg)
{
    batch *ended = arg;
    peer_batches *to = ended->to;
    cx_bytes rest = cx_buffer_bytes(&answer->body);

    to->under_way--;
    if (to->waiting != NULL)
        send_waiting(to);
    /* Any other status is about the request: its one answer is for all of them. */
    for (size_t i = 0; i < ended->count; i++)
        ended->lines[i].done(answer, answer->status == 200 ? cx_lines_cut(&rest) : rest,
                             ended->lines[i].arg);
    cx_buffer_free(&ended->body);
    cx_free(&ended);
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
    peer_batches *to = arg;

    (void)fd;
    (void)what;
    if (to->waiting != NULL)
        send_waiting(to);
}

static peer_batches *batches_for(node_router *router, const char *node_id)
{
    peer_batches *found = cx_map_get(router->batches, node_id);

    if (found != NULL)
        return found;
    found = cx_alloc(1, sizeof *found);
    found->router = router;
    found->node_id = cx_strdup(node_id);
    found->timer = evtimer_new(router->options.loop, on_timer, found);
    cx_map_put(router->batches, node_id, found);
    return found;
}

void router_stop_batches(node_router *router)
{
    size_t cursor = 0;
    void *value = NULL;

    while (cx_map_next(router->batches, &cursor, NULL, &value)) {
        peer_batches *stopped = value;

        if (stopped->waiting != NULL)
            send_waiting(stopped); /* in vain: the senders hear of it */
    }
}

void router_close_batches(node_router *router)
{
    size_t cursor = 0;
    void *value = NULL;

    while (cx_map_next(router->batches, &cursor, NULL, &value)) {
        peer_batches *closed = value;

        event_free(closed->timer);
        cx_free(&closed->node_id);
        cx_free(&closed);
    }
    cx_map_close(&router->batches);
}

void node_router_forward_line(node_router *router, const char *node, cx_bytes line,
                              node_line_forwarded *done, void *arg)
{
    peer_batches *to = batches_for(router, node);

    if (to->waiting == NULL) {
        to->waiting = cx_alloc(1, sizeof *to->waiting);
        to->waiting->to = to;
        if (to->under_way == 0)
            event_active(to->timer, EV_TIMEOUT, 0); /* at the end of this turn */
        else
            cx_timer_set(to->timer, (int64_t)to->under_way * TOGETHER_MS);
    }
    to->waiting->lines[to->waiting->count++] = (batch_line){done, arg};
    cx_buffer_add(&to->waiting->body, line.data, line.size);
    if (router->stopping || to->waiting->count == BATCH_MAX ||
        to->waiting->body.size >= BATCH_BYTES_MAX)
        send_waiting(to);
}
