#include "retry.h"

#include "health/store.h"

enum {
    WAIT_FIRST_MS = 1000,
    WAIT_MAX_MS = 5 * 60 * 1000,
    DOUBLINGS_MAX = 16,
    RESTART_MS = 20 * 1000, /* a receiver may be restarting: nobody else is notified before */
};

static int64_t backoff_ms(int64_t failures, uint32_t random)
{
    int64_t doublings = failures > DOUBLINGS_MAX ? DOUBLINGS_MAX : failures - 1;
    int64_t wait_ms = (int64_t)WAIT_FIRST_MS << doublings;

    if (wait_ms > WAIT_MAX_MS)
        wait_ms = WAIT_MAX_MS;
    return wait_ms - wait_ms / 5 + (int64_t)random % (wait_ms / 5 + 1);
}

static int64_t wait_after_failure_ms(const send_attempt *attempt, int64_t failures)
{
    int64_t wait_ms = backoff_ms(failures, attempt->random);
    int64_t restart_left_ms = RESTART_MS - attempt->age_ms;

    if (restart_left_ms > 0 && wait_ms > restart_left_ms)
        wait_ms = restart_left_ms;
    return wait_ms > attempt->pause_ms ? wait_ms : attempt->pause_ms;
}

bool retry_is_expired(int64_t age_ms)
{
    return age_ms > cx_health_outbox_keep_ms;
}

retry_plan retry_decide(const receiver_state *receiver, const send_attempt *attempt, int64_t now_ms)
{
    int64_t failures =
        1 + (attempt->failures > receiver->failures ? attempt->failures : receiver->failures);
    bool is_refused = attempt->result == SEND_REFUSED;
    receiver_state next = {attempt->result, receiver->failures + 1, receiver->one_by_one};

    if (attempt->result == SEND_DELIVERED)
        return (retry_plan){RETRY_DONE, now_ms, {.last = SEND_DELIVERED}};
    if (retry_is_expired(attempt->age_ms))
        return (retry_plan){RETRY_EXPIRED, now_ms, next};
    if (failures <= attempt->retries || (!is_refused && attempt->age_ms < RESTART_MS))
        return (retry_plan){RETRY_WAIT, now_ms + wait_after_failure_ms(attempt, failures), next};
    next.one_by_one |= is_refused;
    if (is_refused && attempt->count > 1) /* the notices that the receiver accepts must not wait */
        return (retry_plan){RETRY_LATE, now_ms, next};
    return (retry_plan){RETRY_LATE, now_ms + wait_after_failure_ms(attempt, failures), next};
}
