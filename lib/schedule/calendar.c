#include "schedule/calendar.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "schedule/cron.h"

enum { LAST_MINUTE = 24 * 60 - 1 }; /* a delay must not move work to the next day */

/* As in "Mon,Fri", which systemd and cron both read. Caller owns. */
static char *list_weekdays(const json_t *keys)
{
    cx_buffer list = {0};

    for (const char *const *day = cx_weekday_names; *day != NULL; day++)
        if (cx_json_has_text(keys, "day", *day) || cx_json_has_text(keys, "weekday", *day) ||
            cx_json_list_has(json_object_get(keys, "days"), *day))
            cx_buffer_addf(&list, "%s%c%.2s", list.size > 0 ? "," : "", toupper(**day), *day + 1);
    cx_buffer_add_text(&list, "");
    return cx_buffer_take_text(&list);
}

static json_t *make_calendar(json_t *systemd, json_t *cron)
{
    return json_pack("{s:o, s:o}", "systemd", systemd, "cron", cron);
}

int cx_calendar_minutes(const char *frequency)
{
    return atoi(frequency);
}

json_t *cx_calendar_describe(const char *frequency, const json_t *keys, int delay_minutes)
{
    const char *time = json_string_value(json_object_get(keys, "time")) ?: "00:00";
    int planned = atoi(time) * 60 + atoi(time + strlen("HH:"));
    int delayed = MIN(planned + delay_minutes, LAST_MINUTE);
    int hour = delayed / 60, minute = delayed % 60, day = (int)cx_json_int_or_zero(keys, "day");
    int step = strcmp(frequency, "quarter-hourly") == 0 ? 15 : cx_calendar_minutes(frequency);
    CX_AUTO(cx_free) char *weekdays = list_weekdays(keys);

    if (strcmp(frequency, "minutely") == 0)
        return make_calendar(json_string("minutely"), json_string("* * * * *"));
    if (step > 0)
        return make_calendar(json_sprintf("*:0/%d", step), json_sprintf("*/%d * * * *", step));
    if (strcmp(frequency, "hourly") == 0)
        return make_calendar(planned > 0 ? json_sprintf("*:%02d", planned % 60)
                                         : json_string("hourly"),
                             json_sprintf("%d * * * *", minute));
    if (strcmp(frequency, "weekly") == 0)
        return make_calendar(json_sprintf("%s *-*-* %s", weekdays, time),
                             json_sprintf("%d %d * * %s", minute, hour, weekdays));
    if (strcmp(frequency, "monthly") == 0)
        return make_calendar(json_sprintf("*-*-%02d %s", day, time),
                             json_sprintf("%d %d %d * *", minute, hour, day));
    if (strcmp(frequency, "quarterly") == 0)
        return make_calendar(json_sprintf("*-01,04,07,10-%02d %s", day, time),
                             json_sprintf("%d %d %d 1,4,7,10 *", minute, hour, day));
    return make_calendar(json_sprintf("*-*-* %s", time), json_sprintf("%d %d * * *", minute, hour));
}

int64_t cx_calendar_last_due(const char *frequency, const json_t *keys, int64_t now_ms)
{
    CX_AUTO(cx_json_free) json_t *calendar = cx_calendar_describe(frequency, keys, 0);
    cx_cron cron;
    cx_err ignored;

    if (!cx_cron_parse(cx_json_text_or_empty(calendar, "cron"), NULL, &cron, &ignored))
        return 0;
    cx_zone_follow_tz(&cron.zone);
    return cx_cron_previous(&cron, now_ms);
}
