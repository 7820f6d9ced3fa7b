/* The names of paths and components. */
#include <errno.h>
#include <string.h>

#include "base/io.h"
#include "base/text.h"
#include "base/time.h"
#include "host.h"
#include "repo/files/beneath.h"
#include "repo/files/snapshot.h"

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

/* "20251123T020000Z-1a2b": sorts by time, and no two runs choose the same. */
char *restore_make_suffix(void)
{
    uint16_t random;
    CX_AUTO(cx_free) char *id = NULL;

    cx_random(&random, sizeof random);
    id = cx_backup_id(cx_wall_ms(), "x", "x", random);
    return cx_format("%.16s-%04x", id, random);
}

/* Whether restore_make_suffix has made it: beside a folder people keep copies with names like NAME.old-2025 themselves. */
bool restore_is_suffix(const char *text)
{
    const size_t time_size = strlen("20251123T020000Z-");
    int64_t ignored;

    return strlen(text) == time_size + 4 && text[time_size - 1] == '-' &&
           cx_backup_id_time(text, &ignored) && strspn(text + time_size, "0123456789abcdef") == 4;
}

bool restore_list_names(int folder_fd, cx_list *names)
{
    CX_AUTO(cx_free) char *path = cx_beneath_path(folder_fd, ".");
    CX_AUTO(cx_close_directory) DIR *directory = opendir(path);

    for (const struct dirent *entry;
         directory != NULL && (errno = 0, entry = readdir(directory)) != NULL;)
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
            cx_list_add(names, entry->d_name);
    if (directory == NULL || errno != 0)
        return false;
    cx_list_sort(names);
    return true;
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
