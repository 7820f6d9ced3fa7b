/* Reads the notes of a drained copy, and changes the outcomes of its checks. */
#include "drained.h"

#include <string.h>
#include <sys/stat.h>

#include "base/io.h"
#include "base/time.h"
#include "outcome.h"
#include "service/notes.h"
#include "service/restores.h"
#include "service/service.h"

enum { NOTE_MAX = 64 };

static bool is_quiet(const cx_config *config, const char *service)
{
    CX_AUTO(cx_json_free) json_t *until_seconds = cx_note_read(config, service, "/quiet-until");
    CX_AUTO(cx_json_free) json_t *restores = cx_restores_unfinished(config);
    const json_t *restore;
    size_t at;

    json_array_foreach (restores, at, restore)
        if (json_is_true(json_object_get(restore, "is_at_work")) &&
            cx_wall_ms() < cx_json_time_or_zero(restore, "quiet_until"))
            return true;
    return cx_wall_ms() / 1000 < json_integer_value(until_seconds);
}

bool service_is_any_out(const cx_config *config, const json_t *services)
{
    const json_t *service;
    size_t at;

    json_array_foreach (services, at, service) {
        const char *name = cx_json_text_or_empty(service, "service");

        if (is_quiet(config, name) || cx_service_paused_since(config, name) != 0)
            return true;
    }
    return false;
}

bool service_excuse_drained(const cx_config *config, const json_t *services, const char *check_key,
                            bool was_critical, json_t *outcome)
{
    CX_AUTO(cx_free) char *service = cx_strndup(check_key, strcspn(check_key, " "));
    const char *ok = cx_health_word(CX_HEALTH_OK);

    if (cx_json_has_text(outcome, "status", ok))
        return false;
    if (!is_quiet(config, service) &&
        (was_critical || (strcmp(service, CX_SERVICE_WEBSITES) == 0
                              ? !service_is_any_out(config, services)
                              : cx_service_paused_since(config, service) == 0)))
        return false;
    json_object_set_new(outcome, "status", json_string(ok));
    json_object_set_new(
        outcome, "message",
        json_sprintf("out of service on purpose: %s", cx_json_text_or_empty(outcome, "message")));
    return true;
}

bool service_has_notes(const cx_config *config, const char *service)
{
    CX_AUTO(cx_free) char *path = cx_note_path(config, service, "/");

    return cx_exists(path);
}

json_t *service_state(const cx_config *config, const char *service)
{
    CX_AUTO(cx_free) char *path = cx_note_path(config, service, "/state");
    CX_AUTO(cx_buffer_free) cx_buffer note = {0};
    cx_err ignored;

    if (!cx_exists(path))
        return json_string("active");
    if (!cx_read_file(path, NOTE_MAX, &note, &ignored) || note.size == 0)
        return json_string("draining");
    cx_buffer_add_text(&note, "");
    return cx_json_text_n((const char *)note.data, strcspn((const char *)note.data, "\n"));
}

void service_warn_drained(const cx_config *config, const char *service, json_t *outcomes)
{
    CX_AUTO(cx_free) char *path = cx_note_path(config, service, "/state");
    CX_AUTO(cx_free) char *message = NULL;
    struct stat about;
    json_t *outcome;

    if (stat(path, &about) < 0 || is_quiet(config, service))
        return;
    message = cx_format("this instance is still out of service: caxton service resume %s", service);
    outcome = service_outcome_of(CX_HEALTH_WARNING, message);
    json_object_set_new(outcome, "name", json_string("in_service"));
    json_object_set_new(outcome, "since", cx_json_time((int64_t)about.st_mtim.tv_sec * 1000));
    json_object_set_new(outcome, "checked_at", cx_json_time(cx_wall_ms()));
    json_array_append_new(outcomes, outcome);
}
