/* Forecast: when something that is being used up will be gone.
 *
 * The last hour is cut into three parts, and the slowest one gives the rate. So one large file makes no forecast.
 *
 * Pure: times are milliseconds of a monotonic clock. */
#pragma once

#include <stddef.h>
#include <stdint.h>

enum { HOST_FORECAST_STEP_MS = 5 * 60 * 1000, HOST_FORECAST_SAMPLES = 13 };

typedef struct host_forecast { /* {0}: no samples */
    struct host_sample {
        int64_t at_ms;
        double left;
    } samples[HOST_FORECAST_SAMPLES];
    size_t count;
} host_forecast;

/* Notes how much is left now. Returns the seconds until nothing is left, or -1: it does not shrink steadily, or the samples
 * cover less than half an hour. */
double host_forecast_add(host_forecast *forecast, double left, int64_t now_ms);
