/* When regular work is due: the five fields of crontab(5), with names, lists, ranges, steps and @daily and its like. A schedule may have
 * several such lines, with `;` between them.
 *
 * Daylight saving time is handled as by Debian's cron(8). A job with a fixed minute and hour runs once: when the clock skips
 * its time, at the end of the gap; when the clock repeats its time, the first time. A job whose minute or hour begins with `*`
 * follows the clock as it is.
 *
 * Only cx_cron_parse reads files (the time zone). The rest is pure and safe in threads. Times are milliseconds since 1970;
 * planned times are whole minutes. */
#pragma once

#include "schedule/zone.h"

extern const char *const cx_weekday_names[]; /* from "sunday" on; ends with NULL */

enum { CX_CRON_LINES_MAX = 10 };

typedef struct cx_cron_line {
    uint64_t minutes, hours, days, months, weekdays; /* a bit for each value */
    bool is_fixed_time;
    bool is_either_day; /* both day fields are given: one of them must match */
} cx_cron_line;

/* Plain data; only cron.c looks inside. */
typedef struct cx_cron {
    cx_cron_line lines[CX_CRON_LINES_MAX];
    size_t count;
    cx_zone zone;
} cx_cron;

/* zone_name NULL: the host's. CONFIG names the field that is wrong. A schedule that never comes is refused. */
CX_MUST_CHECK bool cx_cron_parse(const char *text, const char *zone_name, cx_cron *cron,
                                 cx_err *err);
/* The first planned time after after_ms. INT64_MAX: none within 40 years, which only a change of the zone's rules can cause. */
int64_t cx_cron_next(const cx_cron *cron, int64_t after_ms);
/* The last planned time at or before at_ms. 0: none within 40 years. */
int64_t cx_cron_previous(const cx_cron *cron, int64_t at_ms);
