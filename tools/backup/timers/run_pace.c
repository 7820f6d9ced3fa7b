/* Keeps backups every few minutes from becoming a burden: part of run_private.h.
 *
 * Each timer has a note beside its cache: {"format":1,"hour_ms","ended_ms","took_ms","is_failing","terms","reported_ms"?}. hour_ms is when the first run
 * of the hour began, and the other times are of the last run that had work. Without the note, a run counts as the first. */
#include <unistd.h>

#include "backup/upkeep/upkeep.h"
#include "base/io.h"
#include "base/text.h"
#include "base/time.h"
#include "run_private.h"
#include "schedule/backup_schedule.h"
#include "schedule/calendar.h"
#include "seal/sha256.h"
#include "service/service.h"

enum {
    FORMAT = 1,
    KILLED_MS = 6 * 60 * 1000,
    REST_FACTOR = 10,
    NOTE_MAX = 4096,
    HOUR_MS = 60 * 60 * 1000,
    LISTING_MS = 6 * HOUR_MS
};

static bool is_first_of_hour(const json_t *schedule, int64_t hour_ms, int64_t now_ms)
{
    return hour_ms > now_ms || hour_ms < cx_calendar_last_due("hourly", NULL, now_ms) ||
           backup_is_due(json_object_get(schedule, "full_backup"), hour_ms, now_ms);
}

/* A whole listing costs three times what it does with hourly backups, so one is made each six hours. */
static bool may_list_briefly(const json_t *schedule, const json_t *note, int64_t now_ms)
{
    const int64_t hour_ms = cx_json_int_or_zero(note, "hour_ms");

    return hour_ms / LISTING_MS == now_ms / LISTING_MS &&
           !json_is_true(json_object_get(note, "is_failing")) &&
           !backup_is_due(json_object_get(schedule, "full_backup"), hour_ms, now_ms);
}

static bool is_resting(const json_t *note, int64_t now_ms)
{
    const int64_t ended_ms = cx_json_int_or_zero(note, "ended_ms");

    return ended_ms > 0 && ended_ms <= now_ms &&
           (now_ms - ended_ms) / REST_FACTOR < cx_json_int_or_zero(note, "took_ms");
}

/* A digest of what is saved, where to, and for whom. A change of these does not wait for the next hour. Caller owns. */
static char *digest_terms(const struct session *like)
{
    CX_AUTO(cx_json_free) json_t *services = NULL;
    uint8_t digest[32];
    cx_err ignored; /* the run reports it */

    if (!like->option->no_services)
        (void)!cx_services_load(like->config, &services, &ignored);

    CX_AUTO(cx_json_free)
    json_t *terms = json_pack("[O, O?, o]", like->backup, services,
                              cx_recipients_to_json(&like->keys->recipients));
    CX_AUTO(cx_free) char *line = cx_json_line(terms);

    cx_sha256_bulk(cx_bytes_of(line), digest);
    return cx_hex((cx_bytes){digest, sizeof digest});
}

static void write_note(const backup_pace *pace, const cx_run *run, int64_t took_ms, bool is_failing)
{
    if (pace->path == NULL || run->dry_run)
        return;

    CX_AUTO(cx_json_free)
    json_t *note =
        json_pack("{s:i, s:I, s:I, s:I, s:b, s:s}", "format", FORMAT, "hour_ms",
                  (json_int_t)pace->hour_ms, "ended_ms", (json_int_t)cx_wall_ms(), "took_ms",
                  (json_int_t)took_ms, "is_failing", is_failing, "terms", pace->terms);
    CX_AUTO(cx_free) char *line = cx_json_line(note);
    cx_err err;

    if (!cx_replace(pace->path, 0600, cx_bytes_of(line), &err))
        cx_remark(run, "the next run does the work of a full hour: %s", err.message);
}

static const char *name_timer(const struct run_options *option)
{
    return option->services ? "services" : option->no_services ? "node" : "all";
}

static char *make_note_path(const struct run_options *option, const cx_config *config)
{
    CX_AUTO(cx_free) char *folder = backup_upkeep_dir(config);

    return cx_format("%s/pace-%s.json", folder, name_timer(option));
}

backup_pace backup_pace_open(const struct session *like)
{
    const struct run_options *option = like->option;
    const json_t *schedule = json_object_get(like->backup, "schedule");
    const int64_t now_ms = cx_wall_ms();
    backup_pace pace = {.turn = TURN_HOUR, .hour_ms = now_ms, .lock_fd = -1};
    CX_AUTO(cx_free) char *folder = backup_upkeep_dir(like->config);
    CX_AUTO(cx_json_free) json_t *note = NULL;
    cx_err why = {0};

    if (option->interim)
        return (backup_pace){.turn = TURN_BETWEEN, .lock_fd = -1};
    if (cx_backup_interval_minutes(schedule) == 0 || option->only_upkeep || option->skips_busy)
        return pace;

    CX_AUTO(cx_free) char *lock = cx_format("%s/lock-pace-%s", folder, name_timer(option));

    pace.path = make_note_path(option, like->config);
    pace.terms = digest_terms(like);
    if (!like->run->dry_run && cx_make_folders(folder, 0700, NULL, &why))
        (void)!cx_lock(lock, &pace.lock_fd, &why);

    const bool is_busy = pace.lock_fd < 0 && why.code == CX_BUSY;

    if (cx_json_read_file(pace.path, NOTE_MAX, &note, &why) &&
        (cx_json_int_or_zero(note, "format") != FORMAT ||
         !cx_json_has_text(note, "terms", pace.terms)))
        cx_json_free(&note);
    /* A run that lasts into the next hour starts that hour's run itself. */
    if (!is_busy && is_first_of_hour(schedule, cx_json_int_or_zero(note, "hour_ms"), now_ms)) {
        pace.lists_briefly = may_list_briefly(schedule, note, now_ms);
        write_note(&pace, like->run, 0, true); /* if it is killed, the next run tries again */
        return pace;
    }
    pace.turn = is_busy || is_resting(note, now_ms) ? TURN_REST : TURN_BETWEEN;
    pace.hour_ms = cx_json_int_or_zero(note, "hour_ms");
    pace.is_failing = !is_busy && json_is_true(json_object_get(note, "is_failing"));
    if (pace.turn == TURN_BETWEEN && pace.is_failing)
        write_note(&pace, like->run, KILLED_MS, true); /* if that is killed too, the host rests */
    return pace;
}

bool backup_pace_is_silent(const backup_pace *pace)
{
    return pace->path != NULL && pace->turn != TURN_HOUR && !pace->is_failing;
}

bool backup_pace_takes_all(const backup_pace *pace)
{
    return pace->turn == TURN_HOUR || pace->is_failing;
}

void backup_pace_note(const backup_pace *pace, const cx_run *run, const struct outcome *outcome)
{
    if (backup_pace_takes_all(pace) || !outcome->ok || outcome->changed)
        write_note(pace, run, cx_now_ms() - run->started_ms - outcome->waited_ms,
                   !outcome->ok && !backup_pace_is_silent(pace));
}

bool backup_pace_may_report(const struct run_options *option, const cx_config *config)
{
    CX_AUTO(cx_free) char *path = make_note_path(option, config);
    CX_AUTO(cx_json_free) json_t *note = NULL;
    const int64_t now_ms = cx_wall_ms();
    cx_err ignored; /* the history then has more rows */

    if (!cx_json_read_file(path, NOTE_MAX, &note, &ignored))
        return true;
    if (cx_json_int_or_zero(note, "reported_ms") / HOUR_MS == now_ms / HOUR_MS)
        return false;
    json_object_set_new(note, "reported_ms", json_integer(now_ms));

    CX_AUTO(cx_free) char *line = cx_json_line(note);

    (void)!cx_replace(path, 0600, cx_bytes_of(line), &ignored);
    return true;
}

void backup_pace_close(backup_pace *pace)
{
    cx_free(&pace->path);
    cx_free(&pace->terms);
    cx_fd_close(&pace->lock_fd);
}
