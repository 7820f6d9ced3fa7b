/* The granters, and what goes to them and comes back. */
#include <string.h>

#include "api/client.h"
#include "base/text.h"
#include "base/time.h"
#include "held_leases_private.h"

enum {
    CALL_MS = NODE_LEASE_TTL_MS / 3,
    CONNECT_MS = 1000,
    SILENT_MS = 4000, /* without an answer for so long, and SILENT_CALLS in a row */
    SILENT_CALLS = 3,
    ANSWER_MAX = 4 * 1024 * 1024,
};

/* ---- granters */

void held_leases_drop_granter(granter *dropped)
{
    if (--dropped->holds > 0)
        return;
    cx_free(&dropped->node_id);
    cx_free(&dropped->api);
    cx_free(&dropped);
}

static granter *find_granter(const node_held_leases *held_leases, const char *node_id)
{
    for (size_t i = 0; i < held_leases->granter_count; i++)
        if (strcmp(held_leases->granters[i]->node_id, node_id) == 0)
            return held_leases->granters[i];
    return NULL;
}

granter *held_leases_add_granter(node_held_leases *held_leases, const char *node_id)
{
    granter *added = cx_alloc(1, sizeof *added);

    added->node_id = cx_strdup(node_id);
    added->holds = 1;
    held_leases->granters = cx_realloc(held_leases->granters, held_leases->granter_count + 1,
                                       sizeof *held_leases->granters);
    held_leases->granters[held_leases->granter_count++] = added;
    return added;
}

static void set_answers(node_held_leases *held_leases, granter *asked, bool answers)
{
    bool before = asked->silent_calls < SILENT_CALLS;
    bool told = asked->silent_since_ms != 0 && cx_now_ms() - asked->silent_since_ms >= SILENT_MS;

    if (answers) {
        asked->silent_since_ms = 0;
        asked->silent_calls = 0;
        if (!before)
            held_leases->options.changed(held_leases->options.arg);
        return;
    }
    if (asked->silent_since_ms == 0)
        asked->silent_since_ms = asked->asked_ms;
    asked->silent_calls++;
    if (!told)
        held_leases->options.changed(held_leases->options.arg);
}

/* ---- calls */

void held_leases_tell_if_ended(node_held_leases *held_leases)
{
    void (*ended)(void *) = held_leases->ended;

    if (ended == NULL || held_leases->calls > 0)
        return;
    held_leases->ended = NULL;
    ended(held_leases->ended_arg);
}

static bool read_votes(bundle *sent, const json_t *answer, cx_err *err)
{
    const json_t *votes = json_object_get(answer, "claims");
    int64_t expected = 0;

    if (!cx_json_has_text(answer, "node_id", sent->to->node_id) ||
        json_array_size(votes) != sent->claims.claim_count)
        return cx_fail(err, CX_PROTOCOL, "its answer does not match these claims");
    if (!cx_json_need_int(answer, "answer", "expected", 0, CX_CLAIM_NODES_MAX, &expected, err))
        return false;
    for (size_t i = 0; i < sent->claims.claim_count; i++) {
        CX_AUTO(cx_free) char *where = cx_format("claims[%zu]", i);
        cx_lease_vote vote = {.expected = expected};

        if (!node_vote_parse(json_array_get(votes, i), where, sent->claims.claims[i].agent, &vote,
                             err))
            return false;
        if (vote.last_fence > cx_lease_fence_limit(cx_wall_ms()))
            vote = (cx_lease_vote){.kind = CX_VOTE_FAILED};
        held_leases_take_vote(sent->held_leases, sent->claims.claims[i].agent, sent->rounds[i],
                              sent->to, &vote);
    }
    return true;
}

static void learn_memory(const bundle *sent, const json_t *answer)
{
    if (sent->claims.memory != NULL)
        node_recovery_learn(node_leases_recovery(sent->held_leases->options.leases),
                            sent->to->node_id, json_object_get(answer, "memory"), sent->posted_ms);
}

static bool take_answer(bundle *sent, const cx_http_answer *answer, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *document = NULL;

    if (answer->status == 0) {
        *err = answer->error;
        return false;
    }
    if (!cx_json_parse(cx_buffer_bytes(&answer->body), ANSWER_MAX, sent->to->node_id, &document,
                       err))
        return false;
    if (answer->status != 200)
        return cx_err_from_json(document, err);
    if (!read_votes(sent, document, err))
        return false;
    learn_memory(sent, document);
    return true;
}

static void free_bundle(bundle *sent)
{
    held_leases_drop_granter(sent->to);
    node_claims_free(&sent->claims);
    cx_free(&sent->rounds);
    cx_free(&sent);
}

static void on_answer(cx_http_answer *answer, void *arg)
{
    bundle *sent = arg;
    node_held_leases *held_leases = sent->held_leases;
    const cx_lease_vote failed = {.kind = CX_VOTE_FAILED};
    cx_err err;

    held_leases->calls--;
    if (!held_leases->closing) {
        node_recovery *recovery = node_leases_recovery(held_leases->options.leases);
        bool good;

        if (answer->status != 0) /* only the node itself can answer there */
            node_recovery_prove(recovery, sent->to->node_id);
        good = take_answer(sent, answer, &err);

        set_answers(held_leases, sent->to, answer->status != 0);
        if (!good) {
            learn_memory(sent, NULL);
            if (sent->to->silent_calls <= 1)
                cx_log_write(held_leases->options.log, CX_INFO, "granter_failed", "{s:s, s:o}",
                             "node", sent->to->node_id, "reason", cx_json_text(err.message));
            for (size_t i = 0; i < sent->claims.claim_count; i++)
                held_leases_take_vote(held_leases, sent->claims.claims[i].agent, sent->rounds[i],
                                      sent->to, &failed);
        }
        held_leases_tell_if_ended(held_leases);
    }
    free_bundle(sent);
}

static bundle *new_bundle(node_held_leases *held_leases, granter *to)
{
    bundle *batch = cx_alloc(1, sizeof *batch);

    batch->held_leases = held_leases;
    batch->to = to;
    batch->claims.ttl_ms = NODE_LEASE_TTL_MS;
    to->holds++;
    return batch;
}

bundle *held_leases_bundle_for(node_held_leases *held_leases, granter *to)
{
    return to->pending != NULL ? CX_TAKE(to->pending) : new_bundle(held_leases, to);
}

void held_leases_forget_granter(granter *gone)
{
    bundle *pending = CX_TAKE(gone->pending);

    gone->gone = true;
    if (pending != NULL)
        free_bundle(pending);
    held_leases_drop_granter(gone);
}

/* Takes the bundle. */
void held_leases_post(bundle *batch)
{
    static const char *const headers[] = {"Content-Type: application/json", NULL};
    node_held_leases *held_leases = batch->held_leases;
    CX_AUTO(cx_json_free) json_t *json = node_claims_to_json(&batch->claims);
    CX_AUTO(cx_free) char *text = cx_json_line(json);

    batch->to->asked_ms = batch->posted_ms = cx_now_ms();
    held_leases->calls++;
    cx_peer_ask(
        held_leases->http,
        &(cx_peer){held_leases->options.tls, batch->to->node_id, batch->to->api, "/api/v1/leases"},
        &(cx_http_request){.method = "POST",
                           .headers = headers,
                           .body = cx_bytes_of(text),
                           .answer_max = ANSWER_MAX,
                           .timeout_ms = CALL_MS,
                           .connect_timeout_ms = CONNECT_MS},
        on_answer, batch);
}

void held_leases_ask_memory(node_held_leases *held_leases, granter *to)
{
    bundle *batch = new_bundle(held_leases, to);

    to->memory_asked_ms = cx_now_ms();
    batch->claims.memory =
        node_recovery_question(node_leases_recovery(held_leases->options.leases), to->node_id);
    held_leases_post(batch);
}

static void ignore_result(const node_lease_result *result, const cx_err *err, void *arg)
{
    (void)result;
    (void)err;
    (void)arg;
}

void held_leases_add_release(node_held_leases *held_leases, granter *to, const char *agent,
                             int64_t fence)
{
    if (to->api == NULL) {
        node_leases_release_agent(held_leases->options.leases, agent, held_leases->owner, fence,
                                  ignore_result, NULL);
        return;
    }
    if (to->gone)
        return;
    if (to->pending == NULL)
        to->pending = new_bundle(held_leases, to);
    node_claims_add_release(&to->pending->claims, agent, fence);
}

/* ---- public */

static void list_granter(node_held_leases *held_leases, const json_t *member)
{
    const char *node_id = cx_json_text_or_empty(member, "node_id");
    const char *api = cx_api_member_address(member);
    CX_AUTO(cx_free) char *host = NULL;
    uint16_t port = 0;
    granter *known;
    cx_err ignored;

    if (strcmp(node_id, held_leases->options.node_id) == 0 ||
        !cx_check_id("node", node_id, &ignored) ||
        /* Anybody who has the gossip key can say that it left. */
        (cx_json_has_text(member, "status", "left") &&
         !node_leases_counts(held_leases->options.leases, node_id)) ||
        !cx_parse_host_port(api, 0, &host, &port, &ignored) ||
        held_leases->granter_count >= CX_CLAIM_NODES_MAX)
        return;
    known = find_granter(held_leases, node_id);
    if (known == NULL)
        known = held_leases_add_granter(held_leases, node_id);
    known->listed = true;
    if (known->api == NULL || strcmp(known->api, api) != 0) {
        cx_free(&known->api);
        known->api = cx_strdup(api);
    }
}

void node_held_leases_members(node_held_leases *held_leases, const json_t *answer)
{
    const json_t *member;
    size_t at, kept = 1;

    json_array_foreach (json_object_get(answer, "members"), at, member)
        list_granter(held_leases, member);
    for (size_t i = 1; i < held_leases->granter_count; i++) {
        granter *each = held_leases->granters[i];

        if (each->listed) {
            each->listed = false;
            held_leases->granters[kept++] = each;
        } else {
            held_leases_forget_granter(each);
        }
    }
    held_leases->granter_count = kept;
}

bool node_held_leases_answers(const node_held_leases *held_leases, const char *node_id)
{
    const granter *asked = find_granter(held_leases, node_id);

    return asked == NULL || asked->silent_calls < SILENT_CALLS ||
           cx_now_ms() - asked->silent_since_ms < SILENT_MS;
}
