/* Orders about placed agents: checks what operators signed (pki/order.h), and makes versions (placed.h) of
 * it. */
#pragma once

#include "pki/order.h"
#include "placed.h"

typedef struct node_orders_check {
    const cx_trust *trust;
    int64_t now_ms;
    bool was_kept; /* the orders are from this node's registry.db: see cx_trust_verify_signer */
    /* Is set if an order that is new here has an expired signer: to the end of that certificate. The caller then needs
     * witnesses (leases/witnesses.h). NULL: such an order is refused. */
    int64_t *expired_ms;
} node_orders_check;

/* The version that node_placed.orders says, and who signed it last. `known` is what this node has of the agent,
 * or NULL: orders that only suspend or resume a spec which is not signed are good for nodes that have it.
 * PERMISSION: whoever signed may not do that. */
CX_MUST_CHECK bool node_orders_read(const char *orders, const node_placed *known,
                                    const node_orders_check *check, node_placed *placed,
                                    cx_identity *who, cx_err *err);
/* The same for one new order about an agent of which this node has `known`, or NULL. */
CX_MUST_CHECK bool node_orders_take(const json_t *order, const char *agent,
                                    const node_placed *known, const node_orders_check *check,
                                    node_placed *placed, cx_identity *who, cx_err *err);
/* Names the signed texts of a version and who signed last, whichever node passed them on. */
void node_orders_id(const node_placed *placed, char id[CX_FINGERPRINT_SIZE]);
/* "deploy", "remove", "suspend", "resume": how the audit log names what made this version. */
const char *node_orders_verb(const node_placed *placed);
