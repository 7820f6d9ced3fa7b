/* The names of paths and components. */
#include <string.h>

#include "host.h"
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
