#include "mounts.h"

#include <fnmatch.h>
#include <libmount.h>
#include <stdio.h>
#include <string.h>
#include <sys/sysmacros.h>

#include "texts.h"

static bool matches_any(const char *const *patterns, const char *text)
{
    for (; *patterns != NULL; patterns++)
        if (fnmatch(*patterns, text, 0) == 0)
            return true;
    return false;
}

static bool is_watched(const char *path, const char *type, const char *device)
{
    static const char *const images[] = {"squashfs", "iso9660", "udf", "erofs", "cramfs", NULL};
    static const char *const without_device[] = {"zfs", "ubifs", NULL};
    /* Small on purpose, or of a user's session or a container. */
    static const char *const private_tmpfs[] = {"/dev",
                                                "/dev/*",
                                                "/proc/*",
                                                "/sys/*",
                                                "/run/*",
                                                "/var/lib/docker/*",
                                                "/var/lib/containers/*",
                                                "/var/lib/kubelet/*",
                                                NULL};

    if (strcmp(type, "tmpfs") == 0)
        return strcmp(path, "/dev/shm") == 0 || !matches_any(private_tmpfs, path);
    if (strcmp(type, "overlay") == 0)
        return strcmp(path, "/") == 0;
    return matches_any(without_device, type) ||
           (cx_starts_with(device, "/dev/") && !matches_any(images, type));
}

static void free_table(struct libmnt_table **table)
{
    mnt_unref_table(CX_TAKE(*table));
}

static void free_iterator(struct libmnt_iter **iterator)
{
    mnt_free_iter(CX_TAKE(*iterator));
}

/* Reads mountinfo or fstab. libmount skips the lines that it does not understand. */
static struct libmnt_table *parse_table(const char *text)
{
    struct libmnt_table *table = mnt_new_table();
    FILE *file = fmemopen((void *)text, strlen(text), "r");

    if (file != NULL) {
        mnt_table_parse_stream(table, file, "mounts");
        fclose(file);
    }
    return table;
}

static bool has_option(const char *options, const char *option)
{
    return options != NULL && mnt_optstr_get_option(options, option, NULL, NULL) == 0;
}

/* {"PATH":"rw"|"ro"} */
static json_t *parse_fstab(const char *text)
{
    CX_AUTO(free_table) struct libmnt_table *table = parse_table(text);
    CX_AUTO(free_iterator) struct libmnt_iter *rows = mnt_new_iter(MNT_ITER_FORWARD);
    json_t *modes = json_object();

    for (struct libmnt_fs *row; mnt_table_next_fs(table, rows, &row) == 0;) {
        CX_AUTO(cx_free) char *path = cx_strdup(mnt_fs_get_target(row) ?: "");
        bool is_read_only = has_option(mnt_fs_get_options(row), "ro");

        if (strlen(path) > 1 && path[strlen(path) - 1] == '/')
            path[strlen(path) - 1] = '\0';
        json_object_set_new_nocheck(modes, path, json_string(is_read_only ? "ro" : "rw"));
    }
    return modes;
}

static json_t *describe_mount(struct libmnt_fs *row)
{
    const char *shared = mnt_fs_get_fs_options(row);
    const dev_t number = mnt_fs_get_devno(row);
    bool is_mounted_writable = !has_option(mnt_fs_get_vfs_options(row), "ro");
    bool is_frozen = has_option(shared, "ro") || has_option(shared, "emergency_ro");

    return json_pack(
        "{s:o, s:o, s:o, s:b, s:b}", "number", json_sprintf("%u:%u", major(number), minor(number)),
        "device", cx_json_text(mnt_fs_get_source(row)), "type",
        cx_json_text(mnt_fs_get_fstype(row)), "is_writable", is_mounted_writable && !is_frozen,
        "has_failed", is_mounted_writable && is_frozen);
}

/* {"PATH": its mount, or false if that is not watched}. A later mount hides an earlier one at the same path. */
static json_t *parse_mountinfo(const char *text)
{
    CX_AUTO(free_table) struct libmnt_table *table = parse_table(text);
    CX_AUTO(free_iterator) struct libmnt_iter *rows = mnt_new_iter(MNT_ITER_FORWARD);
    json_t *mounts = json_object();

    for (struct libmnt_fs *row; mnt_table_next_fs(table, rows, &row) == 0;) {
        const char *path = mnt_fs_get_target(row) ?: "";
        bool is_local =
            is_watched(path, mnt_fs_get_fstype(row) ?: "", mnt_fs_get_source(row) ?: "");

        json_object_del(mounts, path);
        json_object_set_new_nocheck(mounts, path, is_local ? describe_mount(row) : json_false());
    }
    return mounts;
}

static void add_mount(const char *path, const json_t *mount, const json_t *modes,
                      json_t *filesystem)
{
    json_t *paths = json_object_get(filesystem, "paths"), *mode = json_object_get(modes, path);
    const char *first = json_string_value(json_array_get(paths, 0));

    json_array_insert_new(
        paths, first != NULL && strlen(path) < strlen(first) ? 0 : json_array_size(paths),
        json_string_nocheck(path));
    if (json_is_true(json_object_get(mount, "is_writable")))
        json_object_set_new(filesystem, "read_only", json_false());
    if (mode != NULL && !cx_json_has_text(filesystem, "fstab", "rw"))
        json_object_set(filesystem, "fstab", mode);
    if (mode == NULL && json_is_true(json_object_get(mount, "has_failed")))
        json_object_set_new(filesystem, "fstab", json_string("rw"));
}

struct walk {
    const json_t *points;
    host_link_reader *read_link;
    const void *arg;
    int links_left;
    char *path; /* so far; "" is the root */
};

/* Follows links as mount(8) does, but not on a network file system, which may hang. */
static void walk_path(struct walk *walk, const char *path)
{
    CX_AUTO(cx_list_free) cx_list names = host_split(path, "/");

    if (path[0] == '/')
        walk->path[0] = '\0';
    for (size_t i = 0; i < names.count; i++) {
        CX_AUTO(cx_free) char *next = cx_format("%s/%s", walk->path, names.items[i]);
        CX_AUTO(cx_free) char *target = NULL;
        const json_t *is_local = json_object_get(walk->points, next);

        if (json_is_false(is_local))
            walk->links_left = 0;
        if (is_local == NULL && walk->links_left > 0)
            target = walk->read_link(walk->arg, next);
        if (target != NULL) {
            walk->links_left--;
            walk_path(walk, target);
        } else if (strcmp(names.items[i], "..") == 0) {
            *(strrchr(walk->path, '/') ?: walk->path) = '\0';
        } else if (strcmp(names.items[i], ".") != 0) {
            cx_free(&walk->path);
            walk->path = CX_TAKE(next);
        }
    }
}

json_t *host_find_unmounted(const char *mountinfo, const char *fstab, host_link_reader *read_link,
                            const void *arg)
{
    enum { LINKS_MAX = 8 };
    CX_AUTO(free_table) struct libmnt_table *table = parse_table(fstab);
    CX_AUTO(free_iterator) struct libmnt_iter *rows = mnt_new_iter(MNT_ITER_FORWARD);
    CX_AUTO(cx_json_free) json_t *points = parse_mountinfo(mountinfo);
    json_t *paths = json_array();

    for (struct libmnt_fs *row; json_array_size(paths) < HOST_FILESYSTEMS_MAX &&
                                mnt_table_next_fs(table, rows, &row) == 0;) {
        const char *path = mnt_fs_get_target(row) ?: "";

        if (path[0] != '/' || mnt_fs_is_swaparea(row) ||
            has_option(mnt_fs_get_options(row), "noauto") || json_object_get(points, path) != NULL)
            continue;

        struct walk walk = {points, read_link, arg, LINKS_MAX, cx_strdup("")};

        walk_path(&walk, path);
        if (walk.path[0] != '\0' && json_object_get(points, walk.path) == NULL)
            json_array_append_new(paths, cx_json_text(walk.path));
        cx_free(&walk.path);
    }
    return paths;
}

json_t *host_parse_mounts(const char *mountinfo, const char *fstab)
{
    CX_AUTO(cx_json_free) json_t *mounts = parse_mountinfo(mountinfo), *modes = parse_fstab(fstab);
    json_t *filesystems = json_object(), *mount;
    const char *path;

    json_object_foreach (mounts, path, mount) {
        const char *number = cx_json_text_or_empty(mount, "number");

        if (json_is_false(mount))
            continue;
        if (json_object_get(filesystems, number) == NULL) {
            if (json_object_size(filesystems) >= HOST_FILESYSTEMS_MAX)
                continue;
            json_object_set_new(filesystems, number,
                                json_pack("{s:[], s:O, s:O, s:b}", "paths", "device",
                                          json_object_get(mount, "device"), "type",
                                          json_object_get(mount, "type"), "read_only", true));
        }
        add_mount(path, mount, modes, json_object_get(filesystems, number));
    }
    return filesystems;
}
