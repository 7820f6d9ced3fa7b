/* The table of members: found by name, walked in the order of probing, picked at random.
 *
 * A member has two lives: memberlist's (alive, suspect, dead, left; `listed` while memberlist knows
 * it) and Serf's (what operators see; it outlasts the first by a day). Both are here, and the rules
 * for them in rules.c and serf.c. Pure. */
#pragma once

#include "gossip/core/broadcast.h"
#include "gossip/core/core.h"
#include "gossip/timing/coordinate.h"
#include "gossip/timing/suspicion.h"
#include "gossip/wire/wire.h"

enum { CX_MEMBERS_MAX = 10000, CX_META_MAX = 512, CX_RTT_SAMPLES = 3, CX_VERSIONS = 6 };

/* Serf's status of a member that Serf does not know (yet). */
enum { CX_GOSSIP_UNKNOWN = -1 };

/* Tags as they came, in one block: the list ends before the texts begin. */
typedef struct cx_tags {
    cx_gossip_tag *items; /* ascending keys */
    size_t count;
} cx_tags;

/* A member's tags, as bytes and decoded. A cx_meta is never changed, so the cores of a simulation can share it. */
typedef struct cx_meta {
    size_t users;
    cx_tags tags;
    size_t size;
    uint8_t bytes[];
} cx_meta;

/* This node's own dealings with a member: probes, suspicions, questions for keys. Most members have none. */
typedef struct cx_dealings {
    cx_suspicion suspicion;
    cx_gossip_accusation *accusations;
    size_t accusation_count;

    double rtts[CX_RTT_SAMPLES]; /* seconds, the last ones */
    size_t rtt_count;            /* that there ever were */
    bool has_coordinate;
    cx_coordinate coordinate;

    int64_t fetch_ms;  /* until then its key ring is not fetched again */
    char *key_refusal; /* why that failed; NULL: it did not */
} cx_dealings;

/* Kept small: a simulation of 5,000 nodes has 25 million of them. */
typedef struct cx_member {
    cx_meta *meta;                    /* NULL: none is known */
    cx_dealings *dealings;            /* NULL: none so far */
    cx_broadcast *broadcast;          /* the message about it that waits */
    int64_t state_since_ms, since_ms; /* of state and of status */
    uint64_t status_ltime;
    cx_wire_state state;
    int status; /* cx_gossip_status_word, or CX_GOSSIP_UNKNOWN */
    uint32_t incarnation;
    cx_gossip_addr addr;
    uint16_t list_at, all_at; /* places in the lists of cx_members */
    uint8_t versions[CX_VERSIONS];
    bool listed : 1;
    bool suspected : 1;  /* dealings->suspicion is running */
    bool prune : 1;      /* not to be shown any more as soon as it has left */
    bool remembered : 1; /* of the last run; nothing was heard of it since */
    bool is_node : 1;    /* it has, or had, the API of a node */
    bool came_back : 1;  /* it was suspect or failed before it last became alive */
    char name[];
} cx_member;

typedef struct cx_members {
    cx_member **buckets; /* open addressing by name */
    size_t bucket_count; /* a power of two */
    cx_member **all;
    size_t count;
    cx_member **listed; /* memberlist's node list */
    size_t listed_count;
    size_t capacity; /* of all and listed */
} cx_members;

/* 1 to CX_GOSSIP_NAME_MAX of A-Z a-z 0-9 . _ -, first a letter or digit: whoever has the gossip key
 * chooses the name, and operators' scripts use it as a file name and as an argument. */
bool cx_member_name_is_good(cx_bytes name);

/* UTF-8 or not, it has no control characters, which would command a terminal or begin a new line. */
bool cx_text_is_plain(cx_bytes text);

/* The incarnation of a member after a message that says `claimed`. Nobody honest gets near 2^24 soon; above
 * it one message raises the number by little, so that the last one, which could not be
 * refuted, is out of reach. */
uint32_t cx_incarnation_after(uint32_t known, uint32_t claimed);

cx_member *cx_members_find(const cx_members *members, const char *name);
cx_member *cx_members_find_bytes(const cx_members *members, cx_bytes name);
/* A member with that address whose state is not left; NULL: none. */
cx_member *cx_members_at_addr(const cx_members *members, const cx_gossip_addr *addr);
/* The name must be good and new. The member is unlisted, dead, of incarnation 0, unknown to Serf. */
cx_member *cx_members_add(cx_members *members, cx_bytes name);
/* Takes it out; the caller frees it, later, with cx_member_free. Its broadcast must be forgotten. */
void cx_members_remove(cx_members *members, cx_member *member);
void cx_member_free(cx_member **owner);
void cx_members_free(cx_members *members);

/* It left or was removed, and is shown to nobody any more. Its name is kept, so that nodes that were away
 * at that time still hear of it; it makes room when the table is full. */
bool cx_member_is_gone(const cx_member *member);

/* Puts it into memberlist's list, at a random place, so that it is probed soon on average. */
void cx_members_list(cx_members *members, cx_member *member, cx_rng *rng);
void cx_members_unlist(cx_members *members, cx_member *member);
void cx_members_shuffle(cx_members *members, cx_rng *rng);

typedef bool cx_member_filter(const cx_member *member, const void *context);
/* Up to `wanted` random listed members that the filter takes, each once; returns how many. */
size_t cx_members_pick(const cx_members *members, cx_rng *rng, size_t wanted,
                       cx_member_filter *filter, const void *context, cx_member **picked);

/* Both results are empty when the member's tags are not known. */
cx_bytes cx_member_meta(const cx_member *member);
const cx_tags *cx_member_tags(const cx_member *member);
/* Copies the bytes. The tags that the member had are freed, unless another member shares them. */
void cx_member_set_meta(cx_member *member, cx_bytes meta);
/* From now on the member uses other->meta, which must not be NULL. */
void cx_member_share_meta(cx_member *member, const cx_member *other);
/* Never NULL: the first call allocates them. The member owns them. */
cx_dealings *cx_member_dealings(cx_member *member);

/* Estimated round trip from the member's own samples in seconds; < 0 without samples. */
double cx_member_rtt(const cx_member *member);
void cx_member_add_rtt(cx_member *member, double rtt);

/* Reads Serf's tags out of a meta; what can't be read gives no tags. Left out are tags whose key is no id,
 * and an `api` that is no HOST:PORT; control characters of a value become question marks. */
cx_tags cx_tags_read(cx_bytes meta);
/* A meta of the tags, which it sorts. TOO_LARGE above CX_META_MAX bytes; INVALID: an empty key, the same
 * key twice. */
CX_MUST_CHECK bool cx_tags_write(cx_gossip_tag *tags, size_t count, cx_buffer *meta, cx_err *err);
const char *cx_tags_find(const cx_tags *tags, const char *key); /* NULL: there is none */
void cx_tags_free(cx_tags *tags);
