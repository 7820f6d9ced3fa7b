/* Which components of a backup are restored, and which folders they replace. */
#include <stdlib.h>
#include <string.h>

#include "base/io.h"
#include "restore.h"

static const char *const data_components[] = {"agent_registry", "agent_state", "message_queues",
                                              NULL};

bool restore_is_data(const char *name)
{
    for (size_t i = 0; data_components[i] != NULL; i++)
        if (strcmp(data_components[i], name) == 0)
            return true;
    return false;
}

static bool choose_components(restore_job *job, const cx_list *names, cx_err *err)
{
    const cx_manifest *manifest = job->backup->manifest;

    for (size_t i = 0; i < names->count; i++) {
        if (cx_manifest_find(manifest, names->items[i]) == NULL) {
            cx_fail(err, CX_NOT_FOUND, "backup %s has no component %s", manifest->id,
                    names->items[i]);
            return cx_hint(err, "cx-backup show %s", manifest->id);
        }
        cx_list_add(&job->components, names->items[i]);
    }
    /* In place, configuration and certificates only when they are asked for: yesterday's would undo
     * what was renewed or revoked since. */
    for (size_t i = 0; names->count == 0 && i < manifest->component_count; i++)
        if (job->target != NULL ||
            (job->service != NULL ? strcmp(manifest->components[i].name, cx_manifest_files) == 0
                                  : restore_is_data(manifest->components[i].name)))
            cx_list_add(&job->components, manifest->components[i].name);
    return true;
}

static void add_place(restore_job *job, const char *path, const char *prefix, bool is_file,
                      bool is_data)
{
    char *end;
    restore_place *place = &job->places[job->place_count++];

    *place = (restore_place){.path = cx_strdup(path),
                             .prefix = prefix,
                             .is_file = is_file,
                             .is_data = is_data,
                             .parent_fd = -1,
                             .stage_fd = -1};
    /* "/var/lib/caxton/" too has its folder beside it. */
    for (end = place->path + strlen(place->path); end > place->path + 1 && end[-1] == '/'; end--)
        end[-1] = '\0';
    place->named = cx_strdup(place->path);
}

/* What is replaced is renamed: that takes a name. */
static bool check_target(const restore_job *job, cx_err *err)
{
    const char *name = restore_name(job->places[0].path);

    if (name[0] != '\0' && strcmp(name, ".") != 0 && strcmp(name, "..") != 0)
        return true;
    cx_fail(err, CX_USAGE, "--target: '%s' does not name a folder", job->target);
    return cx_hint(err, "the whole folder is replaced, so give its name, like /tmp/restored");
}

/* Refuses a place that holds what the next restore needs, such as backups or keys: what a
 * restore replaces is moved aside and deleted later. */
static bool check_places(const restore_job *job, cx_err *err)
{
    const cx_list *needed = &job->backup->needed;

    for (size_t i = 0; i < job->place_count; i++)
        for (size_t j = 0; j < needed->count; j++) {
            const restore_place *place = &job->places[i];

            if (place->is_file || !cx_exists(needed->items[j]) || !cx_exists(place->path) ||
                (!cx_path_is_within(needed->items[j], place->path) &&
                 !cx_path_is_within(place->path, needed->items[j])))
                continue;
            cx_fail(err, CX_INVALID, "replacing %s would remove %s, which the next restore needs",
                    place->path, needed->items[j]);
            return cx_hint(
                err, "move it to another place first, or restore into a new folder with --target");
        }
    return true;
}

static const cx_content_entry *find_file(const restore_job *job, const char *path)
{
    const cx_content_index *index = &job->backup->index;

    for (size_t i = 0; i < index->count; i++)
        if (strcmp(index->entries[i].path, path) == 0 &&
            strcmp(index->entries[i].component, cx_manifest_files) == 0)
            return &index->entries[i];
    return NULL;
}

static bool path_is_below(const char *path, const char *folder)
{
    size_t size = strlen(folder);

    return strncmp(path, folder, size) == 0 && (path[size] == '/' || path[size] == '\0');
}

static int compare_paths(const void *left, const void *right)
{
    return strcmp(*(char *const *)left, *(char *const *)right);
}

/* Sorted, so that a folder comes before what is in it. */
static void list_service_paths(const json_t *service, cx_list *sorted)
{
    const json_t *path;
    size_t i;

    json_array_foreach (json_object_get(json_object_get(service, "backup"), "paths"), i, path)
        cx_list_add(sorted, json_string_value(path));
    if (sorted->count > 0)
        qsort(sorted->items, sorted->count, sizeof *sorted->items, compare_paths);
}

/* The folders that the description names, as far as the backup has them. One that is in another of them comes back with
 * that one. */
static bool lay_out_service(restore_job *job, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list paths = {0};

    list_service_paths(job->service, &paths);
    for (size_t at = 0; at < paths.count; at++) {
        const cx_content_entry *entry;
        restore_place *place;
        bool is_within = false;

        if (job->place_count == RESTORE_PLACES_MAX)
            return cx_fail(err, CX_TOO_LARGE, "more than %d folders", RESTORE_PLACES_MAX);
        add_place(job, paths.items[at], "", false, false);
        place = &job->places[job->place_count - 1];
        place->prefix = place->named + 1;
        entry = find_file(job, place->prefix);
        for (size_t i = 0; i + 1 < job->place_count && !is_within; i++)
            is_within = path_is_below(place->path, job->places[i].path);
        if (entry == NULL || is_within) {
            if (!is_within)
                cx_list_add(&job->absent, place->path);
            cx_free(&place->path);
            cx_free(&place->named);
            job->place_count--;
            continue;
        }
        place->is_file = entry->kind != CX_TAR_FOLDER;
    }
    return true;
}

bool restore_lay_out(restore_job *job, const cx_list *names, cx_err *err)
{
    const cx_config *config = job->config;

    job->lock_fd = job->node_lock_fd = -1;
    if (!choose_components(job, names, err))
        return false;
    if (job->target != NULL) {
        add_place(job, job->target, "", false, false);
        return check_target(job, err) && check_places(job, err);
    }
    if (job->service != NULL)
        return lay_out_service(job, err) && check_places(job, err);
    if (cx_list_has(&job->components, "configuration")) {
        add_place(job, config->path[0] != '\0' ? config->path : "/etc/caxton/config.yaml",
                  "config/config.yaml", true, false);
        job->places[0].is_config = true;
        add_place(job, config->policy_dir, "config/policies", false, false);
    }
    if (cx_list_has(&job->components, "certificates"))
        add_place(job, config->cert_dir, "certs", false, false);
    for (size_t i = 0; data_components[i] != NULL; i++)
        if (cx_list_has(&job->components, data_components[i])) {
            add_place(job, config->data_dir, "", false, true);
            break;
        }
    if (job->place_count == 0) {
        cx_fail(err, CX_USAGE, "--target is missing: backup %s has nothing of a node's data folder",
                job->backup->manifest->id);
        return cx_hint(err, "--target DIR brings all of it back in a new folder");
    }
    return check_places(job, err);
}

void restore_add_place(restore_job *job, const char *path)
{
    add_place(job, path, "", false, false);
}
