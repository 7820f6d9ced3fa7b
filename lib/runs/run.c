#include "runs/run.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/text.h"
#include "base/time.h"

enum {
    ID_NAME_MAX = 90,
    FIELDS_MAX = 4096, /* bytes of a run without its details */
    UTF8_GROWTH = 3,   /* a byte that is no character becomes U+FFFD */
};

static const char *const detail_keys[] = {"output", "files", "order"};

static bool is_control(uint8_t byte)
{
    return byte < ' ' || byte == 0x7f;
}

static cx_bytes last_line(cx_bytes text)
{
    size_t end = text.size, start;

    while (end > 0 && text.data[end - 1] <= ' ')
        end--;
    for (start = end; start > 0 && text.data[start - 1] != '\n' && text.data[start - 1] != '\r';)
        start--;
    return end > 0 ? (cx_bytes){text.data + start, end - start} : cx_bytes_of("");
}

static bool check_word(const json_t *run, const char *key, size_t size_max, cx_err *err)
{
    static const char allowed[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-";
    const char *text = cx_json_text_or_empty(run, key);
    size_t size = strlen(text);

    return (size > 0 && size <= size_max && strspn(text, allowed) == size &&
            strchr("._-", text[0]) == NULL) ||
           cx_fail(err, CX_INVALID,
                   "run: %s has 1 to %zu of A-Z a-z 0-9 . _ -, first a letter or digit", key,
                   size_max);
}

static bool check_time(const json_t *run, const char *key, cx_err *err)
{
    const char *text = NULL;
    int64_t at_ms;

    return cx_json_get_text(run, "run", key, &text, err) &&
           (text == NULL || cx_time_parse(text, &at_ms, err) || cx_wrap(err, "run: %s", key));
}

static bool check_size(const json_t *value, const char *what, size_t size_max, cx_err *err)
{
    return json_dumpb(value, NULL, 0, JSON_COMPACT | JSON_ENCODE_ANY) <= size_max ||
           cx_fail(err, CX_TOO_LARGE, "run: %s: more than %zu bytes", what, size_max);
}

static bool check_sizes(const json_t *run, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *fields = json_copy((json_t *)run);
    CX_AUTO(cx_json_free) json_t *details = cx_run_take_details(fields);

    if (json_string_length(json_object_get(details, "output")) > CX_RUN_OUTPUT_MAX * UTF8_GROWTH)
        return cx_fail(err, CX_TOO_LARGE, "run: output: more than %d bytes", CX_RUN_OUTPUT_MAX);
    return check_size(fields, "its fields", FIELDS_MAX, err) &&
           check_size(details, "its details", 3 * CX_RUN_FILE_MAX, err);
}

static bool counts_before(const json_t *run, const json_t *other)
{
    int64_t rev = cx_json_int_or_zero(run, "rev"), other_rev = cx_json_int_or_zero(other, "rev");

    return rev != other_rev ? rev > other_rev : json_is_true(json_object_get(run, "alive"));
}

struct sorted_run {
    json_t *run;
    int64_t order_ms, attempt;
};

static int compare_newest_first(const void *left, const void *right)
{
    const struct sorted_run *a = left, *b = right;

    if (a->order_ms != b->order_ms)
        return a->order_ms > b->order_ms ? -1 : 1;
    if (a->attempt != b->attempt)
        return a->attempt > b->attempt ? -1 : 1;
    return strcmp(cx_json_text_or_empty(b->run, "id"), cx_json_text_or_empty(a->run, "id"));
}

json_t *cx_run_new(const char *kind, const char *name, const char *node_id, const char *by,
                   int64_t now_ms)
{
    uint8_t random[3];

    cx_random(random, sizeof random);

    CX_AUTO(cx_free) char *suffix = cx_format("-%02x%02x%02x", random[0], random[1], random[2]);
    CX_AUTO(cx_free) char *id = cx_run_id(now_ms, name, suffix);

    return json_pack("{s:o, s:o, s:s, s:o, s:o, s:o, s:n, s:o, s:s, s:n, s:i}", "id",
                     cx_json_text(id), "name", cx_json_text(name), "kind", kind, "node_id",
                     cx_json_text_or_null(node_id), "by", cx_json_text(by), "started_at",
                     cx_json_time(now_ms), "ended_at", "updated_at", cx_json_time(now_ms), "status",
                     "running", "exit", "rev", CX_RUN_STARTED);
}

char *cx_run_id(int64_t at_ms, const char *name, const char *suffix)
{
    char time_text[CX_TIME_TEXT_SIZE];
    time_t seconds = (time_t)(at_ms / 1000);
    uint8_t digest[CX_SHA256_SIZE];
    cx_buffer id = {0};
    struct tm utc;

    strftime(time_text, sizeof time_text, "%Y%m%dT%H%M%SZ", gmtime_r(&seconds, &utc));
    cx_buffer_addf(&id, "%s-%.*s", time_text, ID_NAME_MAX, name);
    if (strlen(name) > ID_NAME_MAX) {
        cx_sha256(cx_bytes_of(name), digest);
        cx_buffer_addf(&id, "-%02x%02x%02x%02x", digest[0], digest[1], digest[2], digest[3]);
    }
    if (suffix != NULL)
        cx_buffer_add_text(&id, suffix);
    return cx_buffer_take_text(&id);
}

void cx_run_end(json_t *run, const char *status, int exit_status, cx_bytes output, int64_t now_ms)
{
    json_object_set_new(run, "status", json_string(status));
    json_object_set_new(run, "exit", exit_status >= 0 ? json_integer(exit_status) : json_null());
    json_object_set_new(run, "ended_at", cx_json_time(now_ms));
    json_object_set_new(run, "updated_at", cx_json_time(now_ms));
    json_object_set_new(run, "rev", json_integer(CX_RUN_ENDED));
    json_object_del(run, "alive");
    cx_run_set_output(run, output);
    if (cx_run_is_bad(run))
        cx_run_set_summary(run, last_line(output));
}

void cx_run_set_output(json_t *run, cx_bytes output)
{
    size_t size = output.size < CX_RUN_OUTPUT_MAX ? output.size : CX_RUN_OUTPUT_MAX;

    if (size > 0)
        json_object_set_new(run, "output",
                            cx_json_text_n((const char *)output.data + output.size - size, size));
}

void cx_run_set_lease(json_t *run, const char *name, int64_t fence)
{
    json_object_set_new(
        run, "lease",
        json_pack("{s:o, s:I}", "name", cx_json_text(name), "fence", (json_int_t)fence));
}

void cx_run_set_summary(json_t *run, cx_bytes text)
{
    char line[CX_RUN_SUMMARY_MAX];
    size_t size = text.size < sizeof line ? text.size : sizeof line;

    for (size_t i = 0; i < size; i++)
        line[i] = is_control(text.data[i]) ? ' ' : (char)text.data[i];
    if (size > 0)
        json_object_set_new(run, "summary", cx_json_text_n(line, size));
}

bool cx_run_check_id(const char *id, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *run = json_pack("{s:o}", "id", cx_json_text(id));

    return check_word(run, "id", CX_RUN_ID_MAX, err);
}

bool cx_run_check(const json_t *run, int64_t now_ms, cx_err *err)
{
    const char *text = NULL;
    int64_t number;

    if (!check_word(run, "id", CX_RUN_ID_MAX, err) ||
        !check_word(run, "name", CX_RUN_NAME_MAX, err) ||
        !check_word(run, "kind", CX_RUN_NAME_MAX, err) ||
        !check_word(run, "status", CX_RUN_NAME_MAX, err) ||
        !cx_json_need_int(run, "run", "rev", 0, INT64_MAX, &number, err) ||
        !cx_json_get_int(run, "run", "attempt", 1, INT16_MAX, &number, err) ||
        !cx_json_get_text(run, "run", "service", &text, err) ||
        !cx_json_get_text(run, "run", "output", &text, err) ||
        !cx_json_need_text(run, "run", "started_at", &text, err) ||
        !check_time(run, "started_at", err) || !check_time(run, "planned_at", err) ||
        !check_time(run, "ended_at", err))
        return false;
    /* No job would run until then. */
    if (cx_run_time(run, "planned_at") > now_ms + CX_RUN_AHEAD_MS)
        return cx_fail(err, CX_INVALID, "run: planned_at is in the future") ||
               cx_hint(err, "check the clock of the host that runs the job");
    return check_sizes(run, err);
}

json_t *cx_run_take_details(json_t *run)
{
    json_t *details = json_object();

    for (size_t i = 0; i < CX_COUNT(detail_keys); i++) {
        json_t *value = json_object_get(run, detail_keys[i]);

        if (value != NULL)
            json_object_set(details, detail_keys[i], value);
        json_object_del(run, detail_keys[i]);
    }
    return details;
}

int64_t cx_run_time(const json_t *run, const char *key)
{
    const char *text = cx_json_text_or_empty(run, key);
    int64_t at_ms;
    cx_err ignored;

    return text[0] != '\0' && cx_time_parse(text, &at_ms, &ignored) ? at_ms : 0;
}

int64_t cx_run_order_ms(const json_t *run)
{
    int64_t planned_ms = cx_run_time(run, "planned_at");

    return planned_ms != 0 ? planned_ms : cx_run_time(run, "started_at");
}

bool cx_run_has_status(const json_t *run, const char *status)
{
    return strcmp(cx_json_text_or_empty(run, "status"), status) == 0;
}

bool cx_run_is_bad(const json_t *run)
{
    return !cx_run_has_status(run, "ok") && !cx_run_has_status(run, "running");
}

bool cx_run_has_retries(const json_t *run)
{
    return cx_json_int_or_zero(run, "attempt") < cx_json_int_or_zero(run, "attempts");
}

void cx_runs_merge(json_t *runs, const json_t *more)
{
    CX_AUTO(cx_json_free) json_t *places = json_object();
    size_t at;
    json_t *run;

    json_array_foreach (runs, at, run)
        json_object_set_new(places, cx_json_text_or_empty(run, "id"), json_integer((json_int_t)at));
    json_array_foreach (more, at, run) {
        const char *id = cx_json_text_or_empty(run, "id");
        const json_t *place = json_object_get(places, id);
        size_t known_at = (size_t)json_integer_value(place);

        if (id[0] == '\0')
            continue;
        if (place == NULL) {
            json_object_set_new(places, id, json_integer((json_int_t)json_array_size(runs)));
            json_array_append_new(runs, json_copy(run));
        } else if (counts_before(run, json_array_get(runs, known_at))) {
            json_array_set_new(runs, known_at, json_copy(run));
        }
    }
}

void cx_runs_settle(json_t *runs)
{
    size_t count = json_array_size(runs), at;
    CX_AUTO(cx_free) struct sorted_run *sorted = cx_alloc(count + 1, sizeof *sorted);
    json_t *run;

    json_array_foreach (runs, at, run) {
        if (cx_run_has_status(run, "running") && !json_is_true(json_object_get(run, "alive")))
            json_object_set_new(run, "status", json_string("lost"));
        sorted[at] = (struct sorted_run){json_incref(run), cx_run_order_ms(run),
                                         cx_json_int_or_zero(run, "attempt")};
    }
    qsort(sorted, count, sizeof *sorted, compare_newest_first);
    for (size_t i = 0; i < count; i++)
        json_array_set_new(runs, i, sorted[i].run);
}
