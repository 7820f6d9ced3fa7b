/* What a restore does not bring back although it is in the repository, or although the description names it. */
#include <string.h>

#include "base/shell_word.h"
#include "policy/named_files.h"
#include "restore.h"

enum { LEFT_OUT_MAX = 100 };

const char restore_on_purpose[] = "it is left out of the backups on purpose";

static json_t *make_item(const char *kind, const char *name, const char *reason)
{
    return json_pack("{s:s, s:o, s:o}", "kind", kind, "name", cx_json_text(name), "reason",
                     cx_json_text(reason));
}

void restore_add_left_out(json_t *list, const char *kind, const char *name, const char *reason)
{
    json_t *item = make_item(kind, name, reason);

    if (reason == restore_on_purpose)
        json_object_set_new(item, "on_purpose", json_true());
    json_array_append_new(list, item);
    json_array_remove(list, LEFT_OUT_MAX);
}

size_t restore_count_lacks(const json_t *list)
{
    size_t count = 0;

    while (json_object_get(json_array_get(list, count), "command") != NULL)
        count++;
    return count;
}

static void insert_lack(json_t *list, json_t *item, const char *command)
{
    json_object_set_new(item, "command", cx_json_text(command));
    json_array_insert_new(list, restore_count_lacks(list), item);
    json_array_remove(list, LEFT_OUT_MAX);
}

void restore_add_lack(json_t *list, const char *path, const char *reason, const char *command)
{
    insert_lack(list, make_item(path[0] == '/' ? "path" : "backup", path, reason), command);
}

void restore_add_held_lack(json_t *list, const char *path, const char *reason, const char *command,
                           json_t *holders)
{
    json_t *item = make_item("path", path, reason);

    json_object_set_new(item, "holders", holders);
    insert_lack(list, item, command);
}

static void add_option(cx_buffer *command, const char *option, const char *value)
{
    CX_AUTO(cx_free) char *word = value != NULL ? cx_shell_word(value) : NULL;

    if (word != NULL)
        cx_buffer_addf(command, " %s %s", option, word);
}

char *restore_format_command(const restore_job *job, const char *option, const char *value)
{
    const cx_source_options *given = &job->backup->source.options;
    const bool is_in_place = job->target == NULL || restore_is_in_place(job);
    const bool is_of_host = job->backup->view.is_of_host;
    CX_AUTO(cx_buffer_free) cx_buffer command = {0};

    cx_buffer_add_text(&command, "sudo caxton restore");
    if (!is_of_host)
        cx_buffer_addf(&command, " %s", job->backup->manifest->id);
    add_option(&command, option, value);
    add_option(&command, "--target", is_in_place ? NULL : job->target);
    add_option(&command, "--at", is_of_host ? given->at : NULL);
    for (size_t i = 0; i < given->repos.count; i++)
        add_option(&command, "--repo", given->repos.items[i]);
    add_option(&command, "--node-id", given->node_id);
    add_option(&command, "--kit", given->kit.path);
    add_option(&command, "--identity", given->identity);
    add_option(&command, "--trusted-key", given->trusted_key);
    return cx_buffer_take_text(&command);
}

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

void restore_list_left_out(restore_job *job, bool is_whole, json_t *list)
{
    const cx_manifest *manifest = job->backup->manifest;
    CX_AUTO(cx_free) char *name = cx_backup_name(manifest->id, manifest->node_id);

    restore_list_read_only(job, list);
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
