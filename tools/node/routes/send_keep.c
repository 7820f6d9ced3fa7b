/* Messages that their receiver can't take now: see send_private.h. */
#include <string.h>

#include "base/time.h"
#include "send_private.h"

/* So long a draining node still adds to the messages that it keeps, for their order. Later the drain must be able to end. */
enum { DRAIN_ORDER_MS = 10000 };

/* Names the receiver for whom a message is kept. The agent that a capability has chosen stays, if its id says which it is. */
static const char *name_receiver(const node_self *node, const send_item *item,
                                 const node_target *target)
{
    return target->agent != NULL && node_router_has_one_host(node->router, target->agent)
               ? target->agent
               : item->message.receiver;
}

/* Tells whether another way could lead to a second agent, while the first may have the message. */
static bool is_bound(const node_self *node, const send_item *item)
{
    return node_router_may_have(node->router, item->id) != NULL &&
           !node_router_has_one_host(node->router, item->kept_for);
}

/* Tells whether this node knows that no other one is in service. */
static bool is_last_node(const node_self *node)
{
    return node_router_next_active(node->router, "") == NULL &&
           node_router_unasked(node->router) == NULL &&
           (node->has_heard_members || !node_gossip_is_connected(node->gossip));
}

static void set_keeper(send_item *item, const char *node_id)
{
    cx_free(&item->keeper);
    item->keeper = cx_strdup(node_id);
}

/* Finds the node after the one that was tried last; NULL: there is none. */
static const char *find_keeper(const sending *batch, const send_item *item, const cx_err *why)
{
    const node_self *node = batch->call->node;

    if (batch->closed.code != CX_OK && !is_last_node(node))
        return node_router_next_active(node->router, item->keeper != NULL ? item->keeper : "");
    return why->code == CX_NOT_FOUND || item->keeper != NULL ? NULL : node->config->node_id;
}

void send_note_target(const sending *batch, send_item *item, const node_target *target)
{
    cx_free(&item->kept_for);
    item->kept_for = cx_strdup(name_receiver(batch->call->node, item, target));
}

void send_keep_or_fail(const sending *batch, send_item *item, const cx_err *why)
{
    const node_self *node = batch->call->node;

    set_keeper(item, batch->may_keep && !node->stopping && !is_bound(node, item)
                         ? find_keeper(batch, item, why)
                         : NULL);
    if (item->keeper == NULL)
        send_fail(item, why);
}

void send_keep_behind(const sending *batch, send_item *item)
{
    const node_self *node = batch->call->node;
    const char *keeper = node_keepers_find(&node->keepers, item->kept_for);

    if (keeper == NULL || !batch->may_keep || item->stored != NULL || is_bound(node, item))
        return;

    bool may_add =
        batch->closed.code == CX_OK || (node->mode.state == NODE_DRAINING &&
                                        cx_wall_ms() - node->mode.entered_ms < DRAIN_ORDER_MS);

    item->is_behind = strcmp(keeper, node->config->node_id) == 0 ? may_add : !batch->is_relay;
    if (item->is_behind)
        set_keeper(item, keeper);
}

void send_take_relayed(const sending *batch, send_item *item, json_t *result)
{
    node_keepers *keepers = &batch->call->node->keepers;
    cx_err err = {0};

    if (json_is_object(result) && !json_is_object(json_object_get(result, "error"))) {
        if (json_object_get(result, "kept_on") != NULL)
            node_keepers_note(keepers, item->kept_for, item->keeper);
        else if (!json_is_true(json_object_get(result, "duplicate")))
            node_keepers_note(keepers, item->kept_for, NULL);
        item->result = json_incref(result);
        item->open = false;
        cx_free(&item->agent); /* that node has waited */
        return;
    }
    if (result != NULL) {
        cx_err_from_json(result, &err);
    } else {
        cx_fail(&err, CX_UNAVAILABLE, "%s can't keep messages for %s", item->keeper,
                item->kept_for);
        cx_hint(&err, "try again with the same message_id");
    }
    node_err_of(item->keeper, &err);
    if (err.code != CX_UNAVAILABLE && err.code != CX_DRAINING) {
        send_fail(item, &err);
    } else if (item->is_behind) {
        node_keepers_note(keepers, item->kept_for, NULL);
        item->is_behind = false;
        set_keeper(item, NULL);
    } else {
        send_keep_or_fail(batch, item, &err);
    }
}
