/* POST /api/v1/messages: one message, or many as NDJSON. Each is routed to the queue here or to the
 * node that hosts its receiver; the answer is given when all are durably accepted, or refused.
 *
 * A receiver with placement any may have been here, so its message is looked for in this node's queue by its
 * id before it goes anywhere else: the reply may be known. That it is not done twice is the work of its
 * host (once.h); for agents with a capability, see router.h, "not twice".
 *
 * All that is for the embedded store. With a shared one every message goes straight into its receiver's lane. */
#include <string.h>

#include "base/text.h"
#include "base/time.h"
#include "node/cluster/hosting.h"
#include "send_private.h"

enum { TURNS_MAX = 4 }; /* of a message that is sent on and on */

/* ---- was it here before? */

typedef struct looking {
    sending *batch;
    size_t at;
} looking;

static void on_looked(node_message *messages, size_t count, const cx_err *err, void *arg)
{
    looking *find_message = arg;
    sending *batch = find_message->batch;
    send_item *item = &batch->items[find_message->at];

    cx_free(&find_message);
    if (err != NULL) {
        send_fail(item, err); /* not looked: nobody may take that for "not here" */
    } else {
        item->looked = true;
        item->known = count > 0;
        if (count > 0)
            send_take_known(batch, item, &messages[0]);
        if (item->moved_to != NULL && !batch->is_forward) { /* go after it */
            item->err = (cx_err){0};
            cx_free(&item->moved_to);
            cx_free(&item->keeper);
            item->is_behind = false;
            item->open = true;
        }
    }
    send_end_part(batch);
}

/* An agent that never moves has its messages where it is; for the others, and for peers that want to
 * know what became of a message, it counts. */
static bool needs_look(const sending *batch, const send_item *item, const node_target *target)
{
    const node_self *node = batch->call->node;

    if (node->shared != NULL && !batch->is_forward)
        return false;
    if (item->keeper != NULL)
        return item->given && !item->looked;
    if (batch->sender != NULL && item->given && !item->looked &&
        node_router_is_placed(node->router, item->message.receiver))
        return true; /* the queue would take back another's message of this id */
    if (item->looked || !item->given || target->kind == NODE_TARGET_LOCAL)
        return item->given && !item->looked && batch->closed.code != CX_OK;
    return batch->is_forward || target->kind == NODE_TARGET_BETWEEN ||
           node_capability_of(item->message.receiver) != NULL ||
           node_registry_placed(node->registry, item->message.receiver) != NULL;
}

static void find_message(sending *batch, size_t at)
{
    looking *started = cx_alloc(1, sizeof *started);

    *started = (looking){batch, at};
    node_queue_find(batch->call->node->queue, batch->items[at].id, on_looked, started);
}

static void on_id_freed(bool changed, const cx_err *err, void *arg)
{
    CX_AUTO(cx_free) looking *freeing = arg;

    (void)changed;
    if (err != NULL)
        send_fail(&freeing->batch->items[freeing->at], err);
    send_end_part(freeing->batch);
}

static void free_id(sending *batch, size_t at)
{
    looking *started = cx_alloc(1, sizeof *started);

    *started = (looking){batch, at};
    batch->items[at].frees_id = false;
    node_queue_free_id(batch->call->node->queue, batch->items[at].id, on_id_freed, started);
}

/* ---- routing */

/* A peer forwarded it: it is for an agent of ours or for nobody, so nothing goes in circles. */
static node_target find_target(const sending *batch, const send_item *item)
{
    const node_call *call = batch->call;
    const node_message *message = &item->message;
    const node_router *router = call->node->router;
    const char *holder = batch->is_forward ? NULL : node_router_may_have(router, item->id);
    node_target target =
        node_router_find(router, message->receiver,
                         message->conversation_id != NULL ? message->conversation_id : message->id);

    if (batch->is_forward && target.kind == NODE_TARGET_PEER)
        target.kind = NODE_TARGET_BETWEEN; /* its sender refreshes its registry and tries again */
    if (batch->is_forward && target.kind == NODE_TARGET_BETWEEN &&
        !node_placed_is_there(node_registry_placed(call->node->registry, message->receiver)))
        target.kind = NODE_TARGET_UNKNOWN;
    if (holder == NULL)
        return target;
    switch (node_router_reach(router, holder)) {
    case NODE_REACH_THERE:
        return (node_target){.kind = NODE_TARGET_PEER, .agent = message->receiver, .node = holder};
    case NODE_REACH_AWAY: return (node_target){.kind = NODE_TARGET_AWAY, .node = holder};
    case NODE_REACH_SELF:
    case NODE_REACH_GONE: break;
    }
    return target;
}

static void refuse_target(const sending *batch, send_item *item, const node_target *target)
{
    const node_self *node = batch->call->node;
    const char *receiver = item->message.receiver;
    const char *unasked = batch->is_forward ? NULL : node_router_unasked(node->router);
    cx_err err;

    switch (target->kind) {
    case NODE_TARGET_AWAY:
        cx_fail(&err, CX_UNAVAILABLE,
                node_router_may_have(node->router, item->id) != NULL
                    ? "%s may be on %s already, which can't be reached"
                    : "%s is on %s, which can't be reached",
                node_router_may_have(node->router, item->id) != NULL ? item->id : receiver,
                target->node);
        cx_hint(&err, "try again when %s is back", target->node);
        break;
    case NODE_TARGET_BETWEEN:
        /* Of two nodes, neither has a majority while the other restarts. */
        if (node_hosting_has_majority(node->hosting) || node_leases_expected(node->leases) <= 2) {
            cx_fail(&err, CX_UNAVAILABLE, "%s is on its way to another node", receiver);
            cx_hint(&err, "try again in a moment");
        } else {
            cx_fail(&err, CX_UNAVAILABLE, "%s: %s sees no majority of the cluster", receiver,
                    node->config->node_id);
            cx_hint(&err, "send to a node of the majority");
            send_fail(item, &err);
            return;
        }
        break;
    case NODE_TARGET_LOCAL:
    case NODE_TARGET_PEER:
    case NODE_TARGET_UNKNOWN:
        if (unasked != NULL) {
            cx_fail(&err, CX_UNAVAILABLE, "no agent %s is known, and %s could not be asked yet",
                    receiver, unasked);
            cx_hint(&err, "try again in a moment");
            send_fail(item, &err);
            return;
        }
        cx_fail(&err, CX_NOT_FOUND, "no agent %s", receiver);
        cx_hint(&err, "caxton agents list --all shows what is deployed; this is %s",
                node->config->node_id);
        break;
    }
    send_keep_or_fail(batch, item, &err);
}

static void on_refreshed(void *arg)
{
    send_route_items(arg);
}

static bool needs_refresh(const sending *batch)
{
    if (batch->refreshed || batch->is_forward)
        return false;
    for (size_t i = 0; i < batch->count; i++)
        if (batch->items[i].open &&
            (batch->items[i].moved ||
             find_target(batch, &batch->items[i]).kind == NODE_TARGET_UNKNOWN))
            return true;
    return false;
}

/* Starts looking for those that may have been here before, and freeing ids; they are routed again after that. */
static bool start_looks(sending *batch)
{
    size_t count = 0;

    batch->outstanding = 1;
    for (size_t i = 0; i < batch->count; i++) {
        node_target target;

        if (!batch->items[i].open)
            continue;
        target = find_target(batch, &batch->items[i]);
        if (!batch->items[i].frees_id && !needs_look(batch, &batch->items[i], &target))
            continue;
        count++;
        batch->outstanding++;
        (batch->items[i].frees_id ? free_id : find_message)(batch, i);
    }
    if (count == 0)
        batch->outstanding = 0;
    else
        send_end_part(batch);
    return count > 0;
}

/* Starts asking the peers that a sender's messages go to whether their ids are free. */
static bool start_asking_ids(sending *batch)
{
    if (batch->sender == NULL || batch->call->node->shared != NULL)
        return false;
    for (size_t i = 0; i < batch->count; i++) {
        send_item *item = &batch->items[i];
        node_target target;

        if (!item->open || !item->given || item->keeper != NULL)
            continue;
        target = find_target(batch, item);
        send_note_target(batch, item, &target);
        if (target.kind == NODE_TARGET_PEER &&
            (item->id_node == NULL || strcmp(item->id_node, target.node) != 0))
            send_ask_id_later(item, target.node);
    }
    return send_ask_ids(batch, send_route_items);
}

/* With a shared store a message stays here, whichever node hosts its receiver; and while none does. */
static void aim_at_lane(const sending *batch, send_item *item, node_target *target)
{
    const node_self *node = batch->call->node;
    node_lane lane = node_router_lane(node->router, item->message.receiver, target);

    if (lane.agent == NULL || (target->kind == NODE_TARGET_AWAY && !batch->may_keep) ||
        (target->kind == NODE_TARGET_BETWEEN && batch->is_forward))
        return;
    cx_free(&item->message.host);
    item->message.host = cx_strdup(lane.host);
    item->message.awaited = batch->wait_ms > 0;
    *target = (node_target){.kind = NODE_TARGET_LOCAL, .agent = lane.agent};
}

/* Chooses the way to the item's receiver. False: it has none, and has failed or got a keeper. */
static bool choose_target(sending *batch, send_item *item, node_target *target)
{
    *target = find_target(batch, item);
    item->moved = false;
    send_note_target(batch, item, target);
    if (target->kind != NODE_TARGET_UNKNOWN)
        send_keep_behind(batch, item);
    if (item->keeper != NULL)
        return false;
    if (batch->closed.code != CX_OK && (batch->is_forward || target->kind == NODE_TARGET_LOCAL)) {
        send_keep_or_fail(batch, item, &batch->closed);
        return false;
    }
    if (batch->call->node->shared != NULL)
        aim_at_lane(batch, item, target);
    if (++item->turns > TURNS_MAX)
        target->kind = NODE_TARGET_BETWEEN;
    if (target->kind != NODE_TARGET_LOCAL && target->kind != NODE_TARGET_PEER) {
        refuse_target(batch, item, target);
        return false;
    }
    cx_free(&item->message.lane);
    item->message.lane = cx_strdup(target->agent);
    return true;
}

/* Chooses the way to the item's keeper: another node, or the outbox. */
static void aim_at_keeper(const sending *batch, send_item *item, node_target *target)
{
    const node_self *node = batch->call->node;
    node_message *message = &item->message;

    *target =
        (node_target){.kind = NODE_TARGET_PEER, .agent = message->receiver, .node = item->keeper};
    if (strcmp(item->keeper, node->config->node_id) != 0)
        return;
    *target = (node_target){.kind = NODE_TARGET_LOCAL, .agent = item->kept_for};
    cx_free(&message->host);
    cx_free(&message->lane);
    message->lane = cx_format(NODE_LANE_OUT "%s", item->kept_for);
    message->awaited = batch->wait_ms > 0;
}

void send_route_items(sending *batch)
{
    CX_AUTO(cx_free) struct send_group **groups = cx_alloc(batch->count + 1, sizeof *groups);
    size_t group_count = 0;

    if (needs_refresh(batch)) {
        batch->refreshed = true;
        node_router_refresh(batch->call->node->router, on_refreshed, batch);
        return;
    }
    if (start_looks(batch) || start_asking_ids(batch))
        return;
    for (size_t i = 0; i < batch->count; i++) {
        send_item *item = &batch->items[i];
        node_target target;

        if (!item->open)
            continue;
        if (item->keeper != NULL)
            aim_at_keeper(batch, item, &target);
        else if (!choose_target(batch, item, &target))
            continue;
        cx_free(&item->agent);
        item->agent = cx_strdup(target.agent);
        send_add_to_group(batch, groups, &group_count, target.node, i);
    }
    send_start_groups(batch, groups, group_count);
}
