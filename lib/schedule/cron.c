#include "schedule/cron.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "base/mem.h"
#include "base/text.h"

enum {
    MINUTE = 60,
    HOUR = 60 * MINUTE,
    DAY = 24 * HOUR,
    SEARCH_DAYS = 41 * 366, /* a 29 February falls on a given weekday within 40 years */
    FIELD_COUNT = 5,
};

static const char blanks[] = " \t";
static const char example[] = "minute, hour, day of month, month, day of week, as in \"30 2 * * "
                              "mon-fri\"; or @hourly, @daily, @weekly, @monthly, @yearly";

/* ---- reading */

static const char *const month_names[] = {"january",  "february", "march",  "april",     "may",
                                          "june",     "july",     "august", "september", "october",
                                          "november", "december", NULL};
const char *const cx_weekday_names[] = {"sunday",   "monday", "tuesday",  "wednesday",
                                        "thursday", "friday", "saturday", NULL};

static const struct field {
    const char *name;
    int min, max;
    const char *const *names; /* of the values from min on */
} fields[FIELD_COUNT] = {
    {"minute", 0, 59, NULL},
    {"hour", 0, 23, NULL},
    {"day of month", 1, 31, NULL},
    {"month", 1, 12, month_names},
    {"day of week", 0, 7, cx_weekday_names},
};

/* -1: no number stands here. Large numbers come out as 1000 or more. */
static int read_number(const char **at)
{
    int number = isdigit((unsigned char)**at) ? 0 : -1;

    for (; isdigit((unsigned char)**at); (*at)++)
        if (number < 1000)
            number = number * 10 + **at - '0';
    return number;
}

/* A number, or a name: whole or its first three letters. -1: neither. */
static int read_value(const struct field *field, const char **at)
{
    size_t size = 0;

    while (isalpha((unsigned char)(*at)[size]))
        size++;
    for (int i = 0; field->names != NULL && field->names[i] != NULL; i++) {
        if ((size == 3 || size == strlen(field->names[i])) &&
            strncasecmp(*at, field->names[i], size) == 0) {
            *at += size;
            return field->min + i;
        }
    }
    return read_number(at);
}

/* Adds one item of a list to bits. Returns what is wrong with the item, or NULL. */
static const char *read_range(const struct field *field, const char **at, uint64_t *bits)
{
    int first = field->min, last = field->max, step = 1;
    bool is_range = true;

    if (**at == '*') {
        (*at)++;
    } else {
        first = last = read_value(field, at);
        is_range = **at == '-';
        if (is_range) {
            (*at)++;
            last = read_value(field, at);
        }
    }
    if (first < 0 || last < 0)
        return "is no number, name, range or *";
    if (field->names == cx_weekday_names && first > 0 && last == 0)
        last = 7; /* sat-sun */
    if (first < field->min || first > field->max || last > field->max)
        return "is out of range";
    if (first > last)
        return "has a range that ends before it begins";
    if (**at == '/') {
        (*at)++;
        step = read_number(at);
        if (!is_range)
            return "has a step without a range or * before it";
        /* cron takes a step of 90 minutes, and then runs the job every hour. */
        if (step < 1 || step > field->max - field->min + 1)
            return "has a step that does not fit into the field";
    }
    for (int value = first; value <= last; value += step)
        *bits |= UINT64_C(1) << value;
    return **at == ',' || **at == '\0' ? NULL : "is no number, name, range or *";
}

static bool read_field(const struct field *field, const char *text, uint64_t *bits, cx_err *err)
{
    const char *at = text;

    do {
        const char *problem = read_range(field, &at, bits);

        if (problem != NULL) {
            cx_fail(err, CX_CONFIG, "the %s (%d to %d), \"%.40s\", %s", field->name, field->min,
                    field->max, text, problem);
            return cx_hint(err, "%s", example);
        }
    } while (*at++ == ',');
    return true;
}

static void split_words(const char *text, cx_list *words)
{
    for (text += strspn(text, blanks); *text != '\0'; text += strspn(text, blanks)) {
        size_t size = strcspn(text, blanks);

        cx_list_take(words, cx_strndup(text, size));
        text += size;
    }
}

/* The five fields that a word such as @daily stands for; NULL: it is no such word. */
static const char *expand_nickname(const char *word)
{
    static const char *const nicknames[][2] = {
        {"@hourly", "0 * * * *"},   {"@daily", "0 0 * * *"},   {"@midnight", "0 0 * * *"},
        {"@weekly", "0 0 * * 0"},   {"@monthly", "0 0 1 * *"}, {"@yearly", "0 0 1 1 *"},
        {"@annually", "0 0 1 1 *"},
    };

    for (size_t i = 0; i < CX_COUNT(nicknames); i++)
        if (strcmp(word, nicknames[i][0]) == 0)
            return nicknames[i][1];
    return NULL;
}

static bool read_fields(const char *text, cx_cron_line *line, cx_err *err)
{
    uint64_t *const bits[FIELD_COUNT] = {&line->minutes, &line->hours, &line->days, &line->months,
                                         &line->weekdays};
    CX_AUTO(cx_list_free) cx_list words = {0};

    split_words(text, &words);
    if (words.count == 1 && expand_nickname(words.items[0]) != NULL)
        return read_fields(expand_nickname(words.items[0]), line, err);
    if (words.count != FIELD_COUNT) {
        cx_fail(err, CX_CONFIG, "\"%.64s\" is no schedule: it must have 5 fields, and has %zu",
                text, words.count);
        return cx_hint(err, "%s", example);
    }
    for (size_t i = 0; i < FIELD_COUNT; i++)
        if (!read_field(&fields[i], words.items[i], bits[i], err))
            return false;
    line->weekdays |= line->weekdays >> 7; /* 7 is Sunday too */
    line->is_fixed_time = words.items[0][0] != '*' && words.items[1][0] != '*';
    line->is_either_day = words.items[2][0] != '*' && words.items[4][0] != '*';
    return true;
}

/* ---- planned times; from here on in seconds. A "local" time is the clock's reading, counted as if it were UTC. */

static int64_t round_down(int64_t value, int64_t unit)
{
    return value - (value % unit + unit) % unit;
}

static bool has(uint64_t bits, int value)
{
    return (bits >> value & 1) != 0;
}

/* The largest unit around a local time that the schedule leaves out: DAY, HOUR or MINUTE. 0: the time matches. */
static int64_t unit_left_out(const cx_cron_line *line, int64_t local)
{
    struct tm date = {0};

    gmtime_r(&(time_t){local}, &date);

    bool is_day = has(line->days, date.tm_mday), is_weekday = has(line->weekdays, date.tm_wday);

    if (!has(line->months, date.tm_mon + 1) ||
        !(line->is_either_day ? is_day || is_weekday : is_day && is_weekday))
        return DAY;
    if (!has(line->hours, date.tm_hour))
        return HOUR;
    return has(line->minutes, date.tm_min) ? 0 : MINUTE;
}

/* Whether the clock has shown this time before, because it was set back since. */
static bool is_repeated(const cx_zone *zone, int64_t at)
{
    int32_t earlier_offset = cx_zone_offset(zone, at - DAY);
    int32_t set_back = earlier_offset - cx_zone_offset(zone, at);

    return set_back > 0 && cx_zone_offset(zone, at - set_back) == earlier_offset;
}

static bool is_planned(const cx_cron_line *line, const cx_zone *zone, int64_t at)
{
    int64_t local = at + cx_zone_offset(zone, at);

    if (!line->is_fixed_time)
        return unit_left_out(line, local) == 0;
    /* One round, unless the clock has just skipped some minutes. */
    for (int64_t minute = at + cx_zone_offset(zone, at - MINUTE); minute <= local; minute += MINUTE)
        if (unit_left_out(line, minute) == 0)
            return !is_repeated(zone, at);
    return false;
}

/* The next minute in a direction (1 or -1) that may be planned. Skips a day or an hour, unless the offset changes in it. */
static int64_t advance(const cx_cron_line *line, const cx_zone *zone, int64_t at, int direction)
{
    int32_t offset = cx_zone_offset(zone, at);

    for (int64_t unit = unit_left_out(line, at + offset); unit > MINUTE;
         unit = unit == DAY ? HOUR : MINUTE) {
        int64_t start = round_down(at + offset, unit) - offset;
        int64_t beyond = round_down(direction > 0 ? start + unit : start - MINUTE, MINUTE);

        if (beyond != at && cx_zone_offset(zone, beyond) == offset)
            return beyond;
    }
    return at + direction * MINUTE;
}

static int64_t search_ms(const cx_cron_line *line, const cx_zone *zone, int64_t from, int direction,
                         int64_t none_ms)
{
    for (int64_t at = from; (at - from) * direction < (int64_t)SEARCH_DAYS * DAY;
         at = advance(line, zone, at, direction))
        if (is_planned(line, zone, at))
            return at * 1000;
    return none_ms;
}

static bool add_line(const char *text, cx_cron *cron, cx_err *err)
{
    static const int64_t year_2026 = 1767225600;

    if (cron->count == CX_CRON_LINES_MAX)
        return cx_fail(err, CX_CONFIG, "more than %d schedules", CX_CRON_LINES_MAX);

    cx_cron_line *line = &cron->lines[cron->count++];

    if (!read_fields(text, line, err))
        return false;
    return search_ms(line, &cron->zone, year_2026, 1, 0) != 0 ||
           cx_fail(err, CX_CONFIG, "the time \"%.64s\" never comes", text) ||
           cx_hint(err, "%s", example);
}

int64_t cx_cron_next(const cx_cron *cron, int64_t after_ms)
{
    int64_t from = round_down(after_ms, MINUTE * 1000) / 1000 + MINUTE, first_ms = INT64_MAX;

    for (size_t i = 0; i < cron->count; i++) {
        int64_t ms = search_ms(&cron->lines[i], &cron->zone, from, 1, INT64_MAX);

        first_ms = ms < first_ms ? ms : first_ms;
    }
    return first_ms;
}

int64_t cx_cron_previous(const cx_cron *cron, int64_t at_ms)
{
    int64_t from = round_down(at_ms, MINUTE * 1000) / 1000, last_ms = 0;

    for (size_t i = 0; i < cron->count; i++) {
        int64_t ms = search_ms(&cron->lines[i], &cron->zone, from, -1, 0);

        last_ms = ms > last_ms ? ms : last_ms;
    }
    return last_ms;
}

bool cx_cron_parse(const char *text, const char *zone_name, cx_cron *cron, cx_err *err)
{
    cx_cron parsed = {0};

    if (!cx_zone_load(zone_name, &parsed.zone, err))
        return false;
    do {
        CX_AUTO(cx_free) char *line = cx_strndup(text, strcspn(text, ";"));

        if (!add_line(line, &parsed, err))
            return false;
        text += strlen(line);
    } while (*text++ == ';');
    *cron = parsed;
    return true;
}
