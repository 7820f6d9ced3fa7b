/* Times as people type them, or paste them from a log: part of base/time.h.
 *
 * All forms have one shape, of which most parts may be missing: [WEEKDAY] DAY CLOCK [AM|PM] [YEAR] [ZONE] [YEAR]. */
#include <ctype.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "base/time.h"

enum { MS_PER_SECOND = 1000, HOUR_SECONDS = 3600, DAY_SECONDS = 86400, ZONE_SIZE = 8 };

typedef enum day_kind {
    DAY_NONE, /* today is meant */
    DAY_TODAY,
    DAY_YESTERDAY,
    DAY_WITHOUT_YEAR,
    DAY_WHOLE,
} day_kind;

struct typed {
    day_kind day;
    struct tm parts;
    int fraction_ms; /* -1: none */
    bool has_offset;
    long offset_seconds;
    char zone[ZONE_SIZE]; /* "": no name */
};

/* The names that have one common meaning. CST, IST and BST have several, and count only as the host's own. */
static const struct {
    const char *name;
    int hours;
} zones[] = {{"UTC", 0},  {"GMT", 0},   {"Z", 0},     {"WET", 0},  {"WEST", 1},
             {"CET", 1},  {"CEST", 2},  {"EET", 2},   {"EEST", 3}, {"MSK", 3},
             {"JST", 9},  {"AEST", 10}, {"AEDT", 11}, {"EST", -5}, {"EDT", -4},
             {"CDT", -5}, {"MST", -7},  {"MDT", -6},  {"PST", -8}, {"PDT", -7}};

/* ---- the text */

/* Reads a format of strptime. A failure changes nothing. */
static bool take_form(const char **rest, const char *form, struct tm *parts)
{
    struct tm read = *parts;
    const char *after = strptime(*rest, form, &read);

    /* %Y would take an hour for a year. */
    if (after == NULL || (strstr(form, "%Y") != NULL && read.tm_year + 1900 < 1000))
        return false;
    *rest = after;
    *parts = read;
    return true;
}

static size_t count_digits(const char *text)
{
    return strspn(text, "0123456789");
}

static day_kind take_day(const char **rest, struct tm *parts)
{
    static const char *const forms[] = {"%Y-%m-%d", "%Y/%m/%d", "%d/%b/%Y",
                                        "%d-%b-%Y", "%d %b %Y", "%b %d %Y"};
    const char *start = *rest;

    if (take_form(rest, "today", parts))
        return DAY_TODAY;
    if (take_form(rest, "yesterday", parts))
        return DAY_YESTERDAY;
    if (take_form(rest, "%a", parts))
        *rest += strspn(*rest, ", ");
    for (size_t i = 0; i < CX_COUNT(forms); i++)
        if (take_form(rest, forms[i], parts))
            return DAY_WHOLE;
    if (count_digits(*rest) == strlen("YYMMDD") && (*rest)[strlen("YYMMDD")] == ' ' &&
        take_form(rest, "%y%m%d", parts))
        return DAY_WHOLE;
    if (take_form(rest, "%b %d", parts))
        return DAY_WITHOUT_YEAR;
    *rest = start; /* a weekday alone is no day */
    return DAY_NONE;
}

static void take_fraction(const char **rest, struct typed *typed)
{
    if ((**rest != '.' && **rest != ',') || count_digits(*rest + 1) == 0)
        return;
    typed->fraction_ms = 0;
    for (int scale = 100; isdigit((unsigned char)*++*rest); scale /= 10)
        typed->fraction_ms += (**rest - '0') * scale;
}

static bool take_clock(const char **rest, struct typed *typed)
{
    struct tm *parts = &typed->parts;

    if (!take_form(rest, "%H:%M", parts))
        return false;
    if (take_form(rest, ":%S", parts))
        take_fraction(rest, typed);
    *rest += strspn(*rest, " ");
    if (strncasecmp(*rest, "AM", 2) != 0 && strncasecmp(*rest, "PM", 2) != 0)
        return true;
    if (parts->tm_hour < 1 || parts->tm_hour > 12)
        return false;
    parts->tm_hour = parts->tm_hour % 12 + (toupper((unsigned char)**rest) == 'P' ? 12 : 0);
    *rest += 2;
    return true;
}

static void take_year(const char **rest, struct typed *typed)
{
    if (typed->day == DAY_WITHOUT_YEAR && take_form(rest, " %Y", &typed->parts))
        typed->day = DAY_WHOLE;
}

static void take_zone(const char **rest, struct typed *typed)
{
    struct tm offset = {0};

    *rest += strspn(*rest, " ");
    if ((**rest == '+' || **rest == '-') && take_form(rest, "%z", &offset)) {
        typed->offset_seconds = offset.tm_gmtoff;
        typed->has_offset = true;
        return;
    }
    for (size_t i = 0; i + 1 < ZONE_SIZE && isalpha((unsigned char)**rest); i++)
        typed->zone[i] = (char)toupper((unsigned char)*(*rest)++);
}

static bool read_text(const char *rest, struct typed *typed)
{
    rest += strspn(rest, " [");
    typed->day = take_day(&rest, &typed->parts);
    if (typed->day == DAY_WHOLE && (*rest == 'T' || *rest == ':'))
        rest++;
    if (!take_clock(&rest, typed))
        return false;
    take_year(&rest, typed);
    take_zone(&rest, typed);
    take_year(&rest, typed);
    return rest[strspn(rest, " ]")] == '\0';
}

/* ---- what it means */

/* Finds the offset of the zone's name. The host's own names come first: as it is now, in summer, and in winter. */
static bool find_offset(struct typed *typed, time_t now)
{
    if (typed->zone[0] == '\0')
        return true;
    typed->has_offset = true;
    for (time_t days = 0; days < 365; days += 91) {
        struct tm local = {0};

        if (localtime_r(&(time_t){now - days * DAY_SECONDS}, &local) != NULL &&
            strcmp(local.tm_zone, typed->zone) == 0) {
            typed->offset_seconds = local.tm_gmtoff;
            return true;
        }
    }
    for (size_t i = 0; i < CX_COUNT(zones); i++)
        if (strcmp(zones[i].name, typed->zone) == 0) {
            typed->offset_seconds = zones[i].hours * HOUR_SECONDS;
            return true;
        }
    return false;
}

/* Fails for a day that its month lacks. */
static bool count_seconds(const struct typed *typed, time_t *seconds)
{
    struct tm parts = typed->parts,
              day = {.tm_year = parts.tm_year, .tm_mon = parts.tm_mon, .tm_mday = parts.tm_mday};

    parts.tm_isdst = -1;
    *seconds = typed->has_offset ? timegm(&parts) - typed->offset_seconds : mktime(&parts);
    timegm(&day);
    return day.tm_mday == typed->parts.tm_mday;
}

/* Fills in what the text has left out, by the calendar of its zone. */
static bool find_seconds(struct typed *typed, time_t now, time_t *seconds)
{
    struct tm *parts = &typed->parts, today = {0};

    if (typed->day == DAY_WHOLE)
        return count_seconds(typed, seconds);
    if (typed->has_offset)
        gmtime_r(&(time_t){now + typed->offset_seconds}, &today);
    else
        localtime_r(&now, &today);
    today.tm_mday -= typed->day == DAY_YESTERDAY;
    timegm(&today);
    parts->tm_year = today.tm_year;
    if (typed->day != DAY_WITHOUT_YEAR) {
        parts->tm_mon = today.tm_mon;
        parts->tm_mday = today.tm_mday;
        return count_seconds(typed, seconds);
    }
    /* A log is of the past, though its zone may be a day ahead. */
    if (count_seconds(typed, seconds) && *seconds <= now + DAY_SECONDS)
        return true;
    parts->tm_year--;
    return count_seconds(typed, seconds);
}

/* Reads a day alone, which means its end, or how long ago it was. */
static bool read_limit(const char *text, int64_t now_ms, int64_t *wall_ms)
{
    struct typed typed = {.parts = {.tm_hour = 23, .tm_min = 59, .tm_sec = 59}};
    const char *rest = text;
    int64_t ago_ms = 0;
    time_t seconds;
    cx_err ignored;

    if (strcmp(text, "today") == 0 ||
        (cx_duration_parse(text, &ago_ms, &ignored) && ago_ms > 0 && ago_ms < now_ms)) {
        *wall_ms = now_ms - ago_ms;
        return true;
    }
    typed.day = take_day(&rest, &typed.parts);
    if (typed.day == DAY_NONE || *rest != '\0' ||
        !find_seconds(&typed, now_ms / MS_PER_SECOND, &seconds))
        return false;
    *wall_ms = ((int64_t)seconds + 1) * MS_PER_SECOND - 1;
    return true;
}

bool cx_time_parse_typed(const char *text, bool is_limit, int64_t *wall_ms, cx_err *err)
{
    const int64_t now_ms = cx_wall_ms();
    struct typed typed = {.fraction_ms = -1};
    time_t seconds;

    if ((is_limit && read_limit(text, now_ms, wall_ms)) || cx_time_parse(text, wall_ms, err))
        return true;
    /* Only a limit is known to look back, so only it may leave out the day or the year. */
    if (read_text(text, &typed) &&
        (is_limit || (typed.day != DAY_NONE && typed.day != DAY_WITHOUT_YEAR))) {
        if (!find_offset(&typed, now_ms / MS_PER_SECOND))
            return cx_hint(err, "the zone %s is not known here: write its offset, like +05:30",
                           typed.zone);
        if (typed.fraction_ms < 0)
            typed.fraction_ms = is_limit ? MS_PER_SECOND - 1 : 0;
        if (find_seconds(&typed, now_ms / MS_PER_SECOND, &seconds)) {
            *wall_ms = (int64_t)seconds * MS_PER_SECOND + typed.fraction_ms;
            return true;
        }
    }
    return cx_hint(err, "write '2026-11-24 09:50'%s in local time, or 2026-11-24T09:50:41Z%s",
                   is_limit ? ", 2026-11-24 or 'yesterday 14:00'" : "",
                   is_limit ? "; or a time from a log; or how long ago, like 3h or 2d" : "");
}
