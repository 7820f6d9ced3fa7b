/* What the backups of a view could not read. For each such path, the last earlier backup of the same name that could read it
 * becomes a further layer, which speaks only for that path. */
#include <string.h>

#include "base/interrupt.h"
#include "cli/terminal.h"
#include "command/host_view_private.h"
#include "repo/search.h"

enum {
    READ_SINGLY = 2, /* manifests; a search mostly ends at the first */
    READ_AHEAD = 64, /* further ones, side by side */
    LISTED_MAX = 100,
    REMARKS_MAX = 5,
};

/* The search of one layer through the earlier backups of its name. */
struct search {
    cx_host_view *view;
    size_t first;      /* of the view's missing paths: those from here on are this search's */
    int64_t before_ms; /* later backups can't help */
};

/* Tells whether the source's path is only a part of what is missing. Nothing else of that is then looked at. */
static bool is_asked_in_part(const cx_source *source, const char *path)
{
    return source->glob != NULL && cx_scope_is_path(&(cx_scope){.glob = source->glob}) &&
           (cx_source_path_below(source->glob, path) ?: "")[0] != '\0';
}

static bool is_asked_for(const cx_source *source, const char *path)
{
    return cx_source_gap_hides(&(cx_content_gap){.path = (char *)path}, source->glob);
}

static void add_missing(cx_host_view *view, const char *path)
{
    if (view->missing_count == view->missing_capacity) {
        view->missing_capacity = 2 * view->missing_capacity + 4;
        view->missing = cx_realloc(view->missing, view->missing_capacity, sizeof *view->missing);
    }
    view->missing[view->missing_count++] = (cx_host_missing){.path = cx_strdup(path)};
    view->missing_paths = view->missing_paths ?: cx_map_open();
    cx_map_put(view->missing_paths, path, view);
}

/* Lists the topmost paths that the layer lacks, and that the source asks for. */
static void list_asked(const cx_source *source, const cx_host_layer *layer, cx_list *paths)
{
    const char *path;

    for (size_t at = 0; layer->missing != NULL && cx_map_next(layer->missing, &at, &path, NULL);) {
        CX_AUTO(cx_free)
        char *above = cx_strndup(path, (size_t)((strrchr(path, '/') ?: path) - path));

        if (is_asked_for(source, path) && cx_host_find_above(layer->missing, above) == NULL)
            cx_list_add(paths, path);
    }
    cx_list_sort(paths);
}

/* ---- one earlier backup */

struct look {
    const cx_source *source;
    cx_host_layer *layer;
    cx_map *asked; /* cx_host_missing, by their paths */
};

/* In a backup that does not name what it lacks, an empty directory may be one that it could not read. */
static bool see_entry(const cx_index_entry *entry, void *arg, cx_err *err)
{
    const struct look *look = arg;
    const char *path = entry->meta.path;
    cx_host_missing *missing = strcmp(entry->component, cx_manifest_files) == 0
                                   ? cx_host_find_above(look->asked, path)
                                   : NULL;

    (void)err;
    if (missing == NULL || missing->from != NULL ||
        (look->layer->is_unsure && entry->meta.kind == CX_ENTRY_FOLDER) ||
        (is_asked_in_part(look->source, missing->path) &&
         !cx_source_is_below(path, look->source->glob)))
        return true;
    missing->from = look->layer->manifest;
    cx_map_put(look->layer->fills, missing->path, look->layer->manifest);
    return true;
}

/* Shortens *top to a directory that has this path, too. */
static void widen_top(char **top, const char *path)
{
    *top = *top ?: cx_strdup(path);
    while (!cx_source_is_below(path, *top))
        *(strrchr(*top, '/') ?: *top) = '\0';
}

/* Sets layer->fills to the open paths that the layer has. What it could have read and lacks did not exist then, which ends the
 * search for it. False: the storage has failed. */
static bool look_into(const struct search *search, cx_host_layer *layer, cx_err *err)
{
    cx_host_view *view = search->view;
    const cx_source *source = view->source;
    CX_AUTO(cx_map_close) cx_map *asked = cx_map_open();
    void *value;

    layer->fills = cx_map_open();
    for (size_t i = search->first; i < view->missing_count; i++) {
        cx_host_missing *missing = &view->missing[i];
        const char *path = is_asked_in_part(source, missing->path) ? source->glob : missing->path;

        if (missing->is_settled || cx_host_find_above(layer->missing, path) != NULL)
            continue;
        cx_map_put(asked, missing->path, missing);
        widen_top(&layer->top, path);
    }
    if (layer->top == NULL)
        return true;

    const bool is_listed =
        cx_content_list(layer->repo, layer->manifest, source->identities,
                        &(cx_scope){.glob = layer->top[0] != '\0' ? layer->top : NULL}, false,
                        see_entry, &(struct look){source, layer, asked}, err);

    for (size_t at = 0; cx_map_next(asked, &at, NULL, &value);) {
        cx_host_missing *missing = value;

        missing->is_settled = missing->from != NULL || (is_listed && !layer->is_unsure);
    }
    return is_listed;
}

/* Takes the layer. What it could not read itself within those paths is searched for further back. */
static void add_stand_in(cx_host_view *view, size_t of, cx_host_layer layer)
{
    CX_AUTO(cx_list_free) cx_list paths = {0};

    for (size_t i = 0; i < view->layers[of].roots.count; i++)
        cx_list_add(&layer.roots, view->layers[of].roots.items[i]);
    list_asked(view->source, &layer, &paths);
    for (size_t i = 0; i < paths.count; i++)
        if (cx_host_find_above(layer.fills, paths.items[i]) != NULL)
            add_missing(view, paths.items[i]);
    layer.unnamed_count = layer.is_unsure ? layer.unnamed_count : 0;
    layer.has_path = !view->is_of_host;
    view->used += layer.has_path;
    view->layers = cx_realloc(view->layers, view->count + 1, sizeof *view->layers);
    view->layers[view->count++] = layer;
}

/* ---- the search */

static bool is_open(const struct search *search)
{
    for (size_t i = search->first; i < search->view->missing_count; i++)
        if (!search->view->missing[i].is_settled)
            return !cx_interrupted();
    return false;
}

/* Lists the earlier backups of the layer's name, the newest first. */
static void list_earlier(const cx_source *source, const cx_host_layer *layer, int64_t before_ms,
                         cx_list *ids)
{
    for (size_t i = source->backups.count; i-- > 0;) {
        const cx_stored_backup *stored = &source->backups.items[i];

        if (stored->is_complete && stored->format > 1 && stored->created_ms < before_ms &&
            cx_stored_has_name(stored, layer->name) && strcmp(stored->id, layer->manifest->id) != 0)
            cx_list_add(ids, stored->id);
    }
}

static void read_ahead(const cx_source *source, const cx_list *ids, size_t first)
{
    const size_t count = ids->count - first < READ_AHEAD ? ids->count - first : READ_AHEAD;

    if (source->places[0].is_listed)
        cx_search_read_ahead(source->places[0].repo,
                             &(cx_list){.items = ids->items + first, .count = count}, false);
}

/* Returns the time since which all backups of its name have lacked the same paths. */
static int64_t find_beginning(const cx_manifest *manifest)
{
    return manifest->missing_paths.sealed != NULL &&
                   manifest->missing_paths.since_ms < manifest->created_ms
               ? manifest->missing_paths.since_ms
               : manifest->created_ms;
}

/* Returns the number of a manifest that only counts what it lacks; else 0. In a row of backups with the same number only the
 * newest is looked into, since each look costs several requests. */
static int64_t count_unnamed(const cx_manifest *manifest)
{
    return manifest->missing_paths.sealed == NULL ? manifest->missing : 0;
}

/* A damaged backup is passed over. After a failure of the storage, an older backup must not stand in for a newer one. */
static void search_listed(struct search *search, size_t of)
{
    cx_host_view *view = search->view;
    cx_source *source = view->source;
    CX_AUTO(cx_list_free) cx_list ids = {0};
    int64_t last_unnamed = count_unnamed(view->layers[of].manifest), second_ms;

    list_earlier(source, &view->layers[of], search->before_ms, &ids);
    for (size_t i = 0, read = 0; i < ids.count && is_open(search); i++) {
        CX_AUTO(cx_host_layer_free) cx_host_layer layer = {0};
        cx_manifest *manifest = NULL;
        cx_err err = {0};

        if (cx_backup_id_time(ids.items[i], &second_ms) && second_ms >= search->before_ms)
            continue;
        if (read++ % READ_AHEAD == READ_SINGLY)
            read_ahead(source, &ids, i);

        bool is_read = cx_source_manifest(source, ids.items[i], &manifest, &err);

        if (is_read) {
            const int64_t unnamed = count_unnamed(manifest);

            layer = cx_host_layer_of(source, manifest);
            if (manifest->created_ms >= search->before_ms ||
                (unnamed > 0 && unnamed == last_unnamed))
                continue;
            last_unnamed = unnamed;
            cx_host_layer_read_missing(source, &layer);
            is_read = look_into(search, &layer, &err);
            search->before_ms = is_read ? find_beginning(manifest) : manifest->created_ms;
        }
        if (layer.fills != NULL && cx_map_count(layer.fills) > 0) {
            add_stand_in(view, of, layer);
            layer = (cx_host_layer){0};
        }
        if (!is_read)
            cx_remark(source->run, "backup %s can't be searched: %s", ids.items[i], err.message);
        if (!is_read && !cx_repo_is_damage(&err))
            return;
    }
}

/* Tells whether the path is the business of another backup: the layer leaves it out anyway, or a newer one decides about it. */
static bool is_left_to_others(cx_host_view *view, cx_host_layer *layer, const char *path)
{
    for (cx_host_layer *other = view->layers; other <= layer; other++) {
        if (other->is_rest || other < layer)
            cx_host_view_prepare(view, other);
        if (other < layer && cx_host_layer_decides(other, path, true))
            return true;
    }
    return cx_source_find_above(&layer->holes, path) != NULL ||
           (view->is_of_host && layer->roots.count == 0);
}

static void search_earlier(cx_host_view *view, size_t of)
{
    cx_source *source = view->source;
    CX_AUTO(cx_list_free) cx_list paths = {0};
    struct search search = {view, view->missing_count, find_beginning(view->layers[of].manifest)};
    cx_err ignored; /* the paths are then named as lacking */

    list_asked(source, &view->layers[of], &paths);
    for (size_t i = 0; i < paths.count; i++)
        if (!is_left_to_others(view, &view->layers[of], paths.items[i]))
            add_missing(view, paths.items[i]);
    if (!is_open(&search) || (source->backups.count == 0 && !cx_source_list(source, &ignored)))
        return;
    do
        search_listed(&search, of);
    while (is_open(&search) && cx_source_list_more(source));
}

/* ---- what the view says */

static bool is_used(const cx_host_view *view, const cx_manifest *manifest)
{
    for (size_t i = 0; i < view->count; i++)
        if (view->layers[i].manifest == manifest)
            return view->layers[i].has_path;
    return false;
}

/* A path that the last good backup does not have inside a missing directory is no lack: it was not there. */
static bool is_lack(const cx_host_view *view, const cx_host_missing *missing)
{
    return missing->from == NULL && !view->is_file &&
           !(missing->is_settled && is_asked_in_part(view->source, missing->path));
}

static json_t *missing_to_json(const cx_host_missing *missing)
{
    CX_AUTO(cx_free) char *path = cx_format("/%s", missing->path);
    const cx_manifest *from = missing->from;
    char text[CX_TIME_TEXT_SIZE];

    if (from == NULL)
        return json_pack("{s:o, s:n}", "path", cx_json_text(path), "id");
    return json_pack("{s:o, s:s, s:o, s:s}", "path", cx_json_text(path), "id", from->id,
                     "created_at", cx_json_time(from->created_ms), "local_time",
                     cx_time_for_people(from->created_ms / 1000, text));
}

/* ---- public */

void cx_host_view_add_stand_ins(cx_host_view *view)
{
    const size_t count = view->count;
    cx_repo *first = view->source->places[0].repo;
    const bool had_search = first->search != NULL;

    for (size_t i = 0; i < count; i++)
        cx_host_layer_read_missing(view->source, &view->layers[i]);
    for (size_t i = 0; i < count; i++)
        if (view->layers[i].missing != NULL)
            search_earlier(view, i);
    if (!had_search)
        cx_search_close(&first->search);
}

bool cx_host_view_admits(const cx_host_view *view, const cx_host_layer *layer, const cx_map *taken,
                         const char *path, cx_entry_kind kind)
{
    /* An empty mount point does not have the owner and the mode of its disk. */
    if (kind == CX_ENTRY_FOLDER && layer->missing != NULL &&
        cx_map_get(layer->missing, path) != NULL)
        for (const cx_host_layer *older = layer + 1; older < view->layers + view->count; older++)
            if (older->fills != NULL && cx_map_get(older->fills, path) != NULL &&
                strcmp(older->name, layer->name) == 0)
                return false;
    if (layer->fills == NULL)
        return true;

    CX_AUTO(cx_free) char *above = cx_strdup(path);

    for (char *slash; (slash = strrchr(above, '/')) != NULL;) {
        *slash = '\0';
        if (cx_map_get(taken, above) == view)
            return false;
    }
    return cx_host_find_above(layer->fills, path) != NULL;
}

bool cx_host_view_lacks(const cx_host_view *view, const char *path)
{
    return cx_host_find_above(view->missing_paths, path) != NULL &&
           (view->found == NULL || cx_map_get(view->found, path) == NULL);
}

int64_t cx_host_view_count_missing(const cx_host_view *view, bool counts_older)
{
    int64_t count = 0;

    for (size_t i = 0; i < view->count; i++)
        count += view->layers[i].has_path ? view->layers[i].unnamed_count : 0;
    for (size_t i = 0; i < view->missing_count; i++)
        count += counts_older || is_lack(view, &view->missing[i]);
    return count;
}

json_t *cx_host_view_list_missing(const cx_host_view *view)
{
    json_t *list = json_array();

    for (size_t i = 0, lacks = 0; i < view->missing_count; i++) {
        const cx_host_missing *missing = &view->missing[i];

        if (is_lack(view, missing))
            json_array_insert_new(list, lacks++, missing_to_json(missing));
        else if (is_used(view, missing->from))
            json_array_append_new(list, missing_to_json(missing));
        json_array_remove(list, LISTED_MAX);
    }
    return list;
}

void cx_host_view_remark_missing(const cx_host_view *view)
{
    CX_AUTO(cx_json_free) json_t *list = cx_host_view_list_missing(view);
    const json_t *item;
    size_t at, count = 0;

    json_array_foreach (list, at, item) {
        const char *path = cx_json_text_or_empty(item, "path");
        const char *id = json_string_value(json_object_get(item, "id"));

        if (id != NULL && count++ < REMARKS_MAX)
            cx_remark(view->source->run,
                      "the backup could not read %s: that comes from %s, as of %s", path, id,
                      cx_json_text_or_empty(item, "local_time"));
        else if (id == NULL && view->main == NULL && count++ < REMARKS_MAX)
            cx_remark(view->source->run, "the backup could not read %s", path);
    }
    if (count > REMARKS_MAX)
        cx_remark(view->source->run, "the same goes for further paths");
}
