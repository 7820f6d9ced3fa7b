#include "unit_ends.h"

#include <stdlib.h>
#include <string.h>

#include "texts.h"

/* Of sd-messages.h. */
#define HAS_FAILED        "d9b373ed55a64feb8242e02dbe79a49c"
#define HAS_NOT_STARTED   "be02cf6855d2428ba40df7e9d022f03d"
#define IS_RESTARTED      "5eb03494b6584870a536b337290809b3"
#define IS_KILLED         "fe6faa94e7774663a0da52717891d8ef"
#define IS_KILLED_BY_OOMD "d989611b15e44c9dbf31e3c81256e4ed"

enum { RESTARTS = 3, LOOP_MS = 10 * 60 * 1000, CALM_MIN_MS = 30 * 1000, KILLS_MAX = 20 };

const char *const host_ends_command[] = {
    "journalctl",
    "--quiet",
    "--since=-1h",
    "--reverse", /* so that the newest are the ones that fit */
    "--lines=1000",
    "--output=json",
    "--output-fields=MESSAGE_ID,UNIT,USER_UNIT,UNIT_RESULT,JOB_RESULT,_PID,_SYSTEMD_UNIT",
    ("MESSAGE_ID=" HAS_FAILED),
    ("MESSAGE_ID=" HAS_NOT_STARTED),
    ("MESSAGE_ID=" IS_RESTARTED),
    ("MESSAGE_ID=" IS_KILLED),
    ("MESSAGE_ID=" IS_KILLED_BY_OOMD),
    NULL};

/* Anybody can write such an entry, but only journald sets the fields with an underscore. NULL: it names no unit. Caller owns. */
static char *name_unit(const json_t *entry)
{
    const char *writer = cx_json_text_or_empty(entry, "_SYSTEMD_UNIT");
    const char *unit = cx_json_text_or_empty(entry, "UNIT");
    const char *own = cx_json_text_or_empty(entry, "USER_UNIT");

    if (cx_json_has_text(entry, "_PID", "1"))
        return host_is_unit_name(unit) ? cx_strdup(unit) : NULL;
    return cx_starts_with(writer, "user@") && host_is_unit_name(own)
               ? cx_format("%s/%s", writer, own)
               : NULL;
}

/* The result `timeout` also stands for RuntimeMaxSec. A start that takes too long fails its job as well. */
static bool is_bad_end(const json_t *entry)
{
    if (cx_json_has_text(entry, "MESSAGE_ID", HAS_NOT_STARTED))
        return cx_json_has_text(entry, "JOB_RESULT", "failed");
    return cx_json_has_text(entry, "MESSAGE_ID", HAS_FAILED) &&
           !cx_json_has_text(entry, "UNIT_RESULT", "timeout");
}

static bool is_loop(const json_t *restarts, int64_t wall_ms)
{
    size_t count = json_array_size(restarts);
    int64_t last_ms = json_integer_value(json_array_get(restarts, count - 1));
    int64_t took_ms = last_ms - json_integer_value(json_array_get(restarts, count - RESTARTS));

    return count >= RESTARTS && took_ms <= LOOP_MS &&
           llabs(wall_ms - last_ms) < (took_ms > CALM_MIN_MS ? took_ms : CALM_MIN_MS);
}

struct ends {
    json_t *failed;   /* {UNIT: true}: it has ended badly, and was not restarted yet */
    json_t *restarts; /* {UNIT: [ms]}, after bad ends */
    json_t *kills;
};

static void take_entry(const json_t *entry, const struct ends *ends)
{
    CX_AUTO(cx_free) char *unit = name_unit(entry);
    int64_t ms =
        (int64_t)(strtoull(cx_json_text_or_empty(entry, "__REALTIME_TIMESTAMP"), NULL, 10) / 1000);

    if (unit == NULL)
        return;
    if (is_bad_end(entry)) {
        json_object_set_new(ends->failed, unit, json_true());
    } else if (cx_json_has_text(entry, "MESSAGE_ID", IS_RESTARTED) &&
               json_object_del(ends->failed, unit) == 0) {
        if (json_object_get(ends->restarts, unit) == NULL)
            json_object_set_new(ends->restarts, unit, json_array());
        json_array_append_new(json_object_get(ends->restarts, unit), json_integer(ms));
    } else if (cx_json_has_text(entry, "MESSAGE_ID", IS_KILLED) ||
               cx_json_has_text(entry, "MESSAGE_ID", IS_KILLED_BY_OOMD)) {
        json_array_append_new(ends->kills, json_pack("{s:o, s:o}", "unit", cx_json_text(unit), "at",
                                                     cx_json_time(ms)));
        if (json_array_size(ends->kills) > KILLS_MAX)
            json_array_remove(ends->kills, 0);
    }
}

json_t *host_parse_unit_ends(const char *text, int64_t wall_ms)
{
    CX_AUTO(cx_list_free) cx_list lines = host_split(text, "\n");
    CX_AUTO(cx_json_free) json_t *failed = json_object(), *restarts = json_object();
    const struct ends ends = {failed, restarts, json_array()};
    json_t *loops = json_array(), *times;
    const char *unit;

    for (size_t i = lines.count; i-- > 0;) {
        CX_AUTO(cx_json_free) json_t *entry = json_loads(lines.items[i], 0, NULL);

        take_entry(entry, &ends);
    }
    json_object_foreach (restarts, unit, times)
        if (is_loop(times, wall_ms) && json_array_size(loops) < HOST_UNITS_MAX)
            json_array_append_new(loops, cx_json_text(unit));
    return json_pack("{s:o, s:o}", "crash_loops", loops, "killed_units", ends.kills);
}
