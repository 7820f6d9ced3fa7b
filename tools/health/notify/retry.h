/* Retry: what happens after an attempt to send a batch of notices to a receiver.
 *
 * A batch that failed is tried again, whatever the reason: soon at first, then every few minutes,
 * until the receiver takes it or its notices expire. When the receiver's `retries` are used up, the
 * batch is late: it still waits, but another receiver is notified meanwhile.
 *
 * Pure: no clock, no I/O. Times are milliseconds. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

typedef enum send_result {
    SEND_NOT_TRIED,
    SEND_DELIVERED,
    SEND_RETRYABLE,
    SEND_REFUSED
} send_result;

/* What the attempts so far say about a receiver; {0} before the first. */
typedef struct receiver_state {
    send_result last;
    int64_t failures; /* in a row */
    bool one_by_one;  /* the receiver refused a batch, maybe because of one notice in it */
} receiver_state;

typedef struct send_attempt {
    send_result result;
    int64_t retries;  /* of the receiver's definition */
    size_t count;     /* notices in the batch */
    int64_t failures; /* stored with these notices before the attempt: they outlast a restart */
    int64_t age_ms;   /* of the oldest notice */
    int64_t pause_ms; /* that the receiver asked for; 0: none */
    uint32_t random;  /* any bits: they decide a fifth of the wait */
} send_attempt;

typedef struct retry_plan {
    enum {
        RETRY_NO_ATTEMPT, /* only in a plan that is still {0} */
        RETRY_DONE,       /* remove the batch */
        RETRY_EXPIRED,    /* remove the notices of the batch that have expired */
        RETRY_WAIT,       /* keep the batch */
        RETRY_LATE,       /* keep the batch, and notify another receiver */
    } verdict;
    int64_t next_at_ms; /* when to send to this receiver again */
    receiver_state receiver;
} retry_plan;

retry_plan retry_decide(const receiver_state *receiver, const send_attempt *attempt,
                        int64_t now_ms);
/* Whether a notice of this age is given up after its next failure. */
bool retry_is_expired(int64_t age_ms);
