/* A sender cancels a message of its own. It knows only the node of its host, so that node asks the others to withdraw their
 * copies, too. Any other message is treated as one that is not there. */
#include <stdio.h>

#include "routes.h"

#define SENDER_PREFIX "service/"

typedef struct cancelling {
    node_call *call;
    char by[NODE_WHO_SIZE];
    bool is_found, is_changed;
    node_message_state state; /* CANCELLED only if every copy is */
    cx_err unasked;           /* why a node has not answered */
    size_t outstanding;
} cancelling;

static void add_copy(cancelling *work, node_message_state state, bool is_changed)
{
    if (!work->is_found || work->state == NODE_CANCELLED)
        work->state = state;
    work->is_found = true;
    work->is_changed |= is_changed;
}

static void end_part(cancelling *work)
{
    node_call *call = work->call;
    cx_err err;

    if (--work->outstanding > 0)
        return;
    if (work->is_found) {
        node_answer_cancel(call, work->is_changed, work->state);
    } else if (work->unasked.code != CX_OK) {
        node_answer_error(call, &work->unasked);
    } else if (!call->who.is_sender) {
        /* No 404: the node that asks takes any error for a node that may have the message. */
        node_answer_changed(call, false, 200, json_pack("{s:b}", "changed", false));
    } else {
        cx_fail(&err, CX_NOT_FOUND, "%s has no message %s", work->by, call->id);
        node_answer_error(call, &err);
    }
    cx_free(&work);
}

/* ---- the copy of this node */

static void on_found(node_message *messages, size_t count, const cx_err *err, void *arg);

static void on_cancelled(bool changed, const cx_err *err, void *arg)
{
    cancelling *work = arg;
    node_call *call = work->call;

    if (err == NULL && !changed) { /* its agent or another cancel was quicker */
        node_queue_find(call->node->queue, call->id, on_found, work);
        return;
    }
    if (err != NULL) {
        work->unasked = *err;
    } else {
        node_waiters_finished(call->node->waiters,
                              &(node_finished){.id = call->id, .state = NODE_CANCELLED});
        add_copy(work, NODE_CANCELLED, true);
    }
    end_part(work);
}

static void on_found(node_message *messages, size_t count, const cx_err *err, void *arg)
{
    cancelling *work = arg;
    node_call *call = work->call;
    bool is_own = count > 0 && node_message_is_by(messages, work->by) &&
                  !(messages->state == NODE_DONE && node_outbox_owns(messages->lane));
    bool may_cancel = is_own && node_queue_may_cancel(messages);

    if (may_cancel && !call->dry_run) {
        node_queue_cancel(call->node->queue, call->id, on_cancelled, work);
        return;
    }
    if (err != NULL)
        work->unasked = *err;
    else if (is_own)
        add_copy(work, may_cancel ? NODE_CANCELLED : messages->state, may_cancel);
    end_part(work);
}

/* ---- the copies of other nodes */

static void fail_unasked(cancelling *work, const char *why)
{
    cx_fail(&work->unasked, CX_UNAVAILABLE, "%s may be on a node that can't be asked: %s",
            work->call->id, why);
    cx_hint(&work->unasked, "try again when that node is back");
}

static void on_withdrawn(const json_t *answer, const cx_err *err, void *arg)
{
    cancelling *work = arg;
    node_message_state state;

    if (answer == NULL)
        fail_unasked(work, err->message);
    else if (node_message_state_parse(cx_json_text_or_empty(answer, "state"), &state, &(cx_err){0}))
        add_copy(work, state, json_is_true(json_object_get(answer, "changed")));
    end_part(work);
}

static void ask_peers(cancelling *work)
{
    const node_call *call = work->call;
    node_router *router = call->node->router;
    CX_AUTO(cx_free)
    char *path = cx_format("/api/v1/messages/%s/withdraw?by=%s%s", call->id, work->by,
                           call->dry_run ? "&dry_run=1" : "");
    CX_AUTO(cx_list_free) cx_list nodes = {0};

    node_router_peers(router, &nodes);
    if (node_router_unasked(router) != NULL)
        fail_unasked(work, node_router_unasked(router));
    for (size_t i = 0; i < nodes.count; i++) {
        if (node_router_reach(router, nodes.items[i]) != NODE_REACH_THERE) {
            fail_unasked(work, nodes.items[i]);
            continue;
        }
        work->outstanding++;
        node_router_ask(router, nodes.items[i], "POST", path, on_withdrawn, work);
    }
}

void node_cancel_own_message(node_call *call)
{
    const char *by = call->who.is_sender ? call->who_text : cx_exchange_query(call->exchange, "by");
    cancelling *work;
    cx_err err;

    if (by == NULL || !cx_starts_with(by, SENDER_PREFIX)) {
        cx_fail(&err, CX_PERMISSION,
                "by: a node withdraws only the messages of " SENDER_PREFIX "NAME");
        node_answer_error(call, &err);
        return;
    }
    if (!node_check_message_id(call->id, &err)) {
        node_answer_error(call, &err);
        return;
    }
    work = cx_alloc(1, sizeof *work);
    *work = (cancelling){.call = call, .outstanding = 1};
    snprintf(work->by, sizeof work->by, "%s", by);
    if (call->who.is_sender && call->node->shared == NULL)
        ask_peers(work);
    node_queue_find(call->node->queue, call->id, on_found, work);
}
