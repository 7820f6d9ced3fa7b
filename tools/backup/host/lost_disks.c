#include "lost_disks.h"

#include <dirent.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#include "base/io.h"
#include "command/source.h"
#include "service/notes.h"
#include "service/service.h"

static bool is_empty_disk(const char *path)
{
    CX_AUTO(cx_close_directory) DIR *directory = opendir(path);

    for (const struct dirent *entry; directory != NULL && (entry = readdir(directory)) != NULL;)
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0 &&
            strcmp(entry->d_name, "lost+found") != 0)
            return false;
    return directory != NULL;
}

static bool is_unmounted(const char *path)
{
    struct statx info;

    return statx(AT_FDCWD, path, AT_NO_AUTOMOUNT, STATX_TYPE, &info) < 0 ||
           (info.stx_attributes_mask & ~info.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0;
}

static bool is_excluded(const cx_exclude *exclude, const char *path, const char *root)
{
    CX_AUTO(cx_free) char *part = cx_strdup(path);

    for (; strlen(part) > strlen(root); *(strrchr(part, '/') ?: part) = '\0')
        if (cx_exclude_has(exclude, part, true))
            return true;
    return false;
}

void backup_list_replaced_disks(const json_t *earlier, json_t *mounts, cx_list *places)
{
    json_t *mount;
    size_t at;

    json_array_foreach (mounts, at, mount) {
        const char *path = cx_json_text_or_empty(mount, "path");
        const json_t *old = cx_json_find(earlier, "path", path);

        if (!cx_json_has_text(mount, "kind", "disk") || !cx_json_has_text(old, "kind", "disk") ||
            (json_object_get(old, "is_replaced") == NULL &&
             cx_json_has_text(old, "uuid", cx_json_text_or_empty(mount, "uuid")) &&
             json_object_get(old, "is_gone") == NULL) ||
            !is_empty_disk(path))
            continue;
        json_object_set_new(mount, "is_replaced", json_true());
        cx_list_add(places, path + 1);
    }
}

void backup_list_unmounted_parts(const cx_config *config, const cx_list *paths,
                                 const cx_exclude *exclude, cx_list *places)
{
    CX_AUTO(cx_json_free) json_t *note = cx_note_read(config, CX_SERVICE_REST, ".host.json");
    CX_AUTO(cx_json_free) json_t *rest = NULL;
    const json_t *mount;
    size_t at;
    cx_err ignored;

    json_array_foreach (json_object_get(note, "mounts"), at, mount) {
        const char *disk = cx_json_text_or_empty(mount, "path");

        if (!cx_json_has_text(mount, "kind", "disk") || strlen(disk) < 2 || !is_unmounted(disk))
            continue;
        /* Without the rest, its note is old, and nobody could confirm that the disk is gone. */
        if (rest == NULL && !cx_service_find(config, CX_SERVICE_REST, &rest, &ignored))
            return;
        for (size_t i = 0; i < paths->count && cx_service_is_rest(rest); i++) {
            const char *root = paths->items[i] + 1;

            if (cx_source_is_below(root, disk + 1))
                cx_list_add_once(places, root);
            else if (cx_source_is_below(disk + 1, root) && !is_excluded(exclude, disk + 1, root))
                cx_list_add_once(places, disk + 1);
        }
    }
}
