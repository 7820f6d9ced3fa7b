/* Finds the directories and files of the database servers that run. */
#include <fcntl.h>
#include <string.h>

#include "base/io.h"
#include "host.h"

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

void restore_find_running_databases(const char *folder, const char *saved, cx_list *paths)
{
    CX_AUTO(cx_free) char *live = cx_format("/%s", folder);

    for (size_t i = 0; i < CX_COUNT(markers); i++) {
        CX_AUTO(cx_free) char *file = cx_path_join(live, markers[i].name);
        const char *path = markers[i].is_alone ? file + 1 : folder;

        if (path[0] != '\0' && cx_source_find_above(paths, path) == NULL &&
            (strcmp(markers[i].name, saved) == 0 || cx_exists(file)) &&
            (is_locked(file) || is_used_by_server(live)))
            cx_list_add(paths, path);
    }
}

static const struct marker *find_marker(const char *name)
{
    for (size_t i = 0; i < CX_COUNT(markers); i++)
        if (strcmp(markers[i].name, name) == 0)
            return &markers[i];
    return NULL;
}

bool restore_is_database_marker(const char *name)
{
    return find_marker(name) != NULL;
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
