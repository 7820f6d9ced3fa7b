/* Says of one entry of the backup whether the job asks for it, in which place it belongs, and who gets it. */
#include <string.h>

#include "job.h"
#include "repo/files/snapshot.h"

bool restore_wants(const restore_job *job, const char *path)
{
    return restore_asks_for(job, path) && !restore_is_spared(job, path) &&
           cx_source_find_above(&job->untouched, path) == NULL &&
           restore_recovery_takes(&job->recovery, path);
}

const char *restore_path_below(const restore_place *place, const char *path)
{
    if (place->is_config) /* whatever the configuration was called */
        return strcmp(path, place->prefix) == 0 ? restore_name(place->path) : NULL;
    if (place->is_file)
        return strcmp(path, place->prefix) == 0 || cx_snapshot_is_companion(path, place->prefix)
                   ? restore_name(path)
                   : NULL;
    return cx_source_path_below(path, place->prefix);
}

restore_place *restore_find_place(restore_job *job, const char *component, const char *path,
                                  const char **below, size_t *at)
{
    restore_place *found = NULL;

    for (size_t i = 0; i < job->place_count; i++) {
        restore_place *place = &job->places[i];
        const char *rest = restore_path_below(place, path);

        if (rest == NULL || (job->target == NULL && place->is_data != restore_is_data(component)) ||
            (found != NULL && strlen(found->prefix) >= strlen(place->prefix)) ||
            restore_is_settings(job, place->merged_into != NULL ? place->merged_into : place->path,
                                rest))
            continue;
        found = place;
        *below = rest;
        *at = i;
    }
    return found;
}

bool restore_has_place(restore_job *job, const cx_content_entry *entry)
{
    const char *below;
    size_t at;

    return restore_find_place(job, entry->component, entry->path, &below, &at) != NULL;
}

restore_place *restore_place_of(restore_job *job, const cx_content_entry *entry, const char **below)
{
    size_t at;

    if (!cx_list_has(&job->components, entry->component) || !restore_wants(job, entry->path))
        return NULL;
    return restore_find_place(job, entry->component, entry->path, below, &at);
}

void restore_choose_owner(const restore_job *job, cx_file_entry *entry)
{
    const cx_file_entry *project = job->project != NULL ? job->project->listed : NULL;
    const bool is_of_owner = project != NULL && project->uid == entry->uid &&
                             !cx_ends_with(project->path, "/_data") &&
                             cx_source_is_below(entry->path, project->path);
    bool keeps_number = restore_keeps_numbers(&job->recovery, entry->path);

    /* Where a container writes to the whole project, the number would give the Compose file to another user. */
    if (is_of_owner)
        keeps_number = keeps_number && !restore_keeps_numbers(&job->recovery, project->path);
    else
        keeps_number = keeps_number || job->has_containers;
    if (job->recovery.is_active)
        restore_drop_foreign_bits(entry, keeps_number);
    if (keeps_number)
        entry->user = entry->group = NULL;
}
