/* The folders of an SFTP server that this process has met: part of dest.h.
 *
 * Each level of a tree costs round trips, to make it and to list it. What is remembered here only lets requests be sent earlier.
 * If a folder has come or gone since, the usual way is taken. Folders are named by their prefix, such as "a/b/". */
#include <string.h>

#include "repo/store/dest_sftp_private.h"

void cx_sftp_remember_folders(struct server *server, const char *key)
{
    pthread_mutex_lock(&server->folders_mutex);
    for (const char *slash = strchr(key, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
        CX_AUTO(cx_free) char *prefix = cx_strndup(key, (size_t)(slash + 1 - key));

        cx_map_put(server->folders, prefix, server);
    }
    pthread_mutex_unlock(&server->folders_mutex);
}

void cx_sftp_forget_folder(struct server *server, const char *key)
{
    CX_AUTO(cx_free) char *prefix = cx_strndup(key, (size_t)(strrchr(key, '/') + 1 - key));

    pthread_mutex_lock(&server->folders_mutex);
    cx_map_remove(server->folders, prefix);
    pthread_mutex_unlock(&server->folders_mutex);
}

void cx_sftp_add_unknown_paths(struct server *server, const char *key, cx_list *paths)
{
    pthread_mutex_lock(&server->folders_mutex);
    for (const char *slash = strchr(key, '/'); slash != NULL && paths->count < FOLDERS_MAX;
         slash = strchr(slash + 1, '/')) {
        CX_AUTO(cx_free) char *prefix = cx_strndup(key, (size_t)(slash + 1 - key));

        if (cx_map_get(server->folders, prefix) == NULL)
            cx_list_take(paths, cx_format("%s/%.*s", server->place.path, (int)(slash - key), key));
    }
    pthread_mutex_unlock(&server->folders_mutex);
}

void cx_sftp_add_known_folders(struct server *server, const char *prefix, cx_list *folders)
{
    const char *folder;
    void *value;

    pthread_mutex_lock(&server->folders_mutex);
    for (size_t at = 0; cx_map_next(server->folders, &at, &folder, &value);)
        if (cx_starts_with(folder, prefix) && strcmp(folder, prefix) != 0)
            cx_list_add(folders, folder);
    pthread_mutex_unlock(&server->folders_mutex);
}

/* ---- for the sweep */

void cx_sftp_watch_leftovers(struct server *server)
{
    pthread_mutex_lock(&server->folders_mutex);
    cx_map_close(&server->clean);
    server->clean = cx_map_open();
    pthread_mutex_unlock(&server->folders_mutex);
}

void cx_sftp_note_clean(struct server *server, const char *prefix)
{
    pthread_mutex_lock(&server->folders_mutex);
    if (server->clean != NULL)
        cx_map_put(server->clean, prefix, server);
    pthread_mutex_unlock(&server->folders_mutex);
}

bool cx_sftp_is_clean(struct server *server, const char *prefix)
{
    pthread_mutex_lock(&server->folders_mutex);

    const bool is_clean = server->clean != NULL && cx_map_get(server->clean, prefix) != NULL;

    pthread_mutex_unlock(&server->folders_mutex);
    return is_clean;
}
