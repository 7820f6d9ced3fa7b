#include "parts.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/io.h"
#include "base/time.h"
#include "repo/backup_runs.h"
#include "restore/undo/changes.h"
#include "service/service.h"

enum { LINKS_MAX = 8 }; /* behind one path */

/* The options that a take-back needs to open the backups again, beside --repo. */
static const struct source_key {
    const char *name;
    size_t offset;
    bool is_path;
} source_keys[] = {
    {"cluster", offsetof(cx_source_options, cluster), false},
    {"node_id", offsetof(cx_source_options, node_id), false},
    {"identity", offsetof(cx_source_options, identity), true},
    {"kit", offsetof(cx_source_options, kit.path), true},
    {"passphrase_file", offsetof(cx_source_options, kit.passphrase_file), true},
    {"trusted_key", offsetof(cx_source_options, trusted_key), true},
};

static const char **find_option(cx_source_options *options, const struct source_key *key)
{
    return (const char **)(void *)((char *)options + key->offset);
}

static const char *keep_text(restore_parts *parts, char *text)
{
    cx_list_take(&parts->texts, text);
    return text;
}

void restore_parts_close(restore_parts *parts)
{
    while (parts->count > 0) /* a part may use the lock of an earlier one */
        restore_part_close(&parts->items[--parts->count]);
    cx_free(&parts->items);
    cx_list_free(&parts->texts);
    cx_list_free(&parts->repos);
    cx_list_free(&parts->components);
}

/* ---- choosing */

/* Lowers a limit that falls into a run to just before that run, unless it is the first. */
static bool keep_to_whole_run(const restore_parts *parts, const cx_source_options *options,
                              int64_t *limit_ms, cx_err *err)
{
    cx_run silent = *parts->run;
    CX_AUTO(cx_source_close) cx_source source = {0};
    const cx_stored_backups *stored = &source.backups;

    silent.quiet = true; /* each part makes the same remarks */
    if (!cx_source_open(&silent, parts->config, options, CX_SOURCE_ANY, &source, err) ||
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

static bool choose_time(restore_parts *parts, cx_source_options *source, cx_err *err)
{
    int64_t typed_ms, limit_ms;

    if (parts->run->arg_count > 0 || source->at == NULL || source->latest ||
        !cx_time_parse_typed(source->at, true, &typed_ms, err))
        return true; /* the first part names any fault */
    if (!keep_to_whole_run(parts, source, &limit_ms, err))
        return false;
    if (limit_ms < typed_ms)
        source->at =
            keep_text(parts, cx_strdup(cx_time_text(limit_ms, (char[CX_TIME_TEXT_SIZE]){0})));
    return true;
}

/* `noted` (may be NULL) is the part's item in a record. The timers go on, and save the very state that a cut restore is to undo. */
static bool add_part(restore_parts *parts, restore_options option, const json_t *noted, cx_err *err)
{
    restore_part *part = &parts->items[parts->count++];

    if (json_object_get(noted, "at") != NULL && parts->run->arg_count == 0) {
        option.source.at = keep_text(parts, cx_strdup(cx_json_text_or_empty(noted, "at")));
        option.source.latest = false;
        option.service = json_string_value(json_object_get(noted, "service")) ?: option.service;
    }
    if (restore_part_open(parts->run, parts->config, &option, parts->count > 1 ? part - 1 : NULL,
                          part, err))
        return true;
    restore_part_close(part);
    parts->count--;
    return false;
}

/* Whoever can change a link must not choose what root restores. */
static bool may_follow(const cx_content_entry *link, const restore_job *job)
{
    const cx_content_entry *target = restore_find_entry(job, cx_manifest_files, job->glob);
    CX_AUTO(cx_free) char *folder = restore_parent(link->path);

    return link->listed->uid == 0 || cx_source_is_below(job->glob, folder) ||
           (target != NULL && target->listed != NULL && target->listed->uid == link->listed->uid);
}

/* If the part is a link in its backup, adds one for what that led to. Else the link's part names that as a lack. */
static bool follow_link(restore_parts *parts, restore_part *part, const json_t *chosen, size_t max,
                        cx_err *err)
{
    const cx_content_entry *link =
        restore_is_in_place(&part->job)
            ? restore_find_entry(&part->job, cx_manifest_files, part->job.glob)
            : NULL;

    if (link == NULL || link->kind != CX_ENTRY_LINK || link->listed == NULL)
        return true;

    const char *spelled = link->listed->target, *reason = "its link belongs to another user";
    CX_AUTO(cx_free)
    char *joined =
        spelled[0] == '/' ? cx_strdup(spelled) : cx_format("/%s/../%s", link->path, spelled);
    CX_AUTO(cx_free) char *clean = cx_source_path(joined), *real = NULL;
    restore_options option = part->option;
    struct stat live;

    for (size_t i = 0; clean != NULL && i < parts->count; i++)
        if (parts->items[i].job.glob != NULL && cx_source_is_below(clean, parts->items[i].job.glob))
            return true;
    option.source.path = keep_text(parts, cx_format("/%s", clean ?: ""));
    if (parts->count == max) {
        reason = "there are too many links on the way";
    } else if (add_part(parts, option, json_array_get(chosen, parts->count), err)) {
        if (may_follow(link, &parts->items[parts->count - 1].job))
            return true;
        restore_part_close(&parts->items[--parts->count]);
    } else if (err->code != CX_NOT_FOUND) {
        return cx_wrap(err, "/%s leads to %s", link->path, option.source.path);
    } else if (stat(option.source.path, &live) == 0 && !S_ISDIR(live.st_mode)) {
        return true; /* such as a file of a package */
    } else {
        reason = "no backup of that time has it under this name";
        real = realpath(option.source.path, NULL);
    }

    CX_AUTO(cx_free) char *text = cx_format("/%s led there, but %s", link->path, reason);
    CX_AUTO(cx_free)
    char *command = restore_format_command(&part->job, "--path", real ?: option.source.path);

    restore_add_lack(part->left_out, option.source.path, text, command);
    return true;
}

bool restore_parts_open(restore_parts *parts, const restore_options *given, const json_t *chosen,
                        cx_err *err)
{
    const size_t databases = given->databases.count, count = (databases + given->paths.count) ?: 1;
    const size_t max = count + given->paths.count * LINKS_MAX;
    restore_options common = *given;

    parts->items = cx_alloc(max, sizeof *parts->items);
    if (count > 1 && !choose_time(parts, &common.source, err))
        return false;
    for (size_t i = 0; i < count; i++) {
        restore_options option = common;

        if (i < databases) {
            option.database = option.databases.items[i];
            option.exact = false;
        } else if (option.paths.count > 0) {
            option.source.path = option.paths.items[i - databases];
            option.service = databases > 0 ? NULL : option.service;
            option.database_stream = databases > 0 ? NULL : option.database_stream;
        }
        if (!add_part(parts, option, json_array_get(chosen, i), err))
            return false;
    }
    for (size_t i = databases; i < parts->count; i++)
        if (!follow_link(parts, &parts->items[i], chosen, max, err))
            return false;
    for (restore_part *part = parts->items; parts->count > 1 && part < parts->items + parts->count;
         part++) {
        part->backup.accepts_loss = given->partial;
        if (!part->job.database.is_chosen &&
            (!restore_is_in_place(&part->job) || restore_part_stops_node(part)))
            return cx_fail(err, CX_USAGE, "%s belongs to cx itself", part->option.source.path) ||
                   cx_hint(err, "restore it with --path alone");
    }
    return true;
}

/* ---- the record */

static json_t *to_absolute(const char *path)
{
    CX_AUTO(cx_free) char *real = path != NULL ? realpath(path, NULL) : NULL;

    return cx_json_text(real ?: path);
}

static json_t *note_source(cx_source_options options)
{
    json_t *repos = json_array(), *source = json_pack("{s:o}", "repos", repos);

    for (size_t i = 0; i < options.repos.count; i++)
        json_array_append_new(repos, to_absolute(options.repos.items[i]));
    for (const struct source_key *key = source_keys; key < source_keys + CX_COUNT(source_keys);
         key++)
        json_object_set_new(
            source, key->name,
            (key->is_path ? to_absolute : cx_json_text)(*find_option(&options, key)));
    return source;
}

void restore_parts_note(restore_parts *parts, json_t *record)
{
    json_t *items = json_array(), *tops = json_array();
    CX_AUTO(cx_list_free) cx_list services = {0}, paths = {0};

    for (restore_part *part = parts->items; part < parts->items + parts->count; part++) {
        const cx_host_view *view = &part->backup.view;
        CX_AUTO(cx_free) char *path = cx_format("/%s", part->job.glob ?: "");
        int64_t at_ms = 0;

        for (const cx_host_layer *layer = view->layers; layer < view->layers + view->count;
             layer++) {
            at_ms = layer->manifest->created_ms > at_ms ? layer->manifest->created_ms : at_ms;
            if (layer->has_path && layer->name != NULL)
                cx_list_add_once(&services, layer->name);
        }
        if (part->service_name != NULL)
            cx_list_add_once(&services, part->service_name);
        restore_list_tops(&part->job, true, &paths);
        json_array_append_new(
            items,
            json_pack("{s:o*, s:s*, s:o, s:o, s:s*, s:b, s:b}", "path",
                      part->job.glob != NULL ? restore_path_to_hex(path) : NULL, "service",
                      part->service_name, "at", cx_json_time(at_ms), "ids", cx_host_view_ids(view),
                      "name", view->is_of_host ? NULL : view->main->name, "has_files",
                      part->job.place_count > 0, "with_rights", part->option.with_rights));
    }
    for (size_t i = 0; i < paths.count; i++)
        json_array_append_new(tops, restore_path_to_hex(paths.items[i]));
    json_object_update_new(record,
                           json_pack("{s:o, s:o, s:o, s:o}", "source",
                                     note_source(parts->items[0].option.source), "parts", items,
                                     "tops", tops, "backups", cx_json_texts(&services)));
}

/* The command line counts more than the record: the kit may lie elsewhere now. `repos` gets those of the record. */
static void read_source(const json_t *source, cx_list *repos, cx_source_options *options)
{
    const json_t *repo;
    size_t at;

    json_array_foreach (json_object_get(source, "repos"), at, repo)
        cx_list_add(repos, json_string_value(repo));
    options->repos = options->repos.count > 0 ? options->repos : *repos;
    for (const struct source_key *key = source_keys; key < source_keys + CX_COUNT(source_keys);
         key++)
        *find_option(options, key) =
            *find_option(options, key) ?: json_string_value(json_object_get(source, key->name));
}

static bool reopen_part(restore_parts *parts, restore_options option, const json_t *noted,
                        const json_t *record, cx_err *err)
{
    const char *id = json_string_value(json_array_get(json_object_get(noted, "ids"), 0));
    const json_t *item;
    cx_err ignored; /* what was added to such a directory stays, and is named */
    size_t at;

    option.service = json_string_value(json_object_get(noted, "service"));
    option.with_rights = json_is_true(json_object_get(noted, "with_rights"));
    if (json_object_get(noted, "path") != NULL) {
        option.source.path =
            keep_text(parts, restore_path_from_hex(json_object_get(noted, "path")));
        option.exact =
            restore_check_exact_path(option.source.path, &ignored) &&
            (cx_exists(option.source.path) || strpbrk(option.source.path, "*?[") == NULL);
    }
    option.source.name = json_string_value(json_object_get(noted, "name"));
    if (!add_part(parts, option, noted, err))
        return false;

    restore_part *part = &parts->items[parts->count - 1];
    CX_AUTO(cx_json_free) json_t *ids = cx_host_view_ids(&part->backup.view);

    part->backup.accepts_loss = false;
    part->job.is_again = true;
    json_array_foreach (json_object_get(record, "untouched"), at, item)
        cx_list_take(&part->job.untouched, restore_path_from_hex(item));
    json_array_foreach (json_object_get(record, "stayed"), at, item) {
        CX_AUTO(cx_free) char *path = restore_path_from_hex(json_array_get(item, 0));

        cx_map_put(part->job.spared, path + 1, part);
    }
    return json_equal(ids, json_object_get(noted, "ids")) ||
           cx_fail(err, CX_NOT_FOUND, "the backup %s is gone", id);
}

bool restore_parts_reopen(restore_parts *parts, const restore_options *given, const json_t *record,
                          cx_err *err)
{
    const json_t *items = json_object_get(record, "parts"), *noted;
    restore_options option = *given;
    size_t at;

    parts->items = cx_alloc(json_array_size(items), sizeof *parts->items);
    read_source(json_object_get(record, "source"), &parts->repos, &option.source);
    cx_list_add(&parts->components, cx_manifest_files);
    option.components = parts->components;
    json_array_foreach (items, at, noted)
        if (json_is_true(json_object_get(noted, "has_files")) &&
            !(reopen_part(parts, option, noted, record, err) &&
              restore_part_fetch(parts->run, &parts->items[parts->count - 1], err)))
            return false;
    return true;
}

/* ---- the users */

static bool has_server_on_host(const json_t *service)
{
    const char *name;
    json_t *stream;

    json_object_foreach (restore_streams_of(service), name, stream)
        if (restore_find_loader(stream) != NULL)
            return true;
    return false;
}

static void extend_scope(json_t *scope, const char *key, const cx_list *texts)
{
    for (size_t i = 0; i < texts->count; i++)
        json_array_append_new(json_object_get(scope, key), cx_json_text(texts->items[i]));
}

void restore_parts_add_to_scope(restore_parts *parts, bool is_plain, json_t **scope)
{
    CX_AUTO(cx_list_free)
    cx_list paths = {0}, sqlite = {0}, units = {0}, on_host = {0}, in_containers = {0};
    bool has_php = false;

    for (restore_part *part = parts->items; part < parts->items + parts->count; part++) {
        restore_job *job = &part->job;

        restore_list_changed_databases(job, &sqlite);
        if (!is_plain)
            has_php |= restore_list_tops(job, restore_part_has_dumps(&parts->items[0]), &paths);
        if (job->service != NULL && part->option.services.stop_command == NULL)
            restore_list_writers(job->service, &units);
        if (restore_part_has_dumps(part))
            cx_list_add(has_server_on_host(job->service) ? &on_host : &in_containers,
                        restore_name(job->database.name ?: ""));
    }
    if (is_plain && sqlite.count == 0)
        return;
    *scope = *scope
                 ?: json_pack("{s:[], s:[], s:[], s:[], s:[]}", "paths", "sqlite", "databases",
                              "container_databases", "units");
    extend_scope(*scope, "paths", is_plain ? &sqlite : &paths);
    extend_scope(*scope, "sqlite", &sqlite);
    extend_scope(*scope, "databases", &on_host);
    extend_scope(*scope, "container_databases", &in_containers);
    extend_scope(*scope, "units", &units);
    if (has_php)
        json_object_set_new(*scope, "has_php", json_true());
}
