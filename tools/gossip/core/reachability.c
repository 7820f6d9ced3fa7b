#include "gossip/core/reachability.h"

#include <stdio.h>

#include "gossip/core/exchange.h"
#include "gossip/core/out.h"

enum {
    CONFLICT_SHOWN_MS = 2 * 60 * 1000, /* longer than the time between two health checks */
    LOST_PROBES_MAX = 6, /* a reachable member is pinged about once for each probe of its own */
};

static bool has_living_rival(const cx_gossip *core)
{
    int64_t answered_ms = core->reachability.rival_answered_ms;

    return answered_ms != 0 && core->now_ms - answered_ms < CONFLICT_SHOWN_MS;
}

void cx_reachability_on_conflict(cx_gossip *core, const cx_member *member,
                                 const cx_gossip_addr *claimed)
{
    cx_reachability *state = &core->reachability;
    char ours[CX_GOSSIP_ADDR_TEXT_SIZE], theirs[CX_GOSSIP_ADDR_TEXT_SIZE];
    bool is_self = member == core->self;

    snprintf(state->conflict, sizeof(state->conflict),
             "%s is at %s, and somebody claims the name from %s", member->name,
             cx_gossip_addr_text(&member->addr, ours), cx_gossip_addr_text(claimed, theirs));
    cx_out_refuse(core, is_self ? "own_name_conflict" : "name_conflict", claimed, "%s",
                  state->conflict);
    state->contested = member->addr;
    state->conflict_until_ms = is_self && !state->was_pinged && !has_living_rival(core)
                                   ? 0
                                   : core->now_ms + CONFLICT_SHOWN_MS;
}

bool cx_reachability_on_rival(cx_gossip *core, const cx_gossip_addr *rival)
{
    CX_AUTO(cx_buffer_free) cx_buffer message = {0};
    cx_reachability *state = &core->reachability;

    if (state->was_pinged)
        return false;
    if (core->now_ms < state->rival_until_ms)
        return true;

    const cx_wire_ping ping = {.seq_no = core->seq_no++, .node = cx_bytes_of(core->self->name)};

    state->rival = *rival;
    state->rival_seq_no = ping.seq_no;
    state->rival_until_ms = core->now_ms + core->profile->probe_interval_ms;
    cx_wire_put(&message, CX_WIRE_PING, &cx_wire_ping_record, &ping);
    cx_exchange_ping(core, rival, ping.seq_no, state->rival_until_ms, cx_buffer_bytes(&message));
    return !has_living_rival(core);
}

void cx_reachability_on_stream_ack(cx_gossip *core, uint32_t seq_no)
{
    cx_reachability *state = &core->reachability;
    char ours[CX_GOSSIP_ADDR_TEXT_SIZE], theirs[CX_GOSSIP_ADDR_TEXT_SIZE];

    /* If the other address leads to this host too, we have just been pinged by ourselves. */
    if (state->was_pinged || state->rival.size == 0 || seq_no != state->rival_seq_no ||
        core->leave.phase != CX_LEAVE_NO)
        return;

    if (core->keys_by_certificate) {
        state->rival_answered_ms = core->now_ms;
        return;
    }

    cx_err *err = cx_out_keep(core, cx_alloc(1, sizeof(*err)));

    cx_fail(err, CX_CONFIG, "the name %s belongs to a living member at %s; this host is at %s",
            core->self->name, cx_gossip_addr_text(&state->rival, theirs),
            cx_gossip_addr_text(&core->addr, ours));
    cx_hint(err, "a copy of a host needs a node_id and a certificate of its own");
    core->left = true;
    cx_out_add(core, CX_GOSSIP_LEFT)->err = err;
}

void cx_reachability_on_ping(cx_gossip *core)
{
    core->reachability.was_pinged = true;
    core->reachability.lost_probes = 0;
    core->reachability.unreached[0] = '\0';
}

/* Where only UDP is blocked, the pings of the others still come on streams. */
void cx_reachability_on_packets_lost(cx_gossip *core, const char *member)
{
    cx_reachability *state = &core->reachability;
    char ours[CX_GOSSIP_ADDR_TEXT_SIZE];

    cx_gossip_addr_text(&core->addr, ours);
    if (state->lost_probes < LOST_PROBES_MAX) {
        state->lost_probes++;
        if (state->was_pinged)
            cx_out_log(core, CX_WARN, "packets_lost", member, NULL,
                       "answers on streams and not to packets: is UDP blocked?");
        return;
    }
    snprintf(state->unreached, sizeof(state->unreached),
             "nobody reaches %s, which this agent advertises", ours);
    cx_out_log(core, CX_WARN, "address_unreached", core->self->name, &core->addr, "%s",
               state->unreached);
}

void cx_reachability_look(const cx_gossip *core, cx_gossip_status *status)
{
    const cx_reachability *state = &core->reachability;
    const cx_member *holder = core->now_ms < state->conflict_until_ms
                                  ? cx_members_at_addr(&core->members, &state->contested)
                                  : NULL;

    /* If nobody lives at the first address any more, the host has only moved. */
    status->conflict =
        holder != NULL && holder->state == CX_WIRE_STATE_ALIVE ? state->conflict : "";
    status->unreached = state->unreached;
}
