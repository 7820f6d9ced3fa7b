/* /api/v1/steps: the node carries signed orders to this host's follower, and their output back. The follower decides. */
#include "pki/order.h"
#include "routes.h"

enum { BODY_MAX = 2 * 1024 * 1024, ANSWER_MS = 12000 };

/* The audit log gets the id that root's own log has for this step. */
static void name_step(node_call *call, const json_t *order)
{
    const char *text = json_string_value(json_object_get(order, "text"));

    if (text != NULL)
        cx_order_id(text, call->id);
}

/* Hands over one field of the body, beside those that the request has. Takes the request. */
static void relay_field(node_call *call, const char *key, json_t *request)
{
    CX_AUTO(cx_json_free) json_t *body = NULL, *owned = request;
    cx_err err;

    if (!cx_json_parse(cx_exchange_body(call->exchange), BODY_MAX, "body", &body, &err) ||
        (json_object_set(request, key, json_object_get(body, key)) != 0 &&
         !cx_fail(&err, CX_INVALID, "body: %s is missing", key))) {
        node_answer_error(call, &err);
        return;
    }
    name_step(call, json_object_get(request, "order"));
    node_answer_by_follower(call, CX_TAKE(owned), ANSWER_MS);
}

void node_post_step(node_call *call)
{
    relay_field(call, call->dry_run ? "text" : "order",
                json_pack("{s:s, s:b}", "op", "step", "owner", call->who.is_owner));
}

void node_post_step_message(node_call *call)
{
    relay_field(call, "message",
                json_pack("{s:s, s:o}", "op", "output", "id", cx_json_text(call->id)));
}
