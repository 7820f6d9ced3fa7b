/* /api/v1/cluster/reach: a host that is about to join asks this node to connect to the addresses that it will advertise.
 * That host sees for itself whether the connections arrive, so the answer tells nothing about them. */
#include "config/address.h"
#include "pki/peer.h"
#include "routes.h"

enum { BODY_MAX = 4096, CONNECT_MS = 10000 };

static void ignore_answer(cx_http_answer *answer, void *arg)
{
    (void)answer, (void)arg;
}

void node_post_reach(node_call *call)
{
    static const char *const keys[] = {"gossip_addr", "api_addr"};
    node_self *node = call->node;
    CX_AUTO(cx_json_free) json_t *body = NULL;
    CX_AUTO(cx_list_free) cx_list addresses = {0};
    cx_err err;
    bool is_valid = cx_json_parse(cx_exchange_body(call->exchange), BODY_MAX, "body", &body, &err);

    for (size_t i = 0; i < CX_COUNT(keys) && is_valid; i++) {
        const char *text;
        char *address = NULL;

        is_valid =
            cx_json_need_text(body, "body", keys[i], &text, &err) &&
            (cx_address_normal(text, CX_API_PORT, &address, &err) || cx_wrap(&err, "%s", keys[i]));
        if (is_valid)
            cx_list_take(&addresses, address);
    }
    if (!is_valid) {
        node_answer_error(call, &err);
        return;
    }
    for (size_t i = 0; i < addresses.count && !call->dry_run; i++)
        cx_peer_ask(node->http,
                    &(cx_peer){node->tls, call->who.name, addresses.items[i], "/healthz"},
                    &(cx_http_request){.answer_max = BODY_MAX, .timeout_ms = CONNECT_MS},
                    ignore_answer, NULL);
    node_answer_changed(
        call, false, 200,
        json_pack("{s:b, s:s}", "changed", false, "node_id", node->config->node_id));
}
