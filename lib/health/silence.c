#include "health/silence.h"

#include <string.h>
#include <unistd.h>

#include "base/io.h"
#include "base/mark.h"
#include "base/text.h"
#include "base/time.h"

enum { REASON_MAX = 300 }; /* up to a thousand silences go into one request */
enum { ROUNDING_MS = 1000 };

const char cx_health_dashboard_owner[] = "dashboard";

/* The watcher may never have run here. */
static bool open_store(const char *data_dir, cx_health_store **store, cx_err *err)
{
    return cx_make_folders(data_dir, 0750, NULL, err) &&
           cx_health_store_open(data_dir, false, store, err);
}

/* "dashboard" may end the silences of everybody who used the dashboard; a person only their own. */
static bool is_owner(const char *self, const char *owner)
{
    size_t size = strlen(self);

    return strcmp(owner, self) == 0 || (strcmp(self, cx_health_dashboard_owner) == 0 &&
                                        strncmp(owner, self, size) == 0 && owner[size] == '@');
}

/* The version with the later time counts. So the time must grow, even if the clock of the host
 * that made the silence was ahead. */
static json_int_t next_change_ms(const json_t *silence, int64_t wall_ms)
{
    json_int_t updated_ms = cx_json_int_or_zero(silence, "updated_ms");

    return updated_ms < wall_ms || updated_ms == INT64_MAX ? wall_ms : updated_ms + 1;
}

void cx_health_silence_set_end(json_t *silence, int64_t until_ms)
{
    json_object_set_new(silence, "ends_at", cx_json_time(until_ms));
    json_object_set_new(silence, "updated_ms", json_integer(next_change_ms(silence, cx_wall_ms())));
}

static json_t *describe_result(json_t *silence, bool changed, bool dry_run)
{
    json_t *result = json_pack("{s:b}", "changed", changed);

    json_object_update_missing(result, silence);
    if (dry_run)
        json_object_set_new(result, "dry_run", json_true());
    return result;
}

/* Finds the silence that a new one repeats. An acknowledgement covers only what fires at its start, so it repeats none. */
static json_t *find_equal(const json_t *in_force, const json_t *requested)
{
    static const char *const keys[] = {"name", "subject", "reason", "owner", "kind", "until_over"};
    json_t *silence;
    size_t at;

    if (json_is_true(json_object_get(requested, "until_over")))
        return NULL;
    json_array_foreach (in_force, at, silence) {
        bool is_equal = true;

        for (size_t i = 0; i < CX_COUNT(keys); i++) {
            const json_t *old = json_object_get(silence, keys[i]);
            const json_t *wanted = json_object_get(requested, keys[i]);

            is_equal &= old == wanted || json_equal(old, wanted);
        }
        if (is_equal)
            return silence;
    }
    return NULL;
}

/* Lets the silence last at least for_ms from now. Returns whether that is longer than it was last asked for. */
static bool renew_silence(json_t *silence, int64_t for_ms)
{
    int64_t ends_ms = cx_json_time_or_zero(silence, "ends_at"), until_ms = cx_wall_ms() + for_ms;
    int64_t updated_ms = cx_json_int_or_zero(silence, "updated_ms");

    if (until_ms <= ends_ms)
        return false;
    cx_health_silence_set_end(silence, until_ms);
    return updated_ms > ends_ms - for_ms + ROUNDING_MS;
}

bool cx_health_silence_check_words(const char *name, const char *subject, cx_err *err)
{
    if (strcmp(name, "*") != 0 && !cx_check_id("alert", name, err))
        return cx_hint(err, "the name of an alert of alerts.yaml, or '*' for all");
    return subject == NULL || cx_check_id("subject", subject, err);
}

bool cx_health_silence_make(const cx_health_silence_request *request, json_t **silence, cx_err *err)
{
    int64_t wall_ms = cx_wall_ms();
    char id[CX_ULID_SIZE];
    cx_mark mark;

    if (request->for_ms <= 0 || request->for_ms > CX_HEALTH_SILENCE_MAX_MS)
        return cx_fail(err, CX_USAGE, "--for: more than 0 and at most 90d");
    if (strlen(request->reason) > REASON_MAX)
        return cx_fail(err, CX_TOO_LARGE, "reason: longer than %d bytes", REASON_MAX);
    if (!cx_health_silence_check_words(request->name, request->subject, err) ||
        !cx_mark_of(getppid() > 1 ? getppid() : getpid(), &mark, err))
        return false;
    cx_ulid(wall_ms, id);
    *silence =
        json_pack("{s:s, s:s, s:o, s:o, s:o, s:o, s:o, s:I, s:b}", "id", id, "name", request->name,
                  "subject", cx_json_text(request->subject), "reason",
                  cx_json_text(request->reason), "owner", cx_json_text(request->owner), "starts_at",
                  cx_json_time(wall_ms), "ends_at", cx_json_time(wall_ms + request->for_ms),
                  "updated_ms", (json_int_t)wall_ms, "until_over", request->until_over);
    if (request->kind != NULL)
        json_object_set_new(*silence, "kind", json_string(request->kind));
    cx_mark_put(*silence, &mark);
    return true;
}

bool cx_health_silence_ended(cx_health_store *store, const char *id, const char *owner,
                             json_t **silence, bool *over, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *found = NULL;
    int64_t wall_ms = cx_wall_ms(), ends_ms = 0;

    if (!cx_health_store_silence(store, id, &found, err))
        return false;
    if (found == NULL) {
        cx_fail(err, CX_NOT_FOUND, "there is no silence %.64s", id);
        return cx_hint(err, "caxton alerts lists them");
    }
    if (!cx_time_parse(cx_json_text_or_empty(found, "ends_at"), &ends_ms, err))
        return false;
    *over = ends_ms <= wall_ms;
    if (!*over) {
        if (owner != NULL && !is_owner(owner, cx_json_text_or_empty(found, "owner"))) {
            cx_fail(err, CX_PERMISSION, "the silence is %.64s's: %.128s",
                    cx_json_text_or_empty(found, "owner"), cx_json_text_or_empty(found, "reason"));
            return cx_hint(err, "--force ends it all the same");
        }
        cx_health_silence_set_end(found, wall_ms);
    }
    *silence = CX_TAKE(found);
    return true;
}

bool cx_health_silence_put(cx_health_store *store, const cx_health_silence_request *request,
                           bool dry_run, json_t **result, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *requested = NULL;
    CX_AUTO(cx_json_free) json_t *in_force = NULL;

    if (!cx_health_silence_make(request, &requested, err) ||
        (store != NULL && !cx_health_store_silences(store, false, cx_wall_ms(), &in_force, err)))
        return false;

    json_t *silence = find_equal(in_force, requested) ?: requested;
    bool changed = silence == requested || renew_silence(silence, request->for_ms);

    if (!dry_run && !cx_health_store_put_silence(store, silence, NULL, err))
        return false;
    *result = describe_result(silence, changed, dry_run);
    return true;
}

bool cx_health_silence_add(const char *data_dir, const cx_health_silence_request *request,
                           bool dry_run, json_t **result, cx_err *err)
{
    CX_AUTO(cx_health_store_close) cx_health_store *store = NULL;

    if (dry_run ? !cx_health_store_open(data_dir, true, &store, err) && err->code != CX_NOT_FOUND
                : !open_store(data_dir, &store, err))
        return false;
    return cx_health_silence_put(store, request, dry_run, result, err);
}

bool cx_health_silence_end(const char *data_dir, const char *id, const char *owner, bool dry_run,
                           json_t **result, cx_err *err)
{
    CX_AUTO(cx_health_store_close) cx_health_store *store = NULL;
    CX_AUTO(cx_json_free) json_t *ended = NULL;
    bool over = false;

    if (!(dry_run ? cx_health_store_open(data_dir, true, &store, err)
                  : open_store(data_dir, &store, err)) ||
        !cx_health_silence_ended(store, id, owner, &ended, &over, err) ||
        (!over && !dry_run && !cx_health_store_put_silence(store, ended, NULL, err)))
        return false;
    *result = describe_result(ended, !over, dry_run);
    return true;
}
