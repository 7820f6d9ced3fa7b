#include "witnesses.h"

#include <string.h>

enum { EARLY_MS = 30 * 1000 }; /* nodes that join together have heard of each other by then */

struct node_witnesses {
    json_t *tellers; /* {NODE_ID: {"witness": as it was marked, "orders": {ORDER_ID: true}}} */
};

static bool has_just_joined(const node_witness_roll *roll, size_t at, int64_t joined_ms,
                            int64_t expired_ms, int64_t now_ms)
{
    bool has_elder = false;

    for (size_t i = 0; i < roll->count; i++)
        has_elder |= i != at && roll->nodes[i].birth_ms > 0 && roll->nodes[i].birth_ms < joined_ms;
    return roll->is_complete && has_elder && joined_ms > expired_ms &&
           joined_ms > now_ms - NODE_WITNESSES_CATCH_UP_MS;
}

static bool was_just_off(const node_witness_roll *roll, int64_t expired_ms, int64_t now_ms)
{
    return roll->is_complete && roll->stopped_ms != 0 && roll->stopped_ms < expired_ms &&
           expired_ms < roll->started_ms && roll->started_ms > now_ms - NODE_WITNESSES_CATCH_UP_MS;
}

node_witnesses *node_witnesses_open(void)
{
    node_witnesses *witnesses = cx_alloc(1, sizeof *witnesses);

    witnesses->tellers = json_object();
    return witnesses;
}

void node_witnesses_close(node_witnesses **owner)
{
    if (*owner != NULL)
        cx_json_free(&(*owner)->tellers);
    cx_free(owner);
}

void node_witnesses_mark(json_t *answer, int64_t joined_ms)
{
    json_object_set_new(answer, "witness", json_pack("{s:I}", "joined_ms", (json_int_t)joined_ms));
}

void node_witnesses_begin(node_witnesses *witnesses, const char *teller, const json_t *answer)
{
    json_object_set_new(
        witnesses->tellers, teller,
        json_pack("{s:O*, s:{}}", "witness", json_object_get(answer, "witness"), "orders"));
}

void node_witnesses_add(node_witnesses *witnesses, const char *teller, const char *order_id)
{
    json_object_set_new(json_object_get(json_object_get(witnesses->tellers, teller), "orders"),
                        order_id, json_true());
}

bool node_witnesses_judge(const node_witnesses *witnesses, const node_witness_roll *roll,
                          const node_late_order *order, int64_t now_ms, bool *is_early, cx_err *err)
{
    bool was_away = has_just_joined(roll, 0, roll->joined_ms, order->expired_ms, now_ms) ||
                    was_just_off(roll, order->expired_ms, now_ms);
    int64_t have = 0, lack = !was_away;

    for (size_t i = 1; i < roll->count; i++) {
        const node_witness *node = &roll->nodes[i];
        const json_t *told = json_object_get(witnesses->tellers, node->node_id);
        const json_t *mark = json_object_get(told, "witness");
        bool has_left =
            told == NULL && order->leaver != NULL && strcmp(order->leaver, node->node_id) == 0;

        if (json_object_get(json_object_get(told, "orders"), order->id) != NULL)
            have++;
        else if (!has_left && !has_just_joined(roll, i, cx_json_int_or_zero(mark, "joined_ms"),
                                               order->expired_ms, now_ms))
            lack++;
    }
    if (!roll->is_complete && roll->expected > (int64_t)roll->count)
        lack += roll->expected - (int64_t)roll->count;
    *is_early = !roll->is_complete || (was_away && now_ms - roll->started_ms < EARLY_MS);
    return have > lack ||
           cx_fail(err, CX_CERT_EXPIRED,
                   "its signer's certificate has expired, and only %lld of %lld nodes confirm that "
                   "it was signed in time",
                   (long long)have, (long long)(have + lack));
}
