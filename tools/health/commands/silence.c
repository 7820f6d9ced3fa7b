#include "silence.h"

#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/io.h"
#include "base/mark.h"
#include "base/text.h"
#include "base/time.h"
#include "commands.h"
#include "config/config.h"
#include "health/alerts/alert.h"

enum { REASON_MAX = 300 }; /* up to a thousand silences go into one request */

const char health_dashboard_owner[] = "dashboard";
const char health_dashboard_file[] = "dashboard.json";
static const int64_t for_max_ms = INT64_C(90) * 86400 * 1000;

struct silence_options {
    const char *subject, *reason;
    int64_t for_ms;
};

static const cx_option silence_options[] = {
    {"subject", CX_TEXT(struct silence_options, subject), "NODE", NULL,
     "only about this node (or the cluster, by its name)"},
    {"for", CX_DURATION(struct silence_options, for_ms), "DUR", "2h", "how long the silence lasts"},
    {"reason", CX_TEXT(struct silence_options, reason), "TEXT", "",
     "the reason, which others can see"},
    {0},
};

struct ack_options {
    const char *subject, *reason;
};

static const cx_option ack_options[] = {
    {"subject", CX_TEXT(struct ack_options, subject), "NODE", NULL,
     "only about this node or service"},
    {"reason", CX_TEXT(struct ack_options, reason), "TEXT", "", "what you are doing about it"},
    {0},
};

struct unsilence_options {
    bool force;
};

static const cx_option unsilence_options[] = {
    {"force", CX_FLAG(struct unsilence_options, force), NULL, NULL, "somebody else's, too"},
    {0},
};

char *health_person(void)
{
    const char *behind = getenv("SUDO_USER");
    const struct passwd *user = getpwuid(geteuid());

    if (behind != NULL && behind[0] != '\0' && geteuid() == 0)
        return cx_strdup(behind);
    return user != NULL ? cx_strdup(user->pw_name) : cx_format("%u", (unsigned)geteuid());
}

/* The watcher may never have run here. */
static bool open_store(const cx_config *config, cx_health_store **store, cx_err *err)
{
    return cx_make_folders(config->data_dir, 0750, NULL, err) &&
           cx_health_store_open(config->data_dir, false, store, err);
}

/* ---- silence */

static bool check_name(const char *name, const char *subject, cx_err *err)
{
    if (strcmp(name, "*") != 0 && !cx_check_id("alert", name, err))
        return cx_hint(err, "the name of an alert of alerts.yaml, or '*' for all");
    return subject == NULL || cx_check_id("subject", subject, err);
}

bool health_silence_make(const health_silence_request *request, json_t **silence, cx_err *err)
{
    int64_t wall_ms = cx_wall_ms();
    char id[CX_ULID_SIZE];
    cx_mark mark;

    if (request->for_ms <= 0 || request->for_ms > for_max_ms)
        return cx_fail(err, CX_USAGE, "--for: more than 0 and at most 90d");
    if (strlen(request->reason) > REASON_MAX)
        return cx_fail(err, CX_TOO_LARGE, "reason: longer than %d bytes", REASON_MAX);
    if (!check_name(request->name, request->subject, err) ||
        !cx_mark_of(getppid() > 1 ? getppid() : getpid(), &mark, err))
        return false;
    cx_ulid(wall_ms, id);
    *silence =
        json_pack("{s:s, s:s, s:o, s:o, s:o, s:o, s:o, s:I, s:b}", "id", id, "name", request->name,
                  "subject", cx_json_text(request->subject), "reason",
                  cx_json_text(request->reason), "owner", cx_json_text(request->owner), "starts_at",
                  cx_json_time(wall_ms), "ends_at", cx_json_time(wall_ms + request->for_ms),
                  "updated_ms", (json_int_t)wall_ms, "until_over", request->until_over);
    cx_mark_put(*silence, &mark);
    return true;
}

static bool emit_silence(cx_run *run, const json_t *silence, bool changed, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *document = json_pack("{s:b}", "changed", changed);

    json_object_update(document, (json_t *)silence);
    if (run->dry_run)
        json_object_set_new(document, "dry_run", json_true());
    return cx_emit(run, document, err);
}

/* Whether such an alert fires: one that a person can take. */
static bool check_fires(const cx_config *config, const health_silence_request *request, cx_err *err)
{
    CX_AUTO(cx_health_store_close) cx_health_store *store = NULL;
    CX_AUTO(cx_json_free) json_t *state = NULL;
    CX_AUTO(cx_alerts_close) cx_alerts *alerts = cx_alerts_open(config->cluster, config->node_id);

    if (!cx_health_store_open(config->data_dir, true, &store, err) ||
        !cx_health_store_load(store, &state, err) ||
        (state != NULL && !cx_alerts_from_json(alerts, json_object_get(state, "alerts"), err)))
        return false;
    for (size_t i = 0; i < alerts->count; i++) {
        const cx_alert *alert = alerts->items[i];

        if (alert->state == CX_ALERT_FIRING &&
            (strcmp(request->name, "*") == 0 || strcmp(request->name, alert->name) == 0) &&
            (request->subject == NULL || strcmp(request->subject, alert->subject) == 0))
            return true;
    }
    cx_fail(err, CX_NOT_FOUND, "no alert %s fires%s%s", request->name,
            request->subject != NULL ? " about " : "",
            request->subject != NULL ? request->subject : "");
    return cx_hint(err, "cx-health alerts lists them");
}

static bool store_silence(cx_run *run, health_silence_request *request, cx_err *err)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_health_store_close) cx_health_store *store = NULL;
    CX_AUTO(cx_json_free) json_t *new_silence = NULL;
    CX_AUTO(cx_free) char *owner = health_person();

    request->name = run->args[0];
    request->owner = owner;
    if (!cx_config_load(run->config_path, run->config_is_default, &config, err) ||
        !health_silence_make(request, &new_silence, err) ||
        (request->until_over && !check_fires(config, request, err)))
        return false;
    if (run->dry_run)
        return emit_silence(run, new_silence, false, err);
    return open_store(config, &store, err) &&
           cx_health_store_put_silence(store, new_silence, NULL, err) &&
           emit_silence(run, new_silence, true, err);
}

static bool silence(cx_run *run, const void *parsed, cx_err *err)
{
    const struct silence_options *option = parsed;

    return store_silence(run,
                         &(health_silence_request){.subject = option->subject,
                                                   .reason = option->reason,
                                                   .for_ms = option->for_ms},
                         err);
}

const cx_command health_silence = {
    .name = "silence",
    .arguments = "NAME",
    .arguments_min = 1,
    .arguments_max = 1,
    .summary = "keep quiet about an alert for a while",
    .description = "NAME is an alert of alerts.yaml, or '*' for all. The watcher goes on "
                   "checking, but sends nothing. When the silence ends, alerts that still fire "
                   "are sent at once, and those that ended are reported as resolved. Works "
                   "whether or not the watcher runs.",
    .options = silence_options,
    .options_size = sizeof(struct silence_options),
    .changes = true,
    .run = silence,
};

/* ---- ack */

static bool acknowledge(cx_run *run, const void *parsed, cx_err *err)
{
    const struct ack_options *option = parsed;

    return store_silence(run,
                         &(health_silence_request){.subject = option->subject,
                                                   .reason = option->reason,
                                                   .for_ms = HEALTH_TAKEN_MS,
                                                   .until_over = true},
                         err);
}

const cx_command health_ack = {
    .name = "ack",
    .arguments = "NAME",
    .arguments_min = 1,
    .arguments_max = 1,
    .summary = "acknowledge an alert: others see that you work on it",
    .description =
        "NAME is an alert that fires, or '*' for all that fire now. The alert is not sent again "
        "until it is resolved, or 7 days have passed.",
    .options = ack_options,
    .options_size = sizeof(struct ack_options),
    .changes = true,
    .run = acknowledge,
};

/* ---- unsilence */

/* "dashboard" may end the silences of everybody who used the dashboard; a person only their own. */
static bool is_owner(const char *self, const char *owner)
{
    size_t size = strlen(self);

    return strcmp(owner, self) == 0 || (strcmp(self, health_dashboard_owner) == 0 &&
                                        strncmp(owner, self, size) == 0 && owner[size] == '@');
}

/* The version with the later time counts. So the time must grow, even if the clock of the host
 * that made the silence was ahead. */
static json_int_t next_change_ms(const json_t *silence, int64_t wall_ms)
{
    json_int_t updated_ms = cx_json_int_or_zero(silence, "updated_ms");

    return updated_ms < wall_ms || updated_ms == INT64_MAX ? wall_ms : updated_ms + 1;
}

bool health_silence_ended(cx_health_store *store, const char *id, const char *owner,
                          json_t **silence, bool *over, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *found = NULL;
    int64_t wall_ms = cx_wall_ms(), ends_ms = 0;

    if (!cx_health_store_silence(store, id, &found, err))
        return false;
    if (found == NULL) {
        cx_fail(err, CX_NOT_FOUND, "there is no silence %.64s", id);
        return cx_hint(err, "cx-health alerts lists them");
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
        json_object_set_new(found, "ends_at", cx_json_time(wall_ms));
        json_object_set_new(found, "updated_ms", json_integer(next_change_ms(found, wall_ms)));
    }
    *silence = CX_TAKE(found);
    return true;
}

static bool unsilence(cx_run *run, const void *parsed, cx_err *err)
{
    const struct unsilence_options *option = parsed;
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_health_store_close) cx_health_store *store = NULL;
    CX_AUTO(cx_json_free) json_t *ended = NULL;
    CX_AUTO(cx_free) char *owner = option->force ? NULL : health_person();
    bool over = false;

    if (!cx_config_load(run->config_path, run->config_is_default, &config, err) ||
        !(run->dry_run ? cx_health_store_open(config->data_dir, true, &store, err)
                       : open_store(config, &store, err)) ||
        !health_silence_ended(store, run->args[0], owner, &ended, &over, err))
        return false;
    if (over || run->dry_run)
        return emit_silence(run, ended, false, err);
    return cx_health_store_put_silence(store, ended, NULL, err) &&
           emit_silence(run, ended, true, err);
}

const cx_command health_unsilence = {
    .name = "unsilence",
    .arguments = "ID",
    .arguments_min = 1,
    .arguments_max = 1,
    .summary = "end a silence now",
    .description = "Ending somebody else's silence needs --force. Alerts that still fire are "
                   "sent at once.",
    .options = unsilence_options,
    .options_size = sizeof(struct unsilence_options),
    .changes = true,
    .run = unsilence,
};
