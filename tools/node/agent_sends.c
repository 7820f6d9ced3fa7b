#include "agent_sends.h"

#include "base/text.h"
#include "base/time.h"
#include "loop/timer.h"

enum { RESEND_MS = 200 }; /* a message that found its queue full */

typedef struct agent_send {
    node_self *node;
    node_agent *from;
    node_message message;
    struct event *timer; /* for another try; NULL: none yet */
} agent_send;

static void free_agent_send(agent_send *done)
{
    if (done->timer != NULL)
        event_free(done->timer);
    node_message_free(&done->message);
    cx_free(&done);
}

static void accept_agent_send(agent_send *sent);
static node_queue_accepted on_agent_accepted;

static void on_resend(evutil_socket_t fd, short what, void *arg)
{
    (void)fd;
    (void)what;
    accept_agent_send(arg);
}

static node_message copy_of(const node_message *message)
{
    return (node_message){
        .id = cx_strdup(message->id),
        .receiver = cx_strdup(message->receiver),
        .sender = cx_strdup(message->sender),
        .conversation_id = cx_strdup(message->conversation_id),
        .performative = cx_strdup(message->performative),
        .content = cx_strdup(message->content),
        .hops = cx_strdup(message->hops),
        .due_at_ms = message->due_at_ms > cx_wall_ms() ? message->due_at_ms : 0,
        .from_agent = true,
        .accepted_at_ms = cx_wall_ms(),
    };
}

static void on_id_freed(bool changed, const cx_err *err, void *arg)
{
    (void)changed;
    if (err == NULL)
        accept_agent_send(arg);
    else
        on_agent_accepted(&(node_acceptance){.err = *err}, 1, arg);
}

/* An agent gets no answer to a send, so only the log can tell. */
static void log_taken_id(const agent_send *sent, const node_message *kept)
{
    cx_err err;

    if (node_message_has_same_receiver(&sent->message, kept) &&
        node_message_has_same_content(&sent->message, kept))
        return;
    cx_fail(&err, CX_EXISTS, "message_id: %s is taken by another message", sent->message.id);
    cx_log_error(&sent->node->log, CX_WARN, "agent_send_refused", &err);
}

/* While its queue is full, or the disk refuses, the message waits here and its agent is held. */
static void on_agent_accepted(node_acceptance *results, size_t count, void *arg)
{
    agent_send *sent = arg;
    bool is_known = results[0].err.code == CX_OK && results[0].duplicate;

    (void)count;
    if (is_known && results[0].message.state == NODE_CANCELLED && !sent->node->stopping) {
        node_queue_free_id(sent->node->queue, sent->message.id, on_id_freed, sent);
        return;
    }
    if (is_known)
        log_taken_id(sent, &results[0].message);
    if (results[0].err.code == CX_OK || sent->node->stopping) {
        node_agent_sent(sent->from);
        free_agent_send(sent);
        return;
    }
    if (sent->timer == NULL) {
        cx_log_error(&sent->node->log, CX_WARN, "agent_send_waits", &results[0].err);
        sent->timer = evtimer_new(sent->node->loop, on_resend, sent);
    }
    cx_timer_set(sent->timer, RESEND_MS);
}

/* The embedded store has lanes only for the agents of this node. */
static node_lane find_lane(const node_self *node, const node_message *message)
{
    node_target target =
        node_router_find(node->router, message->receiver,
                         message->conversation_id != NULL ? message->conversation_id : message->id);

    if (node->shared == NULL && target.kind != NODE_TARGET_LOCAL)
        return (node_lane){0};
    return node_router_lane(node->router, message->receiver, &target);
}

static void accept_agent_send(agent_send *sent)
{
    node_lane lane = find_lane(sent->node, &sent->message);
    node_message *copy = cx_alloc(1, sizeof *copy);

    *copy = copy_of(&sent->message);
    copy->lane =
        lane.agent != NULL ? cx_strdup(lane.agent) : cx_format(NODE_LANE_OUT "%s", copy->receiver);
    copy->placed = lane.agent != NULL && lane.host == NULL;
    if (sent->node->shared != NULL)
        copy->host = cx_strdup(lane.host);
    node_queue_accept(sent->node->queue, copy, 1, on_agent_accepted, sent);
}

void node_agent_sends(node_agent *from, node_message *message, void *arg)
{
    agent_send *sent = cx_alloc(1, sizeof *sent);
    CX_AUTO(cx_free) char *who = cx_format("agent/%s", node_agent_spec(from)->id);
    char id[CX_ULID_SIZE];

    node_message_prove(message, who, NULL, ((node_self *)arg)->config->node_id, cx_wall_ms());
    sent->node = arg;
    sent->from = from;
    sent->message = *message;
    *message = (node_message){0};
    if (sent->message.id == NULL) {
        cx_ulid(cx_wall_ms(), id);
        sent->message.id = cx_strdup(id);
    }
    accept_agent_send(sent);
}
