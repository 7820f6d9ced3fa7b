#include "outage.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "base/io.h"
#include "base/proc.h"
#include "base/time.h"
#include "cli/terminal.h"
#include "config/share.h"
#include "service/notes.h"

enum { OUTPUT_MAX = 4 * 1024 * 1024, QUIET_MS = 15 * 60 * 1000, ANSWER_SIZE = 64 };

/* Runs a command of restore-users. answer (may be NULL) gets a new reference. */
static bool call_script(const char *command, const json_t *question, json_t **answer,
                        const cx_config *config, cx_err *err)
{
    CX_AUTO(cx_free) char *program = cx_script_path("lib/restore-users");
    CX_AUTO(cx_free) char *input = cx_json_line(question);
    CX_AUTO(cx_free) char *variable = cx_format("CX_CONFIG=%s", config->path);
    CX_AUTO(cx_proc_result_free) cx_proc_result result = {0};
    const cx_proc_spec spec = {.argv = (const char *const[]){program, command, NULL},
                               .env = (const char *const[]){variable, NULL},
                               .input = cx_bytes_of(input),
                               .output_max = OUTPUT_MAX,
                               .is_repair = strcmp(command, "start") == 0};

    if (!cx_proc_run(&spec, &result, err))
        return false;
    if (result.status != 0)
        return cx_fail(err, CX_UNAVAILABLE, "%s the users of the data: %s", command,
                       restore_last_words(&result.errors));
    return answer == NULL ||
           cx_json_parse(cx_buffer_bytes(&result.output), OUTPUT_MAX, program, answer, err);
}

static char *list_names(const json_t *users)
{
    CX_AUTO(cx_buffer_free) cx_buffer names = {0};
    const json_t *user;
    size_t at;

    json_array_foreach (users, at, user)
        cx_buffer_addf(&names, "%s%s", at > 0 ? ", " : "", cx_json_text_or_empty(user, "name"));
    return cx_buffer_take_text(&names);
}

/* ---- the note */

bool restore_outage_save(restore_outage *outage, cx_err *err)
{
    return outage->note == NULL ||
           cx_note_write(outage->config, CX_RESTORE_NOTE, "", outage->note, false, err);
}

bool restore_outage_open(restore_outage *outage, const char *command, cx_err *err)
{
    CX_AUTO(cx_free) char *id = restore_make_suffix();

    outage->users = json_array();
    outage->locks = json_array();
    if (outage->config->path[0] == '\0' || outage->run->dry_run)
        return true;
    if (!cx_service_lock_data(outage->config, "cx-restore", 0, &outage->lock_fd, err)) {
        if (err->code == CX_BUSY)
            return cx_fail(err, CX_BUSY, "another restore is at work");
        if (outage->may_stop && geteuid() == 0)
            return cx_hint(err, "a restore notes there what it stops; nothing was restored");
        cx_remark(outage->run, "nothing is stopped, and no command takes this restore back: %s",
                  err->message);
        return true;
    }
    outage->earlier = cx_note_read(outage->config, CX_RESTORE_NOTE, "");
    if (outage->earlier != NULL && cx_json_int_or_zero(outage->earlier, "version") != 1)
        return cx_fail(err, CX_INVALID, "a later release of cx has not ended its restore");
    outage->is_resumed = cx_json_has_text(outage->earlier, "command", command);
    outage->note = outage->is_resumed ? json_copy(outage->earlier)
                                      : json_pack("{s:i, s:o, s:s, s:O*}", "version", 1, "command",
                                                  cx_json_text(command), "id", id, "stopped",
                                                  json_object_get(outage->earlier, "stopped"));
    return true;
}

static void release_backups(restore_outage *outage)
{
    const json_t *fd;
    size_t at;

    json_array_foreach (outage->locks, at, fd)
        close((int)json_integer_value(fd));
    json_array_clear(outage->locks);
}

/* A restore that has changed nothing leaves the note as it has found it. */
void restore_outage_close(restore_outage *outage)
{
    CX_AUTO(cx_free) char *path = cx_note_path(outage->config, CX_RESTORE_NOTE, "");
    cx_err ignored; /* the next restore then starts what runs already */

    if (outage->note != NULL && !outage->keeps_note)
        (void)!(outage->earlier != NULL ? cx_note_write(outage->config, CX_RESTORE_NOTE, "",
                                                        outage->earlier, false, &ignored)
                                        : cx_remove_file(path, &ignored));
    release_backups(outage);
    cx_json_free(&outage->locks);
    cx_json_free(&outage->users);
    cx_json_free(&outage->note);
    cx_json_free(&outage->earlier);
    cx_fd_close(&outage->lock_fd);
}

/* ---- before */

bool restore_can_ask(const cx_run *run)
{
    return !run->dry_run && isatty(STDIN_FILENO) && isatty(STDERR_FILENO);
}

bool restore_outage_find(restore_outage *outage, const json_t *scope, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *found = NULL;
    json_t *user;
    size_t at;

    json_array_extend(outage->users, json_object_get(outage->note, "stopped"));
    if ((outage->note == NULL && !outage->run->dry_run) || geteuid() != 0 ||
        outage->config->path[0] == '\0')
        return true;
    if (!call_script("find", scope, &found, outage->config, err))
        return false;
    json_array_foreach (found, at, user)
        if (cx_json_find(outage->users, "name", cx_json_text_or_empty(user, "name")) != NULL)
            json_array_remove(found, at--);
    if (outage->may_stop) {
        json_array_extend(outage->users, found);
    } else if (json_array_size(found) > 0) {
        CX_AUTO(cx_free) char *names = list_names(found);

        cx_remark(outage->run, "only with --stop-users are these stopped and started: %s", names);
    }
    return true;
}

bool restore_outage_confirm(const restore_outage *outage, const char *plan, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0}, fitted = {0};
    char answer[ANSWER_SIZE] = "";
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
    cx_add_fitted(&fitted, (const char *)text.data, cx_terminal_columns(STDERR_FILENO));
    fprintf(stderr, "%sGo on? [y/N] ", (const char *)fitted.data);
    if (fgets(answer, sizeof answer, stdin) == NULL)
        fputc('\n', stderr);
    answer[strcspn(answer, " \r\n")] = '\0';
    return strcasecmp(answer, "y") == 0 || strcasecmp(answer, "yes") == 0 ||
           cx_fail(err, CX_BUSY, "not confirmed: nothing was changed");
}

/* ---- the stop and the start */

bool restore_outage_begin(restore_outage *outage, const cx_list *services, cx_err *err)
{
    CX_AUTO(cx_free) char *names = list_names(outage->users);

    if (outage->note == NULL)
        return true;
    for (size_t i = 0; i < services->count; i++) {
        int fd = -1;

        if (!restore_await_backup(outage->run, outage->config, services->items[i], &fd, err))
            return false;
        if (fd >= 0)
            json_array_append_new(outage->locks, json_integer(fd));
    }
    json_object_set_new(outage->note, "has_begun", json_true());
    json_object_set(outage->note, "stopped", outage->users);
    if (json_array_size(outage->users) == 0)
        return restore_outage_save(outage, err);
    json_object_set_new(outage->note, "quiet_until", cx_json_time(cx_wall_ms() + QUIET_MS));
    if (!restore_outage_save(outage, err))
        return false;
    cx_remark(outage->run, "stopping %s. If this is cut off, the same command goes on", names);
    outage->stopped_ms = cx_now_ms();
    return call_script("stop", outage->users, NULL, outage->config, err) ||
           restore_outage_fail(outage, false, err);
}

static bool start_users(restore_outage *outage)
{
    cx_err err;

    if (json_array_size(outage->users) == 0 ||
        call_script("start", outage->users, NULL, outage->config, &err))
        return true;
    cx_remark(outage->run, "%s", err.message);
    return false;
}

bool restore_outage_fail(restore_outage *outage, bool has_changed, cx_err *err)
{
    CX_AUTO(cx_free) char *names = list_names(outage->users);
    cx_err ignored;

    /* An application must not run on data of two times. */
    outage->keeps_note = has_changed ||
                         json_is_true(json_object_get(outage->earlier, "has_begun")) ||
                         !start_users(outage);
    if (!outage->keeps_note || outage->note == NULL)
        return false;
    json_object_del(outage->note, "quiet_until");
    (void)!restore_outage_save(outage, &ignored);
    if (json_array_size(outage->users) == 0)
        return cx_hint(err, "the restore is done in part; the same command ends it");
    cx_remark(outage->run, "these stay stopped: %s", names);
    return cx_hint(err, "the same command ends the restore, and starts %s", names);
}

bool restore_outage_end(restore_outage *outage, cx_err *err)
{
    (void)start_users(outage);
    if (outage->stopped_ms > 0)
        outage->duration_ms = cx_now_ms() - outage->stopped_ms;
    release_backups(outage);
    cx_json_free(&outage->earlier);
    if (outage->note == NULL)
        return true;
    json_object_del(outage->note, "quiet_until"); /* it would make every check pass */
    json_object_del(outage->note, "stopped");
    return restore_outage_save(outage, err);
}

/* ---- the verdict */

bool restore_outage_judge(restore_outage *outage, json_t *worked, bool demands_nothing,
                          json_t *document)
{
    CX_AUTO(cx_json_free)
    json_t *question = json_pack("{s:O, s:O?, s:b}", "users", outage->users, "worked", worked,
                                 "demands_nothing", demands_nothing);
    json_t *verdict = NULL, *names = json_array(), *item;
    bool is_well = true;
    cx_err err;
    size_t at;

    json_array_foreach (outage->users, at, item)
        json_array_append(names, json_object_get(item, "name"));
    json_object_set_new(document, "stopped", names);
    if (outage->note == NULL || geteuid() != 0)
        return true;
    if (json_array_size(names) > 0) {
        json_object_set_new(document, "started", json_true());
        json_object_set_new(document, "stopped_seconds",
                            cx_json_figure((double)outage->duration_ms / 1000));
        cx_remark(outage->run, "started again; asking the sites and checks");
    }
    if (!call_script("judge", question, &verdict, outage->config, &err))
        verdict = json_pack("[{s:s, s:o, s:b, s:b}]", "name", "the sites and checks", "message",
                            cx_json_text(err.message), "is_ok", false, "is_demanded", true);
    json_array_foreach (verdict, at, item)
        is_well &= json_is_true(json_object_get(item, "is_ok")) ||
                   json_is_false(json_object_get(item, "is_demanded"));
    json_object_set_new(document, "verdict", verdict);
    return is_well;
}
