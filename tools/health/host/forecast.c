#include "forecast.h"

#include <math.h>
#include <string.h>

enum { PARTS = 3, SAMPLES_MIN = 7 };

static void keep_sample(host_forecast *forecast, double left, int64_t now_ms)
{
    if (forecast->count > 0 &&
        now_ms - forecast->samples[forecast->count - 1].at_ms < HOST_FORECAST_STEP_MS)
        return;
    if (forecast->count == HOST_FORECAST_SAMPLES)
        memmove(forecast->samples, forecast->samples + 1,
                --forecast->count * sizeof *forecast->samples);
    forecast->samples[forecast->count++] = (struct host_sample){now_ms, left};
}

double host_forecast_add(host_forecast *forecast, double left, int64_t now_ms)
{
    double per_second = INFINITY;

    keep_sample(forecast, left, now_ms);
    if (forecast->count < SAMPLES_MIN)
        return -1;
    for (size_t part = 0; part < PARTS; part++) {
        const struct host_sample *from = &forecast->samples[(forecast->count - 1) * part / PARTS];
        const struct host_sample *to =
            &forecast->samples[(forecast->count - 1) * (part + 1) / PARTS];

        per_second =
            fmin(per_second, (from->left - to->left) * 1000 / (double)(to->at_ms - from->at_ms));
    }
    return per_second > 0 ? left / per_second : -1;
}
