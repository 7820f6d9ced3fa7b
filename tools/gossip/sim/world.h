/* A virtual world for gossip cores: a network with delay and loss, a clock that jumps to the next delivery, and
 * nodes that are slow, paused, killed or cut off. `cx-gossip sim` and the unit tests run in it.
 *
 * One generator decides everything random: the same seed gives the same history. Node N is called node-N.
 * The structs are data: their owner sets the conditions directly, also in the middle of a run.
 *
 * Pure: no clock, no system calls. Times are those of the world. */
#pragma once

#include "gossip/core/core.h"

enum { WORLD_NAME_SIZE = 32 };

/* The last answer to a command. */
struct world_answer {
    uint64_t ticket;
    cx_err err;
    size_t joined;
    int64_t rtt_us;
    bool changed;
    size_t keys_done; /* members with the same key ring */
};

struct world_node {
    /* Conditions */
    int group;       /* only nodes of one group reach each other */
    int64_t lag_us;  /* added to the delay of all that it sends and receives */
    bool is_paused;  /* as by SIGSTOP: what arrives waits */
    bool is_revoked; /* other nodes refuse its certificate */

    /* What happened */
    char name[WORLD_NAME_SIZE];
    cx_gossip *core; /* NULL: never started */
    bool is_up, has_left;
    cx_buffer state, ring; /* its files, which outlast a restart */
    struct world_answer answer;

    /* The world's own */
    int64_t wake_ms;
    struct world_stream *streams;
    size_t stream_count;
};

struct world {
    /* Conditions of the network */
    int64_t latency_us;         /* one way; each delay is between 0.1 and 1.9 times this */
    double loss_percent;        /* of datagrams */
    double stream_loss_percent; /* of the segments of streams: TCP sends those again, later */

    /* Options of the nodes that start from now on: see cx_gossip_options */
    cx_gossip_profile profile;
    const char *keyring; /* NULL: not encrypted */
    size_t expected;
    bool compress, keys_by_certificate, keeps_no_records;

    /* Each callback may be NULL, and must give no input to a core. `to` is SIZE_MAX if no node has the address. */
    void *watcher;
    void (*on_packet)(void *watcher, size_t from, size_t to, cx_bytes datagram);
    void (*on_stream)(void *watcher, size_t from, cx_bytes bytes);
    void (*on_notice)(void *watcher, size_t at, const cx_gossip_notice *notice);
    void (*on_log)(const struct world *world, size_t at, const cx_gossip_action *action);

    struct world_node *nodes;
    size_t count;
    int64_t now_us;
    uint64_t seed;
    cx_rng rng;
    uint64_t sent_packets;
    uint64_t sent_bytes; /* in datagrams and on streams, without the headers of IP, UDP and TCP */

    /* The world's own */
    struct world_delivery *heap;
    size_t heap_count, heap_capacity;
    uint64_t deliveries, accepted;
};

/* `count` nodes, none of them started; a latency of 1 ms, and no loss. */
struct world *world_open(size_t count, uint64_t seed);
void world_close(struct world **owner);

cx_gossip_addr world_addr(size_t node);
size_t world_node_named(const struct world *world, const char *name); /* SIZE_MAX: none */

/* Starts a node, or starts it again with its files. */
void world_start(struct world *world, size_t node);
/* Starts all nodes; each joins the first one. */
void world_start_all(struct world *world);
/* Starts all nodes as a cluster that has long been complete. Much cheaper than their joins. */
void world_start_settled(struct world *world);
void world_join(struct world *world, size_t node, size_t seed, uint64_t ticket);
void world_kill(struct world *world, size_t node);
/* Gives a started node an event now, and does the actions that follow. */
void world_input(struct world *world, size_t node, const cx_gossip_event *event);
void world_run(struct world *world, int64_t ms);

/* Whether node `at` shows `node` with that status. */
bool world_sees(struct world *world, size_t at, size_t node, cx_gossip_status_word status);
