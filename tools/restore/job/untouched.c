/* What a restore of a path must not write to, although the backup has it: the files of a database that runs, cx's own node,
 * and what dpkg knows of the installed packages. */
#include <stdlib.h>
#include <string.h>

#include "base/io.h"
#include "job.h"

/* The path may be inside a database's directory, or above it. */
static void find_databases(restore_job *job, cx_list *databases)
{
    const cx_content_index *index = &job->backup->index;
    CX_AUTO(cx_free) char *way = cx_strdup(job->glob);

    for (char *end = way; end != NULL;) {
        end = strchr(end + 1, '/');

        CX_AUTO(cx_free)
        char *folder = cx_strndup(way, end != NULL ? (size_t)(end - way) : SIZE_MAX);

        restore_find_running_databases(folder, "", databases);
    }
    for (size_t i = 0; i < index->count; i++) {
        const char *path = index->entries[i].path, *name = restore_name(path);

        if (name != path && restore_is_database_marker(name)) {
            CX_AUTO(cx_free) char *folder = cx_strndup(path, (size_t)(name - path) - 1);

            restore_find_running_databases(folder, name, databases);
        }
        /* A pattern does not spell the directories on its way. */
        if (index->entries[i].kind == CX_ENTRY_FOLDER && !restore_asks_for(job, path))
            restore_find_running_databases(path, "", databases);
    }
}

/* Tells whether the backup has something there that the path asks for. */
static bool is_asked_for(const restore_job *job, const char *folder)
{
    const cx_content_index *index = &job->backup->index;

    for (size_t i = 0; i < index->count; i++)
        if (cx_source_is_below(index->entries[i].path, folder) &&
            restore_asks_for(job, index->entries[i].path))
            return true;
    return false;
}

static void spare_databases(restore_job *job, json_t *left_out)
{
    CX_AUTO(cx_list_free) cx_list databases = {0};

    /* A server only reads its settings, which some keep among their data. */
    if (cx_ends_with(job->glob, ".conf") || cx_ends_with(job->glob, ".cnf"))
        return;
    find_databases(job, &databases);
    for (size_t i = 0; i < databases.count; i++) {
        const char *path = databases.items[i];
        CX_AUTO(cx_free)
        char *typed = cx_format("/%s", cx_source_is_below(job->glob, path) ? job->glob : path);
        CX_AUTO(cx_free) char *command = restore_format_command(job, "--path", typed);

        cx_list_add(&job->untouched, path);
        if (is_asked_for(job, path))
            restore_add_lack(left_out, typed, "a database runs there; stop it first", command);
    }
}

/* Leaves a directory alone unless the path is inside it. */
static void spare_folder(restore_job *job, const char *folder, const char *reason, json_t *left_out)
{
    CX_AUTO(cx_free) char *real = realpath(folder, NULL);

    if (real == NULL || cx_source_is_below(job->glob, real + 1) ||
        cx_source_find_above(&job->untouched, real + 1) != NULL || !is_asked_for(job, real + 1))
        return;
    cx_list_add(&job->untouched, real + 1);
    restore_add_left_out(left_out, "path", real, reason);
}

void restore_find_untouched(restore_job *job, json_t *left_out)
{
    const char *const of_node[] = {job->config->data_dir, job->config->cert_dir, "/etc/caxton"};
    cx_host_view *view = &job->backup->view;

    spare_databases(job, left_out);
    if (!view->is_of_host)
        return;
    for (size_t i = 0; job->config->path[0] != '\0' && i < CX_COUNT(of_node); i++)
        spare_folder(job, of_node[i], "it is cx's own; --path with this directory restores it",
                     left_out);
    /* A restore installs and removes no package, so an earlier list of them would be wrong. */
    spare_folder(job, "/var/lib/dpkg",
                 "it lists today's packages; --path with this directory restores it", left_out);
}
