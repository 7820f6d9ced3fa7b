/* Answers the small questions that all steps ask about the job. */
#include "job.h"

#include <stdlib.h>
#include <string.h>

#include "base/io.h"
#include "config/settings.h"
#include "repo/files/snapshot.h"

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

const char *restore_suffix_of(const restore_place *place)
{
    return place->stage + strlen(place->path) + strlen(".new-");
}

char *restore_name_origin(const restore_job *job, const restore_place *place)
{
    const char *top = job->target ?: job->glob != NULL ? "/" : place->merged_into ?: place->named;
    CX_AUTO(cx_free) char *real = realpath(top, NULL);

    return job->glob != NULL ? cx_path_join(real ?: top, job->glob) : cx_strdup(real ?: top);
}
