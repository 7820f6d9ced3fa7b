/* A limit of bytes a second, shared by threads. Who has moved bytes counts them, and waits until the rate allows them. */
#pragma once

#include <stdatomic.h>

#include "base/err.h"

/* No transfer is slowed to less, since servers give up on slow clients. Lower rates are kept by pauses between transfers. */
enum { CX_PACE_TRANSFER_MIN = 32 * 1024 };

typedef struct cx_pace {
    int64_t rate;           /* 0: no limit. Set it before the first use */
    _Atomic int64_t due_us; /* when the rate allows all that was counted */
} cx_pace;

/* Counts the bytes, and waits. Between transfers. INTERRUPTED. */
CX_MUST_CHECK bool cx_pace_wait(cx_pace *pace, size_t bytes, cx_err *err);
/* The same within a transfer: a later cx_pace_wait does the waiting that this one must not. */
void cx_pace_slow_down(cx_pace *pace, size_t bytes);
/* Sleeps. INTERRUPTED. */
CX_MUST_CHECK bool cx_pause_ms(int64_t ms, cx_err *err);
