#include "repo/store/pace.h"

#include <time.h>

#include "base/interrupt.h"
#include "base/time.h"

enum {
    PAUSE_SLICE_MS = 100,
    CREDIT_US = 100 * 1000, /* idle time that may be made up for, as after a round trip */
};

bool cx_pause_ms(int64_t ms, cx_err *err)
{
    for (; ms > 0; ms -= PAUSE_SLICE_MS) {
        struct timespec slice = {.tv_nsec = (ms < PAUSE_SLICE_MS ? ms : PAUSE_SLICE_MS) * 1000000};

        if (cx_interrupted())
            return cx_fail(err, CX_INTERRUPTED, "interrupted");
        nanosleep(&slice, NULL);
    }
    return true;
}

/* Returns the milliseconds to wait. */
static int64_t count_bytes(cx_pace *pace, size_t bytes)
{
    int64_t now_us = cx_now_us(), before_us = pace->due_us, due_us;

    if (pace->rate == 0)
        return 0;
    do
        due_us = (before_us > now_us - CREDIT_US ? before_us : now_us - CREDIT_US) +
                 (int64_t)bytes * 1000000 / pace->rate;
    while (!atomic_compare_exchange_weak(&pace->due_us, &before_us, due_us));
    return (due_us - now_us) / 1000;
}

bool cx_pace_wait(cx_pace *pace, size_t bytes, cx_err *err)
{
    return cx_pause_ms(count_bytes(pace, bytes), err);
}

void cx_pace_slow_down(cx_pace *pace, size_t bytes)
{
    int64_t ms = count_bytes(pace, bytes), max_ms = (int64_t)bytes * 1000 / CX_PACE_TRANSFER_MIN;
    cx_err ignored; /* the transfer sees an interruption by itself */

    (void)!cx_pause_ms(ms < max_ms ? ms : max_ms, &ignored);
}
