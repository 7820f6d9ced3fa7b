#include "gossip/core/clock.h"

void cx_clock_witness(uint64_t *clock, uint64_t ltime)
{
    if (ltime >= *clock)
        *clock = ltime + 1;
}

bool cx_clock_check(cx_gossip *core, uint64_t clock, uint64_t ltime, uint64_t ahead_max,
                    cx_err *err)
{
    if (ltime <= clock + ahead_max)
        return true;
    core->is_behind = true;
    return cx_fail(err, CX_MALFORMED, "a Lamport time that is %llu ahead",
                   (unsigned long long)(ltime - clock));
}
