/* The virtual world of `cx-gossip sim`, as tests use it. CX_SEED=N replays a history; CX_WORLD_LOG=1 shows what the nodes log. */
#pragma once

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gossip/sim/world.h"
#include "gossip/wire/packet.h"
#include "gossip/wire/wire.h"

enum { WORLD_NODES_MAX = 64 }; /* in a test */

static inline uint64_t world_seed(uint64_t fallback)
{
    const char *text = getenv("CX_SEED");

    return text == NULL ? fallback : strtoull(text, NULL, 10);
}

static inline void world_print_log(const struct world *world, size_t at,
                                   const cx_gossip_action *action)
{
    fprintf(stderr, "%8.3f %s %s %s %s\n", (double)world->now_us / 1e6, world->nodes[at].name,
            action->log_event, action->node, action->detail);
}

static inline struct world *world_new(size_t count, uint64_t seed)
{
    struct world *world = world_open(count, world_seed(seed));

    if (getenv("CX_WORLD_LOG") != NULL)
        world->on_log = world_print_log;
    return world;
}

/* The node receives the user event "deploy", as from a Serf peer. ring NULL: not encrypted. */
static inline void world_user_event(struct world *world, size_t node, const cx_keyring *ring,
                                    cx_bytes payload)
{
    CX_AUTO(cx_buffer_free) cx_buffer message = {0}, datagram = {0};
    const cx_wire_user_event event = {.ltime = cx_gossip_look(world->nodes[node].core).event_clock,
                                      .name = cx_bytes_of("deploy"),
                                      .payload = payload};
    cx_rng nonces = cx_rng_seed((uint64_t)world->now_us);

    cx_wire_put_serf(&message, CX_SERF_USER_EVENT, &cx_wire_user_event_record, &event);

    const cx_bytes part = cx_buffer_bytes(&message);

    cx_packet_write(&part, 1, &(cx_packet_options){.ring = ring, .nonces = &nonces}, &datagram);
    world_input(world, node,
                &(cx_gossip_event){.kind = CX_GOSSIP_ON_PACKET,
                                   .from = world_addr((node + 1) % world->count),
                                   .bytes = cx_buffer_bytes(&datagram)});
}

/* Runs until the condition holds; false: it did not within that time. */
static inline bool world_wait(struct world *world, int64_t ms, bool (*holds)(struct world *world))
{
    int64_t until_us = world->now_us + 1000 * ms;

    while (!holds(world)) {
        if (world->now_us >= until_us)
            return false;
        world_run(world, 10);
    }
    return true;
}

/* All nodes that are up and reach each other agree on all of those being alive, with one digest. */
static inline bool world_agrees(struct world *world)
{
    for (size_t i = 0; i < world->count; i++) {
        char first[CX_GOSSIP_DIGEST_SIZE] = "";

        if (!world->nodes[i].is_up || world->nodes[i].is_paused)
            continue;
        for (size_t j = 0; j < world->count; j++) {
            if (!world->nodes[j].is_up || world->nodes[j].is_paused ||
                world->nodes[i].group != world->nodes[j].group)
                continue;
            if (!world_sees(world, j, i, CX_GOSSIP_ALIVE))
                return false;
            cx_gossip_status status = cx_gossip_look(world->nodes[j].core);

            if (first[0] == '\0')
                memcpy(first, status.digest, sizeof(first));
            else if (memcmp(first, status.digest, sizeof(first)) != 0)
                return false;
        }
    }
    return true;
}
