#include "runs/run.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/text.h"
#include "base/time.h"

enum {
    ID_NAME_MAX = 90,
    FIELDS_MAX = 4096, /* bytes of a run without its details */
    CALLER_MAX = 512,
    SIGNATURE_MAX = 16 * 1024,
    ID_TIME_SIZE = 16, /* 20270131T030000Z */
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

static bool fail_ahead(const char *key, cx_err *err)
{
    return cx_fail(err, CX_INVALID, "run: %s is more than %d minutes in the future", key,
                   CX_RUN_AHEAD_MS / 60000) ||
           cx_hint(err, "check the clock of the host that has made the run");
}

static bool check_time(const json_t *run, const char *key, int64_t now_ms, cx_err *err)
{
    const char *text = NULL;
    int64_t at_ms = 0;

    if (!cx_json_get_text(run, "run", key, &text, err))
        return false;
    if (text != NULL && !cx_time_parse(text, &at_ms, err))
        return cx_wrap(err, "run: %s", key);
    if (at_ms < 0)
        return cx_fail(err, CX_INVALID, "run: %s is before 1970", key);
    return at_ms <= now_ms + CX_RUN_AHEAD_MS || fail_ahead(key, err);
}

/* Procedures find their last run by the time in its id. */
static bool check_id_time(const char *id, int64_t now_ms, cx_err *err)
{
    CX_AUTO(cx_free) char *latest = cx_run_id(now_ms + CX_RUN_AHEAD_MS, "", NULL);
    bool has_time = strspn(id, "0123456789") == 8 && id[8] == 'T';

    return !has_time || strncmp(id, latest, ID_TIME_SIZE) <= 0 || fail_ahead("its id", err);
}

/* A run from the future would stay the newest, and no job or patching would run until then. */
static bool check_times(const json_t *run, int64_t now_ms, cx_err *err)
{
    static const char *const keys[] = {"started_at", "planned_at", "ended_at", "updated_at"};
    int64_t ended_ms = cx_json_time_or_zero(run, "ended_at");

    for (size_t i = 0; i < CX_COUNT(keys); i++)
        if (!check_time(run, keys[i], now_ms, err))
            return false;
    if (ended_ms == 0 && !cx_run_has_status(run, "running") && !cx_run_has_status(run, "lost"))
        ended_ms = cx_json_time_or_zero(run, "started_at");
    if (ended_ms != 0 && ended_ms < cx_json_time_or_zero(run, "planned_at"))
        return cx_fail(err, CX_INVALID, "run: it has ended before planned_at");
    return cx_run_is_removed(run) || check_id_time(cx_json_text_or_empty(run, "id"), now_ms, err);
}

static bool check_size(const json_t *value, const char *what, size_t size_max, cx_err *err)
{
    return json_dumpb(value, NULL, 0, JSON_COMPACT | JSON_ENCODE_ANY) <= size_max ||
           cx_fail(err, CX_TOO_LARGE, "run: %s: more than %zu bytes", what, size_max);
}

static bool check_sizes(const json_t *run, cx_err *err)
{
    static const char *const author_keys[] = {"signature", "author", "by",
                                              "caller",    "alive",  "proof"};
    CX_AUTO(cx_json_free) json_t *fields = json_copy((json_t *)run);
    CX_AUTO(cx_json_free) json_t *details = cx_run_take_details(fields);

    if (json_string_length(json_object_get(details, "output")) > CX_RUN_OUTPUT_MAX * UTF8_GROWTH)
        return cx_fail(err, CX_TOO_LARGE, "run: output: more than %d bytes", CX_RUN_OUTPUT_MAX);
    /* A node sets these, and that must not make a run too large. */
    for (size_t i = 0; i < CX_COUNT(author_keys); i++) {
        size_t size_max = i == 0 ? SIGNATURE_MAX : CALLER_MAX;

        if (!check_size(json_object_get(fields, author_keys[i]), author_keys[i], size_max, err))
            return false;
        json_object_del(fields, author_keys[i]);
    }
    return check_size(fields, "its fields", FIELDS_MAX, err) &&
           check_size(details, "its details", 3 * CX_RUN_FILE_MAX, err);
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
    if (now_ms < cx_json_time_or_zero(run, "planned_at")) /* the clock was set back meanwhile */
        now_ms = cx_json_time_or_zero(run, "planned_at");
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

json_t *cx_run_new_removal(const json_t *run, const char *by, int64_t now_ms)
{
    int64_t started_ms = cx_json_time_or_zero(run, "started_at"),
            planned_ms = cx_json_time_or_zero(run, "planned_at");
    json_t *removal = cx_run_new("removed", "removed", "", by,
                                 started_ms > 0 && started_ms < now_ms ? started_ms : now_ms);

    json_object_set(removal, "id", json_object_get(run, "id"));
    if (cx_run_has_kind(run, "job") && cx_run_is_watched(run) && planned_ms > 0 &&
        planned_ms <= now_ms) {
        json_object_set(removal, "name", json_object_get(run, "name"));
        json_object_set(removal, "kind", json_object_get(run, "kind"));
        json_object_set(removal, "service", json_object_get(run, "service"));
        json_object_set(removal, "attempt", json_object_get(run, "attempt"));
        json_object_set_new(removal, "planned_at", cx_json_time(planned_ms));
    }
    /* A removal is a run that has ended well, so nothing acts on it, and no later rev can follow it. */
    cx_run_end(removal, "ok", -1, cx_bytes_of(""), now_ms);
    json_object_set_new(removal, "rev", json_integer(CX_RUN_REV_MAX));
    json_object_set_new(removal, "removed", json_true());
    return removal;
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
        !cx_json_need_int(run, "run", "rev", 0, CX_RUN_REV_MAX, &number, err) ||
        !cx_json_get_int(run, "run", "attempt", 1, INT16_MAX, &number, err) ||
        !cx_json_get_text(run, "run", "service", &text, err) ||
        !cx_json_get_text(run, "run", "output", &text, err) ||
        !cx_json_get_int(run, "run", "attempts", 1, INT16_MAX, &number, err) ||
        !cx_json_get_text(run, "run", "node_id", &text, err) ||
        !cx_json_need_text(run, "run", "started_at", &text, err) || !check_times(run, now_ms, err))
        return false;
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

int64_t cx_run_order_ms(const json_t *run)
{
    int64_t planned_ms = cx_json_time_or_zero(run, "planned_at");

    return planned_ms != 0 ? planned_ms : cx_json_time_or_zero(run, "started_at");
}

bool cx_run_has_status(const json_t *run, const char *status)
{
    return cx_json_has_text(run, "status", status);
}

bool cx_run_has_kind(const json_t *run, const char *kind)
{
    return cx_json_has_text(run, "kind", kind);
}

bool cx_run_is_watched(const json_t *run)
{
    return cx_run_has_kind(run, "patch") || cx_run_has_kind(run, "pause") ||
           (cx_run_has_kind(run, "job") && cx_json_text_or_empty(run, "service")[0] != '\0');
}

bool cx_run_is_rolling(const json_t *run)
{
    return cx_run_has_kind(run, "rolling-upgrade") || cx_run_has_kind(run, "rolling-restart") ||
           cx_run_has_kind(run, "rolling-run");
}

bool cx_run_is_given_up(const json_t *run)
{
    return cx_run_has_status(run, "lost") && cx_json_int_or_zero(run, "rev") == CX_RUN_GIVEN_UP;
}

bool cx_run_is_removed(const json_t *run)
{
    return json_is_true(json_object_get(run, "removed"));
}

bool cx_run_is_ignored(const json_t *run)
{
    return json_object_get(run, "ignored") != NULL;
}

bool cx_run_is_bad(const json_t *run)
{
    return !cx_run_has_status(run, "ok") && !cx_run_has_status(run, "running") &&
           !cx_run_has_status(run, "skipped");
}

bool cx_run_has_retries(const json_t *run)
{
    return cx_json_int_or_zero(run, "attempt") < cx_json_int_or_zero(run, "attempts");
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
