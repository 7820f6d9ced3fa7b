#include "old_databases.h"

#include <string.h>

#include "base/io.h"
#include "config/share.h"
#include "service/notes.h"
#include "service/restores.h"
#include "service/service_command.h"

enum { OUTPUT_MAX = 1024 * 1024, LIST_MS = 60 * 1000, DISCARD_MS = 3600 * 1000, LOCK_MS = 60000 };

struct survey {
    const cx_run *run;
    const cx_config *config;
    restore_is_named *is_named;
    bool discards;
    json_t *databases, *not_asked;
    size_t discarded;
};

/* Returns the command that reaches the server as the stream's `load` does, as a new reference. */
static json_t *make_command(const json_t *stream, const char *verb)
{
    json_t *load = json_object_get(stream, "load"), *words, *word;
    const char *loader = restore_find_loader(stream);
    size_t at;

    if (loader == NULL) {
        words = json_copy(load);
        json_array_set_new(words, 1, json_sprintf("%s-old", verb));
        return words;
    }

    CX_AUTO(cx_free) char *name = cx_format("services/old%s", strrchr(loader, '-'));
    CX_AUTO(cx_free) char *program = cx_share_path(name);

    words = json_array();
    json_array_foreach (load, at, word) {
        if (json_string_value(word) == loader)
            break;
        json_array_append(words, word);
    }
    json_array_append_new(words, cx_json_text(program));
    json_array_append_new(words, json_string(verb));
    return words;
}

/* Adds to `found` what the command prints, also if it then fails. */
static bool ask(const struct survey *survey, const json_t *service, json_t *stream,
                const char *verb, const char *only, json_t *found, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *asking = json_copy(stream);
    const int64_t limit_ms = strcmp(verb, "list") == 0 ? LIST_MS : DISCARD_MS;
    CX_AUTO(restore_call_free)
    restore_call call = {
        .spec = {.folder = "/", .timeout_ms = restore_step_ms(survey->run, limit_ms)},
        .omits_status = true};

    cx_list_take(&call.env, cx_format("CX_ONLY=%s", only));
    json_object_set_new(asking, "load", make_command(stream, verb));

    const bool has_answered =
        cx_service_stream_command(service, asking, "load", survey->config->node_id, &call.argv,
                                  &call.env, err) &&
        restore_call_run(survey->run, &call, err);

    for (char *rest = (char *)call.output.data, *line; (line = strsep(&rest, "\n")) != NULL;) {
        CX_AUTO(cx_json_free) json_t *database = NULL;

        if (line[0] == '\0')
            continue;
        if (!cx_json_parse(cx_bytes_of(line), OUTPUT_MAX, "the list of databases", &database, err))
            return false;
        json_array_append(found, database);
    }
    return has_answered;
}

/* Several services may have dumps of one server. */
static bool is_known(const struct survey *survey, const json_t *database)
{
    const json_t *known;
    size_t at;

    json_array_foreach (survey->databases, at, known)
        if (json_equal(json_object_get(known, "where"), json_object_get(database, "where")) &&
            json_equal(json_object_get(known, "name"), json_object_get(database, "name")))
            return true;
    return false;
}

/* A note of 0.7.0 names no databases. */
static bool is_unfinished(const cx_config *config, const char *service)
{
    CX_AUTO(cx_json_free) json_t *notes = cx_restores_unfinished(config);
    const json_t *note;
    size_t at;

    json_array_foreach (notes, at, note)
        if (json_object_get(note, "databases") == NULL ||
            cx_json_find(json_object_get(note, "databases"), "service", service) != NULL)
            return true;
    return cx_restore_is_at_work(config, "databases");
}

static bool visit_stream(struct survey *survey, const json_t *service, json_t *stream, cx_err *err)
{
    const char *name = cx_json_text_or_empty(service, "service");
    bool is_spared = false;
    const bool discards = survey->discards && !survey->run->dry_run;
    CX_AUTO(cx_json_free) json_t *found = json_array();
    CX_AUTO(cx_fd_close) int lock_fd = -1;
    json_t *database;
    size_t at;

    /* A restore that is under way needs the old data if its load fails. */
    if (discards && !cx_service_lock_data(survey->config, name, LOCK_MS, &lock_fd, err))
        return false;

    const bool is_listed = ask(survey, service, stream, "list", "", found, err);

    json_array_foreach (found, at, database) {
        json_object_set_new(database, "service", cx_json_text(name));
        if (is_known(survey, database) || !survey->is_named(survey->run, database))
            continue;
        json_array_append(survey->databases, database);
        if (survey->discards && is_unfinished(survey->config, name))
            is_spared = true;
        else if (discards && !ask(survey, service, stream, "discard",
                                  cx_json_text_or_empty(database, "name"), NULL, err))
            return false;
        else
            survey->discarded += survey->discards;
    }
    return is_spared ? cx_fail(err, CX_BUSY, "a restore of it has not ended") : is_listed;
}

static void note_not_asked(struct survey *survey, const char *service, const cx_err *why)
{
    json_array_append_new(survey->not_asked,
                          json_pack("{s:o, s:o}", "service", cx_json_text(service), "reason",
                                    cx_json_text(why->message)));
}

bool restore_add_old_databases(const cx_run *run, const cx_config *config,
                               restore_is_named *is_named, bool discards, json_t *result,
                               cx_err *err)
{
    struct survey survey = {run, config, is_named, discards, json_array(), json_array(), 0};
    CX_AUTO(cx_json_free) json_t *services = NULL;
    json_t *service, *stream;
    const char *name;
    size_t at;

    if (!cx_services_load(config, &services, err))
        note_not_asked(&survey, NULL, err);
    json_array_foreach (services, at, service)
        json_object_foreach (restore_streams_of(service), name, stream)
            if (restore_has_known_loader(stream) && !visit_stream(&survey, service, stream, err))
                note_not_asked(&survey, cx_json_text_or_empty(service, "service"), err);
    json_object_update_new(result, json_pack("{s:o, s:I, s:o}", "databases", survey.databases,
                                             "databases_discarded", (json_int_t)survey.discarded,
                                             "not_asked", survey.not_asked));
    if (survey.discarded > 0 && !run->dry_run)
        json_object_set_new(result, "changed", json_true());
    return !cx_interrupted() || cx_fail(err, CX_INTERRUPTED, "interrupted");
}
