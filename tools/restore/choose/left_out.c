/* What a restore does not bring back although it is in the repository, or although the description names it. */
#include <string.h>

#include "base/shell_word.h"
#include "choose.h"
#include "policy/named_files.h"

/* A directory stands for all that is in it. */
static void add_unplaced(restore_job *job, json_t *list)
{
    const cx_content_index *index = &job->backup->index;
    const char *last = NULL;

    for (size_t i = 0; i < index->count; i++) {
        const cx_content_entry *entry = &index->entries[i];

        if (!cx_list_has(&job->components, entry->component) ||
            (job->service != NULL && strcmp(entry->component, cx_manifest_streams) == 0) ||
            (last != NULL && cx_source_is_below(entry->path, last)) ||
            restore_has_place(job, entry) || restore_is_spared(job, entry->path))
            continue;
        if (cx_source_is_below(entry->path, cx_named_settings_of_node)) {
            last = cx_named_settings_of_node;
            restore_add_left_out(
                list, "path", last,
                "a host gets the settings from its cluster; --target DIR restores a copy");
            continue;
        }
        last = entry->path;
        restore_add_left_out(list, "path", entry->path,
                             job->service != NULL
                                 ? "the service file does not name it; --target DIR restores it"
                                 : "it is not put in place; --target DIR restores it");
    }
}

static void add_streams(const restore_job *job, json_t *list)
{
    json_t *streams = json_object_get(json_object_get(job->service, "backup"), "streams"), *stream;
    const cx_content_index *index = &job->backup->index;
    CX_AUTO(cx_list_free) cx_list saved = {0};
    const char *name;

    for (size_t i = 0; i < index->count; i++) {
        name = index->entries[i].path;
        if (strcmp(index->entries[i].component, cx_manifest_streams) != 0)
            continue;
        cx_list_add(&saved, name);
        if (json_object_get(json_object_get(streams, name), "load") == NULL)
            restore_add_left_out(
                list, "stream", name,
                "the service file has no `load` for it; --target DIR restores it as a file");
    }
    json_object_foreach (streams, name, stream)
        if (!cx_list_has(&saved, name))
            restore_add_left_out(list, "stream", name,
                                 "the backup does not have it; is it of the primary's host?");
}

static void add_other_backups(const restore_job *job, json_t *list)
{
    CX_AUTO(cx_stored_backups_free) cx_stored_backups all = {0};
    CX_AUTO(cx_list_free) cx_list names = {0};
    cx_err err;

    if (!cx_repo_all_backups(job->backup->repo, &all, &err))
        restore_add_left_out(list, "backup", "other backups", err.message);
    for (size_t i = 0; i < all.count; i++) {
        const char *name = all.items[i].name;

        if (name == NULL || cx_list_has(&names, name))
            continue;
        cx_list_add(&names, name);
        restore_add_left_out(list, "backup", name,
                             "it has backups of its own; --service or --name restores it");
    }
}

static void add_unread(const restore_job *job, json_t *list)
{
    CX_AUTO(cx_json_free) json_t *unread = cx_host_view_list_missing(&job->backup->view);

    for (size_t i = 0; json_is_null(json_object_get(json_array_get(unread, i), "id")); i++) {
        const char *path = cx_json_text_or_empty(json_array_get(unread, i), "path");
        CX_AUTO(cx_free) char *word = cx_shell_word(path);
        CX_AUTO(cx_free) char *command = cx_format("sudo caxton backup find %s", word);

        restore_add_lack(list, path, "the backup could not read it, and no earlier one stands in",
                         command);
    }
}

void restore_list_left_out(restore_job *job, bool is_whole, json_t *list)
{
    const cx_manifest *manifest = job->backup->manifest;
    CX_AUTO(cx_free) char *name = cx_backup_name(manifest->id, manifest->node_id);

    restore_list_read_only(job, list);
    add_unread(job, list);
    if (job->backup->view.is_of_host) {
        restore_list_left_out_of_host(job, list);
        return;
    }
    for (size_t i = 0; i < job->absent.count; i++)
        if (job->glob == NULL || cx_scope_judge(&(cx_scope){.glob = job->glob},
                                                job->absent.items[i] + 1, false) != CX_REACH_NONE)
            restore_add_left_out(list, "path", job->absent.items[i],
                                 "the backup does not have it; it stays as it is");
    if (job->glob != NULL)
        return;
    add_unplaced(job, list);
    if (job->service != NULL) {
        CX_AUTO(cx_list_free) cx_list lacking = {0};

        restore_list_lacking_files(job->backup, &lacking);
        for (size_t i = 0; i < lacking.count; i++)
            restore_add_left_out(
                list, "path", lacking.items[i],
                "the saved service file names it; --target DIR puts it into DIR/cx-service/files");
        add_streams(job, list);
        return;
    }
    for (size_t i = 0; is_whole && i < manifest->component_count; i++)
        if (!cx_list_has(&job->components, manifest->components[i].name))
            restore_add_left_out(list, "component", manifest->components[i].name,
                                 "it was not asked for; --component or --target DIR restores it");
    if (is_whole && name == NULL)
        add_other_backups(job, list);
}
