#include "tick.h"

enum { MINUTE_MS = 60 * 1000 };

/* How much later than its planned time the previous run may have started. */
static int64_t slack_ms(int64_t once_ms)
{
    return once_ms >= MINUTE_MS ? MINUTE_MS / 2 : once_ms / 3;
}

bool lock_tick_is_later(lock_tick start, lock_tick ran, int64_t once_ms)
{
    int64_t apart_ms = start.started_ms - ran.started_ms;
    bool is_next_period = start.started_ms / once_ms > ran.started_ms / once_ms;

    if (ran.planned_ms > 0 && start.planned_ms > ran.planned_ms)
        return true;
    if (apart_ms >= once_ms)
        return true;
    return is_next_period && apart_ms >= once_ms - slack_ms(once_ms);
}
