/* How many large objects are under way to or from a server at once. A fast line needs many to hide its round trips. On a slow
 * one they would share the line until none ends, and a cut would lose them all. So the time that they take sets the number. */
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "base/err.h"

enum {
    CX_LANES_MAX = 24,
    CX_LANES_LARGE = 256 * 1024, /* bytes: smaller objects say nothing about the line */
    CX_LANE_BYTES = 1536 * 1024, /* a little more than a pack of small files */
};

typedef struct cx_lanes {
    pthread_mutex_t mutex;
    pthread_cond_t changed;
    atomic_size_t count;
    uint64_t entered, left; /* so the oldest that waits comes first */
    uint64_t failures;
    cx_err failure; /* the last */
} cx_lanes;

void cx_lanes_open(cx_lanes *lanes);
void cx_lanes_close(cx_lanes *lanes);
/* Begins with no more than a limit of so many bytes a second can fill. 0: no limit. */
void cx_lanes_limit(cx_lanes *lanes, int64_t rate);
/* Notes how long a large object has taken. One that would fill several lanes counts as several, one after the other. */
void cx_lanes_note(cx_lanes *lanes, size_t size, int64_t took_ms);
/* Waits for a lane, which must be left in any case. Fails with the error of an object that has failed meanwhile: else each that
 * waits would sit out the same outage. */
CX_MUST_CHECK bool cx_lanes_enter(cx_lanes *lanes, cx_err *err);
void cx_lanes_leave(cx_lanes *lanes, const cx_err *failure); /* NULL: none */
