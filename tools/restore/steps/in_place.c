#include "in_place.h"

#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/io.h"
#include "base/shell_word.h"
#include "base/time.h"
#include "images.h"
#include "restore/place/discard.h"
#include "restore/services/database_steps.h"
#include "restore/services/outage.h"
#include "restore/undo/changes.h"
#include "service/restores.h"

struct restore {
    cx_run *run;
    const cx_config *config;
    restore_options option;
    bool is_plain; /* it has only paths, and neither --exact nor --stop-users */
    bool is_down;  /* its service has whole data, but has failed to start */
    restore_parts parts;
    json_t *databases; /* of this try, as in database_steps.h */
    size_t switched;   /* of those; the others that are prepared have a side copy */
    int databases_fd;  /* a claim: the side name is the same for each restore of a database */
    restore_outage outage;
    restore_images images;
};

static void close_restore(struct restore *restore)
{
    json_t *database;
    cx_err err;
    size_t at;

    json_array_foreach (restore->databases, at, database)
        if (at >= restore->switched && json_object_get(database, "server") != NULL &&
            !restore_take_step(restore->run, restore->config, database, "drop", NULL, &err))
            cx_remark(restore->run, "a copy named cx_side_… may be left: %s", err.message);
    restore_parts_close(&restore->parts);
    cx_json_free(&restore->databases);
    cx_json_free(&restore->images.plan);
    cx_fd_close(&restore->databases_fd);
    restore_outage_close(&restore->outage);
}

static json_t *in_record(const struct restore *restore, const char *key)
{
    return json_object_get(restore->outage.way_back.record, key);
}

/* ---- 1: the choice */

/* Equal commands are the same restore, so this has all that chooses the parts. */
static char *format_command(const cx_run *run, const restore_options *option)
{
    CX_AUTO(cx_buffer_free) cx_buffer command = {0};
    CX_AUTO(cx_free) char *here = getcwd(NULL, 0), *word = cx_shell_word(here ?: "/");

    for (size_t i = 0; command.size == 0 && i < option->paths.count; i++)
        if (strchr("/*", option->paths.items[i][0]) == NULL)
            cx_buffer_addf(&command, "cd %s && ", word);
    cx_buffer_add_text(&command, "sudo caxton restore");
    restore_add_option(&command, "", run->arg_count > 0 ? run->args[0] : NULL);
    for (size_t i = 0; i < option->paths.count; i++)
        restore_add_option(&command, "--path", option->paths.items[i]);
    for (size_t i = 0; i < option->databases.count; i++)
        restore_add_option(&command, "--database", option->databases.items[i]);
    for (size_t i = 0; i < option->components.count; i++)
        restore_add_option(&command, "--component", option->components.items[i]);
    restore_add_option(&command, "--stop-command", option->services.stop_command);
    restore_add_option(&command, "--start-command", option->services.start_command);
    restore_add_option(&command, "--service", option->service);
    restore_add_option(&command, "--name", option->source.name);
    restore_add_option(&command, "--stream", option->database_stream);
    restore_add_option(&command, "--target", option->target);
    restore_add_option(&command, "--at", option->source.at);
    cx_buffer_add_text(&command, option->exact ? " --exact" : "");
    restore_add_storage(&command, &option->source);
    return cx_buffer_take_text(&command);
}

static bool is_whole_service(const restore_options *option)
{
    return option->paths.count + option->databases.count == 0;
}

static bool covers_path(const restore_options *option, const char *mixed)
{
    for (size_t i = 0; i < option->paths.count; i++) {
        CX_AUTO(cx_free) char *path = cx_source_path(option->paths.items[i]);

        if (path != NULL && cx_source_is_below(mixed + 1, path))
            return true;
    }
    return false;
}

/* A note of 0.7.0 does not say what is mixed. As then, any restore that stops users ends it. */
static bool covers_note(const json_t *note, const void *arg)
{
    const struct restore *restore = arg;
    const restore_options *option = &restore->option;
    const bool is_whole = is_whole_service(option) && option->components.count == 0;
    const json_t *item;
    size_t at;

    if (json_object_get(note, "paths") == NULL)
        return !restore->is_plain;
    if (is_whole && cx_json_has_text(note, "service", option->service))
        return true;
    json_array_foreach (json_object_get(note, "paths"), at, item)
        if (!covers_path(option, json_string_value(item)))
            return false;
    json_array_foreach (json_object_get(note, "databases"), at, item)
        if ((option->service != NULL && !cx_json_has_text(item, "service", option->service)) ||
            !(is_whole || cx_list_has(&option->databases, cx_json_text_or_empty(item, "name"))))
            return false;
    return true;
}

/* A restore that ends a cut one goes on with its record, so that a take-back leads to the state before both. */
static bool open_parts(struct restore *restore, cx_err *err)
{
    restore_outage *outage = &restore->outage;
    restore_way_back *way_back = restore->option.way_back = &outage->way_back;
    const json_t *earlier = json_array_get(outage->earlier, 0);

    if (earlier != NULL &&
        !restore_way_back_read(restore->config, way_back->id, &way_back->record, err) &&
        err->code != CX_NOT_FOUND)
        return false;
    way_back->record = way_back->record
                           ?: json_pack("{s:o, s:[], s:[]}", "began_at", cx_json_time(cx_wall_ms()),
                                        "databases", "places");
    if (outage->is_resumed)
        cx_remark(restore->run, "this restore was cut off, and goes on with the same backups");
    if (outage->is_resumed && json_object_get(earlier, "at") != NULL &&
        restore->run->arg_count == 0) {
        restore->option.source.at = cx_json_text_or_empty(earlier, "at"); /* of 0.7.0 */
        restore->option.source.latest = false;
    }
    restore->option.services.hold = outage->hold;
    restore->option.services.after_files = restore_images_switch;
    restore->option.services.arg = &restore->images;
    restore->option.services.stays_stopped = earlier != NULL;
    return restore_parts_open(&restore->parts, &restore->option,
                              outage->is_resumed ? in_record(restore, "parts") : NULL, err);
}

static bool has_foreign_load(const restore_part *part)
{
    const char *name;
    json_t *stream;

    json_object_foreach (restore_streams_of(part->service), name, stream)
        if (restore_part_has_dumps(part) && json_object_get(stream, "load") != NULL &&
            !restore_knows_steps(stream) &&
            (!part->job.database.is_chosen || restore_has_known_loader(stream)))
            return true;
    return false;
}

/* ---- 2: fetching */

/* Any other part with dumps is loaded as a whole, in the order of its service (services/units.c). */
static bool has_steps(const struct restore *restore, const restore_part *part)
{
    const restore_services *services = &restore->option.services;

    return part->job.database.is_chosen &&
           (restore->parts.count > 1 ||
            (!restore->outage.is_final && services->stop_command == NULL &&
             services->start_command == NULL));
}

static bool fetch_part(struct restore *restore, restore_part *part, cx_err *err)
{
    const size_t first = json_array_size(restore->databases);
    cx_err ignored; /* the loader says why it can't reach its server */

    part->job.is_asked = restore->outage.is_asked && !restore->is_plain;
    part->job.noted_dumps = restore->databases;
    if (!restore_part_fetch(restore->run, part, err))
        return false;
    if (restore->run->dry_run || part->dumps.path == NULL)
        return true;
    restore_list_dumps(&part->job, part->dumps.path, restore->databases);
    if (!has_steps(restore, part))
        return true;
    if (restore->databases_fd < 0 && restore->outage.way_back.claim_fd >= 0 &&
        !cx_restore_claim(restore->config, "databases", &restore->databases_fd, err))
        return false;
    (void)!restore_switch_service(restore->run, part->service, &part->option.services,
                                  RESTORE_START_DATABASES, &ignored);
    return restore_prepare_database(restore->run, &part->job, part->dumps.path,
                                    json_array_get(restore->databases, first), err);
}

/* ---- 3: the question */

static bool try_parts(struct restore *restore, cx_err *err)
{
    for (size_t i = 0; i < restore->parts.count; i++) {
        restore_part *part = &restore->parts.items[i];
        const json_t *user;
        size_t at;

        json_array_foreach (restore->outage.users, at, user)
            cx_list_add(&part->job.held.stopped, json_string_value(json_object_get(user, "unit"))
                                                     ?: cx_json_text_or_empty(user, "container"));
        if (!restore_part_try(restore->run, part, err))
            return false;
    }
    return true;
}

/* Files that are replaced are kept and named in any case, so only root's restore of more needs its notes. */
static bool allow_without_notes(const struct restore *restore, cx_err *err)
{
    const restore_outage *outage = &restore->outage;

    return outage->way_back.claim_fd >= 0 || restore->config->path[0] == '\0' ||
           (json_array_size(restore->databases) + json_array_size(outage->users) == 0 &&
            (restore->is_plain || geteuid() != 0)) ||
           restore_outage_allow(outage, outage->no_notes.message, err);
}

static bool confirm_parts(const struct restore *restore, cx_err *err)
{
    CX_AUTO(cx_free) char *parts = restore_describe_parts(&restore->parts);
    CX_AUTO(cx_buffer_free) cx_buffer plan = {0};
    bool is_asked = json_array_size(restore->outage.users) > 0 ||
                    is_whole_service(&restore->option) || restore->option.databases.count > 0 ||
                    (restore->option.service != NULL && restore->outage.may_stop);

    for (size_t i = 0; restore->option.exact && i < restore->parts.count; i++)
        is_asked |= restore_count_added(&restore->parts.items[i].job, NULL, 0).count > 0;
    cx_buffer_add_text(&plan, parts);
    restore_images_describe(&restore->images, &plan);
    return !is_asked || restore_outage_confirm(&restore->outage, (const char *)plan.data, err);
}

/* ---- 4: the record and the note */

static bool is_same_database(const json_t *database, const json_t *other)
{
    return cx_json_has_text(other, "service", cx_json_text_or_empty(database, "service")) &&
           cx_json_has_text(other, "stream", cx_json_text_or_empty(database, "stream")) &&
           (cx_json_has_text(database, "name", "") ||
            (cx_json_has_text(other, "name", cx_json_text_or_empty(database, "name")) &&
             cx_json_has_text(other, "server", cx_json_text_or_empty(database, "server"))));
}

/* Tells whether the copy with the database's suffix is there. A server that is down shows that later. */
static bool is_kept(const struct restore *restore, json_t *database)
{
    cx_err ignored;

    return json_is_false(json_object_get(database, "is_foreign")) &&
           restore_take_step(restore->run, restore->config, database, "look", NULL, &ignored) &&
           json_is_true(json_object_get(database, "is_kept"));
}

/* An earlier try may have kept the database. Else it gets a second that no copy has in its name. */
static void note_database(struct restore *restore, json_t *database, int64_t *wall_ms)
{
    json_t *noted = in_record(restore, "databases"), *earlier;
    size_t at;

    json_array_foreach (noted, at, earlier)
        if (is_same_database(database, earlier) && is_same_database(earlier, database)) {
            json_object_set(database, "suffix", json_object_get(earlier, "suffix"));
            json_array_set(noted, at, database);
            (void)is_kept(restore, database);
            return;
        }
    do {
        json_object_set_new(database, "suffix", restore_make_database_suffix(*wall_ms));
        *wall_ms -= 1000;
    } while (is_kept(restore, database));
    json_array_append(noted, database);
}

/* One rename mixes nothing, so it has no note, and waits for nobody. */
static bool is_one_file(const struct restore *restore)
{
    return restore->is_plain && restore->parts.count == 1 &&
           restore->parts.items[0].backup.view.is_file &&
           json_array_size(restore->outage.users) + json_array_size(restore->outage.earlier) == 0;
}

static void fill_note(const struct restore *restore, json_t *note)
{
    const restore_job *first = &restore->parts.items[0].job;
    CX_AUTO(cx_list_free) cx_list paths = {0};

    for (size_t i = 0; i < restore->parts.count; i++)
        if (restore->parts.items[i].job.glob != NULL)
            cx_list_take(&paths, cx_format("/%s", restore->parts.items[i].job.glob));
    json_object_update_new(
        note, json_pack("{s:o, s:O, s:s*}", "paths",
                        cx_json_texts(is_whole_service(&restore->option) ? &first->paths : &paths),
                        "databases", restore->databases, "service",
                        is_whole_service(&restore->option) ? restore->option.service : NULL));
}

/* A full disk must not prevent a restore that may go on without notes. */
static bool write_record(struct restore *restore, json_t *scope, cx_err *err)
{
    restore_outage *outage = &restore->outage;
    const restore_services *services = &restore->option.services;
    const restore_part *first = &restore->parts.items[0];
    json_t *record = outage->way_back.record, *database;
    int64_t wall_ms = cx_wall_ms();
    size_t at;

    json_object_del(record, "ended_ns");
    json_object_update_new(
        record,
        json_pack("{s:i, s:O?, s:b, s:[], s:[], s:s*, s:o, s:o}", "version", 2, "scope", scope,
                  "is_plain", restore->is_plain, "stayed", "untouched", "service",
                  has_steps(restore, first) || first->job.service == NULL ? NULL
                                                                          : first->service_name,
                  "stop_command", cx_json_text(services->stop_command), "start_command",
                  cx_json_text(services->start_command)));
    restore_parts_note(&restore->parts, record);
    json_array_foreach (restore->databases, at, database)
        note_database(restore, database, &wall_ms);
    if (!is_one_file(restore))
        fill_note(restore, outage->note);
    if (!restore_way_back_save(&outage->way_back, &outage->no_notes))
        cx_fd_close(&outage->way_back.claim_fd);
    return allow_without_notes(restore, err);
}

/* ---- 5: the switch */

/* A loader that fails by itself puts its database back. */
static bool switch_database(struct restore *restore, restore_part *part, cx_err *err)
{
    json_t *database = json_array_get(restore->databases, restore->switched);

    if (!restore_take_step(restore->run, restore->config, database, "switch", part->dumps.path,
                           err)) {
        part->job.has_changed = err->code != CX_UNAVAILABLE;
        return false;
    }
    json_array_append(part->loaded, json_object_get(database, "stream"));
    restore->switched++;
    return true;
}

static bool switch_files(struct restore *restore, restore_part *part, cx_err *err)
{
    restore_way_back *way_back = &restore->outage.way_back;

    if (restore_part_has_files(part))
        restore_note_places(&part->job, way_back->record);
    if (!restore_way_back_save(way_back, err) || !restore_part_replace(restore->run, part, err))
        return false;
    restore_note_stayed(&part->job, way_back->record);
    return true;
}

static bool switch_parts(struct restore *restore, cx_err *err)
{
    restore_outage *outage = &restore->outage;
    int64_t ended_ns = 0;

    if (!restore_images_keep(&restore->images, err) ||
        !restore_outage_begin(outage, is_one_file(restore) ? NULL : in_record(restore, "backups"),
                              err))
        return false;
    for (size_t i = 0; i < restore->parts.count; i++) {
        restore_part *part = &restore->parts.items[i];

        restore->is_down = !(has_steps(restore, part) ? switch_database(restore, part, err)
                                                      : switch_files(restore, part, err));
        if (restore->is_down && !part->job.is_whole)
            return restore_outage_fail(outage, i > 0 || part->job.has_changed, err);
        if (part->job.swapped_ns != 0)
            ended_ns = part->job.swapped_ns;
    }
    if (!restore->images.has_switched && !restore_images_switch(&restore->images, err))
        return restore_outage_fail(outage, true, err);
    json_object_set_new(outage->way_back.record, "ended_ns", json_integer(ended_ns ?: 1));

    cx_err failure;

    if (!restore_way_back_save(&outage->way_back, &failure) ||
        !restore_outage_end(outage, &failure))
        return *err = failure, restore_outage_fail(outage, true, err);
    return true;
}

/* ---- 6: the end */

static char *find_way_back(const struct restore *restore)
{
    return restore->outage.way_back.claim_fd >= 0 && !restore->outage.is_final
               ? restore_way_back_command(restore->outage.way_back.id)
               : NULL;
}

static bool finish_parts(struct restore *restore, cx_err *err)
{
    CX_AUTO(cx_free) char *command = find_way_back(restore);
    json_t *database;
    size_t at;

    json_array_foreach (restore->databases, at, database)
        (void)is_kept(restore, database);
    bool is_done =
        (at == 0 || restore_way_back_save(&restore->outage.way_back, err)) && !restore->is_down;

    restore_discard_stages(&restore->outage.way_back);
    for (size_t i = 0; is_done && i < restore->parts.count; i++)
        is_done = restore_part_finish(restore->run, &restore->parts.items[i], err);
    if (!is_done && command != NULL)
        cx_remark(restore->run, "to take this restore back: %s", command);
    return is_done || cx_wrap(err, "the data is restored");
}

/* Drops what a record has kept of the databases that this restore has loaded. */
static bool discard_databases(const struct restore *restore, const json_t *record, json_t *removed,
                              cx_err *err)
{
    const json_t *loaded;
    json_t *kept;
    size_t at, number;

    json_array_foreach (json_object_get(record, "databases"), at, kept)
        json_array_foreach (restore->databases, number, loaded) {
            if (!is_same_database(loaded, kept) || !is_kept(restore, kept))
                continue;
            if (!restore_take_step(restore->run, restore->config, kept, "discard", NULL, err))
                return false;
            json_array_append_new(
                removed,
                json_sprintf("%s.old-%s",
                             cx_json_text_or_empty(
                                 kept, cx_json_has_text(kept, "name", "") ? "stream" : "name"),
                             cx_json_text_or_empty(kept, "suffix")));
        }
    return true;
}

static bool discard_copies(struct restore *restore, json_t *removed, cx_err *err)
{
    const restore_way_back *own = &restore->outage.way_back;
    CX_AUTO(cx_list_free) cx_list ids = {0};

    for (size_t i = 0; i < restore->parts.count; i++)
        if (restore->parts.items[i].job.place_count > 0 &&
            !restore_discard_old(restore->run, &restore->parts.items[i].job, removed, err))
            return false;
    if (!restore_images_discard(&restore->images, removed, err))
        return false;
    if (json_array_size(restore->databases) == 0 || restore->parts.items[0].backup.lost != NULL)
        return true;
    restore_way_back_list(restore->config, &ids);
    for (size_t i = 0; i < ids.count; i++) {
        CX_AUTO(cx_json_free) json_t *record = NULL;

        if (restore_way_back_read(restore->config, ids.items[i], &record, err) &&
            cx_json_int_or_zero(record, "version") > 1 &&
            !cx_restore_is_at_work(restore->config, ids.items[i]) &&
            !restore_is_unfinished(restore->config, ids.items[i]) &&
            !discard_databases(restore, record, removed, err))
            return false;
    }
    return discard_databases(restore, own->record, removed, err);
}

/* Returns what had worked on this host when the rest of it was saved; NULL: that is not known. */
static json_t *find_what_worked(struct restore *restore, cx_host_view *view)
{
    cx_source *source = &restore->parts.items[restore->parts.count - 1].backup.source;
    char *glob = CX_TAKE(source->glob);
    const cx_host_layer *rest;

    if (restore->run->dry_run || source->backups.count == 0) {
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

static bool tell_result(struct restore *restore, cx_err *err)
{
    cx_run *run = restore->run;
    CX_AUTO(cx_json_free)
    json_t *verdict = json_object(), *removed = json_array(), *document = NULL;
    CX_AUTO(cx_free) char *command = find_way_back(restore);
    CX_AUTO(cx_host_view_close) cx_host_view view = {0};
    const bool is_judged = !restore->is_plain || json_array_size(restore->outage.users) > 0;

    run->answer_no =
        is_judged &&
        !restore_outage_judge(&restore->outage, find_what_worked(restore, &view), false, verdict);
    for (size_t i = 0; i < restore->parts.count; i++)
        run->answer_no |= restore_part_is_lacking(&restore->parts.items[i]);
    if (restore->option.discard_old && run->answer_no)
        cx_remark(run,
                  "the old data is kept, because a site or check fails, or a part is not restored");
    else if (restore->option.discard_old && !run->dry_run && !discard_copies(restore, removed, err))
        return cx_wrap(err, "the data is restored");
    document = restore_tell_parts(&restore->parts);
    json_object_update(document, verdict);
    restore_tell_discarded(removed, document);
    restore_images_tell(&restore->images, document);
    if (command != NULL && json_array_size(removed) == 0)
        json_object_set_new(document, "take_back", json_string(command));
    if (!cx_emit(run, document, err))
        return false;
    for (size_t i = 0; i < restore->parts.count; i++)
        if (!restore_check_whole(&restore->parts.items[i].backup, err))
            return false;
    return true;
}

bool restore_in_place(cx_run *run, const cx_config *config, const restore_options *option,
                      cx_err *err)
{
    CX_AUTO(cx_free) char *command = format_command(run, option);
    CX_AUTO(cx_json_free) json_t *scope = NULL;
    CX_AUTO(close_restore)
    struct restore restore = {run,
                              config,
                              *option,
                              .is_plain = option->databases.count == 0 && option->service == NULL &&
                                          !option->exact && !option->stop_users,
                              .parts = {run, config, .count = 0},
                              .databases = json_array(),
                              .databases_fd = -1,
                              .images = {.outage = &restore.outage},
                              .outage = {run,
                                         {config, .claim_fd = -1},
                                         .may_stop = !option->services.no_services,
                                         .has_consent = option->yes || option->discard_old,
                                         .is_asked = !option->yes,
                                         .lock_fd = -1}};
    restore_parts *parts = &restore.parts;

    if (!restore_outage_open(&restore.outage, NULL, command, covers_note, &restore, err) ||
        !open_parts(&restore, err))
        return false;
    if (restore_is_of_node(&parts->items[0].job))
        return restore_part_run(run, &parts->items[0], err);
    restore.outage.is_final = parts->count == 1 && has_foreign_load(&parts->items[0]);
    if (restore.outage.is_final &&
        !restore_outage_allow(&restore.outage, "a `load` of its service file is not cx's own", err))
        return false;
    if (!restore.is_plain || parts->count > 1)
        restore_remark_times(parts);
    for (size_t i = 0; i < parts->count; i++)
        if (!fetch_part(&restore, &parts->items[i], err))
            return false;
    restore_parts_add_to_scope(parts, restore.is_plain, &scope);
    if ((scope != NULL || !is_one_file(&restore)) &&
        !restore_outage_find(&restore.outage, scope, err))
        return false;
    if (!restore_images_look(&restore.images, parts, &restore.option, err))
        return false;
    return (run->dry_run ? try_parts(&restore, err)
                         : confirm_parts(&restore, err) && write_record(&restore, scope, err) &&
                               switch_parts(&restore, err) && finish_parts(&restore, err)) &&
           tell_result(&restore, err);
}
