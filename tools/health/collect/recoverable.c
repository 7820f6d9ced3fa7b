#include "recoverable.h"

#include <string.h>

#include "base/formats.h"
#include "base/time.h"
#include "health/checks/judge.h"
#include "health/timers.h"
#include "service/service.h"
#include "unsaved_data.h"

enum {
    HOUR_SECONDS = 3600,
    DAY_SECONDS = 86400,
    SLACK_SECONDS = 2 * 3600, /* in the max_age_seconds of a service */
    AHEAD_MAX_SECONDS = 3600, /* a note from further ahead would stay fresh for too long */
    TIMED_DRILL_OLD_DAYS = 9, /* the timer drills weekly */
    DRILL_BY_HAND_OLD_DAYS = 92,
    SAFETY_OLD_DAYS = 3, /* the upkeep tries it daily */
};

#define MAKE_KIT "run `sudo caxton backup kit` on the CA's host"
#define REHEARSE "`sudo caxton recover --rehearse`"

struct inquiry {
    const cx_health_policy *policy;
    const json_t *backup, *facts; /* of the node's answer */
    int64_t wall_ms;
    json_t *reasons;   /* {PART: TEXT}, in the order in which they were found */
    json_t *backed_up; /* the services that have a backup */
    size_t recorded;   /* how many of the first reasons the check `backup` reports too */
    const json_t *node;
    json_t *lapses; /* {WHAT: TEXT}: what has failed for a day; NULL: not wanted */
};

/* Takes text. A reason that applies to several backups is given once, for the first. */
static void add_reason(struct inquiry *inquiry, const char *part, char *text)
{
    if (json_object_get(inquiry->reasons, part) == NULL)
        json_object_set_new(inquiry->reasons, part, cx_json_text(text));
    cx_free(&text);
}

static bool has_item(const json_t *list, const json_t *wanted)
{
    for (size_t i = 0; i < json_array_size(list); i++)
        if (json_equal(json_array_get(list, i), wanted))
            return true;
    return false;
}

/* The age of a note's "at"; endless if there is no usable time. */
static double age_seconds(const struct inquiry *inquiry, const json_t *note)
{
    int64_t at_ms = 0;
    cx_err ignored;
    bool has_time = cx_time_parse(cx_json_text_or_empty(note, "at"), &at_ms, &ignored);
    double age = ((double)inquiry->wall_ms - (double)at_ms) / 1000;

    return has_time && age > -AHEAD_MAX_SECONDS ? age : 1e18;
}

/* ---- the backups */

static void judge_findings(struct inquiry *inquiry)
{
    const json_t *each;
    size_t at;

    json_array_foreach (json_object_get(inquiry->facts, "findings"), at, each)
        if (json_is_true(json_object_get(each, "is_loss")))
            add_reason(inquiry, cx_json_text_or_empty(each, "kind"),
                       cx_format("%s: `%s`", cx_json_text_or_empty(each, "reason"),
                                 cx_json_text_or_empty(each, "command")));
    inquiry->recorded = json_object_size(inquiry->reasons);
}

/* The newest copy at a destination of the policy; one off the host goes before any other. *destination gets where it is. */
static const json_t *choose_copy(const struct inquiry *inquiry, const json_t *copies,
                                 const json_t **destination, bool *is_off_host)
{
    const json_t *best = NULL, *each;
    size_t at;

    json_array_foreach (json_object_get(inquiry->facts, "destinations"), at, each) {
        const json_t *copy = json_object_get(copies, cx_json_text_or_empty(each, "repo"));
        bool is_off = json_is_true(json_object_get(each, "off_host")) ||
                      json_is_false(json_object_get(copy, "on_this_host"));

        if (copy == NULL || (*is_off_host && !is_off))
            continue;
        if (best == NULL || is_off != *is_off_host ||
            age_seconds(inquiry, copy) < age_seconds(inquiry, best)) {
            best = copy;
            *destination = each;
            *is_off_host = is_off;
        }
    }
    return best;
}

/* A backup that does not fail may only be late because its host was off, so that gets an hour to catch up. The first one may
 * take days. copy: the newest, or NULL. period_seconds: of the schedule, but at least a day. */
static void judge_lapse(const struct inquiry *inquiry, const char *service, const json_t *note,
                        const json_t *copy, int64_t period_seconds)
{
    const json_t *timers = json_object_get(json_object_get(inquiry->node, "timers"), "items");
    const json_t *host = json_object_get(json_object_get(inquiry->node, "services"), "host");
    const char *failure = cx_json_text_or_empty(service != NULL ? note : inquiry->facts,
                                                service != NULL ? "failure" : "storage_error");
    bool fails = failure[0] != '\0' ||
                 (service == NULL &&
                  cx_json_has_text(cx_timers_find(timers, "cx-backup"), "state", "failed"));
    int64_t since_ms = copy != NULL      ? cx_json_time_or_zero(copy, "at")
                       : service != NULL ? cx_json_time_or_zero(note, "since")
                                         : cx_json_time_or_zero(inquiry->backup, "expected_since");
    int64_t late_seconds = (inquiry->wall_ms - since_ms) / 1000 -
                           (period_seconds > DAY_SECONDS ? period_seconds : DAY_SECONDS);
    char time[CX_TIME_TEXT_SIZE];

    if (since_ms != 0 && (fails ? late_seconds > HOUR_SECONDS / 2
                                : copy != NULL && late_seconds > SLACK_SECONDS &&
                                      cx_json_int_or_zero(host, "watched_seconds") > HOUR_SECONDS))
        json_object_set_new(inquiry->lapses, service ?: "the node",
                            json_sprintf("no backup of %s since %.16sZ%s%s", service ?: "the node",
                                         cx_time_text(since_ms, time),
                                         failure[0] != '\0' ? ": " : "", failure));
}

static bool is_for_kit(const json_t *copy, const json_t *kit)
{
    const json_t *recipients = json_object_get(kit, "recipients");

    for (size_t i = 0; i < json_array_size(recipients); i++)
        if (has_item(json_object_get(copy, "recipients"), json_array_get(recipients, i)))
            return true;
    return false;
}

/* service NULL: the node. Returns whether there is a backup at all. */
static bool judge_copies(struct inquiry *inquiry, const char *service, const json_t *note)
{
    const json_t *copies = json_object_get(note, "copies");
    const json_t *last =
        json_object_get(service != NULL ? note : inquiry->backup, "last_success_at");
    CX_AUTO(cx_free)
    char *create = cx_format("`sudo caxton backup create%s%s`",
                             service != NULL ? " --service " : "", service ?: "");
    CX_AUTO(cx_free)
    char *what = service != NULL ? cx_format("service %s", service) : cx_strdup("the node");
    const json_t *kit = json_object_get(inquiry->facts, "kit"), *destination = NULL;
    bool is_off_host = false;
    const json_t *copy = choose_copy(inquiry, copies, &destination, &is_off_host);
    const char *lacked = json_string_value(json_array_get(json_object_get(copy, "lacks"), 0));
    int64_t max_age = cx_json_int_or_zero(note, "max_age_seconds"); /* only a service has it */
    int64_t period = max_age > 0 ? max_age - SLACK_SECONDS
                                 : cx_json_int_or_zero(inquiry->backup, "period_seconds");
    int64_t kit_format = cx_json_int_or_zero(kit, "backup_format");
    bool is_of_cluster = json_is_true(json_object_get(kit, "of_cluster"));

    judge_lapse(inquiry, service, note, copy, period);
    /* The note that a backup before 0.3.0 has left on disk names no copies, and `run` finds nothing due after that backup. */
    if (copies == NULL && json_is_string(last)) {
        add_reason(inquiry, "no_backup",
                   cx_format("the newest backup of %s is of an earlier release, which has not "
                             "noted where it is: %s",
                             what, create));
        return false;
    }
    if (copy == NULL) {
        add_reason(inquiry, "no_backup",
                   cx_format("no backup of %s is known in any storage location of the policy: "
                             "`sudo caxton backup run`%s",
                             what,
                             json_is_true(json_object_get(inquiry->facts, "has_identity"))
                                 ? ", then `sudo caxton backup drill`"
                                 : ""));
        return false;
    }
    if (inquiry->recorded == 0 &&
        cx_json_list_has(json_object_get(destination, "unusable"), service ?: ""))
        add_reason(inquiry, "unusable",
                   cx_format("the newest backup of %s at %s is lost or can't be used: %s", what,
                             cx_json_text_or_empty(destination, "repo"), create));
    if (!is_off_host)
        add_reason(
            inquiry, "own_disk",
            cx_format(
                "the backups of %s are only on this host's own disk (%s): add a "
                "storage location elsewhere to backup.yaml, or `off_host: true` if this is one",
                what, cx_json_text_or_empty(destination, "repo")));
    /* The threshold is for daily backups: a longer schedule adds its further days, and a shorter one has its own limit. */
    if ((max_age > 0 && period < DAY_SECONDS && age_seconds(inquiry, copy) > (double)max_age) ||
        !cx_condition_holds(&inquiry->policy->rules[CX_CHECK_BACKUP_AGE].healthy,
                            age_seconds(inquiry, copy) -
                                (period > DAY_SECONDS ? (double)(period - DAY_SECONDS) : 0),
                            0))
        add_reason(inquiry, "too_old",
                   cx_format("the newest backup of %s%s is too old (%s): `sudo caxton backup run`",
                             what, is_off_host ? " off this host" : "",
                             cx_json_text_or_empty(copy, "at")));
    if (json_is_object(kit) && !is_for_kit(copy, kit))
        add_reason(
            inquiry, "not_for_kit",
            cx_format("the newest backup of %s is not encrypted for the recovery kit of %s: %s",
                      what, cx_json_text_or_empty(kit, "made_at"),
                      is_of_cluster ? "`sudo caxton backup run`"
                                    : "`sudo caxton backup kit` makes a new kit"));
    if (json_is_object(kit) && cx_json_int_or_zero(copy, "format") > kit_format)
        add_reason(
            inquiry, "old_kit",
            cx_format("the recovery kit can't restore the newest backup of %s without cx, "
                      "because the backup has a newer format: %s",
                      what, is_of_cluster ? MAKE_KIT : "`sudo caxton backup kit` makes a new kit"));
    if (lacked != NULL)
        add_reason(inquiry, "incomplete",
                   cx_format("the newest backup of %s lacks %s: fix that, then run %s", what,
                             lacked, create));
    return true;
}

/* Of a service that has only streams, the host of the primary makes the backups. */
static bool needs_backup_here(const json_t *service)
{
    const json_t *content = json_object_get(json_object_get(service, "outline"), "backup");
    const json_t *note = json_object_get(service, "backup");
    const json_t *last = json_object_get(note, "last_success_at");

    return json_array_size(json_object_get(content, "paths")) > 0 ||
           (json_object_size(json_object_get(content, "streams")) > 0 &&
            (last == NULL || json_equal(last, json_object_get(note, "streams_saved_at"))));
}

static void judge_services(struct inquiry *inquiry, const json_t *node)
{
    const json_t *results = json_object_get(node, "services");
    json_t *service;
    /* Results that nobody renews would lack a new service. */
    bool is_stale = json_object_get(results, "written_at") != NULL &&
                    cx_health_are_results_stale(node, inquiry->wall_ms);
    bool is_known = json_object_get(results, "error") == NULL && !is_stale;
    size_t at;

    json_array_foreach (json_object_get(results, "services"), at, service) {
        const char *name = cx_json_text_or_empty(service, "service");

        is_known = is_known && json_object_get(service, "error") == NULL;
        if (needs_backup_here(service) &&
            judge_copies(inquiry, name, json_object_get(service, "backup")))
            json_array_append(inquiry->backed_up, json_object_get(service, "service"));
        /* Nobody has agreed to a page for it, and the rest of the host has its files meanwhile. */
        if (json_object_get(json_object_get(service, "outline"), "automatic") != NULL)
            json_object_del(inquiry->lapses, name);
    }
    if (!is_known)
        add_reason(
            inquiry, "services_unknown",
            cx_strdup(
                "it is not known whether the services have backups: `caxton health services`"));
}

/* ---- the kit and the drill */

static bool has_valkey_service(const json_t *node)
{
    const json_t *service;
    size_t at;

    json_array_foreach (json_object_get(json_object_get(node, "services"), "services"), at, service)
        if (cx_json_list_has(json_object_get(json_object_get(service, "outline"), "unit"),
                             "valkey-server.service"))
            return true;
    return false;
}

/* A format that the kit does not name is of something new, which its cx leaves alone. Only two of those harm a recovery. */
static bool is_format_needed(const struct inquiry *inquiry, const json_t *readable,
                             const char *name)
{
    if (strcmp(name, CX_FORMAT_VALKEY_NAME) == 0)
        return has_valkey_service(inquiry->node);
    return json_object_get(readable, name) != NULL || strcmp(name, CX_FORMAT_LAYERS_NAME) == 0;
}

static void judge_kit_formats(struct inquiry *inquiry, const json_t *kit)
{
    const json_t *cx = json_object_get(kit, "cx"), *readable = json_object_get(cx, "formats");
    CX_AUTO(cx_buffer_free) cx_buffer names = {0};
    const char *name;
    json_t *needed;

    if (!json_is_true(json_object_get(cx, "has_package")))
        return;
    json_object_foreach (json_object_get(inquiry->facts, "formats"), name, needed)
        if (is_format_needed(inquiry, readable, name) &&
            json_integer_value(needed) > cx_json_int_or_zero(readable, name))
            cx_buffer_addf(&names, "%s%s", names.size > 0 ? " and " : "", name);
    if (names.size > 0)
        add_reason(inquiry, "old_kit",
                   cx_format("the recovery kit has cx %s, which can't handle this host's %s: %s",
                             cx_json_text_or_empty(cx, "version"), (const char *)names.data,
                             json_is_true(json_object_get(kit, "of_cluster"))
                                 ? MAKE_KIT
                                 : "`sudo caxton backup kit` makes a new kit"));
}

/* Returns the note that an earlier cx has made the kit, or NULL. */
static json_t *describe_older_kit(const struct inquiry *inquiry)
{
    const json_t *kit = json_object_get(inquiry->facts, "kit"), *cx = json_object_get(kit, "cx");
    const char *version = cx_json_text_or_empty(inquiry->node, "version");

    if (!json_is_object(kit) || json_object_get(inquiry->reasons, "old_kit") != NULL ||
        strverscmp(cx_json_text_or_empty(cx, "version"), version) >= 0)
        return NULL;
    return json_sprintf(
        "the recovery kit is from before the upgrade to cx %s%s. Make a new kit "
        "on %s: `sudo caxton backup kit`",
        version,
        json_is_true(json_object_get(cx, "has_package")) ? "" : ", and has no package of cx",
        json_is_true(json_object_get(kit, "of_cluster"))
            ? "the CA's host"
            : cx_json_text_or_empty(inquiry->node, "node_id"));
}

static void judge_kit(struct inquiry *inquiry)
{
    const json_t *kit = json_object_get(inquiry->facts, "kit"), *destination;
    const char *unstored = json_string_value(json_object_get(inquiry->facts, "unstored"));
    size_t at;

    if (!json_is_object(kit))
        add_reason(inquiry, "no_kit",
                   cx_strdup("there is no recovery kit for this host: " MAKE_KIT));
    if (json_is_false(json_object_get(kit, "has_ca")))
        add_reason(inquiry, "old_kit", cx_strdup("the recovery kit has an earlier CA: " MAKE_KIT));
    json_array_foreach (json_object_get(inquiry->facts, "destinations"), at, destination)
        if (json_is_false(json_object_get(destination, "in_kit")))
            add_reason(inquiry, "old_kit",
                       cx_format("the recovery kit does not know the storage %s: " MAKE_KIT,
                                 cx_json_text_or_empty(destination, "repo")));
    if (json_is_false(json_object_get(kit, "has_storage_keys")))
        add_reason(inquiry, "old_kit",
                   cx_strdup("the recovery kit has earlier keys of the storage: " MAKE_KIT));
    judge_kit_formats(inquiry, kit);
    if (unstored != NULL)
        add_reason(inquiry, "records",
                   cx_format("the storage lacks %s: `sudo caxton backup records`", unstored));
}

static void judge_drill(struct inquiry *inquiry)
{
    const json_t *drill = json_object_get(inquiry->facts, "drill"), *each;
    bool is_timed = json_is_true(json_object_get(inquiry->facts, "has_identity"));
    const char *command = is_timed ? "`sudo caxton backup drill`"
                                   : "the identity is kept elsewhere, so run `sudo caxton backup "
                                     "drill --identity FILE`";
    size_t at;

    if (!json_is_object(drill))
        add_reason(inquiry, "no_drill", cx_format("no drill has restored a backup: %s", command));
    else if (!json_is_true(json_object_get(drill, "ok")))
        add_reason(inquiry, "drill_failed",
                   cx_format("the last drill failed (%s): %s",
                             cx_json_text_or_empty(drill, "reason"), command));
    else if (age_seconds(inquiry, drill) >
             DAY_SECONDS * (is_timed ? TIMED_DRILL_OLD_DAYS : DRILL_BY_HAND_OLD_DAYS))
        add_reason(inquiry, "old_drill",
                   cx_format("the last drill is too old (%s): %s",
                             cx_json_text_or_empty(drill, "at"), command));
    else
        json_array_foreach (inquiry->backed_up, at, each)
            if (!has_item(json_object_get(drill, "services"), each) && json_is_string(each))
                add_reason(inquiry, "no_drill",
                           cx_format("no drill has restored service %s: %s",
                                     json_string_value(each), command));
}

/* The status offers what stands in backticks as a command, and the team's names must not become one. */
static void add_plain_text(cx_buffer *out, const char *text)
{
    for (; *text != '\0'; text++)
        cx_buffer_addf(out, "%c", *text == '`' ? '\'' : *text);
}

/* Only a later rehearsal that was tried ends this reason. */
static void judge_rehearsal(struct inquiry *inquiry)
{
    const json_t *rehearsal = json_object_get(inquiry->facts, "rehearsal");
    const json_t *last = json_object_get(rehearsal, "last"),
                 *missing = json_object_get(last, "missing"), *what;
    const int64_t unnamed =
        cx_json_int_or_zero(last, "missing_count") - (int64_t)json_array_size(missing);
    cx_buffer text = {0};
    size_t at;

    if (json_is_true(json_object_get(rehearsal, "is_unreadable")))
        add_reason(
            inquiry, "rehearsal",
            cx_strdup("the record of the last rehearsal is damaged, or of a newer cx: " REHEARSE));
    if (!cx_json_has_text(last, "verdict", "differs"))
        return;
    cx_buffer_addf(&text, "the rehearsal of %.10s differs", cx_json_text_or_empty(last, "at"));
    json_array_foreach (missing, at, what) {
        cx_buffer_add_text(&text, at == 0 ? ", and lacks " : ", ");
        add_plain_text(&text, json_string_value(what) ?: "");
    }
    if (unnamed > 0)
        cx_buffer_addf(&text, " and %lld more", (long long)unnamed);
    cx_buffer_add_text(&text, ": /var/lib/caxton-services/rehearsal.log begins with the errors. "
                              "Fix them, then run " REHEARSE);
    add_reason(inquiry, "rehearsal", cx_buffer_take_text(&text));
}

/* Returns the note that the newest rehearsal was not tried, or NULL. */
static json_t *describe_untried(const struct inquiry *inquiry)
{
    const json_t *untried =
        json_object_get(json_object_get(inquiry->facts, "rehearsal"), "untried");

    return untried == NULL ? NULL
                           : json_sprintf("the rehearsal of %.10s was not tried: %s",
                                          cx_json_text_or_empty(untried, "at"),
                                          cx_json_text_or_empty(untried, "reason"));
}

/* Returns what the status says beside the verdict. New reference. */
static json_t *list_notes(const struct inquiry *inquiry, bool is_rest_saved)
{
    json_t *notes = json_array();

    if (is_rest_saved)
        json_array_extend(notes, json_object_get(inquiry->facts, "notes"));
    json_array_append_new(notes, describe_untried(inquiry));
    if (is_rest_saved && json_is_true(json_object_get(inquiry->facts, "lacks_rehearsal_choice")))
        json_array_append_new(
            notes,
            json_string(
                "it does not rehearse its recovery by itself. To do that each month: "
                "`sudo caxton setup --rehearse`. To decline: `sudo caxton setup --no-rehearse`"));
    return notes;
}

/* Backups and drills renew the note, so a doubt about it comes after all other reasons. */
static void judge_unsaved(struct inquiry *inquiry)
{
    const json_t *note = json_object_get(inquiry->facts, "unsaved");
    const char *extended = json_string_value(json_array_get(json_object_get(note, "extended"), 0));
    char *text = cx_health_describe_unsaved(note);

    if (extended != NULL)
        add_reason(inquiry, "no_backup",
                   cx_format("the service file of %s names more than its newest backup has: "
                             "`sudo caxton backup create --service %s`",
                             extended, extended));
    if (text != NULL)
        add_reason(inquiry, "unsaved", text);
    if ((text = cx_health_describe_unsafe(note, cx_json_text_or_empty(inquiry->node, "node_id"))))
        add_reason(inquiry, "unsafe", text);
    if (json_object_size(inquiry->reasons) == 0 &&
        (text = cx_health_doubt_unsaved(note, age_seconds(inquiry, note))) != NULL)
        add_reason(inquiry, "unsaved_unknown", text);
}

/* Nobody knows whether a kit was copied, but one that is removed here must have been. Its owner gets a day for that. */
static void judge_kit_place(struct inquiry *inquiry)
{
    const json_t *kit = json_object_get(json_object_get(inquiry->facts, "unsaved"), "kit");

    if (json_is_object(kit) && age_seconds(inquiry, kit) > DAY_SECONDS)
        add_reason(inquiry, "kit_on_host", cx_health_describe_kept_kit(kit));
}

static void find_reasons(struct inquiry *inquiry, const json_t *node)
{
    const json_t *pending = json_array_get(json_object_get(inquiry->facts, "pending"), 0);
    bool has_backup;

    judge_findings(inquiry);
    if (json_is_string(pending))
        add_reason(inquiry, "recovering",
                   cx_format("the recovery of this host has not restored \"%s\" yet: run `sudo "
                             "caxton recover` again",
                             json_string_value(pending)));
    if (json_object_get(inquiry->backup, "expected_since") == NULL) {
        add_reason(inquiry, "not_set_up",
                   cx_strdup("backups are not set up: run `sudo caxton setup` on the CA's host"));
        return;
    }
    if (json_object_get(inquiry->facts, "storage_error") != NULL)
        add_reason(inquiry, "records",
                   cx_format("can't write to %s: fix that, then run `sudo caxton backup records`",
                             cx_json_text_or_empty(inquiry->facts, "storage_error")));
    has_backup = judge_copies(inquiry, NULL, inquiry->facts);
    judge_services(inquiry, node);
    judge_kit(inquiry);
    if (has_backup && inquiry->recorded == 0) /* a drill would only find the same */
        judge_drill(inquiry);
    judge_unsaved(inquiry);
    judge_kit_place(inquiry);
    judge_rehearsal(inquiry);
}

/* null: that is not known, or the host makes no backups at all. */
static json_t *saves_rest(const struct inquiry *inquiry, const json_t *node)
{
    const json_t *services = json_object_get(json_object_get(node, "services"), "services");
    const json_t *outline =
        json_object_get(cx_json_find(services, "service", CX_SERVICE_REST), "outline");

    if (json_object_get(inquiry->backup, "expected_since") == NULL ||
        json_object_get(inquiry->reasons, "services_unknown") != NULL)
        return json_null();
    return json_boolean(
        cx_json_list_has(json_object_get(json_object_get(outline, "backup"), "paths"), "/"));
}

/* Returns the `safety` of the destination that protects the backups longest, else of the first one, with `grows` of any;
 * NULL: none was tried lately. New reference. */
static json_t *choose_safety(const struct inquiry *inquiry)
{
    json_t *best = NULL, *each;
    int64_t best_days = -1;
    bool grows = false;
    size_t at;

    json_array_foreach (json_object_get(inquiry->facts, "destinations"), at, each) {
        json_t *safety = json_object_get(each, "safety");
        const int64_t days = !cx_json_has_text(safety, "kind", "safe")
                                 ? 0
                                 : cx_json_int_or_zero(safety, "days") ?: INT64_MAX;

        if (age_seconds(inquiry, safety) < SAFETY_OLD_DAYS * DAY_SECONDS && days > best_days) {
            best = safety;
            best_days = days;
        }
        grows |= json_is_true(json_object_get(safety, "grows"));
    }
    best = json_copy(best);
    json_object_set_new(best, "grows", json_boolean(grows));
    return best;
}

/* True if the running jobs will end every reason: the first drill follows hourly backups at once, and frequent ones by its timer. */
static bool is_first_work_under_way(const struct inquiry *inquiry)
{
    size_t awaited = (size_t)(json_object_get(inquiry->reasons, "no_backup") != NULL) +
                     (size_t)(json_object_get(inquiry->reasons, "no_drill") != NULL);

    return awaited > 0 && awaited == json_object_size(inquiry->reasons) &&
           json_is_true(json_object_get(inquiry->facts, "is_job_running")) &&
           json_is_true(json_object_get(inquiry->facts, "has_identity")) &&
           !json_is_object(json_object_get(inquiry->facts, "drill"));
}

static char *describe_success(const json_t *facts)
{
    cx_buffer text = {0};
    const json_t *service;
    size_t at;

    cx_buffer_add_text(&text, "the backups are recent and off this host, the kit opens them, and a "
                              "drill has restored from them");
    json_array_foreach (json_object_get(json_object_get(facts, "drill"), "not_loaded"), at, service)
        cx_buffer_addf(&text, "%s %s", at == 0 ? "; it has not loaded a dump of" : ",",
                       json_string_value(service) ?: "");
    return cx_buffer_take_text(&text);
}

/* ---- public */

void cx_health_check_recoverable(const cx_health_policy *policy, const cx_health_node *node,
                                 int64_t wall_ms, json_t *checks)
{
    cx_judged subject = {"node", node->node_id, CX_CHECK_RECOVERABLE};
    CX_AUTO(cx_json_free)
    json_t *reasons = json_object(), *backed_up = json_array(), *parts = json_array(),
           *texts = json_array(), *notes = NULL;
    CX_AUTO(cx_buffer_free) cx_buffer message = {0};
    struct inquiry inquiry = {policy,
                              json_object_get(node->node, "backup"),
                              json_object_get(node->node, "recovery"),
                              wall_ms,
                              reasons,
                              backed_up,
                              .node = node->node};
    bool counts =
        json_object_get(inquiry.backup, "expected_since") != NULL ||
        json_is_true(json_object_get(json_object_get(inquiry.facts, "kit"), "of_cluster"));
    CX_AUTO(cx_free) char *good_news = describe_success(inquiry.facts);
    size_t at = json_array_size(checks);
    json_t *unsafe = json_object_get(json_object_get(inquiry.facts, "unsaved"), "unsafe");
    json_int_t alerting = 0;
    const char *part;
    json_t *text;

    if (node->node == NULL) {
        cx_judge_unknown(policy, subject, "the node does not answer", checks);
        return;
    }
    find_reasons(&inquiry, node->node);
    json_object_foreach (reasons, part, text) {
        cx_buffer_addf(&message, "%s%s", message.size > 0 ? "; " : "", json_string_value(text));
        json_array_append_new(parts, json_string(part));
        json_array_append(texts, text);
        alerting += counts && json_array_size(parts) > inquiry.recorded &&
                    strcmp(part, "too_old") != 0 && strcmp(part, "no_backup") != 0;
    }
    cx_judge_parts(policy, subject, json_integer(alerting), "",
                   message.size > 0 ? CX_HEALTH_WARNING : CX_HEALTH_OK,
                   message.size > 0 ? (const char *)message.data : good_news, parts, checks);
    json_object_set_new(json_array_get(checks, at), "rest_of_host",
                        saves_rest(&inquiry, node->node));
    json_object_set_new(json_array_get(checks, at), "safety", choose_safety(&inquiry));
    json_object_set_new(json_array_get(checks, at), "older_kit", describe_older_kit(&inquiry));
    if (json_array_size(unsafe) > 0 && json_object_get(reasons, "not_set_up") == NULL)
        json_object_set(json_array_get(checks, at), "unsafe", unsafe);
    if (message.size > 0)
        json_object_set(json_array_get(checks, at), "reasons", texts);
    if (is_first_work_under_way(&inquiry))
        json_object_set_new(json_array_get(checks, at), "under_way", json_true());
    if (json_object_get(reasons, "records") != NULL &&
        json_object_get(inquiry.facts, "storage_error") != NULL)
        json_object_set_new(json_array_get(checks, at), "storage_failed", json_true());
    notes = list_notes(&inquiry,
                       json_is_true(json_object_get(json_array_get(checks, at), "rest_of_host")));
    if (json_array_size(notes) > 0)
        json_object_set(json_array_get(checks, at), "notes", notes);
    if (json_object_size(reasons) == 1 && json_object_get(reasons, "services_unknown") != NULL &&
        cx_health_lacks_results(node, wall_ms))
        cx_mark_inconclusive(json_array_get(checks, at));
    if (at < json_array_size(checks) && message.size > 0 && alerting == 0)
        json_object_set_new(json_array_get(checks, at), counts ? "excused" : "informational",
                            json_true());
}

void cx_health_check_backup_lapse(const cx_health_policy *policy, const cx_health_node *node,
                                  int64_t wall_ms, json_t *checks)
{
    CX_AUTO(cx_json_free)
    json_t *reasons = json_object(), *backed_up = json_array(), *lapses = json_object(),
           *parts = json_array();
    CX_AUTO(cx_buffer_free) cx_buffer message = {0};
    struct inquiry inquiry = {policy,
                              json_object_get(node->node, "backup"),
                              json_object_get(node->node, "recovery"),
                              wall_ms,
                              reasons,
                              backed_up,
                              .node = node->node,
                              .lapses = lapses};
    static const char *const threats[] = {"harmed", "unprotected", "expiring"};
    const json_t *drill = json_object_get(inquiry.facts, "drill");
    int64_t failed_ms = cx_json_time_or_zero(drill, "failed_since");
    size_t at;
    const char *part;
    json_t *text;

    if (node->node == NULL)
        return;
    find_reasons(&inquiry, node->node);
    if (json_object_get(reasons, "drill_failed") != NULL && failed_ms != 0 &&
        (wall_ms - failed_ms) / 1000 > DAY_SECONDS)
        json_object_set(lapses, "the drill", json_object_get(reasons, "drill_failed"));
    json_array_foreach (json_object_get(inquiry.facts, "findings"), at, text)
        for (size_t i = 0; i < CX_COUNT(threats); i++)
            if (cx_json_has_text(text, "kind", threats[i]))
                json_object_set_new(lapses, threats[i],
                                    json_sprintf("%s: `%s`", cx_json_text_or_empty(text, "reason"),
                                                 cx_json_text_or_empty(text, "command")));
    json_object_foreach (lapses, part, text) {
        cx_buffer_addf(&message, "%s%s", message.size > 0 ? "; " : "", json_string_value(text));
        json_array_append_new(parts, cx_json_text(part));
    }
    if (message.size > 0 || json_object_get(reasons, "services_unknown") == NULL)
        cx_judge_parts(NULL, (cx_judged){"node", node->node_id, CX_CHECK_BACKUP_LAPSE}, NULL, "",
                       message.size > 0 ? CX_HEALTH_CRITICAL : CX_HEALTH_OK,
                       message.size > 0 ? (const char *)message.data
                                        : "no backup has failed for a day",
                       parts, checks);
}

void cx_health_check_second_cluster(const cx_health_policy *policy, const cx_health_node *node,
                                    json_t *checks)
{
    const json_t *facts = json_object_get(node->node, "recovery");
    const json_t *findings = json_object_get(facts, "findings");
    const json_t *revoked = cx_json_find(findings, "kind", "revoked");

    if (findings == NULL ||
        !json_is_true(json_object_get(json_object_get(facts, "kit"), "of_cluster")))
        return;

    CX_AUTO(cx_free)
    char *message = revoked == NULL
                        ? cx_strdup("no revocation of this host was found in the storage")
                        : cx_format("%s: `%s`", cx_json_text_or_empty(revoked, "reason"),
                                    cx_json_text_or_empty(revoked, "command"));
    json_t *check =
        cx_judge_as(policy, (cx_judged){"node", node->node_id, CX_CHECK_SECOND_CLUSTER}, NULL, "",
                    revoked != NULL ? CX_HEALTH_CRITICAL : CX_HEALTH_OK, message, checks);

    if (revoked == NULL && cx_json_find(findings, "kind", "record") != NULL)
        cx_mark_inconclusive(check);
}
