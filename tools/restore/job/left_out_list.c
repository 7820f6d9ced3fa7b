/* Keeps the list of what does not come back, to which every step of a restore may add. */
#include "base/shell_word.h"
#include "job.h"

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

void restore_add_option(cx_buffer *command, const char *option, const char *value)
{
    CX_AUTO(cx_free) char *word = value != NULL ? cx_shell_word(value) : NULL;

    if (word != NULL)
        cx_buffer_addf(command, " %s%s%s", option, option[0] != '\0' ? " " : "", word);
}

void restore_add_storage(cx_buffer *command, const cx_source_options *given)
{
    for (size_t i = 0; i < given->repos.count; i++)
        restore_add_option(command, "--repo", given->repos.items[i]);
    restore_add_option(command, "--cluster", given->cluster);
    restore_add_option(command, "--node-id", given->node_id);
    restore_add_option(command, "--kit", given->kit.path);
    restore_add_option(command, "--identity", given->identity);
    restore_add_option(command, "--trusted-key", given->trusted_key);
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
    restore_add_option(&command, option, value);
    restore_add_option(&command, "--target", is_in_place ? NULL : job->target);
    restore_add_option(&command, "--at", is_of_host ? given->at : NULL);
    restore_add_storage(&command, given);
    return cx_buffer_take_text(&command);
}
