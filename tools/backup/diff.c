/* diff: what has changed from one backup to another. */
#include <stdlib.h>
#include <string.h>

#include "look.h"

struct row {
    char *component; /* owns the path too, which stands behind it */
    const char *path;
    look_state state;
};

struct side {
    const look_scope *look;
    cx_manifest *manifest;
    struct row *rows;
    size_t count, capacity;
};

static void free_side(struct side *side)
{
    for (size_t i = 0; i < side->count; i++)
        cx_free(&side->rows[i].component);
    cx_free(&side->rows);
    cx_manifest_free(&side->manifest);
}

static bool add_row(const cx_index_entry *entry, void *arg, cx_err *err)
{
    struct side *side = arg;
    size_t size = strlen(entry->component);
    char *text;

    (void)err;
    if (!look_wants(side->look, entry->component, entry->tar.path))
        return true;
    if (side->count == side->capacity) {
        side->capacity = side->capacity * 2 + 256;
        side->rows = cx_realloc(side->rows, side->capacity, sizeof *side->rows);
    }
    text = cx_format("%s/%s", entry->component, entry->tar.path);
    text[size] = '\0';
    side->rows[side->count++] = (struct row){text, text + size + 1, look_state_of(entry)};
    return true;
}

static int compare_rows(const void *a, const void *b)
{
    const struct row *left = a, *right = b;
    int order = strcmp(left->component, right->component);

    return order != 0 ? order : strcmp(left->path, right->path);
}

/* What can't be listed would look as if it was removed, so that is a failure. */
static bool read_side(const cx_source *source, struct side *side, cx_err *err)
{
    if (!cx_source_entries(source, side->manifest, add_row, side, err))
        return cx_wrap(err, "backup %s", side->manifest->id);
    if (side->count > 1)
        qsort(side->rows, side->count, sizeof *side->rows, compare_rows);
    return true;
}

/* Each side is read while its destination is the source's. */
static bool read_sides(look_scope *look, struct side *from, struct side *to, cx_err *err)
{
    CX_AUTO(cx_manifest_free) cx_manifest *any = NULL; /* of the name that is meant */
    const cx_run *run = look->run;
    cx_source *source = &look->source;
    int64_t limit_ms = source->limit_ms;

    if (run->arg_count > 0)
        return cx_source_choose(source, run->args[0], &from->manifest, err) &&
               read_side(source, from, err) &&
               (run->arg_count > 1
                    ? cx_source_manifest(source, run->args[1], &to->manifest, err)
                    : cx_source_choose_like(source, run->args[0], false, &to->manifest, err)) &&
               read_side(source, to, err);
    source->limit_ms = INT64_MAX;
    if (!cx_source_choose(source, NULL, &any, err) ||
        !cx_source_choose_like(source, any->id, false, &to->manifest, err) ||
        !read_side(source, to, err))
        return false;
    source->limit_ms = limit_ms;
    return cx_source_choose_like(source, to->manifest->id, limit_ms == INT64_MAX, &from->manifest,
                                 err) &&
           read_side(source, from, err);
}

enum list { ADDED, REMOVED, CHANGED, METADATA, LISTS };

struct result {
    bool is_for_people;
    cx_buffer text;
    json_t *lists[LISTS]; /* the document's */
    size_t counts[LISTS];
};

static void free_result(struct result *result)
{
    cx_buffer_free(&result->text);
}

/* old: only for METADATA. */
static void add_change(struct result *result, enum list list, const struct row *row,
                       const look_state *old)
{
    const look_state *now = &row->state;
    bool has_mode = old != NULL && old->mode != now->mode;
    bool has_owner = old != NULL && (old->uid != now->uid || old->gid != now->gid);
    cx_buffer *text = &result->text;

    result->counts[list]++;
    if (!result->is_for_people) {
        json_array_append_new(
            result->lists[list],
            json_pack("{s:s, s:o, s:I, s:o*, s:o*}", "component", row->component, "path",
                      cx_json_text(row->path), "size", (json_int_t)now->size, "mode_changed",
                      old != NULL ? json_boolean(has_mode) : NULL, "owner_changed",
                      old != NULL ? json_boolean(has_owner) : NULL));
        return;
    }
    cx_buffer_addf(text, "%c ", "+-MU"[list]);
    look_add_path(text, row->component, row->path);
    cx_buffer_add_text(text, now->kind == CX_TAR_FOLDER ? "/" : "");
    if (has_mode)
        cx_buffer_addf(text, "  mode %04o -> %04o", old->mode, now->mode);
    if (has_owner)
        cx_buffer_addf(text, "  owner %lld:%lld -> %lld:%lld", (long long)old->uid,
                       (long long)old->gid, (long long)now->uid, (long long)now->gid);
    cx_buffer_add_text(text, "\n");
}

static void compare_sides(const struct side *from, const struct side *to, struct result *result)
{
    for (size_t i = 0, j = 0; i < from->count || j < to->count;) {
        int order = i == from->count ? 1
                    : j == to->count ? -1
                                     : compare_rows(&from->rows[i], &to->rows[j]);
        look_change change =
            order == 0 ? look_compare(&from->rows[i].state, &to->rows[j].state) : LOOK_SAME;

        if (order < 0)
            add_change(result, REMOVED, &from->rows[i], NULL);
        else if (order > 0 || change == LOOK_CONTENT)
            add_change(result, order > 0 ? ADDED : CHANGED, &to->rows[j], NULL);
        else if (change == LOOK_METADATA)
            add_change(result, METADATA, &to->rows[j], &from->rows[i].state);
        i += order <= 0;
        j += order >= 0;
    }
}

static bool diff_backups(cx_run *run, const void *parsed, cx_err *err)
{
    static const char *const names[] = {"added", "removed", "changed", "metadata_changed"};
    CX_AUTO(look_close) look_scope look = {0};
    CX_AUTO(free_side) struct side from = {.look = &look};
    CX_AUTO(free_side) struct side to = {.look = &look};
    CX_AUTO(free_result) struct result result = {.is_for_people = run->table};
    CX_AUTO(cx_json_free) json_t *document = json_object();

    if (!look_open(run, parsed, NULL, &look, err) || !read_sides(&look, &from, &to, err))
        return false;
    if (from.count + to.count == 0 && look.source.glob != NULL)
        cx_remark(run, "no path of either backup matches %s", look.source.glob);
    for (size_t i = 0; i < LISTS; i++)
        json_object_set_new(document, names[i], result.lists[i] = json_array());
    json_object_set_new(document, "from", json_string(from.manifest->id));
    json_object_set_new(document, "to", json_string(to.manifest->id));
    look_add_backup(&result.text, "from", from.manifest);
    look_add_backup(&result.text, "to", to.manifest);
    compare_sides(&from, &to, &result);
    cx_buffer_addf(&result.text, "%zu added, %zu removed, %zu changed, %zu only in owner or mode\n",
                   result.counts[ADDED], result.counts[REMOVED], result.counts[CHANGED],
                   result.counts[METADATA]);
    return run->table ? cx_emit_text(run, (const char *)result.text.data, err)
                      : cx_emit(run, document, err);
}

static const cx_option options[] = {
    CX_SOURCE_OPTIONS(look_options, source),
    {"path", CX_TEXT(look_options, source.path), "GLOB", NULL,
     "only paths that match, or that are in a matching directory"},
    {0},
};

const cx_command backup_diff = {
    .name = "diff",
    .arguments = "[ID|-] [ID|-]",
    .arguments_max = 2,
    .ids = {.kind = "backup", .mode = CX_IDS_ALL},
    .summary = "show what was added, removed and changed between two backups (default: the last "
               "two)",
    .description = "One ID, or --at, compares that backup with the newest of the same name. On a "
                   "terminal, + is added, - is removed, M has other content or another target, "
                   "and U has only another owner or mode.",
    .options = options,
    .options_size = sizeof(look_options),
    .run = diff_backups,
};
