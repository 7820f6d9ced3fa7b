/* diff: what has changed from one backup to another, or from one view of the host to another. */
#include "diff.h"

#include <stdlib.h>
#include <string.h>

struct side {
    const look_scope *look;
    cx_host_view view;
    cx_manifest *manifest; /* that stands for a view which lacks the path; else NULL */
    diff_row *rows;
    size_t count, capacity;
};

static void free_side(struct side *side)
{
    for (size_t i = 0; i < side->count; i++)
        cx_free(&side->rows[i].component);
    cx_free(&side->rows);
    cx_manifest_free(&side->manifest);
    cx_host_view_close(&side->view);
}

static const cx_manifest *manifest_of(const struct side *side)
{
    return side->manifest ?: (side->view.main ?: side->view.layers)->manifest;
}

/* ---- the two sides */

static bool add_row(const cx_index_entry *entry, void *arg, cx_err *err)
{
    struct side *side = arg;
    size_t size = strlen(entry->component);
    char *text;

    (void)err;
    if (!look_wants(side->look, entry->component, entry->meta.path))
        return true;
    if (side->count == side->capacity) {
        side->capacity = side->capacity * 2 + 256;
        side->rows = cx_realloc(side->rows, side->capacity, sizeof *side->rows);
    }
    text = cx_format("%s/%s", entry->component, entry->meta.path);
    text[size] = '\0';
    side->rows[side->count++] = (diff_row){text, text + size + 1, look_state_of(entry)};
    return true;
}

static int compare_rows(const void *a, const void *b)
{
    const diff_row *left = a, *right = b;
    int order = strcmp(left->component, right->component);

    return order != 0 ? order : strcmp(left->path, right->path);
}

/* What can't be listed would look as if it was removed, so that is a failure. */
static bool read_rows(struct side *side, cx_err *err)
{
    if (!cx_host_view_entries(&side->view, add_row, side, err))
        return cx_wrap(err, "backup %s", side->view.current->manifest->id);
    if (side->count > 1)
        qsort(side->rows, side->count, sizeof *side->rows, compare_rows);
    return true;
}

/* Opens a side as cx_source_choose_like chooses it. */
static bool open_like(cx_source *source, const char *like, bool is_before, struct side *side,
                      cx_err *err)
{
    cx_manifest *manifest = NULL;

    if (!cx_source_choose_like(source, like, is_before, &manifest, err))
        return false;
    cx_host_view_of_backup(source, manifest, &side->view);
    return true;
}

static bool open_by_ids(look_scope *look, struct side *from, struct side *to, cx_err *err)
{
    const cx_run *run = look->run;
    cx_manifest *manifest = NULL;

    if (!look_choose(look, run->args[0], &from->view, err))
        return false;
    if (run->arg_count == 1)
        return open_like(&look->source, run->args[0], false, to, err);
    if (!cx_source_manifest(&look->source, run->args[1], &manifest, err))
        return false;
    cx_host_view_of_backup(&look->source, manifest, &to->view);
    return true;
}

/* Sets the source's limit to the end of the run before the last: going back through the backups that have the path, that is where
 * a name comes for the second time. */
static bool go_back_one_run(cx_source *source, const cx_host_view *view, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list names = {0}, met = {0};
    CX_AUTO(cx_manifest_free) cx_manifest *manifest = NULL;
    const char *id = NULL;

    for (size_t i = 0; i < view->count; i++)
        if (view->layers[i].has_path)
            cx_list_add(&names, view->layers[i].name);
    for (size_t i = source->backups.count; id == NULL && i-- > 0;) {
        const cx_stored_backup *stored = &source->backups.items[i];

        if (!stored->is_complete || stored->name == NULL || !cx_list_has(&names, stored->name))
            continue;
        id = cx_list_has(&met, stored->name) ? stored->id : NULL;
        cx_list_add(&met, stored->name);
    }
    if (id != NULL ? !cx_source_manifest(source, id, &manifest, err)
                   : !cx_source_choose_like(source, view->main->manifest->id, true, &manifest, err))
        return false;
    source->limit_ms = manifest->created_ms;
    return true;
}

/* Opens the view at the source's limit. If it lacks the path, the backup of the same name as `like` stands for it. */
static bool open_host(cx_source *source, const char *like, struct side *side, cx_err *err)
{
    cx_host_view_open(source, &side->view);
    if (side->view.outage.code != CX_OK) {
        *err = side->view.outage;
        return false;
    }
    if (side->view.main == NULL &&
        !cx_source_choose_like(source, like, false, &side->manifest, err) && side->view.count == 0)
        return cx_hint(err, "perhaps no backup is that old: leave --at out to compare the last two "
                            "runs, or choose a time from sudo caxton backup list");
    return !cx_interrupted() || cx_fail(err, CX_INTERRUPTED, "interrupted");
}

static bool open_sides(look_scope *look, struct side *from, struct side *to, cx_err *err)
{
    CX_AUTO(cx_host_view_close) cx_host_view found = {0}; /* the last that has the path */
    cx_source *source = &look->source;
    const int64_t limit_ms = source->limit_ms;

    if (look->run->arg_count > 0)
        return open_by_ids(look, from, to, err);
    source->limit_ms = INT64_MAX;
    if (!look_choose(look, NULL, &found, err))
        return false;

    const char *like = found.main->manifest->id;

    if (!(found.is_of_host ? open_host(source, like, to, err)
                           : open_like(source, like, false, to, err)))
        return false;
    source->limit_ms = limit_ms;
    if (!found.is_of_host)
        return open_like(source, manifest_of(to)->id, limit_ms == INT64_MAX, from, err);
    return (limit_ms != INT64_MAX || go_back_one_run(source, &found, err)) &&
           open_host(source, like, from, err);
}

/* What a backup that can't be read has would look as if it was added or removed. */
static bool read_side(struct side *side, cx_err *err)
{
    const cx_host_view *view = &side->view;

    if (view->unread.count > 0 && !view->is_file)
        return cx_fail(err, CX_CORRUPT, "backup %s can't be read, and may have a part of the path",
                       view->unread.items[0]) ||
               cx_hint(err, "if it is from before a recovery or a move, give the recovery kit with "
                            "--kit FILE; otherwise, --name compares the backups of one service");
    return read_rows(side, err);
}

/* ---- the changes */

static void list_changes(const struct side *from, const struct side *to, cx_buffer *changes)
{
    for (size_t i = 0, j = 0; i < from->count || j < to->count;) {
        const int order = i == from->count ? 1
                          : j == to->count ? -1
                                           : compare_rows(&from->rows[i], &to->rows[j]);
        const look_change difference =
            order == 0 ? look_compare(&from->rows[i].state, &to->rows[j].state) : LOOK_CONTENT;
        const diff_change change = {
            .kind = order < 0                     ? DIFF_REMOVED
                    : order > 0                   ? DIFF_ADDED
                    : difference == LOOK_METADATA ? DIFF_METADATA
                                                  : DIFF_CHANGED,
            .row = order < 0 ? &from->rows[i] : &to->rows[j],
            .old = order == 0 ? &from->rows[i].state : NULL,
        };

        if (difference != LOOK_SAME)
            cx_buffer_add(changes, &change, sizeof change);
        i += order <= 0;
        j += order >= 0;
    }
}

static json_t *change_to_json(const diff_change *change)
{
    const look_state *now = &change->row->state, *old = change->old;
    json_t *json = json_pack("{s:s, s:o, s:I}", "component", change->row->component, "path",
                             cx_json_text(change->row->path), "size", (json_int_t)now->size);

    if (change->kind == DIFF_METADATA)
        json_object_update_new(json, json_pack("{s:b, s:b}", "mode_changed", old->mode != now->mode,
                                               "owner_changed",
                                               old->uid != now->uid || old->gid != now->gid));
    return json;
}

static bool print_json(cx_run *run, const struct side *from, const struct side *to,
                       diff_changes changes, json_t *host, cx_err *err)
{
    static const char *const names[] = {"added", "removed", "changed", "metadata_changed"};
    CX_AUTO(cx_json_free) json_t *document = json_object();

    for (size_t i = 0; i < DIFF_KINDS; i++)
        json_object_set_new(document, names[i], json_array());
    json_object_set_new(document, "from", json_string(manifest_of(from)->id));
    json_object_set_new(document, "to", json_string(manifest_of(to)->id));
    for (size_t i = 0; i < changes.count; i++)
        json_array_append_new(json_object_get(document, names[changes.items[i].kind]),
                              change_to_json(&changes.items[i]));
    if (host != NULL)
        json_object_set(document, "host", host);
    return cx_emit(run, document, err);
}

static void add_heading(cx_buffer *text, const char *word, const struct side *side)
{
    const cx_manifest *manifest = manifest_of(side);

    if (side->view.used > 1)
        cx_buffer_addf(text, "%-6s %s, in %zu backups\n", word,
                       cx_time_for_people(manifest->created_ms / 1000, (char[LOOK_TEXT_SIZE]){0}),
                       side->view.used);
    else
        look_add_backup(text, word, manifest);
}

static bool print_text(look_scope *look, struct side *from, struct side *to, diff_changes changes,
                       json_t *host, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    const char *glob = look->source.glob;
    size_t counts[DIFF_KINDS] = {0};
    bool is_summed = false;

    add_heading(&text, "from", from);
    add_heading(&text, "to", to);
    diff_add_host(&text, host);
    if (to->view.is_of_host && glob == NULL)
        is_summed = diff_add_summary(&text, changes, host != NULL);
    else
        for (size_t i = 0; i < changes.count; i++)
            diff_add_change(&text, &changes.items[i]);
    if (changes.count == 1 && glob != NULL && strcmp(glob, changes.items[0].row->path) == 0 &&
        !diff_add_lines(&text, &from->view, &to->view, changes.items[0].row, err))
        return false;
    for (size_t i = 0; i < changes.count; i++)
        counts[changes.items[i].kind]++;
    cx_buffer_addf(&text, "%zu added, %zu removed, %zu changed, %zu only in owner or mode\n",
                   counts[DIFF_ADDED], counts[DIFF_REMOVED], counts[DIFF_CHANGED],
                   counts[DIFF_METADATA]);
    if (is_summed)
        cx_buffer_add_text(&text, "--path DIRECTORY lists all changes there, --path FILE the "
                                  "changed lines.\n");
    return cx_emit_text(look->run, (const char *)text.data, err);
}

/* Compares what the two backups of the rest say about the host. NULL: that is not asked for, or one side has none. */
static json_t *compare_hosts(const look_scope *look, struct side *from, struct side *to)
{
    const cx_host_layer *old, *now;

    if (!to->view.is_of_host || look->source.glob != NULL)
        return NULL;
    old = cx_host_view_rest(&from->view);
    now = cx_host_view_rest(&to->view);
    if (old == NULL && now != NULL)
        cx_remark(look->run, "the rest of the host had no backup at the earlier time, so all its "
                             "files count as added");
    return old != NULL && now != NULL && old->facts != NULL && now->facts != NULL
               ? diff_compare_facts(old->facts, now->facts)
               : NULL;
}

static bool diff_backups(cx_run *run, const void *parsed, cx_err *err)
{
    const look_options *option = parsed;
    const bool is_named = run->arg_count > 0 || option->source.name != NULL;
    const bool means_host = !is_named && option->source.path == NULL && !option->no_services;
    CX_AUTO(look_close) look_scope look = {0};
    CX_AUTO(free_side) struct side from = {.look = &look};
    CX_AUTO(free_side) struct side to = {.look = &look};
    CX_AUTO(cx_buffer_free) cx_buffer list = {0};
    CX_AUTO(cx_json_free) json_t *host = NULL;

    if (run->arg_count > 0 && !cx_check_backup_id(run->args[0], err))
        return cx_hint(err, "for a path, write --path before it; for a time, --at");
    if ((option->all_names || option->no_services) && is_named)
        return cx_fail(err, CX_USAGE,
                       "diff: --all-names and --no-services do not go with an ID or --name");
    if (!look_open(run, option, means_host ? "/" : NULL, &look, err) ||
        !open_sides(&look, &from, &to, err) || !read_side(&from, err) || !read_side(&to, err))
        return false;
    if (from.count + to.count == 0 && look.source.glob != NULL)
        cx_remark(run, "no path of either backup matches %s", look.source.glob);
    list_changes(&from, &to, &list);
    host = compare_hosts(&look, &from, &to);

    const diff_changes changes = {(diff_change *)list.data, list.size / sizeof(diff_change)};

    return run->table ? print_text(&look, &from, &to, changes, host, err)
                      : print_json(run, &from, &to, changes, host, err);
}

static const cx_option options[] = {
    CX_SOURCE_OPTIONS(look_options, source),
    {"path", CX_TEXT(look_options, source.path), "GLOB", NULL,
     "only paths that match, or that are in a matching directory; for one text file, a terminal "
     "gets the changed lines"},
    {"all-names", CX_FLAG(look_options, all_names), NULL, NULL,
     "the whole host: its packages, accounts, units, ports and files (the default)"},
    {"no-services", CX_FLAG(look_options, no_services), NULL, NULL,
     "without --path: only the node's own data"},
    {0},
};

const cx_command backup_diff = {
    .name = "diff",
    .arguments = "[ID|-] [ID|-]",
    .arguments_max = 2,
    .ids = {.kind = "backup", .mode = CX_IDS_ALL},
    .summary = "show what has changed on the host, or between two backups (default: in the last "
               "run)",
    .description =
        "--at compares that time with the newest backups, and one ID compares that backup with the "
        "newest of the same name. Without an ID or a name, all backups of the host count as "
        "one. On a terminal, + is added, - is "
        "removed, M has other content or another target, and U has only another owner or mode.",
    .options = options,
    .options_size = sizeof(look_options),
    .run = diff_backups,
};
