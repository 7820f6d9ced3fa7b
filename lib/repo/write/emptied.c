#include "repo/write/emptied.h"

#include <string.h>
#include <sys/stat.h>

#include "base/map.h"

void cx_emptied_note_file(cx_map *filled, const char *path)
{
    CX_AUTO(cx_free) char *part = cx_strdup(path);

    for (char *slash; (slash = strrchr(part, '/')) != NULL;) {
        *slash = '\0';
        if (cx_map_put(filled, part, filled) != NULL) /* then those above it are there too */
            return;
    }
}

/* Tells whether the folder was the top of a disk, and is on another one now. After a boot, all folders of a disk may have another
 * device than before. */
static bool has_lost_disk(const cx_map *remounted, const char *folder)
{
    CX_AUTO(cx_free)
    char *above = cx_strndup(folder, (size_t)((strrchr(folder, '/') ?: folder) - folder));
    const void *device = cx_map_get(remounted, folder);

    return device != NULL && device != cx_map_get(remounted, above);
}

/* Returns the topmost folder above the path that is not `filled`, or one below that that has lost its disk; NULL: all are filled.
 * Caller owns. */
static char *find_missing(const cx_map *filled, const cx_map *remounted, const char *path)
{
    CX_AUTO(cx_free) char *part = cx_strdup(path), *topmost = NULL;

    for (char *slash = strchr(part, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
        *slash = '\0';
        if (topmost == NULL && cx_map_get(filled, part) == NULL)
            topmost = cx_strdup(part);
        if (topmost != NULL && has_lost_disk(remounted, part))
            return CX_TAKE(part);
        *slash = '/';
    }
    return CX_TAKE(topmost);
}

struct search {
    const char *component;
    const cx_map *filled, *remounted;
    cx_faults *emptied;
    cx_list *unmounted;
    char *folder; /* emptied, and its files are being counted; NULL: none */
    size_t files;
};

static void end_folder(struct search *search)
{
    CX_AUTO(cx_free) char *folder = CX_TAKE(search->folder);
    bool is_unmounted;
    cx_err reason;

    if (folder == NULL)
        return;
    is_unmounted =
        search->emptied->total < CX_FAULTS_MAX && has_lost_disk(search->remounted, folder);
    cx_fail(&reason, CX_NOT_FOUND, "it had %zu files at the last backup and has none now%s",
            search->files, is_unmounted ? ", and its disk is not mounted any more" : "");
    cx_faults_add(search->emptied, search->component, folder, &reason);
    if (is_unmounted)
        cx_list_add(search->unmounted, folder);
    search->files = 0;
}

/* The files of a folder stand together. */
static void count_file(const cx_record *record, void *arg)
{
    const cx_walk_entry *entry = &record->entry;
    struct search *search = arg;
    CX_AUTO(cx_free) char *missing = NULL;

    if (cx_walk_type(entry->kind) != S_IFREG)
        return;
    missing = find_missing(search->filled, search->remounted, entry->path);
    if (missing == NULL || (search->folder != NULL && strcmp(missing, search->folder) != 0))
        end_folder(search);
    search->files += missing != NULL;
    if (search->folder == NULL)
        search->folder = CX_TAKE(missing);
}

bool cx_emptied_find(cx_cache *cache, const char *component, cx_map *filled,
                     const cx_faults *unread, const cx_map *remounted, cx_faults *emptied,
                     cx_list *unmounted, cx_err *err)
{
    struct search search = {component, filled, remounted, emptied, unmounted, NULL, 0};
    bool is_read;

    for (size_t i = 0; i < unread->count; i++) {
        cx_emptied_note_file(filled, unread->items[i].path);
        cx_map_put(filled, unread->items[i].path, filled);
    }
    is_read = cx_cache_read(cache, component, count_file, &search, err);
    end_folder(&search);
    return is_read;
}

bool cx_emptied_has(const cx_list *folders, const char *path)
{
    for (size_t i = 0; i < folders->count; i++) {
        size_t size = strlen(folders->items[i]);

        if (strncmp(path, folders->items[i], size) == 0 &&
            (path[size] == '\0' || path[size] == '/'))
            return true;
    }
    return false;
}
