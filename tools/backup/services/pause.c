#include "pause.h"

#include <signal.h>

#include "base/io.h"
#include "base/mark.h"
#include "base/time.h"
#include "heard.h"
#include "service/notes.h"
#include "service/service_command.h"

enum {
    BEFORE_TIMEOUT_MINUTES = 60, /* a command that hangs must not stop all later backups */
    UNDO_TIMEOUT_MINUTES = 10,   /* for the start, and for `after` */
    MAINTENANCE_QUIET_MINUTES = 30,
    RETRY_FACTOR = 24,
    MINUTE_MS = 60 * 1000,
    OUTPUT_MAX = 16 * 1024,
};

static json_t *find_key(const backup_pause *pause, const char *key)
{
    return json_object_get(json_object_get(pause->service, "backup"), key);
}

static bool has_stop(const backup_pause *pause)
{
    return json_array_size(find_key(pause, "stop")) > 0;
}

/* ---- the note */

static bool save_note(const backup_pause *pause, cx_err *err)
{
    return pause->note == NULL ||
           cx_note_write(pause->config, pause->name, CX_PAUSE_NOTE, pause->note, false, err);
}

static void keep_quiet(backup_pause *pause, int64_t duration_ms)
{
    json_object_set_new(pause->note, "quiet_until", cx_json_time(cx_wall_ms() + duration_ms));
}

/* A full disk must not keep the service down, so the command goes on without the note. */
static void note_command(void *arg, pid_t pid)
{
    backup_pause *pause = arg;
    cx_mark mark;
    cx_err ignored;

    if (pause->note == NULL || !cx_mark_of(pid, &mark, &ignored))
        return;
    json_object_set_new(pause->note, "command", json_object());
    cx_mark_put(json_object_get(pause->note, "command"), &mark);
    (void)save_note(pause, &ignored);
}

static void end_left_command(const backup_pause *pause)
{
    cx_mark mark;
    cx_err ignored;

    if (cx_mark_get(json_object_get(pause->note, "command"), "command", &mark, &ignored) &&
        mark.pid > 1 && cx_mark_life(&mark) == CX_LIFE_ALIVE)
        kill(-(pid_t)mark.pid, SIGKILL);
}

/* ---- commands */

static bool renew_marks(void *arg, cx_bytes output, cx_err *err)
{
    const backup_pause *pause = arg;

    (void)output, (void)err;
    if (pause->targets != NULL)
        cx_targets_renew(pause->targets);
    return true;
}

static bool run_step(backup_pause *pause, const char *what, cx_proc_spec spec, cx_err *err)
{
    CX_AUTO(cx_proc_result_free) cx_proc_result result = {0};

    spec.output_max = OUTPUT_MAX;
    spec.started = note_command;
    spec.take = renew_marks;
    spec.arg = pause;
    if (!cx_proc_run(&spec, &result, err))
        return cx_wrap(err, "%s", what);
    backup_remark_notes(pause->run, &result);
    if (backup_check_status(&spec, &result, err))
        return true;
    cx_wrap(err, "%s", what);
    if (pause->command_failure != NULL)
        *pause->command_failure = *err;
    return backup_quote_errors(&result, err);
}

static bool run_described(backup_pause *pause, const char *what, const json_t *words,
                          cx_proc_spec spec, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list argv = {0}, env = {0};

    if (words == NULL)
        return true;
    if (!cx_service_command(pause->note ?: pause->service, words, pause->config->node_id, false,
                            &argv, &env, err))
        return cx_wrap(err, "%s", what);
    spec.argv = (const char *const *)argv.items;
    spec.env = (const char *const *)env.items;
    return run_step(pause, what, spec, err);
}

static bool change_units(backup_pause *pause, const char *verb, cx_proc_spec spec, cx_err *err)
{
    CX_AUTO(cx_free) char *what = cx_format("backup.stop: systemctl %s", verb);
    CX_AUTO(cx_list_free) cx_list argv = {0};
    const json_t *unit;
    size_t at;

    cx_list_add(&argv, "systemctl");
    cx_list_add(&argv, verb);
    json_array_foreach (json_object_get(pause->note, "units"), at, unit)
        cx_list_add(&argv, json_string_value(unit) ?: "");
    spec.argv = (const char *const *)argv.items;
    return at == 0 || run_step(pause, what, spec, err);
}

/* systemd refuses a unit that was started often, until reset-failed. */
static bool start_units(backup_pause *pause, cx_proc_spec spec, cx_err *err)
{
    if (change_units(pause, "start", spec, err))
        return true;
    if (err->code == CX_TIMEOUT)
        return false;
    (void)change_units(pause, "reset-failed", spec, err);
    return change_units(pause, "start", spec, err);
}

/* ---- the hooks of a backup */

static bool begin_note(backup_pause *pause, cx_err *err)
{
    bool is_locked = backup_pause_lock_note(pause, 0, err);

    if (is_locked && pause->note != NULL && !backup_pause_undo(pause, err))
        cx_remark(pause->run, "left by an earlier backup of %s: %s", pause->name, err->message);
    cx_json_free(&pause->note);
    *pause->command_failure = (cx_err){0};
    if (!is_locked)
        return false;
    pause->note =
        json_pack("{s:i, s:s, s:O, s:O*, s:O, s:o}", "version", 1, "service", pause->name, "user",
                  json_object_get(pause->service, "user"), "after", find_key(pause, "after"),
                  "ready_within_seconds", json_object_get(pause->service, "ready_within_seconds"),
                  "since", cx_json_time(cx_wall_ms()));
    if (find_key(pause, "before") != NULL && find_key(pause, "after") != NULL)
        keep_quiet(pause, MAINTENANCE_QUIET_MINUTES * MINUTE_MS);
    return save_note(pause, err) && backup_start_guard(pause->config, pause->name, err);
}

static bool stop_units(backup_pause *pause, int64_t *limit_ms, cx_err *err)
{
    int64_t timeout_ms =
        (int64_t)(json_number_value(find_key(pause, "stop_timeout_seconds")) * 1000);
    CX_AUTO(cx_json_free) json_t *units = json_array();

    *err = pause->refusal;
    if (err->code != CX_OK || !backup_list_running_units(find_key(pause, "stop"), units, err))
        return cx_wrap(err, "backup.stop");
    if (timeout_ms == 0 || (json_array_size(units) == 0 && find_key(pause, "after") == NULL))
        return true;
    *limit_ms = cx_boot_ms() + timeout_ms;
    json_object_set(pause->note, "units", units);
    json_object_set_new(pause->note, "limit_ms", json_integer(*limit_ms));
    keep_quiet(pause, timeout_ms + MINUTE_MS);
    return save_note(pause, err) &&
           change_units(pause, "stop", (cx_proc_spec){.timeout_ms = timeout_ms}, err);
}

static bool begin_pause(void *arg, cx_create_reading *reading, cx_err *err)
{
    const cx_proc_spec before = {.timeout_ms = BEFORE_TIMEOUT_MINUTES * MINUTE_MS};
    backup_pause *pause = arg;
    cx_err failure;

    pause->targets = reading->targets;
    if (!backup_mixed_begin(pause->mixed, pause->run, reading->targets, &pause->lock_fd, err))
        return false;
    if (pause->service == NULL)
        return true;
    if ((has_stop(pause) || find_key(pause, "after") != NULL) && !begin_note(pause, err))
        return false;
    if (!run_described(pause, "backup.before", find_key(pause, "before"), before, &failure))
        cx_faults_add_doubt(reading->missing, cx_manifest_files, "backup.before", &failure);
    if (!stop_units(pause, &reading->limit_ms, &failure))
        cx_faults_add_doubt(reading->missing, cx_manifest_files, "backup.stop", &failure);
    return true;
}

/* A socket, a timer or a person may have started a unit. */
static bool check_still_stopped(const backup_pause *pause, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *running = json_array();

    return backup_list_running_units(find_key(pause, "stop"), running, err) &&
           (json_array_size(running) == 0 ||
            cx_fail(err, CX_BUSY, "backup.stop: %s was started while its data was read",
                    json_string_value(json_array_get(running, 0))));
}

/* A backup that keeps failing must not take the service away for much of every hour. */
static void put_off_retry(const backup_pause *pause)
{
    int64_t paused_ms = cx_wall_ms() - cx_json_time_or_zero(pause->note, "since");
    int64_t retry_ms = paused_ms * RETRY_FACTOR;
    cx_err ignored; /* the timer's next run then tries again */

    if (pause->note == NULL || paused_ms <= MINUTE_MS)
        return;
    if (retry_ms > BACKUP_RETRY_MAX_MS)
        retry_ms = BACKUP_RETRY_MAX_MS;
    (void)!cx_service_backup_put_off(pause->config, pause->name, cx_wall_ms() + retry_ms, &ignored);
}

static void end_pause(void *arg, cx_create_reading *reading)
{
    backup_pause *pause = arg;
    bool has_units = json_array_size(json_object_get(pause->note, "units")) > 0;
    cx_err failure;

    backup_mixed_end(pause->mixed);
    if (pause->service == NULL)
        return;
    if (reading->missing->total == 0 && !check_still_stopped(pause, &failure))
        cx_faults_add_doubt(reading->missing, cx_manifest_files, "backup.stop", &failure);
    if (pause->note == NULL || backup_pause_undo(pause, &failure)) {
        pause->has_restarted = has_units;
    } else {
        cx_remark(pause->run, "%s is not resumed yet: %s", pause->name, failure.message);
        cx_faults_add(&pause->faults, cx_manifest_files,
                      json_object_get(pause->note, "units") != NULL ? "backup.stop"
                                                                    : "backup.after",
                      &failure);
    }
    put_off_retry(pause);
    cx_fd_close(&pause->lock_fd);
}

/* ---- public */

bool backup_pause_open(backup_pause *pause, const backup_job *job, cx_create_spec *spec,
                       cx_err *err)
{
    if (job->content == NULL || pause->run->dry_run)
        return true;
    pause->service = job->content->service;
    pause->name = cx_json_text_or_empty(pause->service, "service");
    pause->command_failure = job->content->command_failure;
    spec->begin_reading = begin_pause;
    spec->end_reading = end_pause;
    spec->arg = pause;
    spec->pauses = has_stop(pause) || find_key(pause, "after") != NULL;
    return !has_stop(pause) || backup_pause_lock_service(pause, job->turn_wait_ms, err);
}

void backup_pause_close(backup_pause *pause)
{
    backup_pause_unlock_service(pause);
    cx_fd_close(&pause->lock_fd);
    cx_json_free(&pause->note);
    cx_faults_free(&pause->faults);
}

bool backup_pause_lock_note(backup_pause *pause, int64_t wait_ms, cx_err *err)
{
    CX_AUTO(cx_free) char *directory = cx_note_path(pause->config, "", "");
    bool is_locked = pause->lock_fd >= 0 || cx_service_lock_data(pause->config, pause->name,
                                                                 wait_ms, &pause->lock_fd, err);
    cx_err ignored;

    cx_json_free(&pause->note);
    /* The note has a command, so nobody else may have a say in it. */
    if (is_locked || cx_service_check_safe(directory, &ignored))
        pause->note = cx_note_read(pause->config, pause->name, CX_PAUSE_NOTE);
    return is_locked;
}

bool backup_pause_undo(backup_pause *pause, cx_err *err)
{
    const cx_proc_spec spec = {.timeout_ms = UNDO_TIMEOUT_MINUTES * MINUTE_MS, .is_repair = true};
    CX_AUTO(cx_free) char *path = cx_note_path(pause->config, pause->name, CX_PAUSE_NOTE);
    json_t *note = pause->note;
    double ready_seconds = json_number_value(json_object_get(note, "ready_within_seconds"));
    bool is_started, has_run;
    cx_err later;

    end_left_command(pause);
    json_object_del(note, "limit_ms");
    if (json_object_get(note, "quiet_until") != NULL) /* a start that hangs must page */
        keep_quiet(pause, (int64_t)(ready_seconds * 1000) + MINUTE_MS);
    is_started = start_units(pause, spec, err);
    has_run = run_described(pause, "backup.after", json_object_get(note, "after"), spec,
                            is_started ? err : &later);
    if (is_started && has_run)
        return cx_remove_file(path, err);
    if (is_started)
        json_object_del(note, "units");
    if (has_run)
        json_object_del(note, "after");
    json_object_del(note, "quiet_until");
    (void)save_note(pause, &later);
    return false;
}
