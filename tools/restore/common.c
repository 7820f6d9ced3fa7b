/* Answers the small questions that all steps of a restore ask. It is the bottom of cx-restore, and calls no other file of it. */
#include <string.h>

#include "base/io.h"
#include "config/settings.h"
#include "repo/files/snapshot.h"
#include "restore.h"

enum { PAGE_SIZE_MIN = 512 };

/* ---- names and paths */

const char restore_mark_name[] = ".cx-restore.json";
const char restore_merge_name[] = ".cx-restore";

char *restore_parent(const char *path)
{
    const char *slash = strrchr(path, '/');

    if (slash == NULL)
        return cx_strdup(".");
    return slash == path ? cx_strdup("/") : cx_strndup(path, (size_t)(slash - path));
}

const char *restore_name(const char *path)
{
    const char *slash = strrchr(path, '/');

    return slash == NULL ? path : slash + 1;
}

char *restore_without_last_slashes(const char *path)
{
    size_t size = strlen(path);

    while (size > 1 && path[size - 1] == '/')
        size--;
    return cx_strndup(path, size);
}

char *restore_database_of(const char *path)
{
    const char *dash = strrchr(path, '-');
    CX_AUTO(cx_free) char *database = cx_strndup(path, dash != NULL ? (size_t)(dash - path) : 0);

    return cx_snapshot_is_companion(path, database) ? CX_TAKE(database) : cx_strdup(path);
}

bool restore_has_size_of_database(int64_t size)
{
    return size > 0 && size % PAGE_SIZE_MIN == 0;
}

/* ---- components */

static const char *const data_components[] = {"agent_registry", "agent_state", "message_queues",
                                              NULL};

bool restore_is_data(const char *name)
{
    for (size_t i = 0; data_components[i] != NULL; i++)
        if (strcmp(data_components[i], name) == 0)
            return true;
    return false;
}

bool restore_is_bulk(const char *component)
{
    return strcmp(component, cx_manifest_files) == 0 || strcmp(component, "agent_state") == 0;
}

/* ---- the job */

bool restore_is_spared(const restore_job *job, const char *path)
{
    return job->spared != NULL && cx_map_count(job->spared) > 0 &&
           cx_map_get(job->spared, path) != NULL;
}

/* --path asks for an entry itself, for a directory above it, or for the database whose journal it is. */
bool restore_asks_for(const restore_job *job, const char *path)
{
    return (job->is_literal ? cx_source_is_below(path, job->glob)
                            : cx_scope_names(job->glob, path)) ||
           cx_snapshot_is_companion(path, job->glob);
}

bool restore_moves_newer_files(const restore_job *job)
{
    return job->target == NULL && job->glob == NULL;
}

/* A backup follows the links on the way to its own paths, so these stay. */
bool restore_may_displace(const restore_job *job, const char *path, bool is_link)
{
    const cx_host_view *view = &job->backup->view;

    if (!job->added.is_exact || job->glob == NULL || !cx_source_is_below(path, job->glob))
        return false;
    for (size_t i = 0; is_link && i < view->count; i++)
        for (size_t j = 0; j < view->layers[i].roots.count; j++)
            if (cx_source_is_below(view->layers[i].roots.items[j], path))
                return false;
    return true;
}

bool restore_is_partial(const restore_job *job)
{
    return job->glob != NULL || job->recovery.is_active;
}

bool restore_is_of_node(const restore_job *job)
{
    return job->target == NULL && job->service == NULL;
}

bool restore_is_in_place(const restore_job *job)
{
    return job->target != NULL && strcmp(job->target, "/") == 0;
}

const cx_content_entry *restore_find_entry(const restore_job *job, const char *component,
                                           const char *path)
{
    const cx_content_index *index = &job->backup->index;

    for (size_t i = 0; i < index->count; i++)
        if (strcmp(index->entries[i].path, path) == 0 &&
            strcmp(index->entries[i].component, component) == 0)
            return &index->entries[i];
    return NULL;
}

bool restore_is_settings(const restore_job *job, const char *folder, const char *below)
{
    CX_AUTO(cx_free) char *path = NULL;
    CX_AUTO(cx_free) char *home = NULL;

    /* Spares the other entries the system calls. */
    if (strstr(folder, "-settings") == NULL && strstr(below, "-settings") == NULL)
        return false;
    path = cx_path_join(folder, below);
    home = cx_settings_path(job->config, "");
    return strcmp(path, home) == 0 || cx_settings_has_path(job->config, path) ||
           (cx_exists(home) && cx_path_is_within(path, home));
}

bool restore_is_copy(const restore_one_database *database)
{
    return database->copy_name != NULL;
}

restore_place *restore_add_place(restore_job *job, const char *path)
{
    restore_place *place = &job->places[job->place_count++];

    *place = (restore_place){.path = restore_without_last_slashes(path),
                             .prefix = "",
                             .parent_fd = -1,
                             .stage_fd = -1,
                             .earlier_fd = -1,
                             .earlier_job = job->earlier_job};
    place->named = cx_strdup(place->path);
    return place;
}

/* ---- what a description says */

json_t *restore_streams_of(const json_t *service)
{
    return json_object_get(json_object_get(service, "backup"), "streams");
}

const json_t *restore_last_command(const json_t *service)
{
    return json_object_get(json_object_get(service, "backup"), "after_restore");
}

const char *restore_stream_user(const json_t *service, const json_t *stream)
{
    return json_string_value(json_object_get(stream, "user"))
               ?: cx_json_text_or_empty(service, "user");
}

const char *restore_find_loader(const json_t *stream)
{
    const json_t *word;
    size_t at;

    json_array_foreach (json_object_get(stream, "load"), at, word) {
        const char *name = strrchr(json_string_value(word), '/') ?: "";

        if (strcmp(name, "/load-postgresql") == 0 || strcmp(name, "/load-mariadb") == 0 ||
            strcmp(name, "/load-mysql") == 0)
            return json_string_value(word);
    }
    return NULL;
}
