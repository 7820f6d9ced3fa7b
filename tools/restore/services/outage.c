#include "outage.h"

#include <poll.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "base/interrupt.h"
#include "base/io.h"
#include "base/time.h"
#include "cli/ask.h"
#include "service/notes.h"
#include "service/restores.h"

enum { QUIET_MS = 15 * 60 * 1000, LOCK_MS = 60 * 1000, BACKUP_MS = 60 * 60 * 1000, LOOK_MS = 500 };

static const cx_config *config_of(const restore_outage *outage)
{
    return outage->way_back.config;
}

/* Runs a command of restore-users. `more` (may be NULL) is added to the question. answer (may be NULL) gets a new reference. */
static bool call_script(const restore_outage *outage, const char *command, const json_t *more,
                        json_t **answer, cx_err *err)
{
    CX_AUTO(cx_json_free)
    json_t *question = json_pack("{s:O, s:O, s:o}", "users", outage->users, "idle", outage->idle,
                                 "hold", cx_json_text(outage->hold));

    json_object_update(question, (json_t *)more);
    return restore_call_script(outage->run, config_of(outage), "lib/restore-users", command,
                               question, answer, err) ||
           cx_wrap(err, "%s the users of the data", command);
}

static char *list_names(const json_t *users)
{
    CX_AUTO(cx_buffer_free) cx_buffer names = {0};
    const json_t *user;
    size_t at;

    json_array_foreach (users, at, user)
        if (json_object_get(user, "is_idle") == NULL)
            cx_buffer_addf(&names, "%s%s", names.size > 0 ? ", " : "",
                           cx_json_text_or_empty(user, "name"));
    return cx_buffer_take_text(&names);
}

/* ---- the note */

static bool is_noted(const restore_outage *outage)
{
    return outage->way_back.claim_fd >= 0 && json_object_get(outage->note, "paths") != NULL;
}

static char *name_hold(const restore_outage *outage, const char *id)
{
    CX_AUTO(cx_free) char *name = cx_format("cx-restore.%s", id);

    return cx_note_path(config_of(outage), name, ".hold");
}

static bool save_note(const restore_outage *outage, cx_err *err)
{
    CX_AUTO(cx_free) char *name = cx_restore_note_name(outage->way_back.id);

    return !is_noted(outage) ||
           (cx_note_write(config_of(outage), name, "", outage->note, true, err) &&
            cx_replace(outage->hold, 0644, cx_bytes_of(""), err));
}

/* A note of 0.7.0 has --stop-users at the end of each command. */
static bool has_command(const json_t *note, const char *command)
{
    CX_AUTO(cx_free) char *longer = cx_format("%s --stop-users", command);

    return cx_json_has_text(note, "command", command) || cx_json_has_text(note, "command", longer);
}

/* A terminal that closes ends the restore as Ctrl-C does, so that it clears up. */
static void catch_hangup(void)
{
    struct sigaction action;

    if (sigaction(SIGHUP, NULL, &action) == 0 && action.sa_handler != SIG_IGN &&
        sigaction(SIGTERM, NULL, &action) == 0)
        sigaction(SIGHUP, &action, NULL);
}

bool restore_outage_open(restore_outage *outage, const char *id, const char *command,
                         restore_covers *covers, const void *arg, cx_err *err)
{
    CX_AUTO(cx_json_free)
    json_t *notes =
        config_of(outage)->path[0] != '\0' ? cx_restores_unfinished(config_of(outage)) : NULL;
    json_t *note;
    size_t at;

    catch_hangup();
    outage->is_asked &= !outage->run->dry_run && cx_can_ask();
    outage->users = json_array();
    outage->idle = json_array();
    outage->locks = json_array();
    outage->earlier = json_array();
    json_array_foreach (notes, at, note) {
        const bool is_same = has_command(note, command);

        if (!is_same &&
            !(covers != NULL ? covers(note, arg) : cx_json_has_text(note, "id", id ?: "")))
            continue;
        if (json_is_true(json_object_get(note, "is_at_work")))
            return cx_fail(err, CX_BUSY, "another restore is at work");
        if (cx_json_int_or_zero(note, "version") != 1)
            return cx_fail(err, CX_INVALID, "a later release of cx has not ended its restore");
        json_array_append(outage->earlier, note);
        if (id != NULL || strstr(cx_json_text_or_empty(note, "command"), " --take-back ") != NULL)
            continue;
        id = cx_json_text_or_empty(note, "id");
        outage->is_resumed = is_same;
    }
    if (outage->run->dry_run)
        outage->way_back.id = cx_strdup(id ?: "");
    else if (!restore_way_back_open(&outage->way_back, id, &outage->no_notes, err))
        return false;

    CX_AUTO(cx_free) char *take_back = restore_way_back_command(outage->way_back.id);

    outage->hold = name_hold(outage, outage->way_back.id);
    outage->note = json_pack("{s:i, s:s, s:o, s:s}", "version", 1, "id", outage->way_back.id,
                             "command", cx_json_text(command), "take_back", take_back);
    return true;
}

static void release_backups(restore_outage *outage)
{
    const json_t *fd;
    size_t at;

    json_array_foreach (outage->locks, at, fd)
        close((int)json_integer_value(fd));
    json_array_clear(outage->locks);
    cx_fd_close(&outage->lock_fd);
}

void restore_outage_close(restore_outage *outage)
{
    release_backups(outage);
    cx_json_free(&outage->locks);
    cx_json_free(&outage->users);
    cx_json_free(&outage->idle);
    cx_json_free(&outage->note);
    cx_json_free(&outage->earlier);
    cx_free(&outage->hold);
    restore_way_back_close(&outage->way_back);
}

/* ---- before */

static void add_users(restore_outage *outage, const json_t *users)
{
    json_t *user;
    size_t at;

    json_array_foreach (users, at, user)
        if (cx_json_find(outage->users, "name", cx_json_text_or_empty(user, "name")) == NULL &&
            cx_json_find(outage->idle, "name", cx_json_text_or_empty(user, "name")) == NULL)
            json_array_append(json_object_get(user, "is_idle") ? outage->idle : outage->users,
                              user);
}

bool restore_outage_find(restore_outage *outage, const json_t *scope, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *found = NULL;
    const json_t *note;
    size_t at;

    if (outage->way_back.claim_fd >= 0 &&
        !cx_service_lock_data(config_of(outage), "cx-restore", LOCK_MS, &outage->lock_fd, err)) {
        if (err->code == CX_BUSY)
            return cx_fail(err, CX_BUSY, "another restore is at work");
        outage->no_notes = *err;
        cx_fd_close(&outage->way_back.claim_fd);
    }
    json_array_foreach (outage->earlier, at, note) {
        add_users(outage, json_object_get(note, "stopped"));
        add_users(outage, json_object_get(note, "idle"));
    }
    if (scope == NULL || geteuid() != 0 || config_of(outage)->path[0] == '\0')
        return true;
    if (!call_script(outage, "find", scope, &found, err))
        return false;

    CX_AUTO(cx_free) char *names = list_names(found);

    if (outage->may_stop)
        add_users(outage, found);
    else if (names[0] != '\0')
        cx_remark(outage->run, "these use the data, and are not stopped: %s", names);
    return true;
}

bool restore_outage_allow(const restore_outage *outage, const char *reason, cx_err *err)
{
    if (!outage->has_consent && !outage->is_asked && !outage->run->dry_run)
        return cx_fail(err, CX_USAGE, "this restore could not be taken back: %s", reason) ||
               cx_hint(err, "add --yes; nothing was restored");
    cx_remark(outage->run, "no command takes this restore back: %s", reason);
    return true;
}

bool restore_outage_confirm(const restore_outage *outage, const char *plan, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    const json_t *user;
    size_t at;

    if (!outage->is_asked)
        return true;
    cx_buffer_addf(&text, "This replaces:\n%s%s\n", plan,
                   json_array_size(outage->users) > 0 ? "It stops for that, and starts again:"
                                                      : "Nothing needs to be stopped.");
    json_array_foreach (outage->users, at, user) {
        cx_buffer_add_text(&text, "  ");
        cx_add_for_people(&text, cx_json_text_or_empty(user, "name"));
        cx_buffer_add_text(&text, "\n");
    }
    cx_buffer_add_text(&text, "Go on?");
    return cx_ask((const char *)text.data, false) ||
           cx_fail(err, CX_BUSY, "not confirmed: nothing was changed");
}

/* ---- the stop and the start */

static bool switch_users(const restore_outage *outage, const char *verb, cx_err *err)
{
    return json_array_size(outage->users) + json_array_size(outage->idle) == 0 ||
           call_script(outage, verb, NULL, NULL, err);
}

/* Their users are in the new note. A record that the restore does not go on with no longer fits the data. */
static bool drop_earlier(const restore_outage *outage, cx_err *err)
{
    CX_AUTO(cx_free) char *own = cx_restore_note_name(outage->way_back.id);
    const json_t *note;
    size_t at;

    json_array_foreach (outage->earlier, at, note) {
        const char *id = cx_json_text_or_empty(note, "id");
        CX_AUTO(cx_free) char *hold = name_hold(outage, id);
        CX_AUTO(cx_free)
        char *path = cx_note_path(config_of(outage), cx_json_text_or_empty(note, "file"), "");

        if ((strcmp(id, outage->way_back.id) != 0 &&
             !(cx_remove_file(hold, err) && restore_way_back_remove(config_of(outage), id, err))) ||
            (!cx_json_has_text(note, "file", own) && !cx_remove_file(path, err)))
            return false;
    }
    return true;
}

/* Keeps out the backups of these paths that belong to no service of the record. */
static bool await_readers(restore_outage *outage, cx_err *err)
{
    const json_t *paths = json_object_get(outage->note, "paths");
    const int64_t until_ms = cx_now_ms() + restore_step_ms(outage->run, BACKUP_MS);
    int fd = -1;

    for (int tries = 0; !cx_restore_lock_paths(config_of(outage), paths, true, &fd); tries++) {
        if (tries == 0)
            cx_remark(outage->run, "waiting: a backup reads these files");
        if (cx_interrupted())
            return cx_fail(err, CX_INTERRUPTED, "interrupted");
        if (cx_now_ms() >= until_ms)
            return cx_fail(err, CX_BUSY, "a backup still reads these files; no data was restored");
        poll(NULL, 0, LOOK_MS);
    }
    if (fd >= 0)
        json_array_append_new(outage->locks, json_integer(fd));
    return true;
}

bool restore_outage_begin(restore_outage *outage, const json_t *services, cx_err *err)
{
    CX_AUTO(cx_free) char *names = list_names(outage->users);
    const json_t *service;
    size_t at;

    json_array_foreach (services, at, service) {
        int fd = -1;

        if (!restore_await_backup(outage->run, config_of(outage), json_string_value(service), &fd,
                                  err))
            return false;
        if (fd >= 0)
            json_array_append_new(outage->locks, json_integer(fd));
    }
    if (!await_readers(outage, err))
        return false;
    signal(SIGHUP, SIG_IGN); /* a switch that has begun is better ended */
    json_object_set(outage->note, "stopped", outage->users);
    json_object_set(outage->note, "idle", outage->idle);
    if (json_array_size(outage->users) > 0) {
        json_object_set_new(outage->note, "quiet_until", cx_json_time(cx_wall_ms() + QUIET_MS));
        cx_remark(outage->run, "stopping %s. If this is cut off, the same command goes on", names);
        outage->stopped_ms = cx_now_ms();
    }
    return (save_note(outage, err) && switch_users(outage, "stop", err) &&
            (!is_noted(outage) || drop_earlier(outage, err))) ||
           restore_outage_fail(outage, false, err);
}

bool restore_outage_fail(restore_outage *outage, bool has_changed, cx_err *err)
{
    CX_AUTO(cx_free) char *names = list_names(outage->users);
    cx_err ignored; /* the note then stays, and tells of the restore */

    if (!has_changed && json_array_size(outage->earlier) == 0) {
        (void)!restore_outage_end(outage, &ignored);
        return false;
    }
    /* An application must not run on data of two times. */
    if (json_array_size(outage->users) > 0)
        cx_remark(outage->run, "these stay stopped: %s", names);
    if (is_noted(outage) && save_note(outage, &ignored) && !outage->is_final &&
        !cx_json_has_text(outage->note, "command",
                          cx_json_text_or_empty(outage->note, "take_back")))
        cx_remark(outage->run, "to take this restore back: %s",
                  cx_json_text_or_empty(outage->note, "take_back"));
    return err->hint[0] == '\0' &&
           cx_hint(err, "the restore is done in part; the same command ends it");
}

bool restore_outage_end(restore_outage *outage, cx_err *err)
{
    CX_AUTO(cx_free) char *name = cx_restore_note_name(outage->way_back.id);
    CX_AUTO(cx_free) char *path = cx_note_path(config_of(outage), name, "");

    if (is_noted(outage) && !cx_remove_file(outage->hold, err))
        return false;
    if (!switch_users(outage, "start", err))
        cx_remark(outage->run, "%s", err->message);
    if (outage->stopped_ms > 0)
        outage->duration_ms = cx_now_ms() - outage->stopped_ms;
    if (is_noted(outage) && !cx_remove_file(path, err))
        return false;
    release_backups(outage);
    return true;
}

/* ---- the verdict */

bool restore_outage_judge(restore_outage *outage, json_t *worked, bool demands_nothing,
                          json_t *document)
{
    CX_AUTO(cx_json_free)
    json_t *question =
        json_pack("{s:O?, s:b}", "worked", worked, "demands_nothing", demands_nothing);
    json_t *verdict = NULL, *names = json_array(), *item;
    bool is_well = true;
    cx_err err;
    size_t at;

    json_array_foreach (outage->users, at, item)
        json_array_append(names, json_object_get(item, "name"));
    json_object_set_new(document, "stopped", names);
    if (outage->run->dry_run || config_of(outage)->path[0] == '\0' || geteuid() != 0)
        return true;
    if (json_array_size(names) > 0) {
        json_object_set_new(document, "started", json_true());
        json_object_set_new(document, "stopped_seconds",
                            cx_json_figure((double)outage->duration_ms / 1000));
        cx_remark(outage->run, "started again; asking the sites and checks");
    }
    if (!call_script(outage, "judge", question, &verdict, &err))
        verdict = json_pack("[{s:s, s:o, s:b, s:b}]", "name", "the sites and checks", "message",
                            cx_json_text(err.message), "is_ok", false, "is_demanded", true);
    json_array_foreach (verdict, at, item)
        is_well &= json_is_true(json_object_get(item, "is_ok")) ||
                   json_is_false(json_object_get(item, "is_demanded"));
    json_object_set_new(document, "verdict", verdict);
    return is_well;
}
