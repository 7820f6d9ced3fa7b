#include "together.h"

#include <string.h>
#include <unistd.h>

#include "base/interrupt.h"
#include "base/shell_word.h"
#include "base/time.h"
#include "repo/backup_runs.h"
#include "restore/services/database_steps.h"
#include "restore/services/outage.h"
#include "restore/undo/way_back.h"
#include "service/service.h"
#include "together_result.h"

struct together {
    cx_run *run;
    const cx_config *config;
    restore_options option;
    char at[CX_TIME_TEXT_SIZE];
    restore_part *parts; /* the databases, then the paths */
    size_t count;        /* of those that are open */
    json_t *prepared;    /* the records of the databases that are not switched yet */
    json_t *scope, *way_back;
    cx_list services; /* those of this host that have dumps */
    restore_outage outage;
};

static void close_together(struct together *together)
{
    const json_t *database;
    size_t at;

    json_array_foreach (together->prepared, at, database)
        restore_drop_database(together->run, together->config, database);
    while (together->count > 0) { /* a part may use the lock of an earlier one */
        restore_part *part = &together->parts[--together->count];

        together->outage.keeps_note |= part->job.resume.keeps_stages || part->dumps.stays;
        restore_part_close(part);
    }
    cx_free(&together->parts);
    cx_list_free(&together->services);
    cx_json_free(&together->prepared);
    cx_json_free(&together->scope);
    cx_json_free(&together->way_back);
    restore_outage_close(&together->outage);
}

static size_t count_parts(const restore_options *option)
{
    return option->databases.count + option->paths.count;
}

static void add_option(cx_buffer *command, const char *name, const char *value)
{
    CX_AUTO(cx_free) char *word = value != NULL ? cx_shell_word(value) : NULL;

    if (word != NULL)
        cx_buffer_addf(command, " %s%s", name, word);
}

static char *format_command(const cx_run *run, const restore_options *option)
{
    CX_AUTO(cx_buffer_free) cx_buffer command = {0};

    cx_buffer_add_text(&command, "sudo caxton restore");
    add_option(&command, "", run->arg_count > 0 ? run->args[0] : NULL);
    for (size_t i = 0; i < option->paths.count; i++)
        add_option(&command, "--path ", option->paths.items[i]);
    for (size_t i = 0; i < option->databases.count; i++)
        add_option(&command, "--database ", option->databases.items[i]);
    add_option(&command, "--service ", option->service);
    add_option(&command, "--name ", option->source.name);
    add_option(&command, "--stream ", option->database_stream);
    add_option(&command, "--at ", option->source.at);
    cx_buffer_addf(&command, "%s --stop-users", option->exact ? " --exact" : "");
    return cx_buffer_take_text(&command);
}

/* ---- 1: the time, and the parts */

/* Lowers a limit that falls into a run to just before that run, unless it is the first. */
static bool keep_to_whole_run(const struct together *together, int64_t *limit_ms, cx_err *err)
{
    cx_run silent = *together->run;
    CX_AUTO(cx_source_close) cx_source source = {0};
    const cx_stored_backups *stored = &source.backups;

    silent.quiet = true; /* each part makes the same remarks */
    if (!cx_source_open(&silent, together->config, &together->option.source, CX_SOURCE_ANY, &source,
                        err) ||
        !cx_source_list(&source, err))
        return false;
    *limit_ms = source.limit_ms;
    for (size_t first = 0, end; first < stored->count; first = end) {
        CX_AUTO(cx_manifest_free) cx_manifest *manifest = NULL;

        end = cx_backup_run_end(stored, first, CX_SERVICE_REST);
        if (first == 0 || stored->items[end - 1].created_ms + 999 <= source.limit_ms ||
            !cx_source_is_in_time(&source, &stored->items[first]) ||
            cx_source_is_in_time(&source, &stored->items[end - 1]))
            continue;
        if (!cx_source_manifest(&source, stored->items[first].id, &manifest, err))
            return false;
        *limit_ms = manifest->created_ms - 1;
        break;
    }
    return true;
}

static bool choose_time(struct together *together, cx_err *err)
{
    cx_source_options *source = &together->option.source;
    restore_outage *outage = &together->outage;
    const int64_t now_ms = cx_wall_ms();
    int64_t typed_ms = now_ms, limit_ms;

    if (together->run->arg_count > 0 || (source->latest && source->at != NULL))
        return true;
    if (source->at != NULL && !cx_time_parse_typed(source->at, true, &typed_ms, err))
        return true; /* the first part names the fault */
    limit_ms = typed_ms;
    if (outage->is_resumed) {
        cx_remark(together->run, "this restore was cut off, and goes on with the same backups");
        limit_ms = cx_json_time_or_zero(outage->note, "at");
    } else if (source->at != NULL && count_parts(&together->option) > 1 &&
               !keep_to_whole_run(together, &limit_ms, err)) {
        return false;
    }
    if (limit_ms < typed_ms) {
        source->at = cx_time_text(limit_ms, together->at);
        source->latest = false;
    }
    json_object_set_new(outage->note, "at", cx_json_time(limit_ms < now_ms ? limit_ms : now_ms));
    return restore_outage_save(outage, err);
}

/* Opens and fetches the part from the one service that has its database, which only the dumps tell. */
static bool search_database(struct together *together, restore_options option, restore_part *part,
                            cx_err *err)
{
    const char *found = NULL;

    for (size_t i = 0; i < together->services.count; i++) {
        CX_AUTO(restore_part_close) restore_part other = {0};
        restore_part *tried = found == NULL ? part : &other;

        option.service = together->services.items[i];
        if (restore_part_open(together->run, together->config, &option, NULL, tried, err) &&
            restore_part_compare(together->run, tried, err) &&
            restore_part_fetch(together->run, tried, err)) {
            if (found != NULL)
                return cx_fail(err, CX_USAGE, "both %s and %s have a database %s", found,
                               option.service, option.database) ||
                       cx_hint(err, "choose one with --service; nothing was restored");
            found = option.service;
        } else if (err->code == CX_NOT_FOUND) {
            restore_part_close(tried);
        } else {
            return cx_wrap(err, "%s", option.service);
        }
    }
    return found != NULL ||
           cx_fail(err, CX_NOT_FOUND, "no dump of that time has a database %s", option.database) ||
           cx_hint(err, "with --service, the error lists its databases; nothing was restored");
}

static bool open_part(struct together *together, cx_err *err)
{
    const size_t number = together->count++, databases = together->option.databases.count;
    restore_part *part = &together->parts[number];
    restore_options option = together->option;

    if (number < databases) {
        option.database = option.databases.items[number];
        option.exact = false;
        if (together->services.count > 1)
            return search_database(together, option, part, err);
    } else {
        option.source.path = option.paths.items[number - databases];
        option.service = option.database_stream = NULL;
    }
    if (!restore_part_open(together->run, together->config, &option, number > 0 ? part - 1 : NULL,
                           part, err))
        return false;
    if (count_parts(&option) > 1) {
        part->backup.accepts_loss = option.partial;
        part->job.resume.takes_default = false; /* an earlier stage may be another part's */
    }
    return number < databases ||
           (restore_is_in_place(&part->job) && !restore_part_stops_node(part)) ||
           cx_fail(err, CX_USAGE, "%s belongs to cx itself", option.source.path) ||
           cx_hint(err, "restore it with --path alone");
}

/* ---- 2: fetching */

static bool fetch_part(struct together *together, restore_part *part, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *database = json_object();

    part->job.is_asked = together->outage.is_asked && !together->run->dry_run;
    if (part->dumps.path == NULL && /* else the search has fetched it */
        !(restore_part_compare(together->run, part, err) &&
          (together->run->dry_run || restore_part_fetch(together->run, part, err))))
        return false;
    if (together->run->dry_run || !part->job.database.is_chosen)
        return true;
    if (!restore_prepare_database(together->run, &part->job, part->dumps.path, database, err))
        return false;
    json_array_append(together->prepared, database);
    return true;
}

static bool explain_failure(const restore_part *part, cx_err *err)
{
    restore_explain(&part->job, err);
    return false;
}

/* ---- 3: the users */

/* Only the service's own units are stopped for a call that has nothing but databases. */
static bool stops_only_service(const restore_options *option)
{
    return option->paths.count == 0 && !option->stop_users;
}

static bool has_server_on_host(const json_t *service)
{
    const char *name;
    json_t *stream;

    json_object_foreach (restore_streams_of(service), name, stream)
        if (restore_find_loader(stream) != NULL)
            return true;
    return false;
}

static bool find_users(struct together *together, cx_err *err)
{
    const restore_options *option = &together->option;
    CX_AUTO(cx_list_free) cx_list units = {0};
    json_t *scope = together->scope =
        json_pack("{s:[], s:[], s:[]}", "paths", "databases", "container_databases");

    for (size_t i = 0; i < together->count; i++) {
        restore_job *job = &together->parts[i].job;

        if (!job->database.is_chosen) {
            restore_add_to_scope(job, option->databases.count > 0, scope);
            continue;
        }
        restore_list_writers(job->service, &units);
        if (!stops_only_service(option))
            json_array_append_new(json_object_get(scope, has_server_on_host(job->service)
                                                             ? "databases"
                                                             : "container_databases"),
                                  cx_json_text(restore_name(job->database.name)));
    }
    json_object_set_new(scope, "units", cx_json_texts(&units));
    return restore_outage_find(&together->outage, scope, err);
}

static bool try_parts(struct together *together, cx_err *err)
{
    for (size_t i = 0; i < together->count; i++) {
        restore_part *part = &together->parts[i];
        const json_t *user;
        size_t at;

        json_array_foreach (together->outage.users, at, user)
            cx_list_add(&part->job.held.stopped, json_string_value(json_object_get(user, "unit"))
                                                     ?: cx_json_text_or_empty(user, "container"));
        if (!restore_part_try(together->run, part, err))
            return explain_failure(part, err);
    }
    return true;
}

/* ---- 4 and 5: the switch */

static const char *id_of(const struct together *together)
{
    return cx_json_text_or_empty(together->outage.note, "id");
}

static bool has_way_back(const struct together *together)
{
    return together->outage.note != NULL && !together->option.discard_old;
}

static void remark_way_back(const struct together *together)
{
    CX_AUTO(cx_free) char *command = restore_way_back_command(id_of(together));

    if (has_way_back(together))
        cx_remark(together->run, "to take this restore back: %s", command);
}

static bool fail_finish(const struct together *together, cx_err *err)
{
    remark_way_back(together);
    return cx_wrap(err, "the data is restored");
}

static bool save_way_back(const struct together *together, cx_err *err)
{
    return !has_way_back(together) ||
           restore_way_back_save(together->config, id_of(together), together->way_back, err);
}

/* An earlier try may have kept the databases that the way back leads to. */
static bool open_way_back(struct together *together, cx_err *err)
{
    const json_t *database;
    size_t at;

    if (together->outage.is_resumed &&
        (restore_way_back_read(together->config, id_of(together), &together->way_back, err) ||
         err->code != CX_NOT_FOUND))
        return together->way_back != NULL;
    together->way_back =
        json_pack("{s:i, s:o, s:O, s:[], s:[]}", "version", 1, "began_at",
                  cx_json_time(cx_wall_ms()), "scope", together->scope, "databases", "places");
    json_array_foreach (together->prepared, at, database) {
        /* Each has a second of its own, by which its kept copy is found. */
        CX_AUTO(cx_free) char *id = cx_backup_id(cx_wall_ms() - (int64_t)at * 1000, "x", "x", 0);
        json_t *record = json_deep_copy(database);

        json_object_set_new(record, "suffix", json_stringn(id, strcspn(id, "Z") + 1));
        json_array_append_new(json_object_get(together->way_back, "databases"), record);
    }
    return true;
}

static bool switch_database(struct together *together, restore_part *part, cx_err *err)
{
    const json_t *record = json_array_get(json_object_get(together->way_back, "databases"),
                                          (size_t)(part - together->parts));
    const json_t *database = json_array_get(together->prepared, 0);
    bool is_kept = false;

    if ((together->outage.is_resumed &&
         !restore_find_kept_database(together->run, together->config, record, &is_kept, err)) ||
        !restore_switch_database(together->run, together->config, database, part->dumps.path,
                                 is_kept ? NULL : cx_json_text_or_empty(record, "suffix"), err))
        return false;
    json_array_append(part->loaded, json_object_get(database, "stream"));
    json_array_remove(together->prepared, 0);
    return true;
}

static bool switch_files(struct together *together, restore_part *part, cx_err *err)
{
    json_t *places = json_object_get(together->way_back, "places");
    const size_t first = json_array_size(places);

    if (!restore_part_has_files(part))
        return true;
    restore_note_places(&part->job, places);
    if (!save_way_back(together, err) || !restore_swap(&part->job, err))
        return false;
    restore_note_kept(&part->job, places, first);
    return true;
}

static void list_services(const struct together *together, cx_list *names)
{
    for (size_t i = 0; i < together->count; i++) {
        const cx_host_view *view = &together->parts[i].backup.view;

        for (size_t j = 0; j < view->count; j++)
            if (view->layers[j].has_path && view->layers[j].name != NULL)
                cx_list_add_once(names, view->layers[j].name);
    }
}

static bool switch_parts(struct together *together, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list services = {0};
    restore_outage *outage = &together->outage;

    list_services(together, &services);
    if (!open_way_back(together, err) || !restore_outage_begin(outage, &services, err))
        return false;
    if (together->option.databases.count > 0 && !save_way_back(together, err))
        return restore_outage_fail(outage, false, err);
    for (size_t i = 0; i < together->count; i++) {
        restore_part *part = &together->parts[i];
        const bool is_database = part->job.database.is_chosen;

        if (is_database ? switch_database(together, part, err) : switch_files(together, part, err))
            continue;
        restore_explain(&part->job, err);

        /* A loader that fails by itself puts its database back. */
        const bool has_changed = i > 0 || !is_database || err->code != CX_UNAVAILABLE;

        if (has_changed || outage->is_resumed)
            remark_way_back(together); /* the same command may fail again and again */
        return restore_outage_fail(outage, has_changed, err);
    }
    return restore_outage_end(outage, err) || fail_finish(together, err);
}

/* ---- 6: the end */

static bool finish_parts(struct together *together, cx_err *err)
{
    json_t *record;
    size_t at;

    json_array_foreach (json_object_get(together->way_back, "databases"), at, record) {
        bool is_kept;

        if (!restore_find_kept_database(together->run, together->config, record, &is_kept, err))
            return false;
        json_object_set_new(record, "is_kept", json_boolean(is_kept));
    }
    if (!save_way_back(together, err))
        return false;
    for (size_t i = 0; i < together->count; i++)
        if (!restore_part_finish(together->run, &together->parts[i], err))
            return false;
    return true;
}

/* Returns what had worked on this host when the rest of it was saved; NULL: that is not known. */
static json_t *find_what_worked(struct together *together, cx_host_view *view)
{
    cx_source *source = &together->parts[together->count - 1].backup.source;
    char *glob = CX_TAKE(source->glob);
    const cx_host_layer *rest;

    if (together->outage.note == NULL || source->backups.count == 0) {
        source->glob = glob;
        return NULL;
    }
    source->glob = cx_strdup("etc");
    cx_host_view_open(source, view);
    rest = cx_host_view_rest(view);
    cx_free(&source->glob);
    source->glob = glob;
    return rest != NULL ? json_object_get(rest->facts, "worked") : NULL;
}

static bool tell_result(struct together *together, cx_err *err)
{
    cx_run *run = together->run;
    CX_AUTO(cx_json_free)
    json_t *document = restore_tell_parts(run, together->parts, together->count);
    CX_AUTO(cx_free) char *command = restore_way_back_command(id_of(together));
    CX_AUTO(cx_host_view_close) cx_host_view view = {0};

    if (has_way_back(together))
        json_object_set_new(document, "take_back", json_string(command));
    if (!restore_outage_judge(&together->outage, find_what_worked(together, &view), false,
                              document))
        run->answer_no = true;
    if (!cx_emit(run, document, err))
        return false;
    for (size_t i = 0; i < together->count; i++)
        if (!restore_check_whole(&together->parts[i].backup, err))
            return false;
    return true;
}

bool restore_together(cx_run *run, const cx_config *config, const restore_options *option,
                      cx_err *err)
{
    const bool is_asked = restore_can_ask(run) && !stops_only_service(option);
    CX_AUTO(cx_free) char *command = format_command(run, option), *plan = NULL;
    CX_AUTO(close_together)
    struct together together = {
        .run = run,
        .config = config,
        .option = *option,
        .parts = cx_alloc(count_parts(option), sizeof *together.parts),
        .prepared = json_array(),
        .outage = {run, config, .lock_fd = -1, .is_asked = is_asked,
                   .may_stop = !option->services.no_services &&
                               (is_asked || option->stop_users || stops_only_service(option))}};

    if (!restore_outage_open(&together.outage, command, err) || !choose_time(&together, err))
        return false;
    if (option->databases.count > 0 && option->service == NULL && option->source.name == NULL &&
        run->arg_count == 0 && !restore_list_database_services(config, &together.services, err))
        return false;
    while (together.count < count_parts(option))
        if (!open_part(&together, err))
            return false;
    restore_remark_times(run, together.parts, together.count);
    for (size_t i = 0; i < together.count; i++)
        if (!fetch_part(&together, &together.parts[i], err))
            return explain_failure(&together.parts[i], err);
    if (!find_users(&together, err))
        return false;
    if (run->dry_run)
        return try_parts(&together, err) && tell_result(&together, err);
    plan = restore_describe_parts(together.parts, together.count);
    return restore_outage_confirm(&together.outage, plan, err) && switch_parts(&together, err) &&
           (finish_parts(&together, err) || fail_finish(&together, err)) &&
           tell_result(&together, err);
}
