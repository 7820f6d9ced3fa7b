/* Which backups make the view, and which of them decides about a path. */
#include <stdlib.h>
#include <string.h>

#include <sodium.h>

#include "base/io.h"
#include "command/host_view_private.h"
#include "repo/home.h"
#include "repo/naming_keys.h"
#include "repo/search.h"

/* ---- the layers */

static void list_newest_ids(cx_source *source, cx_list *ids)
{
    CX_AUTO(cx_list_free) cx_list names = {0};

    for (size_t i = source->backups.count; i-- > 0;) {
        const cx_stored_backup *stored = &source->backups.items[i];

        if (stored->name == NULL || cx_list_has(&names, stored->name) ||
            !cx_source_is_in_time(source, stored))
            continue;
        cx_list_add(&names, stored->name);
        cx_list_add(ids, stored->id);
    }
}

/* Only who can make this host's backups has the key. Others find the roots in the listings. */
static bool read_names_key(const cx_run *run, cx_naming *names)
{
    CX_AUTO(cx_free) char *folder = cx_backup_key_folder(run->config_path, run->config_is_default);
    CX_AUTO(cx_free) char *path = cx_path_join(folder, "sign.key");
    CX_AUTO(cx_minisign_secret_free) cx_minisign_secret *sign_key = NULL;
    cx_naming naming;
    cx_err ignored;
    const bool is_read = cx_minisign_read_secret(path, &sign_key, &ignored) &&
                         cx_naming_open(folder, sign_key, &naming, names, &ignored);

    sodium_memzero(&naming, sizeof naming);
    return is_read;
}

static void add_doubt(json_t *doubts, const char *id, const cx_err *reason)
{
    json_object_set_new(doubts, id, cx_err_to_json(reason));
}

static void add_layer(cx_host_view *view, const char *id, const cx_naming *names, json_t *doubts)
{
    cx_host_layer *layer = &view->layers[view->count];
    cx_manifest *manifest = NULL;
    cx_err err;

    if (!cx_source_manifest(view->source, id, &manifest, &err)) {
        add_doubt(doubts, id, &err);
        return;
    }
    *layer = cx_host_layer_of(view->source, manifest);
    if (manifest->format > 1 && cx_manifest_find(manifest, cx_manifest_files) != NULL &&
        !cx_host_layer_find_roots(view->source, names, layer, &err))
        add_doubt(doubts, id, &err);
    if (layer->roots.count > 0)
        view->count++;
    else
        cx_host_layer_free(layer);
}

static int compare_layers(const void *a, const void *b)
{
    const int64_t left = ((const cx_host_layer *)a)->manifest->created_ms;
    const int64_t right = ((const cx_host_layer *)b)->manifest->created_ms;

    return (left < right) - (left > right);
}

static void add_layers(cx_host_view *view, const cx_list *ids, json_t *doubts)
{
    cx_naming names;
    const bool has_names = read_names_key(view->source->run, &names);

    view->layers = cx_alloc(ids->count + 1, sizeof *view->layers);
    for (size_t i = 0; i < ids->count && !cx_interrupted(); i++)
        add_layer(view, ids->items[i], has_names ? &names : NULL, doubts);
    sodium_memzero(&names, sizeof names);
    qsort(view->layers, view->count, sizeof *view->layers, compare_layers);
    cx_host_view_add_stand_ins(view);
    if (view->missing_count > 0)
        qsort(view->layers, view->count, sizeof *view->layers, compare_layers);
}

/* ---- which of them have the path */

/* Returns the root of a layer older than this one at or above the path; NULL: there is none. */
static const char *find_older_root(const cx_host_view *view, const cx_host_layer *layer,
                                   const char *path)
{
    const char *innermost = NULL;

    while (++layer < view->layers + view->count) {
        const char *root = cx_source_find_above(&layer->roots, path);

        if (root != NULL && (innermost == NULL || strlen(root) > strlen(innermost)))
            innermost = root;
    }
    return innermost;
}

/* Tells whether the host no longer had this service when the rest was saved. Earlier releases did not note that. */
static bool is_removed_service(const cx_host_layer *rest, const cx_host_layer *older)
{
    const json_t *services = json_object_get(rest->facts, "services");

    return older->is_described && services != NULL && !cx_json_list_has(services, older->name);
}

/* The rest must know where older layers stand in for it before any of its entries is judged. A removed service stands in for
 * nothing, not even for what the rest leaves out. */
static void prepare_rest(cx_host_view *view, cx_host_layer *rest)
{
    for (cx_host_layer *older = rest + 1; older < view->layers + view->count; older++) {
        cx_host_layer_read_rules(view->source, rest);
        if (older->is_rest)
            continue;
        if (is_removed_service(rest, older))
            cx_list_free(&older->roots);
        for (size_t i = 0; older->is_described && i < older->roots.count; i++)
            cx_host_layer_follow_links(view->source, rest, older->roots.items[i]);
    }
}

/* Tells whether the layer has left the whole path to an older one, so that its listings need not be fetched. */
static bool has_left_path(const cx_host_view *view, const cx_host_layer *layer)
{
    const char *glob = view->source->glob;
    const char *root = glob != NULL ? find_older_root(view, layer, glob) : NULL;

    return root != NULL && cx_list_has(&layer->holes, root);
}

struct probe {
    cx_host_view *view;
    cx_host_layer *layer;
    cx_map *taken;
};

static bool probe_entry(const cx_index_entry *entry, void *arg, cx_err *err)
{
    const struct probe *probe = arg;
    const char *glob = probe->view->source->glob, *path = entry->meta.path;

    if (!cx_scope_names(glob, path) ||
        !cx_host_view_takes(probe->view, probe->layer, probe->taken, entry->component, path,
                            entry->meta.kind))
        return true;
    probe->view->is_file = probe->view->used == 0 && entry->meta.kind != CX_ENTRY_FOLDER &&
                           glob != NULL && strcmp(glob, path) == 0;
    return cx_fail(err, CX_EXISTS, "found");
}

/* One file is settled by the first layer that has it, and needs no more than the rules of the newer ones. */
static void probe_layers(cx_host_view *view, json_t *doubts)
{
    CX_AUTO(cx_map_close) cx_map *taken = cx_map_open();
    cx_source *source = view->source;

    for (size_t i = 0; i < view->count && !view->is_file && !cx_interrupted(); i++) {
        cx_host_layer *layer = &view->layers[i];
        cx_err err;

        if (layer->roots.count == 0)
            continue;
        if (layer->is_rest)
            prepare_rest(view, layer);
        cx_source_use(source, layer->repo);
        if (!has_left_path(view, layer) &&
            !cx_source_look(source, layer->manifest, source->glob, cx_manifest_files, probe_entry,
                            &(struct probe){view, layer, taken}, &layer->has_path, &err)) {
            add_doubt(doubts, layer->manifest->id, &err);
            layer->has_rules = layer->is_vague = true;
        }
        if (layer->has_path && view->used++ == 0)
            view->main = layer;
        if (!view->is_file && i + 1 < view->count)
            cx_host_layer_read_rules(source, layer);
    }
}

/* Tells whether a backup that can be read is newer than this one, and covers the path. */
static bool is_superseded(cx_host_view *view, const char *id)
{
    int64_t created_ms;

    for (size_t i = 0; i < view->count && cx_backup_id_time(id, &created_ms); i++)
        if (view->layers[i].manifest->created_ms / 1000 > created_ms / 1000 &&
            cx_host_layer_decides(&view->layers[i], view->source->glob ?: "", !view->is_file))
            return true;
    return false;
}

/* Without the path, the search in single backups meets the same damage, and names it. */
static void tell_doubts(cx_host_view *view, json_t *doubts)
{
    const json_t *reason;
    const char *id;

    json_object_foreach (doubts, id, reason) {
        const bool may_decide = !is_superseded(view, id);
        cx_err err;

        cx_err_from_json(reason, &err);
        if (may_decide && !cx_repo_is_damage(&err) && err.code != CX_IO)
            view->outage = err;
        if (may_decide)
            cx_list_add(&view->unread, id);
        if (view->main != NULL && view->outage.code == CX_OK && (may_decide || !view->is_file))
            cx_remark(view->source->run, "backup %s can't be searched: %s", id, err.message);
    }
}

/* ---- entries */

struct passing {
    cx_host_view *view;
    cx_host_layer *layer;
    cx_map *taken;
    cx_index_each *each;
    void *arg;
};

static bool pass_entry(const cx_index_entry *entry, void *arg, cx_err *err)
{
    const struct passing *passing = arg;

    return !cx_host_view_takes(passing->view, passing->layer, passing->taken, entry->component,
                               entry->meta.path, entry->meta.kind) ||
           passing->each(entry, passing->arg, err);
}

/* Tells whether the entry is a directory on the way to a path that only an earlier backup has. A restore makes it as it was. */
static bool is_way_of_stand_in(const cx_host_view *view, const cx_host_layer *layer,
                               const char *path, cx_entry_kind kind)
{
    return layer->fills != NULL && layer == view->main && view->used == 1 &&
           kind == CX_ENTRY_FOLDER && cx_source_is_below(layer->top, path);
}

/* ---- public */

void cx_host_view_prepare(cx_host_view *view, cx_host_layer *layer)
{
    cx_host_layer_read_rules(view->source, layer);
    if (layer->is_rest)
        prepare_rest(view, layer);
}

bool cx_host_view_takes(cx_host_view *view, cx_host_layer *layer, cx_map *taken,
                        const char *component, const char *path, cx_entry_kind kind)
{
    if (!view->is_of_host &&
        (view->missing_count == 0 || strcmp(component, cx_manifest_files) != 0))
        return layer == view->main;
    /* A pattern that matches in one backup alone gets all that it matches there. */
    if (strcmp(component, cx_manifest_files) != 0)
        return view->used == 1 && layer->has_path && view->source->glob != NULL;
    if (cx_map_get(taken, path) != NULL || cx_list_has(&layer->links, path))
        return false;
    if (is_way_of_stand_in(view, layer, path, kind) &&
        cx_host_find_above(layer->fills, path) == NULL)
        return true;
    if (view->missing_count > 0 && !cx_host_view_admits(view, layer, taken, path, kind))
        return false;
    for (const cx_host_layer *newer = view->layers; newer < layer; newer++)
        if (cx_host_layer_decides(newer, path, kind == CX_ENTRY_FOLDER)) {
            layer->overruled += !newer->is_described && kind != CX_ENTRY_FOLDER &&
                                cx_scope_names(view->source->glob, path);
            return false;
        }

    const char *root = find_older_root(view, layer, path);
    const bool is_in_hole = root != NULL && cx_source_find_above(&layer->holes, path) != NULL;

    if (is_in_hole && strcmp(root, path) == 0) /* the rest has the directory of a service, empty */
        return false;
    /* Only where the rules can't tell an older layer that this one has the path, it is remembered. */
    if (is_in_hole || (root != NULL && (layer->is_vague || !layer->is_described)))
        cx_map_put(taken, path, layer);
    if (cx_host_find_above(view->missing_paths, path) != NULL) {
        view->found = view->found ?: cx_map_open();
        cx_map_put(view->found, path, view);
        cx_map_put(taken, path, kind == CX_ENTRY_FOLDER ? (void *)layer : view);
    }
    return true;
}

void cx_host_view_open(cx_source *source, cx_host_view *view)
{
    CX_AUTO(cx_json_free) json_t *doubts = json_object(); /* reasons, by the ids of backups */
    CX_AUTO(cx_list_free) cx_list ids = {0};
    cx_repo *first = source->places[0].repo;
    const bool begins_search = first->search == NULL && source->places[0].is_listed;

    cx_host_view_close(view);
    *view = (cx_host_view){.source = source, .is_of_host = true};
    list_newest_ids(source, &ids);
    /* The search keeps the listings that were fetched, which the next reader needs again. */
    if (begins_search)
        cx_search_begin(first, &ids, false);
    add_layers(view, &ids, doubts);
    probe_layers(view, doubts);
    if (begins_search)
        cx_search_close(&first->search);
    tell_doubts(view, doubts);
}

void cx_host_view_of_backup(cx_source *source, cx_manifest *manifest, cx_host_view *view)
{
    cx_host_view_close(view);
    *view = (cx_host_view){.source = source, .count = 1, .used = 1};
    view->main = view->layers = cx_alloc(1, sizeof *view->layers);
    *view->main = cx_host_layer_of(source, manifest);
    view->main->has_path = true;
}

void cx_host_view_complete(cx_host_view *view)
{
    cx_host_view_add_stand_ins(view); /* it finds them in their order */
    view->main = view->layers;
}

void cx_host_view_close(cx_host_view *view)
{
    for (size_t i = 0; i < view->missing_count; i++)
        cx_free(&view->missing[i].path);
    cx_free(&view->missing);
    cx_map_close(&view->missing_paths);
    cx_map_close(&view->found);
    for (size_t i = 0; i < view->count; i++)
        cx_host_layer_free(&view->layers[i]);
    cx_free(&view->layers);
    cx_list_free(&view->unread);
    *view = (cx_host_view){0};
}

cx_host_layer *cx_host_view_rest(cx_host_view *view)
{
    for (size_t i = 0; i < view->count; i++)
        if (view->layers[i].is_rest) {
            cx_host_layer_read_rules(view->source, &view->layers[i]);
            return &view->layers[i];
        }
    return NULL;
}

json_t *cx_host_view_ids(const cx_host_view *view)
{
    json_t *ids = json_array();

    for (size_t i = 0; i < view->count; i++)
        if (view->layers[i].has_path)
            json_array_append_new(ids, json_string(view->layers[i].manifest->id));
    return ids;
}

bool cx_host_view_entries(cx_host_view *view, cx_index_each *each, void *arg, cx_err *err)
{
    CX_AUTO(cx_map_close) cx_map *taken = cx_map_open();
    cx_err damage = {0};

    for (cx_host_layer *layer = view->layers; layer < view->layers + view->count; layer++) {
        if (!layer->has_path)
            continue;
        view->current = layer;
        cx_source_use(view->source, layer->repo);
        if (cx_source_entries(view->source, layer->manifest, pass_entry,
                              &(struct passing){view, layer, taken, each, arg}, err))
            continue;
        if (err->code != CX_CORRUPT)
            return false;
        damage = *err;
    }
    *err = damage;
    return damage.code == 0;
}
