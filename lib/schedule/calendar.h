/* The times that policies name, as schedules of cron.h in the host's time zone, or that of TZ.
 *
 * frequency: minutely, quarter-hourly, 5m to 30m, hourly, daily, weekly, monthly or quarterly. keys: an object of a policy's document with
 * `time` (HH:MM; hourly takes only its minute), and `day`, `weekday` or `days` where the frequency needs a day. */
#pragma once

#include "base/json.h"

/* The 5 of "5m"; 0 for a frequency that is a word. */
int cx_calendar_minutes(const char *frequency);
/* {"systemd","cron"}: the value of OnCalendar, and the five fields of a crontab. Cron has no random delay, so it starts
 * delay_minutes later, unless the work comes several times an hour. New reference. */
json_t *cx_calendar_describe(const char *frequency, const json_t *keys, int delay_minutes);
/* The last time at or before now_ms at which the work was due. 0: the keys name no valid time. */
int64_t cx_calendar_last_due(const char *frequency, const json_t *keys, int64_t now_ms);
