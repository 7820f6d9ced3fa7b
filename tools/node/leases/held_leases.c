#include "held_leases.h"

#include <string.h>

#include "base/text.h"
#include "base/time.h"
#include "held_leases_private.h"
#include "loop/timer.h"

enum {
    TICK_MS = 200,
    TOGETHER_MS = 500, /* a renewal that is due so soon goes with one that is due now */
    HEARTBEAT_MS = 1000,
    RECOVERY_MS = 500,
    TRANSFERS_MAX = 64,
    FAREWELL_MS = 1000,
};

/* ---- rounds */

static void clear_round(held_lease *held)
{
    for (size_t i = 0; i < held->vote_count; i++)
        held_leases_drop_granter(held->granters[i]);
    cx_free(&held->granters);
    cx_free(&held->votes);
    cx_list_free(&held->texts);
    held->texts = (cx_list){0};
    held->vote_count = 0;
    held->round = 0;
}

static void open_round(held_lease *held, int64_t now_ms)
{
    node_held_leases *held_leases = held->held_leases;

    clear_round(held);
    held->round = ++held_leases->rounds;
    held->round_fence = cx_claim_begin(&held->claim, now_ms);
    held->vote_count = held_leases->granter_count;
    held->granters = cx_alloc(held->vote_count, sizeof(granter *));
    held->votes = cx_alloc(held->vote_count, sizeof *held->votes);
    for (size_t i = 0; i < held->vote_count; i++) {
        held->granters[i] = held_leases->granters[i];
        held->granters[i]->holds++;
    }
    held->begins = false;
    /* If no node answers, not even this one's own disk, the agent is still stopped before its lease runs out. */
    held->wake_ms =
        held->state == NODE_HOLDING_HELD ? cx_claim_stop_at_ms(&held->claim) : INT64_MAX;
}

static held_lease *find_round(node_held_leases *held_leases, const char *agent, uint64_t round)
{
    held_lease *found = cx_map_get(held_leases->by_agent, agent);

    return found != NULL && found->round == round ? found : NULL;
}

/* What was granted in a round that came to nothing: else it is blocked for others for a while. */
static void give_back(held_lease *held)
{
    if (held->claim.had_term) /* may be counted on by nobody else, and we come again */
        return;
    for (size_t i = 0; i < held->vote_count; i++)
        if (held->votes[i].kind == CX_VOTE_GRANTED)
            held_leases_add_release(held->held_leases, held->granters[i], held->agent,
                                    held->round_fence);
}

static void set_state(held_lease *held, node_holding state)
{
    node_held_leases *held_leases = held->held_leases;

    if (held->state == state)
        return;
    held->state = state;
    cx_log_write(held_leases->options.log, state == NODE_HOLDING_LOST ? CX_WARN : CX_DEBUG,
                 state == NODE_HOLDING_LOST ? "agent_lease_lost" : "agent_lease", "{s:s, s:i}",
                 "agent", held->agent, "state", (int)state);
    held_leases->options.changed(held_leases->options.arg);
}

static void wake_soon(node_held_leases *held_leases)
{
    cx_timer_set(held_leases->tick, 0);
}

static void judge_claim(held_lease *held)
{
    cx_claim_verdict verdict;

    if (held->state == NODE_HOLDING_LOST || held->round == 0)
        return;
    verdict = cx_claim_judge(&held->claim, held->votes, held->vote_count, cx_boot_ms());
    held->wake_ms = verdict.wake_at_ms;
    held->begins = true;
    switch (verdict.kind) {
    case CX_CLAIM_WAIT: held->begins = false; break;
    case CX_CLAIM_CONFIRM: wake_soon(held->held_leases); break;
    case CX_CLAIM_HELD: set_state(held, NODE_HOLDING_HELD); break;
    case CX_CLAIM_RENEW: break;
    case CX_CLAIM_BUSY:
    case CX_CLAIM_SPLIT:
    case CX_CLAIM_SILENT: give_back(held); break;
    case CX_CLAIM_LOST:
        held->begins = false;
        held->wake_ms = INT64_MAX;
        set_state(held, NODE_HOLDING_LOST);
        break;
    }
}

void held_leases_take_vote(node_held_leases *held_leases, const char *agent, uint64_t round,
                           const granter *from, const cx_lease_vote *vote)
{
    held_lease *held = find_round(held_leases, agent, round);

    if (held == NULL)
        return;
    for (size_t i = 0; i < held->vote_count; i++) {
        if (held->granters[i] != from)
            continue;
        held->votes[i] = *vote;
        cx_list_add(&held->texts, vote->holder == NULL ? "" : vote->holder);
        held->votes[i].holder = held->texts.items[held->texts.count - 1];
    }
    if (!held->begins) /* else this round is over, and the next one not open yet */
        judge_claim(held);
}

/* ---- to this node's granter */

typedef struct own_vote {
    node_held_leases *held_leases;
    char *agent;
    uint64_t round;
} own_vote;

static void on_own_vote(const node_lease_result *result, const cx_err *err, void *arg)
{
    own_vote *own = arg;
    cx_lease_vote vote = {.kind = CX_VOTE_FAILED};

    if (err == NULL) {
        vote = node_leases_vote(result);
        vote.expected = node_leases_expected(own->held_leases->options.leases);
    }
    if (!own->held_leases->closing)
        held_leases_take_vote(own->held_leases, own->agent, own->round,
                              own->held_leases->granters[0], &vote);
    cx_free(&own->agent);
    cx_free(&own);
}

static void ask_own(held_lease *held)
{
    own_vote *own = cx_alloc(1, sizeof *own);

    *own = (own_vote){held->held_leases, cx_strdup(held->agent), held->round};
    node_leases_claim_agent(held->held_leases->options.leases, held->agent,
                            held->held_leases->owner, held->round_fence, NODE_LEASE_TTL_MS,
                            on_own_vote, own);
}

/* ---- turns */

/* Begins the rounds that are due, and those of renewals that would be due in a moment. */
static held_lease **begin_rounds(node_held_leases *held_leases, size_t *count)
{
    held_lease **begun = cx_alloc(cx_map_count(held_leases->by_agent) + 1, sizeof *begun);
    int64_t now_ms = cx_boot_ms();
    size_t cursor = 0;
    void *value = NULL;

    *count = 0;
    while (cx_map_next(held_leases->by_agent, &cursor, NULL, &value)) {
        held_lease *held = value;
        int64_t slack_ms = held->state == NODE_HOLDING_HELD ? TOGETHER_MS : 0;

        if (!held->begins || held->wake_ms - slack_ms > now_ms || held->state == NODE_HOLDING_LOST)
            continue;
        open_round(held, now_ms);
        begun[(*count)++] = held;
    }
    return begun;
}

static void judge_late(node_held_leases *held_leases)
{
    int64_t now_ms = cx_boot_ms();
    size_t cursor = 0;
    void *value = NULL;

    while (cx_map_next(held_leases->by_agent, &cursor, NULL, &value)) {
        held_lease *held = value;

        if (!held->begins && held->wake_ms <= now_ms)
            judge_claim(held);
    }
}

static void ask_others(node_held_leases *held_leases, held_lease **begun, size_t count)
{
    int64_t now_ms = cx_now_ms();

    for (size_t i = 1; i < held_leases->granter_count; i++) {
        granter *to = held_leases->granters[i];
        bundle *batch;

        if (now_ms - to->memory_asked_ms >= RECOVERY_MS &&
            node_recovery_wants(node_leases_recovery(held_leases->options.leases), to->node_id))
            held_leases_ask_memory(held_leases, to);
        if (count == 0 && to->pending == NULL &&
            (!held_leases->watch || now_ms - to->asked_ms < HEARTBEAT_MS))
            continue;
        batch = held_leases_bundle_for(held_leases, to);
        batch->rounds = cx_alloc(count + 1, sizeof *batch->rounds);
        for (size_t j = 0; j < count; j++) {
            batch->rounds[j] = begun[j]->round;
            node_claims_add(&batch->claims, begun[j]->agent, begun[j]->round_fence);
        }
        held_leases_post(batch);
    }
}

static void on_tick(evutil_socket_t fd, short what, void *arg)
{
    node_held_leases *held_leases = arg;
    CX_AUTO(cx_free) held_lease **begun = NULL;
    size_t count = 0;

    (void)fd;
    (void)what;
    if (held_leases->ending || held_leases->closing)
        return;
    cx_timer_set(held_leases->tick, TICK_MS);
    judge_late(held_leases);
    begun = begin_rounds(held_leases, &count);
    /* The others first: what this node's granter says may come at once. */
    ask_others(held_leases, begun, count);
    for (size_t i = 0; i < count; i++)
        ask_own(begun[i]);
}

static void on_farewell(evutil_socket_t fd, short what, void *arg)
{
    node_held_leases *held_leases = arg;

    (void)fd;
    (void)what;
    held_leases->calls = 0;
    held_leases_tell_if_ended(held_leases);
}

/* ---- public */

node_held_leases *node_held_leases_open(const node_held_leases_options *options)
{
    node_held_leases *held_leases = cx_alloc(1, sizeof *held_leases);
    uint64_t seed = 0;

    cx_random(&seed, sizeof seed);
    held_leases->options = *options;
    held_leases->owner = cx_format("node/%s", options->node_id);
    held_leases->http = cx_http_loop_open(options->loop, TRANSFERS_MAX);
    held_leases->by_agent = cx_map_open();
    held_leases->rng = cx_rng_seed(seed);
    held_leases->tick = evtimer_new(options->loop, on_tick, held_leases);
    held_leases->farewell = evtimer_new(options->loop, on_farewell, held_leases);
    held_leases_add_granter(held_leases, options->node_id);
    cx_timer_set(held_leases->tick, 0);
    return held_leases;
}

static void free_held_lease(held_lease *held)
{
    clear_round(held);
    cx_free(&held->agent);
    cx_free(&held);
}

void node_held_leases_stop(node_held_leases *held_leases)
{
    held_leases->closing = true;
    event_del(held_leases->tick);
    cx_http_loop_close(&held_leases->http);
}

void node_held_leases_close(node_held_leases **owner)
{
    node_held_leases *held_leases = *owner;
    size_t cursor = 0;
    void *value = NULL;

    if (held_leases == NULL)
        return;
    node_held_leases_stop(held_leases);
    while (cx_map_next(held_leases->by_agent, &cursor, NULL, &value))
        free_held_lease(value);
    cx_map_close(&held_leases->by_agent);
    for (size_t i = 0; i < held_leases->granter_count; i++)
        held_leases_forget_granter(held_leases->granters[i]);
    cx_free(&held_leases->granters);
    event_free(held_leases->tick);
    event_free(held_leases->farewell);
    cx_free(&held_leases->owner);
    cx_free(owner);
}

void node_held_leases_watch(node_held_leases *held_leases, bool watch)
{
    held_leases->watch = watch;
}

void node_held_leases_claim(node_held_leases *held_leases, const char *agent)
{
    held_lease *added;

    if (held_leases->ending || cx_map_get(held_leases->by_agent, agent) != NULL)
        return;
    added = cx_alloc(1, sizeof *added);
    added->held_leases = held_leases;
    added->agent = cx_strdup(agent);
    added->state = NODE_HOLDING_ASKED;
    added->claim =
        cx_claim_new(NODE_LEASE_TTL_MS, node_leases_expected(held_leases->options.leases),
                     cx_rng_fork(&held_leases->rng));
    added->claim.fence_floor = held_leases->fence_floor;
    added->begins = true;
    cx_map_put(held_leases->by_agent, agent, added);
    wake_soon(held_leases);
}

static void release_lease(const held_lease *held)
{
    node_held_leases *held_leases = held->held_leases;
    int64_t fence = held->claim.fence > held->round_fence ? held->claim.fence : held->round_fence;

    for (size_t i = 0; i < held_leases->granter_count; i++)
        held_leases_add_release(held_leases, held_leases->granters[i], held->agent, fence);
}

void node_held_leases_release(node_held_leases *held_leases, const char *agent)
{
    held_lease *held = cx_map_remove(held_leases->by_agent, agent);

    if (held == NULL)
        return;
    release_lease(held);
    free_held_lease(held);
    wake_soon(held_leases);
}

node_holding node_held_leases_of(const node_held_leases *held_leases, const char *agent)
{
    const held_lease *held = cx_map_get(held_leases->by_agent, agent);

    return held == NULL ? NODE_HOLDING_NONE : held->state;
}

bool node_held_leases_is_valid(const node_held_leases *held_leases, const char *agent)
{
    const held_lease *held = cx_map_get(held_leases->by_agent, agent);

    return held != NULL && held->state == NODE_HOLDING_HELD &&
           cx_boot_ms() < held->claim.valid_until_ms - NODE_LEASE_GRACE_MS;
}

int64_t node_held_leases_until_ms(const node_held_leases *held_leases, const char *agent)
{
    const held_lease *held = cx_map_get(held_leases->by_agent, agent);

    return held == NULL || held->claim.valid_until_ms == 0 ? 0 : cx_claim_end_at_ms(&held->claim);
}

int64_t node_held_leases_fence(const node_held_leases *held_leases, const char *agent)
{
    const held_lease *held = cx_map_get(held_leases->by_agent, agent);

    return held != NULL && held->state == NODE_HOLDING_HELD ? held->claim.fence : 0;
}

void node_held_leases_outdate(node_held_leases *held_leases, const char *agent, int64_t fence,
                              int64_t newest)
{
    held_lease *held = cx_map_get(held_leases->by_agent, agent);

    if (newest > held_leases->fence_floor && newest < cx_lease_fence_limit(cx_wall_ms()))
        held_leases->fence_floor = newest;
    if (held == NULL || held->state != NODE_HOLDING_HELD || held->claim.fence != fence)
        return;
    held->begins = false;
    held->wake_ms = INT64_MAX;
    set_state(held, NODE_HOLDING_LOST);
}

size_t node_held_leases_count(const node_held_leases *held_leases)
{
    return cx_map_count(held_leases->by_agent);
}

void node_held_leases_end(node_held_leases *held_leases, void (*done)(void *arg), void *arg)
{
    size_t cursor = 0;
    void *value = NULL;

    held_leases->ending = true;
    held_leases->ended = done;
    held_leases->ended_arg = arg;
    while (cx_map_next(held_leases->by_agent, &cursor, NULL, &value))
        release_lease(value);
    for (size_t i = 1; i < held_leases->granter_count; i++)
        if (held_leases->granters[i]->pending != NULL)
            held_leases_post(held_leases_bundle_for(held_leases, held_leases->granters[i]));
    cx_timer_set(held_leases->farewell, FAREWELL_MS);
    held_leases_tell_if_ended(held_leases);
}
