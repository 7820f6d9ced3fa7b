/* Farewell: the proof that a node no longer belongs to the cluster. It is signed by the node
 * itself, or by an operator who removed the node, so it can be checked whoever passes it on. It
 * is an order (order.h) of the text {"farewell":"node-3","at_ms":1766000000000}. Once its
 * signer's certificate has expired, the signature alone proves nothing: see expired_ms.
 *
 * "lost":true beside the text says that the host is lost, and that nobody has given it up. It decides only about alerts, and
 * is not signed: the signed text has no other keys, and nodes keep and pass on the whole order. */
#pragma once

#include "pki/order.h"

char *cx_farewell_text(const char *node_id, int64_t at_ms); /* to be signed; the caller's */

typedef struct cx_farewell {
    char node_id[CX_ID_SIZE];
    int64_t at_ms;   /* wall time of its signer; a later one goes before an earlier one */
    cx_identity who; /* signed it */
    int64_t
        expired_ms; /* cx_order_expired_ms. Unless it is 0, the reader needs witnesses of at_ms */
} cx_farewell;

/* PERMISSION: whoever signed it may not say farewell for that node. now_ms: the wall time here. */
CX_MUST_CHECK bool cx_farewell_read(const json_t *order, const cx_trust *trust, int64_t now_ms,
                                    cx_farewell *farewell, cx_err *err);
