/* What the files of the held leases share. held_leases.c: rounds and their turns; held_leases_calls.c: the granters,
 * and the requests to them. */
#pragma once

#include "base/map.h"
#include "claims.h"
#include "held_leases.h"
#include "pki/peer.h"

/* A node that grants. This one has no address. */
typedef struct granter {
    char *node_id, *api;
    bool listed; /* in the members' list that is being read */
    bool gone;   /* was forgotten; kept while a round knows it */
    size_t holds;
    int64_t asked_ms;
    int64_t memory_asked_ms; /* when it was asked for its memory */
    int64_t silent_since_ms; /* 0: it answered the last time */
    size_t silent_calls;
    struct bundle *pending; /* what is given back with the next request; NULL: nothing */
} granter;

typedef struct held_lease {
    node_held_leases *held_leases;
    char *agent;
    node_holding state;
    cx_claim claim;
    bool begins; /* at wake_ms a round begins; else the open one is judged */
    int64_t wake_ms;
    /* The open round. */
    uint64_t round;
    int64_t round_fence;
    granter **granters;
    cx_lease_vote *votes;
    size_t vote_count;
    cx_list texts; /* that votes borrow */
} held_lease;

struct node_held_leases {
    node_held_leases_options options;
    char *owner; /* "node/ID" */
    cx_http_loop *http;
    cx_map *by_agent;
    granter **granters; /* the first one is this node */
    size_t granter_count;
    struct event *tick, *farewell;
    bool watch, ending, closing;
    size_t calls; /* to others, under way */
    uint64_t rounds;
    int64_t fence_floor; /* see node_held_leases_outdate */
    cx_rng rng;
    void (*ended)(void *arg);
    void *ended_arg;
};

/* What goes to one granter in one request. */
typedef struct bundle {
    node_held_leases *held_leases;
    granter *to;
    node_claims claims;
    uint64_t *rounds; /* of each claim: an answer that comes too late is none */
    int64_t posted_ms;
} bundle;

/* ---- held_leases_calls.c */

void held_leases_drop_granter(granter *dropped);
granter *held_leases_add_granter(node_held_leases *held_leases, const char *node_id);
void held_leases_forget_granter(granter *gone); /* it is no member any more */
/* A request to be filled, with what is to be given back already in it. */
bundle *held_leases_bundle_for(node_held_leases *held_leases, granter *to);
void held_leases_post(bundle *batch); /* takes the bundle */
/* Tells it of this node's memory, and asks for its own (recovery.h). */
void held_leases_ask_memory(node_held_leases *held_leases, granter *to);
/* Gives back what one granter has granted: this node's own one at once, others in the next turn. */
void held_leases_add_release(node_held_leases *held_leases, granter *to, const char *agent,
                             int64_t fence);
void held_leases_tell_if_ended(node_held_leases *held_leases);

/* ---- held_leases.c */

/* A granter's word about a claim of this round; of an earlier round it counts for nothing. */
void held_leases_take_vote(node_held_leases *held_leases, const char *agent, uint64_t round,
                           const granter *from, const cx_lease_vote *vote);
