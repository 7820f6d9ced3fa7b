/* --take-back: undoes a restore from its kept copies. A part of together.h, with the same question, stop and start. */
#include <string.h>

#include "base/io.h"
#include "base/time.h"
#include "restore/services/database_steps.h"
#include "restore/services/outage.h"
#include "restore/undo/put_back.h"
#include "restore/undo/way_back.h"
#include "together.h"

struct take_back {
    cx_run *run;
    const cx_config *config;
    const char *id;
    json_t *record;
    json_t *databases; /* those of the record that have a copy */
    cx_list previous;
    restore_outage outage;
};

static void close_take_back(struct take_back *back)
{
    restore_outage_close(&back->outage);
    cx_list_free(&back->previous);
    cx_json_free(&back->databases);
    cx_json_free(&back->record);
}

static json_t *list_paths(const json_t *record)
{
    return json_object_get(json_object_get(record, "scope"), "paths");
}

static bool has_same_data(const json_t *record, const json_t *other)
{
    const json_t *item, *other_item;
    size_t at, other_at;

    json_array_foreach (json_object_get(record, "databases"), at, item)
        if (cx_json_find(json_object_get(other, "databases"), "name",
                         cx_json_text_or_empty(item, "name")) != NULL)
            return true;
    json_array_foreach (list_paths(record), at, item)
        json_array_foreach (list_paths(other), other_at, other_item)
            if (cx_source_is_below(json_string_value(item), json_string_value(other_item)) ||
                cx_source_is_below(json_string_value(other_item), json_string_value(item)))
                return true;
    return false;
}

/* A kept copy has only what differed from its own backup, so it does not fit on top of a later restore. */
static bool check_order(const struct take_back *back, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list ids = {0};

    restore_way_back_list(back->config, &ids);
    for (size_t i = ids.count; i-- > 0;) {
        CX_AUTO(cx_json_free) json_t *other = NULL;
        CX_AUTO(cx_free) char *command = restore_way_back_command(ids.items[i]);

        if (restore_way_back_read(back->config, ids.items[i], &other, err) &&
            cx_json_time_or_zero(other, "began_at") >
                cx_json_time_or_zero(back->record, "began_at") &&
            has_same_data(back->record, other))
            return cx_fail(err, CX_EXISTS, "a later restore has replaced the same data") ||
                   cx_hint(err, "take that back first: %s", command);
    }
    return true;
}

static bool check_copies(struct take_back *back, cx_err *err)
{
    const bool is_undoing = json_is_true(json_object_get(back->record, "is_undoing"));
    json_t *item;
    size_t at;

    json_array_foreach (json_object_get(back->record, "places"), at, item)
        if (!is_undoing && !restore_check_kept_files(item, err))
            return false;
    json_array_foreach (json_object_get(back->record, "databases"), at, item) {
        const char *name = cx_json_text_or_empty(item, "name");
        bool is_kept;

        if (!restore_find_kept_database(back->run, back->config, item, &is_kept, err))
            return false;
        if (is_kept)
            json_array_append(back->databases, item);
        else if (!is_undoing && json_is_true(json_object_get(item, "is_kept")))
            return cx_fail(err, CX_NOT_FOUND, "the kept copy of the database %s is gone", name);
        else if (!is_undoing)
            cx_remark(back->run, "the restore has not replaced a database %s, so that stays", name);
    }
    return true;
}

static bool open_record(struct take_back *back, cx_err *err)
{
    if (!restore_is_suffix(back->id))
        return cx_fail(err, CX_USAGE, "--take-back takes the id from the result of a restore");
    if (!restore_way_back_read(back->config, back->id, &back->record, err))
        return err->code == CX_NOT_FOUND &&
               cx_fail(err, CX_NOT_FOUND, "the restore %s is taken back already, or not known here",
                       back->id);
    if (!check_order(back, err))
        return false;
    return check_copies(back, err) ||
           (err->code == CX_NOT_FOUND &&
            cx_hint(err,
                    "nothing was changed; a backup may have that state: sudo caxton backup list"));
}

/* Lists what comes back, in the words of people. New reference. */
static json_t *list_names(const struct take_back *back)
{
    json_t *names = json_deep_copy(list_paths(back->record));
    const json_t *database;
    size_t at;

    json_array_foreach (back->databases, at, database)
        json_array_append_new(
            names, json_sprintf("the database %s", cx_json_text_or_empty(database, "name")));
    return names;
}

static bool confirm_plan(const struct take_back *back, const json_t *names, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer plan = {0};
    const json_t *name;
    size_t at;

    json_array_foreach (names, at, name) {
        cx_buffer_add_text(&plan, "  ");
        cx_add_for_people(&plan, json_string_value(name));
        cx_buffer_add_text(&plan, ", as it was before that restore\n");
    }
    return restore_outage_confirm(&back->outage, at > 0 ? (const char *)plan.data : "", err);
}

/* Of several tries the first has kept the state from before the restore, so it comes last. */
static bool switch_back(struct take_back *back, cx_err *err)
{
    const json_t *places = json_object_get(back->record, "places"), *item;
    CX_AUTO(cx_free) char *suffix = restore_make_suffix();
    size_t at;

    if (!json_is_true(json_object_get(back->record, "is_undoing"))) {
        json_array_foreach (places, at, item)
            if (!restore_remove_created(back->config, item, suffix, &back->previous, err))
                return false;
        json_object_set_new(back->record, "is_undoing", json_true());
        if (!restore_way_back_save(back->config, back->id, back->record, err))
            return false;
    }
    for (at = json_array_size(places); at-- > 0;)
        if (!restore_put_files_back(back->config, json_array_get(places, at), suffix,
                                    &back->previous, err))
            return false;
    json_array_foreach (back->databases, at, item)
        if (!restore_take_database_back(back->run, back->config, item, err))
            return false;
    return true;
}

static json_t *make_result(const struct take_back *back, json_t *names)
{
    const cx_run *run = back->run;
    json_t *places = json_array();
    const char *previous = NULL;

    for (size_t i = 0; i < back->previous.count; i++) {
        CX_AUTO(cx_free) char *folder = restore_parent(previous = back->previous.items[i]);

        json_array_append_new(places, json_pack("{s:o, s:o}", "path", cx_json_text(folder),
                                                "previous", cx_json_text(previous)));
    }
    return json_pack(
        "{s:b, s:s, s:s, s:O, s:[], s:o, s:o, s:b, s:b, s:i, s:i, s:i, s:i, s:[], s:i, s:O, s:o}",
        "changed", !run->dry_run, "id", back->id, "node_id", back->config->node_id, "created_at",
        json_object_get(back->record, "began_at"), "restored", "places", places, "previous",
        cx_json_text(previous), "verified", false, "started", false, "discarded", 0,
        "missing_count", 0, "not_carried_over", 0, "withheld_count", 0, "withheld",
        "attributes_lost", 0, "taken_back", names, "duration_seconds",
        cx_json_figure((double)(cx_now_ms() - run->started_ms) / 1000));
}

bool restore_take_back(cx_run *run, const cx_config *config, const restore_options *option,
                       cx_err *err)
{
    CX_AUTO(cx_free) char *command = restore_way_back_command(option->take_back);
    CX_AUTO(cx_json_free) json_t *names = NULL, *document = NULL;
    CX_AUTO(cx_list_free) cx_list services = {0};
    CX_AUTO(close_take_back)
    struct take_back back = {
        run, config, option->take_back, .databases = json_array(),
        .outage = {run, config, .lock_fd = -1, .is_asked = restore_can_ask(run), .may_stop = true}};
    restore_outage *outage = &back.outage;
    const json_t *database;
    size_t at;

    if (!restore_outage_open(outage, command, err))
        return false;
    if (outage->note == NULL && !run->dry_run)
        return cx_fail(err, CX_PERMISSION, "the notes of this host's restores can't be used");
    if (!open_record(&back, err) ||
        !restore_outage_find(outage, json_object_get(back.record, "scope"), err))
        return false;
    /* An application would go on with the files that are moved away. */
    if (json_array_size(outage->users) > 0 && !outage->is_asked && !option->stop_users &&
        !run->dry_run)
        return cx_fail(err, CX_USAGE, "%s uses the data",
                       cx_json_text_or_empty(json_array_get(outage->users, 0), "name")) ||
               cx_hint(err, "add --stop-users");
    names = list_names(&back);
    json_array_foreach (back.databases, at, database)
        cx_list_add_once(&services, cx_json_text_or_empty(database, "service"));
    if (!run->dry_run &&
        !(confirm_plan(&back, names, err) && restore_outage_begin(outage, &services, err) &&
          (switch_back(&back, err) || restore_outage_fail(outage, true, err)) &&
          restore_outage_end(outage, err)))
        return false;
    document = make_result(&back, names);
    run->answer_no = !restore_outage_judge(outage, NULL, true, document);
    return cx_emit(run, document, err) &&
           (run->dry_run || restore_way_back_remove(config, back.id, err));
}
