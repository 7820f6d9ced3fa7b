/* --take-back: a restore whose source is the kept copies of another. These have only what that one has replaced. So if more has
 * changed since, its files are first restored again from the same backups. */
#include <string.h>
#include <sys/stat.h>

#include "base/io.h"
#include "base/time.h"
#include "images.h"
#include "in_place.h"
#include "restore/place/discard.h"
#include "restore/services/database_steps.h"
#include "restore/services/outage.h"
#include "restore/undo/changes.h"
#include "restore/undo/put_back.h"
#include "result.h"
#include "service/service.h"

enum { NAMED_MAX = 1000 };

struct take_back {
    cx_run *run;
    const cx_config *config;
    restore_options option;
    json_t *record;    /* the outage's */
    json_t *service;   /* the description, if the restore has stopped it as a whole */
    json_t *databases; /* those of the record that have a copy */
    json_t *left_out;  /* what does not come back */
    restore_changes changes;
    restore_parts parts; /* that are restored again */
    cx_list previous;
    restore_outage outage;
    restore_images images;
};

static void close_take_back(struct take_back *back)
{
    restore_parts_close(&back->parts);
    restore_outage_close(&back->outage);
    restore_changes_free(&back->changes);
    cx_list_free(&back->previous);
    cx_json_free(&back->databases);
    cx_json_free(&back->left_out);
    cx_json_free(&back->service);
    cx_json_free(&back->images.plan);
}

static bool has_flag(const json_t *object, const char *key)
{
    return json_is_true(json_object_get(object, key));
}

static void add_lack(struct take_back *back, const char *name, const char *reason)
{
    restore_add_lack(back->left_out, name, reason, "sudo caxton backup list");
}

/* ---- what there is */

/* Fails with the error in err, unless --partial accepts what is missing. */
static bool accept_lack(struct take_back *back, cx_err *err)
{
    if (!back->option.partial)
        return cx_hint(err,
                       "nothing was changed. --partial takes back what the kept copies have; a "
                       "backup may have all of that state: sudo caxton backup list");
    add_lack(back, "the earlier state", err->message);
    return true;
}

static bool check_database(struct take_back *back, json_t *database, cx_err *err)
{
    const char *name =
        cx_json_text_or_empty(database, cx_json_has_text(database, "name", "") ? "stream" : "name");
    const bool was_kept = has_flag(database, "is_kept"),
               is_undoing = has_flag(back->record, "is_undoing");
    CX_AUTO(cx_json_free) json_t *service = NULL;

    if (has_flag(database, "is_foreign"))
        return cx_fail(err, CX_NOT_FOUND, "the `load` of %s has kept no copy", name);
    if (!back->run->dry_run &&
        cx_service_find(back->config, cx_json_text_or_empty(database, "service"), &service, err))
        (void)!restore_switch_service(back->run, service, &back->option.services,
                                      RESTORE_START_DATABASES, err);
    if (!restore_take_step(back->run, back->config, database, "look", NULL, err))
        return false;
    if (has_flag(database, "is_kept"))
        json_array_append(back->databases, database);
    else if (!is_undoing && was_kept)
        return cx_fail(err, CX_NOT_FOUND, "the kept copy of the database %s is gone", name);
    else if (!is_undoing)
        cx_remark(back->run, "the restore has not replaced a database %s, so that stays", name);
    return true;
}

static bool check_copies(struct take_back *back, cx_err *err)
{
    json_t *item;
    size_t at;

    if (has_flag(back->record, "is_discarded") &&
        !(cx_fail(err, CX_NOT_FOUND, "the files that the restore has kept are discarded") ||
          accept_lack(back, err)))
        return false;
    json_array_foreach (json_object_get(back->record, "places"), at, item)
        if (!has_flag(back->record, "is_undoing") && !restore_check_kept_files(item, err) &&
            !accept_lack(back, err))
            return false;
    json_array_foreach (json_object_get(back->record, "databases"), at, item)
        if (!check_database(back, item, err) && !accept_lack(back, err))
            return false;
    return true;
}

static bool fail_changed(struct take_back *back, const char *reason, cx_err *err)
{
    const cx_list *paths = &back->changes.uncovered;

    for (size_t i = 0; i < paths->count; i++)
        cx_remark(back->run, "changed since the restore: %s", paths->items[i]);
    cx_fail(err, CX_EXISTS, "%s has changed since the restore, and %s",
            paths->items[paths->count - 1], reason);
    return accept_lack(back, err);
}

static bool fetch_changed(struct take_back *back, cx_err *err)
{
    cx_err why;

    if (has_flag(back->record, "is_undoing"))
        return true;
    restore_find_changes(back->record, &back->changes);
    if (back->changes.uncovered.count == 0)
        return true;
    if (json_object_get(back->record, "ended_ns") == NULL ||
        json_object_get(back->record, "parts") == NULL)
        return fail_changed(back, "no kept copy has its earlier state", err);
    if (restore_parts_reopen(&back->parts, &back->option, back->record, &why))
        return true;
    restore_parts_close(&back->parts);
    cx_wrap(&why, "only the backup has its earlier state");
    return fail_changed(back, why.message, err);
}

/* A record of version 1 was last written when its restore had ended. */
static void date_record(const restore_way_back *way_back)
{
    CX_AUTO(cx_free) char *file = restore_way_back_file(way_back->config, way_back->id);
    struct stat info;

    if (cx_json_int_or_zero(way_back->record, "version") == 1 &&
        !restore_is_unfinished(way_back->config, way_back->id) && stat(file, &info) == 0)
        json_object_set_new(
            way_back->record, "ended_ns",
            json_integer(info.st_mtim.tv_sec * 1000000000LL + info.st_mtim.tv_nsec));
}

static bool open_record(struct take_back *back, cx_err *err)
{
    restore_way_back *way_back = back->option.way_back = &back->outage.way_back;
    restore_services *services = &back->option.services;

    if (way_back->claim_fd < 0 && !back->run->dry_run)
        return cx_fail(err, CX_PERMISSION, "the notes of this host's restores can't be used: %s",
                       back->outage.no_notes.message);
    if (!restore_way_back_read(back->config, way_back->id, &way_back->record, err) &&
        err->code != CX_NOT_FOUND)
        return false;
    if (way_back->record == NULL || has_flag(way_back->record, "is_taken_back"))
        return cx_fail(err, CX_NOT_FOUND, "the restore %s is taken back already, or not known here",
                       way_back->id);
    back->record = way_back->record;
    date_record(way_back);
    services->stop_command = json_string_value(json_object_get(back->record, "stop_command"));
    services->start_command = json_string_value(json_object_get(back->record, "start_command"));
    services->hold = back->outage.hold;
    return (json_object_get(back->record, "service") == NULL ||
            cx_service_find(back->config, cx_json_text_or_empty(back->record, "service"),
                            &back->service, err)) &&
           check_copies(back, err) && fetch_changed(back, err);
}

/* ---- the question */

/* Puts what is going to be mixed into the note, and returns it in the words of people. New reference. */
static json_t *list_names(const struct take_back *back)
{
    CX_AUTO(cx_list_free) cx_list paths = {0};
    const json_t *item;
    size_t at;

    json_array_foreach (json_object_get(back->record, "places"), at, item) {
        CX_AUTO(cx_free)
        char *of =
            restore_path_from_hex(json_object_get(item, "of") ?: json_object_get(item, "folder"));

        cx_list_add_once(&paths, of);
    }
    json_object_update_new(
        back->outage.note,
        json_pack("{s:o, s:O}", "paths", cx_json_texts(&paths), "databases", back->databases));
    json_array_foreach (back->databases, at, item)
        cx_list_take(&paths,
                     cx_json_has_text(item, "name", "")
                         ? cx_format("the databases of %s", cx_json_text_or_empty(item, "service"))
                         : cx_format("the database %s", cx_json_text_or_empty(item, "name")));
    return cx_json_texts(&paths);
}

static bool confirm_plan(struct take_back *back, const json_t *names, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *scope = json_deep_copy(json_object_get(back->record, "scope"));
    CX_AUTO(cx_buffer_free) cx_buffer plan = {0};
    const json_t *name;
    size_t at;

    if (json_is_null(scope))
        cx_json_free(&scope);
    if (back->parts.count > 0)
        restore_parts_add_to_scope(&back->parts, has_flag(back->record, "is_plain"), &scope);
    json_array_foreach (names, at, name) {
        cx_buffer_add_text(&plan, "  ");
        cx_add_for_people(&plan, json_string_value(name));
        cx_buffer_add_text(&plan, ", as it was before that restore\n");
    }
    if (!restore_outage_find(&back->outage, scope, err) ||
        !restore_images_look_back(&back->images, &back->option, err))
        return false;
    restore_images_describe(&back->images, &plan);
    cx_buffer_addf(&plan, "What was written since is moved into a new copy. Files: %zu.\n",
                   json_object_size(back->changes.files));
    return restore_outage_confirm(&back->outage, (const char *)plan.data, err);
}

/* ---- the switch */

static bool switch_service(const struct take_back *back, restore_service_step step, cx_err *err)
{
    return back->service == NULL ||
           restore_switch_service(back->run, back->service, &back->option.services, step, err);
}

/* The application has run since the first look. */
static bool look_again(struct take_back *back, cx_err *err)
{
    const bool was_covered = back->changes.uncovered.count == 0;

    if (has_flag(back->record, "is_undoing"))
        return true;
    restore_changes_free(&back->changes);
    restore_find_changes(back->record, &back->changes);
    return !was_covered || back->changes.uncovered.count == 0 || back->option.partial ||
           cx_fail(err, CX_BUSY, "%s has changed just now; nothing was changed",
                   back->changes.uncovered.items[0]) ||
           cx_hint(err, "run the command again");
}

static bool restore_again(struct take_back *back, cx_err *err)
{
    for (restore_part *part = back->parts.items; part < back->parts.items + back->parts.count;
         part++) {
        if (!restore_swap(&part->job, err)) {
            restore_explain(&part->job, err);
            return false;
        }
        restore_remark_faults(back->run, &part->job);
        if (!part->job.added.is_exact)
            restore_remark_added(back->run, &part->job);
        for (size_t i = 0; i < restore_count_lacks(part->left_out); i++)
            json_array_insert(back->left_out, 0, json_array_get(part->left_out, i));
        for (size_t i = 0; i < part->job.place_count; i++)
            if (part->job.places[i].old != NULL)
                cx_list_add(&back->previous, part->job.places[i].old);
    }
    return true;
}

/* Of several tries the first has kept the state from before the restore, so it comes last. */
static bool put_all_back(struct take_back *back, cx_err *err)
{
    restore_way_back *way_back = &back->outage.way_back;
    const restore_job *holder =
        back->parts.count > 0 ? &back->parts.items[back->parts.count - 1].job : NULL;
    json_t *places = json_object_get(back->record, "places"), *database;
    CX_AUTO(cx_list_free) cx_list withheld = {0};
    size_t at;

    json_object_set_new(back->record, "is_undoing", json_true());
    if (!restore_way_back_save(way_back, err))
        return false;
    for (at = json_array_size(places); at-- > 0;)
        if (!restore_put_files_back(way_back, holder, json_array_get(places, at), &back->previous,
                                    &withheld, err) ||
            json_array_remove(places, at) < 0 || !restore_way_back_save(way_back, err))
            return false;
    for (size_t i = 0; i < withheld.count; i++)
        add_lack(back, withheld.items[i],
                 "another file has its name, and does not get its owner and mode");
    if (!restore_images_switch(&back->images, err))
        return false;
    if (json_array_size(back->databases) > 0 && !switch_service(back, RESTORE_START_DATABASES, err))
        return false;
    json_array_foreach (back->databases, at, database) {
        /* The restore's own copy may be of this very second. */
        json_object_set_new(database, "next_suffix",
                            restore_make_database_suffix(cx_wall_ms() + 1000));
        if (!restore_take_step(back->run, back->config, database, "back", NULL, err))
            return false;
    }
    /* A restore that was cut off may have left a database under its side name. */
    json_array_foreach (json_object_get(back->record, "databases"), at, database)
        if (json_object_get(back->record, "ended_ns") == NULL &&
            json_object_get(database, "server") != NULL)
            (void)!restore_take_step(back->run, back->config, database, "drop", NULL, err);
    return true;
}

/* The record stays only to own the databases that the take-back has replaced. */
static bool end_record(struct take_back *back, cx_err *err)
{
    json_t *database;
    size_t at;

    json_array_foreach (back->databases, at, database)
        json_object_set(database, "suffix", json_object_get(database, "next_suffix"));
    json_object_update_new(
        back->record, json_pack("{s:O, s:b}", "databases", back->databases, "is_taken_back", true));
    return at > 0 ? restore_way_back_save(&back->outage.way_back, err)
                  : restore_way_back_remove(back->config, back->outage.way_back.id, err);
}

static bool switch_back(struct take_back *back, cx_err *err)
{
    restore_outage *outage = &back->outage;
    CX_AUTO(cx_json_free)
    json_t *backups = json_copy(json_object_get(back->record, "backups")) ?: json_array();
    const bool has_files = json_array_size(json_object_get(back->record, "places")) > 0;
    const json_t *database;
    cx_err failure;
    size_t at;

    json_array_foreach (back->databases, at, database)
        if (!cx_json_list_has(backups, cx_json_text_or_empty(database, "service")))
            json_array_append(backups, json_object_get(database, "service"));
    if (!restore_images_keep(&back->images, err) || !restore_outage_begin(outage, backups, err))
        return false;
    if (!look_again(back, err))
        return restore_outage_fail(outage, false, err);
    if (!switch_service(back, has_files ? RESTORE_STOP : RESTORE_STOP_APPLICATION, err))
        return restore_outage_fail(outage, true, err);
    if (!restore_check_closed(back->record, err)) {
        if (json_array_size(outage->earlier) == 0)
            (void)!switch_service(back, RESTORE_START, &failure);
        return restore_outage_fail(outage, false, err);
    }
    if (!restore_again(back, err) || !put_all_back(back, err))
        return restore_outage_fail(outage, true, err);
    if (!switch_service(back, RESTORE_START, &failure))
        add_lack(back, "the service", failure.message);
    restore_discard_stages(&outage->way_back);
    return restore_outage_end(outage, err) && end_record(back, err) &&
           restore_images_discard(&back->images, NULL, err);
}

/* ---- the result */

/* Names the files that were written since the restore, and are in a kept copy now. */
static void tell_written(struct take_back *back, json_t *document)
{
    json_t *named = json_array(), *inode;
    const char *path;
    size_t count = 0;

    json_object_foreach (back->changes.files, path, inode) {
        struct stat live;

        if ((back->run->dry_run || lstat(path, &live) < 0 ||
             (json_int_t)live.st_ino != json_integer_value(inode)) &&
            count++ < NAMED_MAX)
            json_array_append_new(named, cx_json_text(path));
    }
    for (size_t i = 0; i < back->changes.lost.count && i < NAMED_MAX; i++)
        add_lack(back, back->changes.lost.items[i],
                 "the restore had left it alone, and it has changed since");
    json_object_update_new(document, json_pack("{s:o, s:I, s:O, s:I}", "written_since", named,
                                               "written_since_count", (json_int_t)count, "left_out",
                                               back->left_out, "lacking_count",
                                               (json_int_t)json_array_size(back->left_out)));
}

static json_t *make_result(const struct take_back *back, json_t *names)
{
    const cx_run *run = back->run;
    json_t *places = json_array();
    const char *previous = NULL;

    for (size_t i = back->previous.count; i-- > 0;) {
        CX_AUTO(cx_free) char *folder = restore_parent(previous = back->previous.items[i]);

        json_array_insert_new(places, 0,
                              json_pack("{s:o, s:o}", "path", cx_json_text(folder), "previous",
                                        cx_json_text(previous)));
    }
    return json_pack(
        "{s:b, s:s, s:s, s:O, s:[], s:o, s:o, s:b, s:b, s:i, s:i, s:i, s:i, s:[], s:i, s:O, s:o}",
        "changed", !run->dry_run, "id", back->option.take_back, "node_id", back->config->node_id,
        "created_at", json_object_get(back->record, "began_at"), "restored", "places", places,
        "previous", cx_json_text(previous), "verified", false, "started", false, "discarded", 0,
        "missing_count", 0, "not_carried_over", 0, "withheld_count", 0, "withheld",
        "attributes_lost", 0, "taken_back", names, "duration_seconds",
        cx_json_figure((double)(cx_now_ms() - run->started_ms) / 1000));
}

bool restore_take_back(cx_run *run, const cx_config *config, const restore_options *option,
                       cx_err *err)
{
    CX_AUTO(cx_free) char *command = restore_way_back_command(option->take_back);
    CX_AUTO(cx_json_free) json_t *names = NULL, *document = NULL;
    CX_AUTO(close_take_back)
    struct take_back back = {run,
                             config,
                             *option,
                             .databases = json_array(),
                             .left_out = json_array(),
                             .images = {.outage = &back.outage},
                             .parts = {run, config, .count = 0},
                             .outage = {run,
                                        {config, .claim_fd = -1},
                                        .may_stop = !option->services.no_services,
                                        .is_asked = !option->yes,
                                        .lock_fd = -1}};

    if (!restore_is_suffix(option->take_back))
        return cx_fail(err, CX_USAGE, "--take-back takes the id from the result of a restore");
    if (!restore_outage_open(&back.outage, option->take_back, command, NULL, NULL, err) ||
        !open_record(&back, err))
        return false;
    names = list_names(&back);
    if (!confirm_plan(&back, names, err) || (!run->dry_run && !switch_back(&back, err)))
        return false;
    document = make_result(&back, names);
    tell_written(&back, document);
    restore_images_tell(&back.images, document);
    run->answer_no = !restore_outage_judge(&back.outage, NULL, true, document) ||
                     json_array_size(back.left_out) > 0;
    return cx_emit(run, document, err);
}
