#include "silence.h"

#include <errno.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "api/entry.h"
#include "api/silences.h"
#include "base/io.h"
#include "base/text.h"
#include "commands.h"
#include "config/workstation.h"
#include "health/alerts/alert.h"

struct silence_options {
    const char *subject, *reason;
    int64_t for_ms;
    bool force, planned;
};

static const cx_option silence_options[] = {
    {"subject", CX_TEXT(struct silence_options, subject), "NODE", NULL,
     "only about this node, service or website (or the cluster, by its name)"},
    {"for", CX_DURATION(struct silence_options, for_ms), "DUR", "2h", "how long the silence lasts"},
    {"reason", CX_TEXT(struct silence_options, reason), "TEXT", "",
     "the reason, which others can see"},
    {"force", CX_FLAG(struct silence_options, force), NULL, NULL,
     "also an alert or subject that does not exist yet"},
    {"planned", CX_FLAG(struct silence_options, planned), NULL, NULL,
     "for a script's work: the end repeats no alert, and waits for new results"},
    {0},
};

struct ack_options {
    const char *subject, *reason;
};

static const cx_option ack_options[] = {
    {"subject", CX_TEXT(struct ack_options, subject), "NODE", NULL,
     "only about this node, service or website"},
    {"reason", CX_TEXT(struct ack_options, reason), "TEXT", "", "what you are doing about it"},
    {0},
};

struct unsilence_options {
    const char *subject, *reason;
    bool force;
};

static const cx_option unsilence_options[] = {
    {"subject", CX_TEXT(struct unsilence_options, subject), "NODE", NULL,
     "the subject that the silence was made for"},
    {"reason", CX_TEXT(struct unsilence_options, reason), "TEXT", NULL,
     "only the silence with this reason"},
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

bool health_asks_node(const cx_config *config)
{
    CX_AUTO(cx_free) char *database = cx_path_join(config->data_dir, "health.db");

    return cx_config_is_workstation(config) || (access(database, R_OK) != 0 && errno == EACCES);
}

/* Returns once the watchers have stored the result. One that comes from a node has been spread already. */
static void spread_result(const cx_run *run, const cx_config *config, json_t *result)
{
    CX_AUTO(cx_api_close) cx_api *api = NULL;
    const json_t *watcher;
    size_t at;

    if (!run->dry_run && json_object_get(result, "unconfirmed_by") == NULL &&
        cx_api_open_person(config, &api, &(cx_err){0}))
        json_object_set_new(result, "unconfirmed_by", cx_api_spread_silence(api, result));
    json_array_foreach (json_object_get(result, "unconfirmed_by"), at, watcher)
        if (json_is_string(watcher))
            cx_remark(run, "the watcher of %s has not confirmed this; it learns it from the others",
                      json_string_value(watcher));
}

/* Sets *subject, which --subject may have set, to the second argument. */
static bool take_subject(const cx_run *run, const char **subject, cx_err *err)
{
    if (run->arg_count < 2)
        return true;
    if (*subject != NULL && strcmp(*subject, run->args[1]) != 0)
        return cx_fail(err, CX_USAGE, "two subjects: %.64s and %.64s", run->args[1], *subject);
    *subject = run->args[1];
    return true;
}

/* ---- silence */

/* Whether such an alert fires: one that a person can take. */
static bool check_fires(const cx_run *run, const cx_config *config,
                        const cx_health_silence_request *request, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *report = NULL;
    const json_t *saved;
    CX_AUTO(cx_alerts_close) cx_alerts *alerts = cx_alerts_open(config->cluster, config->node_id);

    if (!health_read_report(run, config, NULL, 0, &report, err))
        return false;
    saved = json_object_get(json_object_get(report, "state"), "alerts");
    if (saved != NULL && !cx_alerts_from_json(alerts, saved, err))
        return false;
    for (size_t i = 0; i < alerts->count; i++) {
        const cx_alert *alert = alerts->items[i];

        if (alert->state == CX_ALERT_FIRING &&
            (strcmp(request->name, "*") == 0 || strcmp(request->name, alert->name) == 0) &&
            (request->subject == NULL || cx_alert_is_about(alert, request->subject)))
            return true;
    }
    cx_fail(err, CX_NOT_FOUND, "no alert %s fires%s%s", request->name,
            request->subject != NULL ? " about " : "",
            request->subject != NULL ? request->subject : "");
    return cx_hint(err, "caxton alerts lists them");
}

static bool send_silence(const cx_run *run, const cx_config *config,
                         const cx_health_silence_request *request, json_t **result, cx_err *err)
{
    CX_AUTO(cx_json_free)
    json_t *body = json_pack("{s:o, s:o, s:I, s:b}", "name", cx_json_text(request->name), "reason",
                             cx_json_text(request->reason), "for_ms", (json_int_t)request->for_ms,
                             "until_over", request->until_over);

    if (request->subject != NULL)
        json_object_set_new(body, "subject", cx_json_text(request->subject));
    if (request->kind != NULL)
        json_object_set_new(body, "planned", json_true());
    return cx_api_call_entry(config, NULL, "POST",
                             run->dry_run ? "/api/v1/silences?dry_run=true" : "/api/v1/silences",
                             body, cx_timeout_or(run, CX_API_TIMEOUT_MS), result, err);
}

static bool store_silence(cx_run *run, cx_health_silence_request *request, bool force, cx_err *err)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_json_free) json_t *checked = NULL;
    CX_AUTO(cx_json_free) json_t *result = NULL;
    CX_AUTO(cx_free) char *owner = health_person();

    request->name = run->args[0];
    request->owner = owner;
    if (!take_subject(run, &request->subject, err) ||
        !cx_config_load_client(run->config_path, run->config_is_default, &config, err) ||
        !cx_health_silence_make(request, &checked, err) ||
        (!force && !health_check_names(run, config, request, err)) ||
        (request->until_over && !check_fires(run, config, request, err)) ||
        !(health_asks_node(config)
              ? send_silence(run, config, request, &result, err)
              : cx_health_silence_add(config->data_dir, request, run->dry_run, &result, err)))
        return false;
    spread_result(run, config, result);
    return cx_emit(run, result, err);
}

static bool silence(cx_run *run, const void *parsed, cx_err *err)
{
    const struct silence_options *option = parsed;

    return store_silence(run,
                         &(cx_health_silence_request){.subject = option->subject,
                                                      .reason = option->reason,
                                                      .kind = option->planned ? "procedure" : NULL,
                                                      .for_ms = option->for_ms},
                         option->force, err);
}

const cx_command health_silence = {
    .name = "silence",
    .arguments = "NAME|- [SUBJECT]",
    .arguments_min = 1,
    .arguments_max = 2,
    .ids = {.kind = "alert"},
    .summary = "keep quiet about an alert for a while",
    .description =
        "NAME is an alert of alerts.yaml, or '*' for all. SUBJECT is as --subject. "
        "The watcher goes on "
        "checking, but sends nothing. When the silence ends, alerts that still fire "
        "are sent at once, and those that ended are reported as resolved. Works "
        "whether or not the watcher runs. If you repeat the command with the same reason, it "
        "renews your silence, and never shortens it. That is a change only with a longer --for.",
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
                         &(cx_health_silence_request){.subject = option->subject,
                                                      .reason = option->reason,
                                                      .for_ms = HEALTH_TAKEN_MS,
                                                      .until_over = true},
                         false, err);
}

const cx_command health_ack = {
    .name = "ack",
    .arguments = "NAME|- [SUBJECT]",
    .arguments_min = 1,
    .arguments_max = 2,
    .ids = {.kind = "alert"},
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

static bool end_by_id(const cx_run *run, const cx_config *config, const char *id, bool force,
                      json_t **result, cx_err *err)
{
    CX_AUTO(cx_free) char *owner = force ? NULL : health_person();
    CX_AUTO(cx_free)
    char *path = cx_format("/api/v1/silences/%s?force=%s%s", id, force ? "true" : "false",
                           run->dry_run ? "&dry_run=true" : "");

    if (!cx_check_id("silence", id, err) ||
        !(health_asks_node(config)
              ? cx_api_call_entry(config, NULL, "DELETE", path, NULL,
                                  cx_timeout_or(run, CX_API_TIMEOUT_MS), result, err)
              : cx_health_silence_end(config->data_dir, id, owner, run->dry_run, result, err)))
        return false;
    spread_result(run, config, *result);
    return true;
}

/* Tells whether `silence` with these options can have made it: it makes no acknowledgement, and no maintenance. */
static bool is_made_by(const json_t *silence, const struct unsilence_options *option)
{
    return strcmp(cx_json_text_or_empty(silence, "subject"), option->subject ?: "") == 0 &&
           (option->reason == NULL ||
            strcmp(cx_json_text_or_empty(silence, "reason"), option->reason) == 0) &&
           !json_is_true(json_object_get(silence, "until_over")) &&
           !cx_json_has_text(silence, "kind", "maintenance");
}

/* Names the silences that still keep the alert quiet. If none was ended, the person may have meant another subject. */
static void remark_on_others(const cx_run *run, const json_t *others, const char *subject,
                             bool has_ended_any)
{
    const json_t *silence;
    size_t at;

    json_array_foreach (others, at, silence) {
        const char *its_subject = json_string_value(json_object_get(silence, "subject"));

        if (!has_ended_any || its_subject == NULL ||
            cx_json_has_text(silence, "subject", subject ?: ""))
            cx_remark(run, "%s's silence of %s for %s stays; its id is %s",
                      cx_json_text_or_empty(silence, "owner"), run->args[0],
                      its_subject ?: "all subjects", cx_json_text_or_empty(silence, "id"));
    }
}

/* Only the node knows the name of a workstation's person. So each silence is tried, and those of others are refused. */
static bool end_by_name(const cx_run *run, const cx_config *config,
                        const struct unsilence_options *option, json_t *result, cx_err *err)
{
    const cx_health_silence_request words = {.name = run->args[0], .subject = option->subject};
    CX_AUTO(cx_json_free) json_t *report = NULL, *others = json_array();
    json_t *ids = json_object_get(result, "ended"), *silence;
    bool is_refused = false, has_ended_any;
    size_t at;

    if (!health_read_report(run, config, NULL, 0, &report, err) && err->code != CX_NOT_FOUND)
        return false;
    json_array_foreach (json_object_get(report, "silences"), at, silence) {
        CX_AUTO(cx_json_free) json_t *ended = NULL;
        const char *id = cx_json_text_or_empty(silence, "id");

        if (!cx_json_has_text(silence, "name", words.name))
            continue;
        if (!is_made_by(silence, option)) {
            json_array_append(others, silence);
        } else if (end_by_id(run, config, id, option->force, &ended, err)) {
            json_array_append_new(ids, cx_json_text(id));
            json_object_set(result, "unconfirmed_by", json_object_get(ended, "unconfirmed_by"));
        } else if (err->code == CX_PERMISSION) {
            json_array_append(others, silence);
            is_refused = true;
        } else {
            return false;
        }
    }
    has_ended_any = json_array_size(ids) > 0;
    if (!has_ended_any && is_refused)
        return false;
    remark_on_others(run, others, option->subject, has_ended_any);
    json_object_set_new(result, "changed", json_boolean(has_ended_any));
    /* To find nothing is no error, but a typing mistake is one. */
    return has_ended_any || option->force || health_check_names(run, config, &words, err);
}

static bool unsilence(cx_run *run, const void *parsed, cx_err *err)
{
    struct unsilence_options option = *(const struct unsilence_options *)parsed;
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_json_free) json_t *result = NULL;
    const char *word = run->args[0];
    bool is_id = strlen(word) == CX_ULID_SIZE - 1 &&
                 word[strspn(word, "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ")] == '\0';

    if (!take_subject(run, &option.subject, err) ||
        !cx_config_load_client(run->config_path, run->config_is_default, &config, err))
        return false;
    if (is_id && (option.subject != NULL || option.reason != NULL))
        return cx_fail(err, CX_USAGE, "the id of a silence takes no subject and no --reason");
    if (is_id)
        return end_by_id(run, config, word, option.force, &result, err) &&
               cx_emit(run, result, err);
    result = json_pack("{s:b, s:o, s:o, s:[]}", "changed", false, "name", cx_json_text(word),
                       "subject", cx_json_text(option.subject), "ended");
    return cx_health_silence_check_words(word, option.subject, err) &&
           end_by_name(run, config, &option, result, err) && cx_emit(run, result, err);
}

const cx_command health_unsilence = {
    .name = "unsilence",
    .arguments = "NAME|ID|- [SUBJECT]",
    .arguments_min = 1,
    .arguments_max = 2,
    .ids = {.kind = "silence"},
    .summary = "end a silence now",
    .description = "Ends what `silence NAME [SUBJECT]` has made, or the silence with this ID. It "
                   "is no error if that has ended already. Ending somebody else's silence needs "
                   "--force. Alerts that still fire are "
                   "sent at once.",
    .options = unsilence_options,
    .options_size = sizeof(struct unsilence_options),
    .changes = true,
    .run = unsilence,
};
