/* What a restore of a path must not write to, although the backup has it: the files of a database that runs, cx's own node,
 * and what dpkg knows of the installed packages. */
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/io.h"
#include "restore.h"

/* A file by which the directory of a database is known. */
static const struct marker {
    const char *name;
    bool is_alone; /* the directory may be anybody's: only this file is the database's */
} markers[] = {
    {"PG_VERSION", false},      {"ibdata1", false}, {"aria_log_control", false},
    {"WiredTiger.lock", false}, {"dump.rdb", true}, {"appendonlydir", true},
};

/* These servers work in their data directory. That shows across a container's border, as no process id in a file does. */
static const char *const servers[] = {"postgres\n",     "postmaster\n",    "mariadbd\n", "mysqld\n",
                                      "redis-server\n", "valkey-server\n", NULL};

static bool is_used_by_server(const char *folder)
{
    CX_AUTO(cx_close_directory) DIR *processes = opendir("/proc");

    for (const struct dirent *entry; processes != NULL && (entry = readdir(processes)) != NULL;) {
        CX_AUTO(cx_free) char *working = cx_format("/proc/%s/cwd", entry->d_name);
        CX_AUTO(cx_free) char *comm = cx_format("/proc/%s/comm", entry->d_name);
        CX_AUTO(cx_buffer_free) cx_buffer name = {0};

        if (!cx_is_same_file(working, folder))
            continue;
        cx_read_plain_file(comm, 64, &name);
        if (name.size > 0 && cx_words_have(servers, (const char *)name.data))
            return true;
    }
    return false;
}

static bool is_locked(const char *path)
{
    CX_AUTO(cx_fd_close)
    int fd = open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    struct flock lock = {.l_type = F_RDLCK, .l_whence = SEEK_SET};

    return fd >= 0 && fcntl(fd, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
}

/* Adds the directory, or its files, if a database runs there. `saved` is a marker that the backup has there, or "": a server goes
 * on running after its files were deleted. */
static void look_at_folder(restore_job *job, const char *folder, const char *saved,
                           cx_list *databases)
{
    CX_AUTO(cx_free) char *live = cx_format("/%s", folder);

    for (size_t i = 0; i < CX_COUNT(markers); i++) {
        CX_AUTO(cx_free) char *file = cx_path_join(live, markers[i].name);
        const char *path = markers[i].is_alone ? file + 1 : folder;

        if (path[0] != '\0' && cx_source_find_above(&job->untouched, path) == NULL &&
            (strcmp(markers[i].name, saved) == 0 || cx_exists(file)) &&
            (is_locked(file) || is_used_by_server(live))) {
            cx_list_add(&job->untouched, path);
            cx_list_add(databases, path);
        }
    }
}

static const struct marker *find_marker(const char *name)
{
    for (size_t i = 0; i < CX_COUNT(markers); i++)
        if (strcmp(markers[i].name, name) == 0)
            return &markers[i];
    return NULL;
}

/* The path may be inside a database's directory, or above it. */
static void find_databases(restore_job *job, cx_list *databases)
{
    const cx_content_index *index = &job->backup->index;
    CX_AUTO(cx_free) char *way = cx_strdup(job->glob);

    for (char *end = way; end != NULL;) {
        end = strchr(end + 1, '/');

        CX_AUTO(cx_free)
        char *folder = cx_strndup(way, end != NULL ? (size_t)(end - way) : SIZE_MAX);

        look_at_folder(job, folder, "", databases);
    }
    for (size_t i = 0; i < index->count; i++) {
        const char *path = index->entries[i].path, *name = restore_name(path);

        if (name != path && find_marker(name) != NULL) {
            CX_AUTO(cx_free) char *folder = cx_strndup(path, (size_t)(name - path) - 1);

            look_at_folder(job, folder, name, databases);
        }
        /* A pattern does not spell the directories on its way. */
        if (index->entries[i].kind == CX_TAR_FOLDER && !restore_asks_for(job, path))
            look_at_folder(job, path, "", databases);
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

bool restore_marks_database_folder(const char *name)
{
    const struct marker *marker = find_marker(name);

    return marker != NULL && !marker->is_alone;
}

bool restore_is_of_running_database(const char *path)
{
    CX_AUTO(cx_free) char *live = cx_format("/%s", path), *parent = restore_parent(live);

    for (size_t i = 0; i < CX_COUNT(markers); i++) {
        const char *folder = markers[i].is_alone ? parent : live;
        CX_AUTO(cx_free) char *file = cx_path_join(folder, markers[i].name);

        if ((markers[i].is_alone ? strcmp(file, live) == 0 : cx_exists(file)) &&
            (is_locked(file) || is_used_by_server(folder)))
            return true;
    }
    return false;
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
