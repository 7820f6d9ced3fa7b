/* The order of a service's restore: stop, files, the database alone, load, the rest, after_restore. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/interrupt.h"
#include "base/io.h"
#include "base/proc.h"
#include "base/time.h"
#include "database_steps.h"
#include "restore/place/old.h"
#include "service/service_command.h"

enum {
    UNIT_TIMEOUT_MS = 300 * 1000,
    OUTPUT_MAX = 64 * 1024,
    UNREAD_MS = 30 * 1000,
    AFTER_RESTORE_MS = 6 * 3600 * 1000
};

/* A command that is cut off could restore more than was meant. */
static bool offer_search_path(const cx_run *run, cx_err *err)
{
    static const char start[] = "load it anyway: ";
    CX_AUTO(cx_free) char *command = restore_repeat_with_search_path();

    if (sizeof start + strlen(command) <= sizeof err->hint)
        return cx_hint(err, "%s%s", start, command);
    cx_remark(run, "%s%s", start, command);
    return cx_hint(err, "%sadd --with-search-path to this command", start);
}

/* progress (may be NULL) is erased before the command's notes are shown. */
static bool run_command(const cx_run *run, const cx_proc_spec *spec, const char *what,
                        cx_progress *progress, cx_err *err)
{
    CX_AUTO(cx_proc_result_free) cx_proc_result result = {0};
    const bool has_run = cx_proc_run(spec, &result, err);

    if (progress != NULL)
        cx_progress_erase(progress);
    if (!has_run)
        return cx_wrap(err, "%s", what);
    restore_remark_notes(run, &result.errors);
    if (result.timed_out)
        return cx_fail(err, CX_TIMEOUT, "%s: no end after %lld s", what,
                       (long long)spec->timeout_ms / 1000);
    if (result.status != 0 && restore_lacks_search_path(&result.errors, CX_UNAVAILABLE, err))
        return offer_search_path(run, err) || cx_wrap(err, "%s", what);
    return result.status == 0 ||
           cx_fail(err, CX_UNAVAILABLE, "%s: exit status %d: %.300s", what, result.status,
                   result.errors.size > 0 ? (const char *)result.errors.data : "it says nothing");
}

/* ---- what a description says */

static bool is_database_unit(const char *unit)
{
    static const char *const names[] = {"postgresql", "mariadb", "mysql",       "mysqld",
                                        "mongod",     "redis",   "redis-server"};

    for (size_t i = 0; i < CX_COUNT(names); i++)
        if (cx_starts_with(unit, names[i]) && strcspn(unit, "@.") == strlen(names[i]))
            return true;
    return false;
}

/* Adds the units that the stream's `load` needs, as far as they are known. */
static void list_database(const json_t *service, const json_t *stream, cx_list *units)
{
    const json_t *named = json_object_get(stream, "unit"), *unit;
    const json_t *candidates = named ?: json_object_get(service, "unit");
    size_t at;

    json_array_foreach (candidates, at, unit)
        if ((named != NULL || is_database_unit(json_string_value(unit))) &&
            !cx_list_has(units, json_string_value(unit)))
            cx_list_add(units, json_string_value(unit));
}

static void list_databases(const json_t *service, cx_list *units)
{
    const char *name;
    json_t *stream;

    json_object_foreach (restore_streams_of(service), name, stream)
        list_database(service, stream, units);
}

/* ---- units */

static bool can_switch(const restore_services *services, const char *command, const cx_list *units)
{
    return !services->no_services &&
           (command != NULL || (units->count > 0 && cx_exists("/run/systemd/system")));
}

/* Restored files may define units: Debian makes one for each directory of /etc/postgresql. */
static void reload_units(const cx_run *run)
{
    const char *const argv[] = {"systemctl", "daemon-reload", NULL};
    cx_err ignored;

    if (geteuid() == 0)
        (void)!run_command(run, &(cx_proc_spec){.argv = argv, .timeout_ms = UNIT_TIMEOUT_MS}, "",
                           NULL, &ignored);
}

/* verb: stop, start. command (may be NULL) takes the place of systemctl. */
static bool switch_units(const cx_run *run, const restore_services *services, const char *verb,
                         const char *command, const cx_list *units, cx_err *err)
{
    CX_AUTO(cx_free) char *what = cx_format("%s the units of the service", verb);
    CX_AUTO(cx_list_free) cx_list argv = {0};

    if (!can_switch(services, command, units))
        return true;
    if (command != NULL) {
        cx_list_add(&argv, "/bin/sh");
        cx_list_add(&argv, "-c");
        cx_list_add(&argv, command);
    } else {
        if (strcmp(verb, "start") == 0)
            reload_units(run);
        cx_list_add(&argv, "systemctl");
        cx_list_add(&argv, verb);
        cx_list_add(&argv, "--");
        for (size_t i = 0; i < units->count; i++)
            cx_list_add(&argv, units->items[i]);
    }
    return run_command(run,
                       &(cx_proc_spec){.argv = (const char *const *)argv.items,
                                       .timeout_ms = restore_step_ms(run, UNIT_TIMEOUT_MS),
                                       .output_max = OUTPUT_MAX,
                                       .is_repair = strcmp(verb, "start") == 0 || cx_interrupted()},
                       what, NULL, err);
}

/* One restore of a service. */
struct order {
    const cx_run *run;
    const json_t *service;
    const restore_services *services;
    restore_job *job; /* NULL in a take-back */
    cx_list units;
    bool is_started; /* all of the service */
};

static void close_order(struct order *order)
{
    cx_list_free(&order->units);
}

static void list_units(const struct order *order, bool with_databases, cx_list *units)
{
    CX_AUTO(cx_list_free) cx_list spared = {0};

    if (!with_databases)
        list_databases(order->service, &spared);
    for (size_t i = 0; i < order->units.count; i++)
        if (!cx_list_has(&spared, order->units.items[i]))
            cx_list_add(units, order->units.items[i]);
}

static bool stop_service(struct order *order, bool with_databases, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list units = {0};

    list_units(order, with_databases, &units);
    order->is_started = false;
    return switch_units(order->run, order->services, "stop", order->services->stop_command, &units,
                        err);
}

static bool start_service(struct order *order, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list units = {0};

    if (order->is_started && order->services->start_command != NULL)
        return true; /* unlike systemctl, it may fail the second time */
    list_units(order, true, &units);
    if (order->services->hold != NULL)
        (void)unlink(order->services->hold);
    order->is_started = true;
    return switch_units(order->run, order->services, "start", order->services->start_command,
                        &units, err);
}

static bool has_application(const struct order *order)
{
    CX_AUTO(cx_list_free) cx_list units = {0};

    list_units(order, false, &units);
    return can_switch(order->services, order->services->start_command, &units);
}

bool restore_switch_service(const cx_run *run, const json_t *service,
                            const restore_services *services, restore_service_step step,
                            cx_err *err)
{
    CX_AUTO(close_order) struct order order = {run, service, services, .job = NULL};

    if (step == RESTORE_START_DATABASES) {
        list_databases(service, &order.units);
        return switch_units(run, services, "start", NULL, &order.units, err);
    }
    restore_list_writers(service, &order.units);
    return step == RESTORE_START ? start_service(&order, err)
                                 : stop_service(&order, step == RESTORE_STOP, err);
}

/* ---- streams */

bool restore_open_dumps(const restore_job *job, cx_scratch *scratch, cx_err *err)
{
    CX_AUTO(cx_free) char *label = cx_format("%s-", job->backup->manifest->id);

    if (!cx_scratch_resume("cx-dumps-", label, scratch, err))
        return false;
    restore_note_stage(job, NULL, scratch->path);
    return true;
}

static bool check_load(const restore_job *job, const char *name, const json_t *stream, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list argv = {0};
    CX_AUTO(cx_list_free) cx_list env = {0};

    if (json_object_get(stream, "load") == NULL ||
        cx_service_stream_command(job->service, stream, "load", job->config->node_id, &argv, &env,
                                  err))
        return true;
    cx_wrap(err, "load %s", name);
    return cx_hint(err, "install the service's package first; no data was restored");
}

bool restore_fetch_streams(const restore_job *job, cx_scratch *scratch, cx_err *err)
{
    const int64_t bytes = job->present.fetched_bytes - job->present.fetched_file_bytes;
    const char *name;
    json_t *stream;

    json_object_foreach (restore_streams_of(job->service), name, stream)
        if (!check_load(job, name, stream, err))
            return false;
    return restore_extract(
        job->config, job->backup, cx_manifest_streams, scratch,
        cx_progress_start(job->progress_kind, "fetching the dump", bytes, cx_now_ms()), err);
}

struct load {
    struct order *order;
    const char *name;
    const json_t *stream;
    int fd; /* of the dump; its offset tells whether the command has read any of it */
    bool starts_database;
    bool may_need_all; /* nobody has said which unit is its database */
    int64_t began_ms;
    cx_progress progress;
};

/* A service file that was written for 0.3.0 names no `unit` in its streams, and counts on all units running. */
static bool start_all_for(const struct load *load, const char *reason, cx_err *err)
{
    cx_remark(load->order->run,
              "the service is started before %s is loaded; `unit` in the stream prevents that: %s",
              load->name, reason);
    return start_service(load->order, err);
}

/* Shows how far the command is, and ends the wait of one that waits for a stopped server. */
static bool watch_load(void *arg, cx_bytes output, cx_err *err)
{
    struct load *load = arg;

    (void)output;
    cx_progress_follow(&load->progress, load->fd, cx_now_ms());
    return !load->may_need_all || restore_find_loader(load->stream) != NULL ||
           load->order->is_started || cx_now_ms() - load->began_ms < UNREAD_MS ||
           lseek(load->fd, 0, SEEK_CUR) > 0 ||
           start_all_for(load, "`load` does not begin to read", err);
}

static bool run_load(struct load *load, cx_err *err)
{
    const restore_job *job = load->order->job;
    const json_t *noted = cx_json_find(job->noted_dumps, "stream", load->name);
    CX_AUTO(cx_list_free) cx_list argv = {0};
    CX_AUTO(cx_list_free) cx_list env = {0};
    CX_AUTO(cx_free) char *what = cx_format("load %s", load->name);

    if (lseek(load->fd, 0, SEEK_SET) < 0)
        return cx_fail_errno(err, "%s", what);
    load->began_ms = cx_now_ms();
    load->progress = cx_progress_start(job->progress_kind, "loading the dump", 0, load->began_ms);
    cx_list_take(&env, cx_format("CX_STREAM=%s", load->name));
    cx_list_add(&env, load->starts_database ? "CX_STARTS_UNITS=1" : "CX_STARTS_UNITS");
    cx_list_add(&env, restore_is_copy(&job->database) ? "CX_ONLY_NEW=1" : "CX_ONLY_NEW");
    restore_pass_search_path(job->uses_search_path, &env);
    cx_list_take(&env, cx_format("CX_SUFFIX=%s", restore_suffix_for(noted)));
    cx_list_add(&env, job->discards_old && job->backup->lost == NULL ? "CX_DISCARD_OLD=1"
                                                                     : "CX_DISCARD_OLD");
    load->order->job->has_changed = true;
    return cx_service_stream_command(job->service, load->stream, "load", job->config->node_id,
                                     &argv, &env, err) &&
           run_command(load->order->run,
                       &(cx_proc_spec){.argv = (const char *const *)argv.items,
                                       .env = (const char *const *)env.items,
                                       .input_fd = load->fd,
                                       .output_max = OUTPUT_MAX,
                                       .take = watch_load,
                                       .arg = load},
                       what, &load->progress, err);
}

/* The loaders of cx read only when they have reached their server. */
static bool may_have_missed_server(const struct load *load)
{
    return load->may_need_all && !load->order->is_started && !cx_interrupted() &&
           (restore_find_loader(load->stream) == NULL || lseek(load->fd, 0, SEEK_CUR) == 0);
}

static bool load_stream(struct order *order, const json_t *stream, const char *path, cx_err *err)
{
    CX_AUTO(cx_fd_close) int fd = open(path, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    CX_AUTO(cx_list_free) cx_list database = {0};
    struct load load = {.order = order, .name = restore_name(path), .stream = stream, .fd = fd};
    bool is_named = json_object_get(stream, "unit") != NULL, was_started, is_loaded;
    cx_err failure;

    if (fd < 0)
        return cx_fail_errno(err, "open %s", path);
    list_database(order->service, stream, &database);
    load.starts_database = can_switch(order->services, NULL, &database);
    /* A database may be unable to start until `load` has made its files. So it is started before and after. */
    was_started = switch_units(order->run, order->services, "start", NULL, &database, &failure);
    if (!was_started)
        load.starts_database = order->services->start_command == NULL;
    load.may_need_all = !is_named && has_application(order) &&
                        !(load.starts_database && restore_find_loader(stream) != NULL);
    is_loaded =
        run_load(&load, err) || (may_have_missed_server(&load) &&
                                 start_all_for(&load, err->message, err) && run_load(&load, err));
    if (!was_started && !(is_loaded && load.starts_database))
        cx_remark(order->run, "before %s is loaded: %s", load.name, failure.message);
    if (!load.starts_database)
        return is_loaded;
    return switch_units(order->run, order->services, "start", NULL, &database,
                        is_loaded ? err : &failure) &&
           is_loaded;
}

/* An application must not run on a database that is empty or half loaded. */
static bool fail_stopped(struct order *order, cx_err *err)
{
    bool is_stopped = has_application(order);
    cx_err failure;

    if (order->is_started && !stop_service(order, false, &failure)) {
        cx_remark(order->run, "the service runs without its data: %s", failure.message);
        is_stopped = false;
    }
    if (err->hint[0] != '\0') {
        if (is_stopped)
            cx_remark(order->run, "the service stays stopped until its dump is loaded");
        return false;
    }
    return cx_hint(
        err, "%s%scx-restore run --target DIR brings the stream back as a file",
        is_stopped ? "the service stays stopped: restore again, or an older backup by --at; " : "",
        order->job->place_count > 0 ? "the directories of the service are restored; " : "");
}

bool restore_replace_service(const cx_run *run, restore_job *job, const restore_services *services,
                             bool swaps, const char *scratch, json_t *loaded, cx_err *err)
{
    CX_AUTO(close_order) struct order order = {run, job->service, services, .job = job};
    CX_AUTO(cx_json_free) json_t *dumps = json_array();
    const json_t *dump;
    cx_err failure;
    size_t at;

    if (!restore_is_copy(&job->database)) /* no application knows the copy */
        restore_list_writers(job->service, &order.units);
    if (scratch != NULL)
        restore_list_dumps(job, scratch, dumps);
    if (((swaps || json_array_size(dumps) > 0) && !stop_service(&order, swaps, err)) ||
        (swaps && !restore_swap(job, err))) {
        if (!job->has_changed && !services->stays_stopped && !start_service(&order, &failure))
            cx_remark(run,
                      "the units of the service are stopped, and could not be started again: %s",
                      failure.message);
        return false;
    }
    json_array_foreach (dumps, at, dump) {
        const char *name = cx_json_text_or_empty(dump, "stream");
        CX_AUTO(cx_free) char *path = cx_format("%s/%s/%s", scratch, cx_manifest_streams, name);

        if (!load_stream(&order, json_object_get(restore_streams_of(job->service), name), path,
                         err))
            return fail_stopped(&order, err);
        json_array_append_new(loaded, json_string(name));
    }
    job->is_whole = true;
    return start_service(&order, err);
}

bool restore_run_last_command(const cx_run *run, const restore_job *job, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list argv = {0};
    CX_AUTO(cx_list_free) cx_list env = {0};

    if (!cx_service_command(job->service, restore_last_command(job->service), job->config->node_id,
                            false, &argv, &env, err))
        cx_wrap(err, "after_restore");
    else if (run_command(run,
                         &(cx_proc_spec){.argv = (const char *const *)argv.items,
                                         .env = (const char *const *)env.items,
                                         .folder = "/",
                                         .timeout_ms = restore_step_ms(run, AFTER_RESTORE_MS),
                                         .output_max = OUTPUT_MAX},
                         "after_restore", NULL, err))
        return true;
    return cx_hint(err,
                   "the data is restored; only this command of the service file is left to run");
}
