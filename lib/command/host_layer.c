#include "command/host_layer.h"

#include <string.h>
#include <sys/stat.h>

#include "config/yaml.h"
#include "repo/missing_paths.h"
#include "repo/sealed_paths.h"
#include "service/notes.h"
#include "service/service.h"

enum { RULES_MAX = 32 * 1024 * 1024 };

/* ---- roots */

static void add_root(const cx_source *source, const char *path, cx_host_layer *layer)
{
    if (source->glob == NULL || path[0] == '\0' ||
        cx_scope_judge(&(cx_scope){.glob = source->glob}, path, true) != CX_REACH_NONE)
        cx_list_add(&layer->roots, path);
}

/* Sealed paths are JSON, which has changed a name that is not UTF-8. */
static bool add_sealed_roots(const cx_source *source, const cx_naming *names, cx_host_layer *layer)
{
    CX_AUTO(cx_json_free) json_t *paths = cx_unseal_paths(names, layer->manifest);
    const json_t *path;
    size_t at;

    json_array_foreach (paths, at, path)
        if (!json_is_string(path) || json_string_value(path)[0] != '/' ||
            strstr(json_string_value(path), "\xef\xbf\xbd") != NULL)
            return false;
    json_array_foreach (paths, at, path)
        add_root(source, json_string_value(path) + 1, layer);
    return paths != NULL;
}

struct root_search {
    const cx_source *source;
    cx_host_layer *layer;
};

static bool add_listed_root(const cx_index_entry *entry, void *arg, cx_err *err)
{
    const struct root_search *search = arg;

    (void)err;
    if (strcmp(entry->component, cx_manifest_files) == 0 &&
        cx_source_find_above(&search->layer->roots, entry->meta.path) == NULL)
        add_root(search->source, entry->meta.path, search->layer);
    return true;
}

/* ---- rules */

bool cx_host_layer_read_file(cx_source *source, const cx_host_layer *layer, const char *path,
                             cx_buffer *text, cx_err *err)
{
    CX_AUTO(cx_content_index_free) cx_content_index index = {0};
    const cx_content_spec spec = {.repo = layer->repo,
                                  .manifest = layer->manifest,
                                  .index = &index,
                                  .identities = source->identities};

    cx_source_use(source, layer->repo);
    if (!cx_content_load_scope(layer->repo, layer->manifest, source->identities,
                               &(cx_scope){.glob = path}, &index, err))
        return false;
    for (size_t i = 0; i < index.count; i++)
        if (strcmp(index.entries[i].component, cx_manifest_description) == 0 &&
            strcmp(index.entries[i].path, path) == 0)
            return cx_content_read_file(&spec, &index.entries[i], RULES_MAX, text, err);
    return cx_fail(err, CX_CORRUPT, "it has no %s", path);
}

/* Returns this host's own copy of host.json, if that is the backup's. The host writes it before a backup, and only when it
 * differs. So the newest backup has a copy that is older than itself, which spares a distant storage several requests. */
static json_t *read_own_facts(const cx_source *source, const cx_host_layer *layer)
{
    CX_AUTO(cx_free) char *path = cx_note_path(source->config, CX_SERVICE_REST, ".host.json");
    const char *newest = "";
    struct stat info;

    for (size_t i = 0; i < source->backups.count; i++)
        if (cx_stored_has_name(&source->backups.items[i], CX_SERVICE_REST))
            newest = source->backups.items[i].id;
    if (!cx_source_is_own(source) || strcmp(newest, layer->manifest->id) != 0 ||
        stat(path, &info) < 0 ||
        info.st_mtim.tv_sec * 1000 + info.st_mtim.tv_nsec / 1000000 > layer->manifest->created_ms)
        return NULL;
    return cx_note_read(source->config, CX_SERVICE_REST, ".host.json");
}

static bool read_rest_rules(cx_source *source, cx_host_layer *layer, cx_err *err)
{
    static const char path[] = "cx-service/host.json";
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    const json_t *item;
    size_t at;

    layer->facts = read_own_facts(source, layer);
    if (layer->facts == NULL &&
        !(cx_host_layer_read_file(source, layer, path, &text, err) &&
          cx_json_parse(cx_buffer_bytes(&text), RULES_MAX, path, &layer->facts, err)))
        return false;
    json_array_foreach (json_object_get(layer->facts, "left_out"), at, item)
        if (json_string_length(item) > 1)
            cx_list_add(&layer->holes, json_string_value(item) + 1);
    json_array_foreach (json_object_get(layer->facts, "exclude"), at, item)
        if (json_is_string(item))
            cx_list_add(&layer->exclude.patterns, json_string_value(item));
    return true;
}

static bool read_service_rules(cx_source *source, cx_host_layer *layer, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_format("cx-service/%s.yaml", layer->name);
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    CX_AUTO(cx_conf_close) cx_conf *conf = NULL;
    CX_AUTO(cx_conf_errors_free) cx_conf_errors errors = {0};
    const json_t *backup, *patterns, *pattern;
    size_t at;

    if (!cx_host_layer_read_file(source, layer, path, &text, err) ||
        !cx_conf_parse(cx_buffer_bytes(&text), path, &conf, &errors, err))
        return false;
    layer->description = cx_conf_to_json(cx_conf_root(conf));
    backup = json_object_get(layer->description, "backup");
    patterns = json_object_get(backup, "exclude");
    if (json_is_string(patterns))
        cx_exclude_add(&layer->exclude, json_string_value(patterns));
    json_array_foreach (patterns, at, pattern)
        if (json_is_string(pattern))
            cx_exclude_add(&layer->exclude, json_string_value(pattern));
    layer->is_vague = json_is_string(json_object_get(backup, "exclude_file")) ||
                      json_is_true(json_object_get(backup, "exclude_caches")) ||
                      json_is_true(json_object_get(backup, "one_file_system"));
    return true;
}

/* ---- links */

struct link_search {
    cx_host_layer *rest;
    const char *root;
};

static bool see_link(const cx_index_entry *entry, void *arg, cx_err *err)
{
    const struct link_search *search = arg;
    const cx_file_entry *link = &entry->meta;

    (void)err;
    if (link->kind != CX_ENTRY_LINK || !cx_source_is_below(search->root, link->path))
        return true;

    const char *below = search->root + strlen(link->path);
    CX_AUTO(cx_free)
    char *way = link->target[0] == '/' ? cx_format("%s%s", link->target, below)
                                       : cx_format("/%s/../%s%s", link->path, link->target, below);
    CX_AUTO(cx_free) char *real = cx_source_path(way);

    if (real != NULL && cx_list_has(&search->rest->holes, real)) {
        cx_list_add(&search->rest->holes, search->root);
        cx_list_add(&search->rest->links, link->path);
        cx_list_add(&search->rest->linked, real);
    }
    return true;
}

/* ---- public */

cx_host_layer cx_host_layer_of(const cx_source *source, cx_manifest *manifest)
{
    cx_host_layer layer = {
        .manifest = manifest,
        .name = cx_backup_name(manifest->id, manifest->node_id),
        .repo = source->repo,
        .has_used_earlier_key = source->repo->has_used_earlier_key,
        .unnamed_count = manifest->missing,
        .is_unsure = manifest->missing > 0,
    };

    layer.is_described =
        layer.name != NULL && cx_manifest_find(manifest, cx_manifest_description) != NULL;
    layer.is_rest = layer.is_described && strcmp(layer.name, CX_SERVICE_REST) == 0;
    return layer;
}

void cx_host_layer_free(cx_host_layer *layer)
{
    cx_manifest_free(&layer->manifest);
    cx_free(&layer->name);
    cx_list_free(&layer->roots);
    cx_json_free(&layer->facts);
    cx_json_free(&layer->description);
    cx_list_free(&layer->holes);
    cx_exclude_free(&layer->exclude);
    cx_list_free(&layer->links);
    cx_list_free(&layer->linked);
    cx_map_close(&layer->missing);
    cx_map_close(&layer->fills);
    cx_free(&layer->top);
}

bool cx_host_layer_find_roots(cx_source *source, const cx_naming *names, cx_host_layer *layer,
                              cx_err *err)
{
    const char *path;

    if (layer->is_rest) {
        add_root(source, "", layer);
        return true;
    }
    if (names != NULL && add_sealed_roots(source, names, layer))
        return true;
    cx_source_use(source, layer->repo);
    /* Damage below a root is found again, and named, when that directory is read. */
    if (!cx_source_entries(source, layer->manifest, add_listed_root,
                           &(struct root_search){source, layer}, err) &&
        (err->code != CX_CORRUPT || layer->roots.count == 0))
        return false;
    /* A root that could not be read is in no listing. */
    cx_host_layer_read_missing(source, layer);
    for (size_t at = 0; layer->missing != NULL && cx_map_next(layer->missing, &at, &path, NULL);)
        if (cx_source_find_above(&layer->roots, path) == NULL)
            add_root(source, path, layer);
    return true;
}

void cx_host_layer_read_rules(cx_source *source, cx_host_layer *layer)
{
    cx_err err;

    if (layer->has_rules || !layer->is_described)
        return;
    layer->has_rules = true;
    if (layer->is_rest ? read_rest_rules(source, layer, &err)
                       : read_service_rules(source, layer, &err))
        return;
    layer->is_vague = true;
    cx_remark(source->run, "it is not known what backup %s has left out: %s", layer->manifest->id,
              err.message);
}

void cx_host_layer_read_missing(cx_source *source, cx_host_layer *layer)
{
    CX_AUTO(cx_list_free) cx_list paths = {0};
    const json_t *mount;
    size_t at;

    if (layer->missing != NULL)
        return;
    if (cx_missing_paths_open(layer->manifest, source->identities, &paths)) {
        layer->unnamed_count = layer->manifest->missing_paths.others;
        layer->is_unsure = false;
    } else if (layer->is_unsure && layer->is_rest && source->identities != NULL) {
        /* Up to 0.7.0, a backup names only the disks that have gone. */
        cx_host_layer_read_rules(source, layer);
        json_array_foreach (json_object_get(layer->facts, "mounts"), at, mount)
            if (json_is_true(json_object_get(mount, "is_gone")))
                cx_list_add(&paths, cx_json_text_or_empty(mount, "path"));
        layer->is_unsure = layer->unnamed_count > (int64_t)paths.count;
        layer->unnamed_count = layer->is_unsure ? layer->unnamed_count - (int64_t)paths.count : 0;
    }
    for (size_t i = 0; i < paths.count; i++) {
        layer->missing = layer->missing ?: cx_map_open();
        cx_map_put(layer->missing, paths.items[i] + (paths.items[i][0] == '/'), layer->manifest);
    }
}

void cx_host_layer_follow_links(cx_source *source, cx_host_layer *rest, const char *root)
{
    CX_AUTO(cx_map_close) cx_map *way = cx_map_open();
    cx_err ignored; /* the same listings are read again for the path, which names the damage */

    if (!cx_host_layer_covers(rest, root, true))
        return;
    cx_scope_add_file(way, root);
    cx_source_use(source, rest->repo);
    /* No path of a backup begins with a slash, so the scope has only the way. */
    (void)!cx_content_list(rest->repo, rest->manifest, source->identities,
                           &(cx_scope){.glob = "/", .files = way}, false, see_link,
                           &(struct link_search){rest, root}, &ignored);
}

bool cx_host_layer_covers(const cx_host_layer *layer, const char *path, bool is_folder)
{
    const char *root = cx_source_find_above(&layer->roots, path);

    if (root == NULL || layer->is_vague || cx_source_find_above(&layer->holes, path) != NULL)
        return false;

    CX_AUTO(cx_free) char *part = cx_strdup(path);

    for (char *end = part + strlen(part); end != NULL && end > part + strlen(root);
         end = strrchr(part, '/')) {
        is_folder |= *end == '/';
        *end = '\0';
        if (cx_exclude_has(&layer->exclude, part, is_folder))
            return false;
    }
    return true;
}

bool cx_host_layer_decides(const cx_host_layer *layer, const char *path, bool is_folder)
{
    return cx_host_find_above(layer->missing, path) == NULL &&
           (layer->fills == NULL || cx_host_find_above(layer->fills, path) != NULL) &&
           cx_host_layer_covers(layer, path, is_folder);
}

void *cx_host_find_above(const cx_map *paths, const char *path)
{
    CX_AUTO(cx_free) char *part = paths != NULL ? cx_strdup(path) : NULL;
    void *value = NULL;

    for (char *end = part != NULL ? strchr(part, '\0') : NULL; value == NULL && end != NULL;
         end = strrchr(part, '/')) {
        *end = '\0';
        value = cx_map_get(paths, part);
    }
    return value;
}
