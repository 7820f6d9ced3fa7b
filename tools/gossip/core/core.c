#include "gossip/core/core.h"

#include <string.h>

#include "gossip/core/events.h"
#include "gossip/core/exchange.h"
#include "gossip/core/keys.h"
#include "gossip/core/leave.h"
#include "gossip/core/look.h"
#include "gossip/core/out.h"
#include "gossip/core/probe.h"
#include "gossip/core/reachability.h"
#include "gossip/core/rules.h"
#include "gossip/core/serf.h"
#include "gossip/core/spread.h"
#include "gossip/core/state_file.h"

enum {
    REAP_INTERVAL_MS = 15000,
    RECONNECT_INTERVAL_MS = 10000,
    RECONNECT_TRIED = 3,
    QUEUE_MAX = 4096,
    PAST_TRIED = 8, /* members of the last run, at the start */
};

/* memberlist 1 to 5, speaking 2; Serf 2 to 5, speaking 5: what the real peer says. */
static const uint8_t OWN_VERSIONS[CX_VERSIONS] = {1, 5, 2, 2, 5, 5};

/* ---- packets */

struct arrival {
    cx_gossip *core;
    const cx_gossip_addr *from;
};

static bool on_alive(cx_gossip *core, cx_bytes body, cx_err *err)
{
    cx_wire_alive alive;
    cx_claim claim;

    if (!cx_wire_read(body, &cx_wire_alive_record, &alive, err) ||
        !cx_claim_of_alive(core, &alive, &claim, err))
        return false;
    cx_rules_alive(core, &claim, false);
    return true;
}

static bool on_accuse(cx_gossip *core, uint8_t type, cx_bytes body, cx_err *err)
{
    char from[CX_GOSSIP_NAME_MAX + 1];
    cx_wire_accuse accuse;

    if (!cx_wire_read(body, &cx_wire_accuse_record, &accuse, err))
        return false;
    if (!cx_member_name_is_good(accuse.from))
        return cx_fail(err, CX_MALFORMED, "an accusation by an invalid name");
    cx_name_copy(from, accuse.from);

    cx_charge charge = {.member = cx_members_find_bytes(&core->members, accuse.node),
                        .from = from,
                        .source = CX_GOSSIP_BY_GOSSIP};

    if (charge.member == NULL)
        return true;
    charge.incarnation = cx_incarnation_after(charge.member->incarnation, accuse.incarnation);
    if (type == CX_WIRE_SUSPECT)
        cx_rules_suspect(core, &charge);
    else
        cx_rules_dead(core, &charge);
    return true;
}

static bool on_probing(cx_gossip *core, uint8_t type, cx_bytes body, const cx_gossip_addr *from,
                       cx_err *err)
{
    cx_wire_any any;

    if (!cx_wire_read(body, cx_wire_record(type), &any, err))
        return false;
    if (type == CX_WIRE_PING)
        cx_probe_on_ping(core, &any.ping, from);
    else if (type == CX_WIRE_INDIRECT)
        cx_probe_on_indirect(core, &any.indirect, from);
    else if (type == CX_WIRE_ACK)
        cx_probe_on_ack(core, &any.ack);
    else
        cx_probe_on_nack(core, &any.nack);
    return true;
}

static void on_message(void *context, uint8_t type, cx_bytes body)
{
    const struct arrival *arrival = context;
    cx_gossip *core = arrival->core;
    bool good = true;
    cx_err err;

    switch (type) {
    case CX_WIRE_PING:
    case CX_WIRE_INDIRECT:
    case CX_WIRE_ACK:
    case CX_WIRE_NACK: good = on_probing(core, type, body, arrival->from, &err); break;
    case CX_WIRE_SUSPECT:
    case CX_WIRE_DEAD: good = on_accuse(core, type, body, &err); break;
    case CX_WIRE_ALIVE: good = on_alive(core, body, &err); break;
    case CX_WIRE_USER: cx_serf_message(core, body, arrival->from); break;
    default: good = cx_fail(&err, CX_MALFORMED, "message type %u in a packet", type); break;
    }
    if (!good)
        cx_out_refuse(core, "message_refused", arrival->from, "%s", err.message);
}

static void on_packet(cx_gossip *core, const cx_gossip_event *event)
{
    struct arrival arrival = {core, &event->from};
    const cx_packet_sink sink = {.context = &arrival, .message = on_message};
    cx_err err;

    core->packets_in++;
    core->bytes_in += event->bytes.size;
    if (!cx_packet_read(event->bytes, core->ring, &sink, &err))
        cx_out_refuse(core, "packet_refused", &event->from, "%s", err.message);
}

/* ---- joining again */

/* Up to `wanted` random members that failed. */
static size_t pick_failed(cx_gossip *core, cx_gossip_addr *addrs, size_t wanted)
{
    size_t failed = 0;

    for (size_t i = 0; i < core->members.count; i++) {
        const cx_member *member = core->members.all[i];
        size_t at;

        if (member->status != CX_GOSSIP_FAILED)
            continue;
        at = failed < wanted ? failed : (size_t)cx_rng_below(&core->rng, failed + 1);
        if (at < wanted)
            addrs[at] = member->addr;
        failed++;
    }
    return failed < wanted ? failed : wanted;
}

/* Rejoins the members that this node knew before its restart. */
static void join_the_past(cx_gossip *core)
{
    cx_gossip_addr addrs[PAST_TRIED];
    size_t count = pick_failed(core, addrs, PAST_TRIED);

    if (count > 0)
        cx_exchange_join(core, addrs, count, &(cx_join_options){.replay = true});
}

/* Those that failed first, then those that are alive. */
static void on_rejoin(cx_gossip *core, uint64_t ticket)
{
    static const int order[] = {CX_GOSSIP_FAILED, CX_GOSSIP_ALIVE, CX_GOSSIP_LEAVING};
    cx_gossip_addr addrs[CX_JOIN_ADDRS_MAX];
    size_t count = 0;
    cx_err err;

    for (size_t i = 0; i < CX_COUNT(order); i++)
        for (size_t j = 0; j < core->members.count && count < CX_JOIN_ADDRS_MAX; j++)
            if (core->members.all[j]->status == order[i] && core->members.all[j] != core->self)
                addrs[count++] = core->members.all[j]->addr;
    if (count == 0) {
        cx_fail(&err, CX_NOT_FOUND, "this node knows nobody that it could join");
        cx_hint(&err, "join ADDR names the address of a member");
        cx_out_answer(core, ticket, &err);
        return;
    }
    cx_exchange_join(core, addrs, count, &(cx_join_options){.ticket = ticket, .replay = true});
}

/* Are some of those that failed back? As long as there are any, they are tried now and then; where many
 * are alive, not all of us ask each time (15.12). */
static void reconnect_failed_members(cx_gossip *core)
{
    cx_gossip_addr addrs[RECONNECT_TRIED];
    size_t failed = 0, alive = 0, count;

    core->reconnect_ms = core->now_ms + RECONNECT_INTERVAL_MS;
    for (size_t i = 0; i < core->members.count; i++) {
        const cx_member *member = core->members.all[i];

        alive += member->status == CX_GOSSIP_ALIVE && member != core->self;
        failed += member->status == CX_GOSSIP_FAILED;
    }
    if (failed == 0 || cx_rng_real(&core->rng) >= (double)failed / (double)(alive == 0 ? 1 : alive))
        return;
    count = pick_failed(core, addrs, RECONNECT_TRIED);
    for (size_t i = 0; i < count; i++)
        cx_exchange_reconnect(core, &addrs[i]);
}

/* ---- commands */

static void on_join(cx_gossip *core, const cx_gossip_event *event)
{
    cx_gossip_addr addrs[CX_JOIN_ADDRS_MAX];
    size_t count = 0;

    /* The same list of seeds is on every host, so ours is often in it. */
    for (size_t i = 0; i < event->addr_count && count < CX_JOIN_ADDRS_MAX; i++)
        if (!cx_gossip_addr_same(&event->addrs[i], &core->addr))
            addrs[count++] = event->addrs[i];
    if (count == 0 && event->addr_count > 0)
        cx_out_answer(core, event->ticket, NULL);
    else
        cx_exchange_join(core, addrs, count,
                         &(cx_join_options){.ticket = event->ticket,
                                            .replay = event->replay,
                                            .again = event->again});
}

static void on_remove(cx_gossip *core, const cx_gossip_event *event)
{
    const cx_member *member = cx_members_find(&core->members, event->node);
    bool changed;
    cx_err err;

    if (member == NULL || member->status == CX_GOSSIP_UNKNOWN || cx_member_is_gone(member)) {
        cx_fail(&err, CX_NOT_FOUND, "no member is called %s", event->node);
        cx_out_answer(core, event->ticket, &err);
        return;
    }
    if (member->status == CX_GOSSIP_ALIVE || member->status == CX_GOSSIP_LEAVING) {
        cx_fail(&err, CX_BUSY, "%s is %s: it would come back at once", event->node,
                cx_gossip_status_text(cx_look_at(core, member).status));
        cx_hint(&err, "stop it first, or let it leave");
        cx_out_answer(core, event->ticket, &err);
        return;
    }
    changed = member->status == CX_GOSSIP_FAILED || event->prune;
    if (changed)
        cx_serf_announce_leave(core, event->node, event->prune, NULL);
    cx_out_answer(core, event->ticket, NULL)->changed = changed;
}

static bool is_unset(const cx_gossip_event *event, const char *key)
{
    for (size_t i = 0; i < event->unset_count; i++)
        if (strcmp(event->unset[i], key) == 0)
            return true;
    for (size_t i = 0; i < event->set_count; i++)
        if (strcmp(event->set[i].key, key) == 0)
            return true;
    return false;
}

static void on_tags(cx_gossip *core, const cx_gossip_event *event)
{
    const cx_tags *old = cx_member_tags(core->self);
    CX_AUTO(cx_buffer_free) cx_buffer meta = {0};
    CX_AUTO(cx_free)
    cx_gossip_tag *tags = cx_alloc(old->count + event->set_count + 1, sizeof(*tags));
    size_t count = 0;
    bool changed;
    cx_err err;

    for (size_t i = 0; i < old->count; i++)
        if (!is_unset(event, old->items[i].key))
            tags[count++] = old->items[i];
    for (size_t i = 0; i < event->set_count; i++)
        tags[count++] = event->set[i];
    if (!cx_tags_write(tags, count, &meta, &err)) {
        cx_out_answer(core, event->ticket, &err);
        return;
    }
    /* Tags travel in an alive message, which would undo a leave: the node would end as failed. */
    changed = core->leave.phase == CX_LEAVE_NO &&
              !cx_bytes_equal(cx_buffer_bytes(&meta), cx_member_meta(core->self));
    if (changed)
        cx_rules_announce(core, cx_buffer_bytes(&meta));
    cx_out_answer(core, event->ticket, NULL)->changed = changed;
}

/* ---- time */

static void on_start(cx_gossip *core)
{
    if (core->started)
        return;
    core->started = true;
    core->gossip_ms = core->now_ms + cx_out_jitter(core, core->profile->gossip_interval_ms);
    core->probe_ms = core->now_ms + cx_out_jitter(core, core->profile->probe_interval_ms);
    core->push_pull_ms = core->now_ms + cx_out_jitter(core, core->profile->push_pull_interval_ms);
    core->reap_ms = core->now_ms + REAP_INTERVAL_MS;
    core->reconnect_ms = core->now_ms + RECONNECT_INTERVAL_MS;
    for (size_t i = 0; i < core->members.count; i++)
        core->members.all[i]->since_ms = core->now_ms;
    cx_rules_announce(core, cx_member_meta(core->self));
    cx_store_save(core); /* the incarnation is on disk before others hear of it */
    join_the_past(core);
}

/* We were stopped, or starved. It says nothing about the others. */
static void notice_sleep(cx_gossip *core)
{
    int64_t slept_ms = core->now_ms - core->wake_ms;

    if (!core->started || core->left || slept_ms <= core->profile->probe_timeout_ms)
        return;
    cx_probe_overslept(core, slept_ms);
    cx_exchange_overslept(core, slept_ms);
    cx_out_log(core, CX_WARN, "overslept", NULL, NULL,
               "this process did not run for %lld ms; it accuses nobody for that time",
               (long long)slept_ms);
}

static void run_timers(cx_gossip *core)
{
    if (!core->started || core->left)
        return;
    cx_probe_tick(core);
    cx_rules_tick(core);
    cx_exchange_tick(core);
    cx_keys_tick(core);
    if (core->now_ms >= core->reap_ms) {
        core->reap_ms = core->now_ms + REAP_INTERVAL_MS;
        cx_serf_reap(core);
    }
    if (core->now_ms >= core->reconnect_ms && core->leave.phase == CX_LEAVE_NO)
        reconnect_failed_members(core);
    if (core->now_ms >= core->gossip_ms) {
        core->gossip_ms = core->now_ms + core->profile->gossip_interval_ms;
        cx_spread_tick(core);
    }
    cx_leave_tick(core);
    if (core->now_ms >= core->save_ms)
        cx_store_save(core);
}

static int64_t next_ms(const cx_gossip *core)
{
    const int64_t times[] = {
        cx_probe_next_ms(core),
        cx_exchange_next_ms(core),
        cx_keys_next_ms(core),
        cx_leave_next_ms(core),
        core->suspicion_ms,
        core->reap_ms,
        core->save_ms,
        core->leave.phase == CX_LEAVE_NO ? core->reconnect_ms : INT64_MAX,
        cx_spread_pending(core) ? core->gossip_ms : INT64_MAX,
    };
    int64_t next = times[0];

    for (size_t i = 1; i < CX_COUNT(times); i++)
        if (times[i] < next)
            next = times[i];
    return next;
}

/* What follows from all that happened in this input. */
static void finish_input(cx_gossip *core)
{
    cx_gossip_partition was = core->partition;

    if (core->left || !core->started)
        return;
    if (core->partition_stale && cx_look_partition(core)) {
        cx_out_emit(core, CX_GOSSIP_PARTITION_CHANGED, NULL, NULL);
        core->actions[core->action_count - 1].notice.partition = core->partition;
        core->actions[core->action_count - 1].notice.was = was;
    }

    int64_t wake_ms = next_ms(core);

    if (wake_ms == core->wake_ms && wake_ms > core->now_ms)
        return;
    core->wake_ms = wake_ms;
    cx_out_add(core, CX_GOSSIP_WAKE)->wake_at_ms = wake_ms;
}

static void answer_not_running(cx_gossip *core, uint64_t ticket)
{
    cx_err err;

    if (ticket == 0)
        return;
    cx_fail(&err, CX_UNAVAILABLE, core->left ? "this node has left" : "this node is starting");
    cx_out_answer(core, ticket, &err);
}

static void dispatch_event(cx_gossip *core, const cx_gossip_event *event)
{
    if (event->kind != CX_GOSSIP_ON_START && (!core->started || core->left)) {
        answer_not_running(core, event->ticket);
        return;
    }
    switch (event->kind) {
    case CX_GOSSIP_ON_START: on_start(core); break;
    case CX_GOSSIP_ON_WAKE:
        /* The timers run after every event. The caller's timer is spent, even if it was a moment
         * early: the next WAKE is not left out as the same one again. */
        core->wake_ms = core->now_ms;
        break;
    case CX_GOSSIP_ON_PACKET: on_packet(core, event); break;
    case CX_GOSSIP_ON_ACCEPT: cx_exchange_on_accept(core, event->stream, &event->from); break;
    case CX_GOSSIP_ON_BYTES: cx_exchange_on_bytes(core, event->stream, event->bytes); break;
    case CX_GOSSIP_ON_END: cx_exchange_on_end(core, event->stream, event->reason); break;
    case CX_GOSSIP_ON_JOIN: on_join(core, event); break;
    case CX_GOSSIP_ON_REJOIN: on_rejoin(core, event->ticket); break;
    case CX_GOSSIP_ON_LEAVE: cx_leave_start(core, event->ticket); break;
    case CX_GOSSIP_ON_REMOVE: on_remove(core, event); break;
    case CX_GOSSIP_ON_PING: cx_probe_ping(core, event->node, event->ticket); break;
    case CX_GOSSIP_ON_TAGS: on_tags(core, event); break;
    case CX_GOSSIP_ON_KEYS: cx_keys_change(core, event); break;
    case CX_GOSSIP_ON_KEYRING: cx_keys_take_ring(core, event); break;
    }
}

/* ---- opening */

static bool set_up_self(cx_gossip *core, const cx_gossip_options *options, cx_err *err)
{
    CX_AUTO(cx_free) cx_gossip_tag *tags = cx_alloc(options->tag_count + 1, sizeof(*tags));
    CX_AUTO(cx_buffer_free) cx_buffer meta = {0};
    cx_member *self;

    if (options->name == NULL || !cx_member_name_is_good(cx_bytes_of(options->name)))
        return cx_fail(err, CX_CONFIG,
                       "a node's name is 1 to %d of A-Z a-z 0-9 . _ -, first a letter or digit",
                       CX_GOSSIP_NAME_MAX);
    if ((options->advertise.size != 4 && options->advertise.size != 16) ||
        options->advertise.port == 0)
        return cx_fail(err, CX_CONFIG, "a node needs an address that others can send to");
    if (options->tag_count > 0)
        memcpy(tags, options->tags, options->tag_count * sizeof(*tags));
    if (!cx_tags_write(tags, options->tag_count, &meta, err)) {
        err->code = CX_CONFIG;
        return false;
    }
    self = cx_members_add(&core->members, cx_bytes_of(options->name));
    self->addr = options->advertise;
    cx_member_set_meta(self, cx_buffer_bytes(&meta));
    memcpy(self->versions, OWN_VERSIONS, CX_VERSIONS);
    core->self = self;
    return true;
}

/* ---- public */

bool cx_gossip_open(const cx_gossip_options *options, cx_gossip **core, cx_err *err)
{
    CX_AUTO(cx_gossip_close) cx_gossip *new_core = cx_alloc(1, sizeof(*new_core));
    cx_err state_err;

    new_core->profile = cx_profile_of(options->profile);
    new_core->addr = options->advertise;
    new_core->expected = options->expected;
    new_core->compress = options->compress;
    new_core->keeps_no_records = options->keeps_no_records;
    new_core->keys_by_certificate = options->keys_by_certificate;
    new_core->rng = options->rng;
    new_core->nonces = cx_rng_fork(&new_core->rng);
    new_core->seq_no = (uint32_t)cx_rng_next(&new_core->rng); /* acks can't be guessed */
    new_core->place = cx_place_start();
    new_core->first_incarnation = 1;
    new_core->wake_ms = new_core->save_ms = new_core->suspicion_ms = INT64_MAX;
    new_core->member_clock = new_core->event_clock = new_core->query_clock = 1;
    for (int i = 0; i < CX_QUEUES; i++)
        new_core->queues[i].limit = i == CX_QUEUE_MEMBERS ? 2 * CX_MEMBERS_MAX : QUEUE_MAX;
    if (!set_up_self(new_core, options, err))
        return false;
    if (options->keyring.size > 0 && !cx_keyring_parse(options->keyring, &new_core->ring, err))
        return false;
    if (options->state.size > 0 && !cx_store_load(new_core, options->state, &state_err))
        cx_out_log(new_core, CX_WARN, "state_ignored", NULL, NULL, "%s", state_err.message);
    cx_look_partition(new_core);
    *core = CX_TAKE(new_core);
    return true;
}

void cx_gossip_close(cx_gossip **owner)
{
    cx_gossip *core = *owner;

    if (core == NULL)
        return;
    cx_exchange_free(core);
    for (int i = 0; i < CX_QUEUES; i++)
        cx_broadcasts_free(&core->queues[i]);
    cx_events_free(core);
    cx_members_free(&core->members);
    cx_out_free(core);
    cx_keyring_close(&core->ring);
    cx_free(&core->key_round.holders);
    cx_free(&core->intents);
    cx_free(&core->views);
    cx_map_close(&core->nodes);
    cx_free(owner);
}

cx_gossip_actions cx_gossip_input(cx_gossip *core, const cx_gossip_event *event, int64_t now_us)
{
    /* What opening had to say comes with the start. */
    if (core->started)
        cx_out_reset(core);
    core->now_us = now_us;
    core->now_ms = now_us / 1000;
    notice_sleep(core);
    dispatch_event(core, event);
    run_timers(core);
    finish_input(core);
    return (cx_gossip_actions){core->actions, core->action_count};
}

void cx_gossip_settle(cx_gossip *core, cx_gossip *const *cluster, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const cx_member *other = cluster[i]->self;

        if (cluster[i] == core)
            continue;

        cx_member *member = cx_members_add(&core->members, cx_bytes_of(other->name));

        cx_member_share_meta(member, other);
        memcpy(member->versions, other->versions, CX_VERSIONS);
        member->addr = other->addr;
        member->incarnation = other->incarnation;
        member->is_node = other->is_node;
        member->state = CX_WIRE_STATE_ALIVE;
        member->status = CX_GOSSIP_ALIVE;
        cx_members_list(&core->members, member, &core->rng);
    }
    cx_broadcasts_forget(&core->queues[CX_QUEUE_MEMBERS], &core->self->broadcast);
    core->push_pull_ms = core->now_ms + cx_out_jitter(core, cx_exchange_interval_ms(core));
    cx_look_partition(core);
}

cx_gossip_status cx_gossip_look(cx_gossip *core)
{
    cx_gossip_status status = cx_look_status(core);

    cx_reachability_look(core, &status);
    return status;
}
