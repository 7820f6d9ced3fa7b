/* Lamport clocks (section 15.3): the times of intents, events and queries. */
#pragma once

#include "gossip/core/core_private.h"

/* How far one message may be ahead of a clock, and thereby raise it. Else one with the highest time would
 * leave no time that is later, and nobody could be removed any more. The times of events and queries
 * also say what is too old: a higher bound would let one message hide those of others. */
enum { CX_AHEAD_MAX = 4096, CX_AHEAD_EVENTS_MAX = CX_SLOTS / 2 };

/* t was seen: the clock is above it from now on. */
void cx_clock_witness(uint64_t *clock, uint64_t ltime);
/* Refuses a time that is too far ahead of the clock. Whoever was away for long is behind without any
 * attack: core->is_behind then has an exchange follow, which may raise the clocks further. */
CX_MUST_CHECK bool cx_clock_check(cx_gossip *core, uint64_t clock, uint64_t ltime,
                                  uint64_t ahead_max, cx_err *err);
