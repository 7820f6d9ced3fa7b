/* POST /api/v1/leases: another node asks for, renews and gives back the leases of its agents with
 * placement any, all in one request. */
#include "node/leases/claims.h"

#include <string.h>

#include "routes.h"

/* A request under way: its votes arrive one by one, each durable. */
typedef struct claiming {
    node_call *call;
    node_claims asked;
    json_t **votes;
    json_t *memory; /* what this node remembers; NULL: it was not asked */
    size_t outstanding;
    cx_err err; /* of the first that could not be made durable */
} claiming;

typedef struct claiming_one {
    claiming *batch;
    size_t at; /* of the claims; else a release */
    bool is_claim;
} claiming_one;

static void answer_if_complete(claiming *batch)
{
    node_call *call = batch->call;
    json_t *votes;

    if (--batch->outstanding > 0)
        return;
    if (batch->err.code != CX_OK) {
        node_answer_error(call, &batch->err);
    } else {
        votes = json_array();
        for (size_t i = 0; i < batch->asked.claim_count; i++)
            json_array_append(votes, batch->votes[i]);
        node_answer(call, 200,
                    json_pack("{s:s, s:I, s:o, s:O*}", "node_id", call->node->config->node_id,
                              "expected", (json_int_t)node_leases_expected(call->node->leases),
                              "claims", votes, "memory", batch->memory));
    }
    for (size_t i = 0; i < batch->asked.claim_count; i++)
        cx_json_free(&batch->votes[i]);
    cx_free(&batch->votes);
    cx_json_free(&batch->memory);
    node_claims_free(&batch->asked);
    cx_free(&batch);
}

static void on_input(const node_lease_result *result, const cx_err *err, void *arg)
{
    claiming_one *one = arg;
    claiming *batch = one->batch;

    if (err != NULL && batch->err.code == CX_OK)
        batch->err = *err;
    if (err == NULL && one->is_claim) {
        cx_lease_vote vote = node_leases_vote(result);

        batch->votes[one->at] = node_vote_to_json(batch->asked.claims[one->at].agent, &vote);
    }
    cx_free(&one);
    answer_if_complete(batch);
}

static void apply_claim(claiming *batch, bool is_claim, size_t at)
{
    const node_claim *asked = is_claim ? &batch->asked.claims[at] : &batch->asked.releases[at];
    claiming_one *one = cx_alloc(1, sizeof *one);

    *one = (claiming_one){.batch = batch, .at = at, .is_claim = is_claim};
    if (is_claim)
        node_leases_claim_agent(batch->call->node->leases, asked->agent, batch->call->who_text,
                                asked->fence, batch->asked.ttl_ms, on_input, one);
    else
        node_leases_release_agent(batch->call->node->leases, asked->agent, batch->call->who_text,
                                  asked->fence, on_input, one);
}

static void on_memory(json_t *answer, const cx_err *err, void *arg)
{
    claiming *batch = arg;

    if (err != NULL && batch->err.code == CX_OK)
        batch->err = *err;
    batch->memory = answer;
    answer_if_complete(batch);
}

void node_post_claims(node_call *call)
{
    CX_AUTO(cx_json_free) json_t *body = NULL;
    claiming *batch;
    node_claims asked = {0};
    cx_err err;

    if (call->who.kind != CX_IDENTITY_NODE) {
        cx_fail(&err, CX_PERMISSION, "%s may not claim agents: only nodes may", call->who_text);
        node_answer_error(call, &err);
        return;
    }
    if (!cx_json_parse(cx_exchange_body(call->exchange), NODE_CLAIMS_BYTES_MAX, "claims", &body,
                       &err) ||
        !node_claims_parse(body, &asked, &err)) {
        node_claims_free(&asked);
        node_answer_error(call, &err);
        return;
    }
    batch = cx_alloc(1, sizeof *batch);
    batch->call = call;
    batch->asked = asked;
    batch->votes = cx_alloc(asked.claim_count + 1, sizeof *batch->votes);
    batch->outstanding = asked.claim_count + asked.release_count + 1;
    /* What is given back first: an agent may be asked for anew in the same request. */
    for (size_t i = 0; i < asked.release_count; i++)
        apply_claim(batch, false, i);
    for (size_t i = 0; i < asked.claim_count; i++)
        apply_claim(batch, true, i);
    if (asked.memory != NULL) {
        batch->outstanding++;
        node_recovery_answer(node_leases_recovery(call->node->leases), call->who.name, asked.memory,
                             on_memory, batch);
    }
    answer_if_complete(batch);
}
