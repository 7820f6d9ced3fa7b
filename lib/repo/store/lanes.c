#include "repo/store/lanes.h"

enum { FIRST_COUNT = 4, QUICK_MS = 3000, SLOW_MS = 6000, RATE_OF_ONE = 512 * 1024 };

void cx_lanes_open(cx_lanes *lanes)
{
    *lanes = (cx_lanes){.count = FIRST_COUNT};
    pthread_mutex_init(&lanes->mutex, NULL);
    pthread_cond_init(&lanes->changed, NULL);
}

void cx_lanes_close(cx_lanes *lanes)
{
    pthread_mutex_destroy(&lanes->mutex);
    pthread_cond_destroy(&lanes->changed);
}

void cx_lanes_limit(cx_lanes *lanes, int64_t rate)
{
    if (rate > 0 && rate / RATE_OF_ONE < FIRST_COUNT)
        lanes->count = 1 + (size_t)(rate / RATE_OF_ONE);
}

void cx_lanes_note(cx_lanes *lanes, size_t size, int64_t took_ms)
{
    const int64_t shares = (int64_t)(size / CX_LANE_BYTES) ?: 1;

    pthread_mutex_lock(&lanes->mutex);
    for (int64_t i = 0; i < shares; i++)
        if (took_ms < shares * QUICK_MS && lanes->count < CX_LANES_MAX)
            lanes->count++;
        else if (took_ms > shares * SLOW_MS && lanes->count > 1)
            lanes->count--;
    pthread_mutex_unlock(&lanes->mutex);
}

bool cx_lanes_enter(cx_lanes *lanes, cx_err *err)
{
    pthread_mutex_lock(&lanes->mutex);

    const uint64_t failures = lanes->failures;

    for (const uint64_t turn = lanes->entered++; turn >= lanes->left + lanes->count;)
        pthread_cond_wait(&lanes->changed, &lanes->mutex);

    const bool is_open = lanes->failures == failures;

    if (!is_open)
        *err = lanes->failure;
    pthread_mutex_unlock(&lanes->mutex);
    return is_open;
}

void cx_lanes_leave(cx_lanes *lanes, const cx_err *failure)
{
    pthread_mutex_lock(&lanes->mutex);
    if (failure != NULL) {
        lanes->failures++;
        lanes->failure = *failure;
    }
    lanes->left++;
    pthread_cond_broadcast(&lanes->changed);
    pthread_mutex_unlock(&lanes->mutex);
}
