/* Witnesses: whether an order (pki/order.h) was signed before its signer's certificate expired. The time in the order proves
 * nothing, since the signer wrote it. But a node takes an order on its signature alone only while the certificate is valid. So
 * each node that has the order is a witness that it came in time, and each node that lacks it speaks against it.
 *
 * An order of an expired signer is taken when more than half of the cluster's nodes have it. A node that lacks it is left out
 * of that count if it was away when the certificate expired, and came less than NODE_WITNESSES_CATCH_UP_MS ago: it joined, was
 * restored, or is this node and was off. The oldest node never counts as one that joined.
 *
 * Pure. Times are wall times. */
#pragma once

#include "base/json.h"

enum { NODE_WITNESSES_CATCH_UP_MS = 60 * 60 * 1000 };

typedef struct node_witnesses node_witnesses;

node_witnesses *node_witnesses_open(void);
void node_witnesses_close(node_witnesses **owner);
/* Says in an answer to another node when this one joined or was restored. */
void node_witnesses_mark(json_t *answer, int64_t joined_ms);
/* `teller` has shown its certificate and answered. What it told before is forgotten. */
void node_witnesses_begin(node_witnesses *witnesses, const char *teller, const json_t *answer);
/* That answer has this order. order_id: the same on all nodes, and for no other order. */
void node_witnesses_add(node_witnesses *witnesses, const char *teller, const char *order_id);

typedef struct node_witness {
    const char *node_id;
    /* Of its memory (recovery_rules.h); 0: unknown. Another node can raise it, so it shows that a node is old, never that it is
     * new. */
    int64_t birth_ms;
} node_witness;

typedef struct node_witness_roll {
    const node_witness *nodes; /* that count; this node is the first */
    size_t count;
    int64_t expected;               /* how many there are at least */
    bool is_complete;               /* else nobody is left out, and unknown nodes count too */
    int64_t joined_ms;              /* of this node; 0: unknown */
    int64_t stopped_ms, started_ms; /* this node was off in between; stopped_ms 0: unknown */
} node_witness_roll;

typedef struct node_late_order {
    const char *id;
    int64_t expired_ms; /* the end of its signer's certificate */
    const char *leaver; /* of a farewell, else NULL: this node is left out, unless it answers */
} node_late_order;

/* CERT_EXPIRED: too few nodes have it. Then *is_early: this node has just come, so ask the others again soon. */
CX_MUST_CHECK bool node_witnesses_judge(const node_witnesses *witnesses,
                                        const node_witness_roll *roll, const node_late_order *order,
                                        int64_t now_ms, bool *is_early, cx_err *err);
