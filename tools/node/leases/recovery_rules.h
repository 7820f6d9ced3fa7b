/* The rules of recovery: which nodes the cluster has, and when a granter (grant.h) that has just started may
 * grant.
 *
 * A node that is seen or reported joins the list. A node leaves the list only when it left the
 * cluster or was removed, never because it is unreachable.
 *
 * After a start, the granter's memory may be missing (an emptied or replaced disk) or older than
 * its promises (a copied disk). So it first asks the other nodes, takes over the leases and fences
 * that they report, and makes itself known to them. How long it asks:
 *
 * - Its memory is there: until each other node has answered or failed once, for at most
 *   CX_RECOVERY_KEPT_MS.
 * - Its memory is lost: until enough nodes have answered that one of them knows of each lease that
 *   it granted, or until CX_LEASE_TTL_SAFE_MS is over. It learns from the others that it had a
 *   memory: each memory is named by the time of its birth.
 * - It is a new node: until enough other nodes count it as a member. Else a node that joins one
 *   half of a divided cluster could give that half a majority. It must also know of each lease that
 *   is held: else two new nodes and an old one could grant the same lease again.
 * - It left or was removed, and comes back: as if it were new.
 * - The cluster is new: until all expected nodes have answered, and none of them remembers
 *   anything.
 *
 * Why that is enough: a lease is known to a majority of the nodes that existed when it was granted.
 * Among the nodes that remember, those that do not know the lease are fewer than the answers
 * needed. Their number does not grow, because a node only starts to remember after it has heard of
 * the lease. A removed node counts as one that does not answer, for as long as a lease that it
 * granted may last.
 *
 * Pure: no clock, no I/O. Times are milliseconds of the caller's monotonic clock. Births are
 * numbers that grow. */
#pragma once

#include "base/mem.h"

enum {
    /* A claim that was sent before this node started has its majority by then
     * (CX_CLAIM_ROUND_MAX_MS) or never gets one. So answers from then on include every lease
     * that this node helped to grant. */
    CX_RECOVERY_SETTLE_MS = 5500,
    CX_RECOVERY_KEPT_MS = 2000, /* a node that kept its memory waits no longer for the others */
};

#define CX_RECOVERY_BIRTH_MAX (INT64_C(1) << 53) /* exact in every JSON reader */
/* Stands in place of a birth: the node left or was removed, and has not granted since. */
#define CX_RECOVERY_REMOVED (-1)

typedef struct cx_recovery cx_recovery;

typedef struct cx_recovery_options {
    const char *node_id;
    int64_t least; /* the cluster is never taken for smaller */
    bool kept;     /* the memory was on the disk */
    bool lost;     /* it is known to be an old copy */
    int64_t birth; /* of the memory that was kept, else of the new one */
} cx_recovery_options;

cx_recovery *cx_recovery_open(const cx_recovery_options *options, int64_t now_ms);
void cx_recovery_close(cx_recovery **owner);

/* ---- the nodes */

/* Adds another node of the cluster. birth: that of its memory as somebody reported it, 0 if
 * unknown. Returns true if this is new: then save it before anything else is said or granted. */
bool cx_recovery_add(cx_recovery *recovery, const char *node_id, int64_t birth);
/* The node left or was removed. Returns true if this is new: then save it with the birth
 * CX_RECOVERY_REMOVED. */
bool cx_recovery_remove(cx_recovery *recovery, const char *node_id, int64_t now_ms);
/* How many seeds are not members yet. Each of them counts as a node until this node remembers. */
void cx_recovery_set_unseen(cx_recovery *recovery, int64_t unseen);
/* Lowers `least`; a higher number changes nothing. Nodes that are known count all the same. */
void cx_recovery_lower_least(cx_recovery *recovery, int64_t least);
bool cx_recovery_has(const cx_recovery *recovery,
                     const char *node_id); /* it belongs to the cluster */
/* Walks the others: start with *cursor 0; NULL after the last. */
const char *cx_recovery_next(const cx_recovery *recovery, size_t *cursor);
int64_t cx_recovery_expected(
    const cx_recovery *recovery); /* how many nodes there are, this one too */

/* ---- what nodes say to each other, each in its question and in its answer */

typedef struct cx_recovery_word {
    int64_t birth;  /* of the speaker's memory */
    bool remembers; /* all that it ever granted */
    bool grants;
    int64_t your_birth; /* as the speaker knows it; 0: it never heard of you */
} cx_recovery_word;

bool cx_recovery_wants(const cx_recovery *recovery,
                       const char *node_id); /* is this node to be asked? */
cx_recovery_word cx_recovery_say(const cx_recovery *recovery, const char *node_id);
/* Both return whether the other node has to be saved again, with its birth. A node that hears
 * that its own memory is an old copy stops granting and asks again. */
bool cx_recovery_hear_question(cx_recovery *recovery, const char *node_id,
                               const cx_recovery_word *word, int64_t now_ms);
bool cx_recovery_hear_answer(cx_recovery *recovery, const char *node_id,
                             const cx_recovery_word *word, int64_t asked_ms, int64_t now_ms);
void cx_recovery_miss_answer(cx_recovery *recovery, const char *node_id);    /* it did not answer */
int64_t cx_recovery_birth(const cx_recovery *recovery, const char *node_id); /* 0: unknown */

/* ---- may it grant? */

typedef enum cx_recovery_verdict {
    CX_RECOVERY_ASK,   /* grant nothing, ask on */
    CX_RECOVERY_KNOWN, /* what the others told is all that has to be known */
    CX_RECOVERY_OVER, /* all promises have ended. Nobody told the last fences: the next ones must be above
                        all that can have been (cx_granter_raise) */
} cx_recovery_verdict;

cx_recovery_verdict cx_recovery_judge(const cx_recovery *recovery, int64_t now_ms);
/* This granter begins to grant. The caller has saved what it knows, and its own birth. */
void cx_recovery_grant(cx_recovery *recovery, int64_t now_ms);
bool cx_recovery_grants(const cx_recovery *recovery);

typedef struct cx_recovery_state {
    bool kept, lost;
    int64_t birth;
    int64_t heard, needed; /* other nodes that told what they remember, and how many must */
    int64_t left_ms;       /* until all promises have ended */
} cx_recovery_state;
cx_recovery_state cx_recovery_look(const cx_recovery *recovery, int64_t now_ms);
