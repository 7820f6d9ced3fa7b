/* The index of a view: the entries that it takes from each backup, in one array. So a restore plans, stages and swaps them all
 * at once, and only the reading goes backup by backup. */
#include <string.h>

#include "command/host_view_private.h"

/* Gives the content of each file that the view does not take to its first hard link that the view takes. */
static void keep_linked_files(cx_content_index *own, bool *is_taken)
{
    CX_AUTO(cx_map_close) cx_map *dropped = cx_map_open();

    for (size_t i = 0; i < own->count; i++)
        if (!is_taken[i] && own->entries[i].kind == CX_ENTRY_FILE)
            cx_map_put(dropped, own->entries[i].path, &own->entries[i]);
    for (size_t i = 0; i < own->count; i++) {
        cx_content_entry *link = &own->entries[i];
        cx_content_entry *file = link->target != NULL ? cx_map_get(dropped, link->target) : NULL;

        if (!is_taken[i] || file == NULL)
            continue;
        if (is_taken[file - own->entries]) {
            cx_free(&link->target);
            link->listed->target = link->target = cx_strdup(file->path);
            continue;
        }
        cx_free(&file->path);
        file->listed->path = file->path = cx_strdup(link->path);
        is_taken[file - own->entries] = true;
        is_taken[i] = false;
    }
}

/* Moves what the view takes from a layer's own index to the end of the view's. The entries borrow the names of components. */
static void move_taken(cx_content_index *own, const bool *is_taken, cx_content_index *index)
{
    index->capacity = index->count + own->count + 1;
    index->entries = cx_realloc(index->entries, index->capacity, sizeof *index->entries);
    for (size_t i = 0; i < own->count; i++)
        if (is_taken[i]) {
            index->entries[index->count++] = own->entries[i];
            own->entries[i] = (cx_content_entry){0};
        }
    index->gaps = cx_realloc(index->gaps, index->gap_count + own->gap_count + 1, sizeof *own->gaps);
    for (size_t i = 0; i < own->gap_count; i++)
        index->gaps[index->gap_count++] = own->gaps[i];
    own->gap_count = 0;
    for (size_t i = 0; i < own->components.count; i++)
        cx_list_take(&index->components, CX_TAKE(own->components.items[i]));
}

static bool add_part(cx_host_view *view, cx_host_layer *layer, cx_map *taken,
                     cx_content_index *index, cx_err *err)
{
    CX_AUTO(cx_content_index_free) cx_content_index own = {0};
    CX_AUTO(cx_free) bool *is_taken = NULL;
    const size_t count_before = index->count;

    cx_source_use(view->source, layer->repo);
    if (layer->fills != NULL && layer->top[0] != '\0' && layer != view->main
            ? !cx_content_load_scope(layer->repo, layer->manifest, view->source->identities,
                                     &(cx_scope){.glob = layer->top}, &own, err)
            : !cx_source_index(view->source, layer->manifest, &own, err))
        return false;
    is_taken = cx_alloc(own.count + 1, sizeof *is_taken);
    layer->overruled = 0;
    for (size_t i = 0; i < own.count; i++)
        is_taken[i] = cx_host_view_takes(view, layer, taken, own.entries[i].component,
                                         own.entries[i].path, own.entries[i].kind);
    keep_linked_files(&own, is_taken);
    layer->part.gap_count = own.gap_count;
    if (index->entries == NULL && memchr(is_taken, 0, own.count) == NULL) {
        *index = own; /* a copy would double the memory of a large restore */
        own = (cx_content_index){0};
    } else {
        move_taken(&own, is_taken, index);
    }
    layer->part.count = index->count - count_before;
    return true;
}

static cx_content_spec spec_of_layer(const cx_host_view *view, const cx_host_layer *layer,
                                     cx_content_spec spec)
{
    cx_source_use(view->source, layer->repo);
    spec.repo = layer->repo;
    spec.manifest = layer->manifest;
    spec.index = &layer->part;
    spec.identities = view->source->identities;
    return spec;
}

bool cx_host_view_index(cx_host_view *view, cx_content_index *index, cx_err *err)
{
    CX_AUTO(cx_map_close) cx_map *taken = cx_map_open();
    size_t entry = 0, gap = 0;

    for (size_t i = 0; i < view->count; i++)
        if (view->layers[i].has_path && !add_part(view, &view->layers[i], taken, index, err))
            return false;
    for (size_t i = 0; i < view->count; i++) {
        cx_content_index *part = &view->layers[i].part;

        part->entries = part->count > 0 ? &index->entries[entry] : NULL;
        part->gaps = part->gap_count > 0 ? &index->gaps[gap] : NULL;
        entry += part->count;
        gap += part->gap_count;
    }
    return true;
}

bool cx_host_view_read(const cx_host_view *view, const cx_content_spec *spec, const char *component,
                       cx_err *err)
{
    for (const cx_host_layer *layer = view->layers; layer < view->layers + view->count; layer++) {
        const cx_manifest_component *stored = cx_manifest_find(layer->manifest, component);

        if (!layer->has_path || stored == NULL)
            continue;

        const cx_content_spec own = spec_of_layer(view, layer, *spec);

        if (!cx_content_read(&own, stored, err))
            return false;
    }
    return true;
}

bool cx_host_view_read_file(const cx_host_view *view, const cx_content_entry *entry,
                            size_t size_max, cx_buffer *content, cx_err *err)
{
    const cx_host_layer *layer = view->layers;

    while (layer->part.count == 0 || entry >= layer->part.entries + layer->part.count)
        layer++;

    const cx_content_spec spec = spec_of_layer(view, layer, (cx_content_spec){0});

    return cx_content_read_file(&spec, entry, size_max, content, err);
}
