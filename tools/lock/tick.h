/* Tick: whether two starts of `run --once` are for the same planned time of a job.
 *
 * Each host's scheduler starts the job when that host's clock shows the planned time. So the starts
 * of one tick show about the same time on their own clocks, however much the clocks differ.
 *
 * Pure: no clock, no I/O. Times are milliseconds since 1970, by the clock of the starting host. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

typedef struct lock_tick {
    int64_t started_ms;
    int64_t planned_ms; /* the minute for which cron started it; 0: cron did not */
} lock_tick;

/* True when `start` is for a later tick than `ran`. That is so when cron planned it for a later
 * minute, or when it is once_ms later. A schedule with a period of once_ms is never exact, so a
 * start that comes a little early counts, too, if it lies in the next period of the clock. */
bool lock_tick_is_later(lock_tick start, lock_tick ran, int64_t once_ms);
