/* size: how much the backup of the rest of this host has, or would have. `caxton setup` shows that before it asks. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "backup/common/backup.h"
#include "base/io.h"
#include "config/workstation.h"
#include "rest.h"
#include "service/service.h"

enum { SHOWN = 5 };

struct sum {
    char *path;
    int64_t bytes;
};

struct sums { /* a walk finishes one directory before the next */
    struct sum *items;
    size_t count;
    int64_t files, bytes;
};

static void free_sums(struct sums *sums)
{
    for (size_t i = 0; i < sums->count; i++)
        cx_free(&sums->items[i].path);
    cx_free(&sums->items);
}

/* The directory that a person would name: /srv/shop, or /var/lib/shop. Caller owns. */
static char *directory_of(const char *path)
{
    int parts = cx_starts_with(path, "var/lib/docker/volumes/") ? 5
                : cx_starts_with(path, "var/lib/") || cx_starts_with(path, "var/www/") ||
                        cx_starts_with(path, "usr/local/")
                    ? 3
                    : 2;
    const char *end = path;

    for (const char *slash; parts > 0 && (slash = strchr(end + 1, '/')) != NULL; parts--)
        end = slash;
    return end > path ? cx_format("/%.*s", (int)(end - path), path) : cx_format("/%s", path);
}

static void add_file(struct sums *sums, const char *path, int64_t bytes)
{
    CX_AUTO(cx_free) char *directory = directory_of(path);
    size_t at = sums->count;

    while (at > 0 && strcmp(sums->items[at - 1].path, directory) > 0)
        at--;
    if (at == 0 || strcmp(sums->items[at - 1].path, directory) != 0) {
        sums->items = cx_realloc(sums->items, sums->count + 1, sizeof *sums->items);
        memmove(sums->items + at + 1, sums->items + at, (sums->count++ - at) * sizeof *sums->items);
        sums->items[at++] = (struct sum){CX_TAKE(directory), 0};
    }
    sums->items[at - 1].bytes += bytes;
    sums->bytes += bytes;
    sums->files++;
}

static bool add_entry(const cx_walk_entry *entry, void *arg, cx_err *err)
{
    (void)err;
    if (entry->kind == CX_ENTRY_FILE)
        add_file(arg, entry->path, entry->identity.size);
    return true;
}

/* Adds the images that the next backup will write to their files. */
static void add_images(struct sums *sums, const backup_rest *rest)
{
    const json_t *image;
    size_t at;

    json_array_foreach (json_object_get(rest->note, "images"), at, image) {
        const char *file = cx_json_text_or_empty(image, "file");

        if (file[0] == '/' && !cx_exists(file) && !backup_rest_excludes(rest, file))
            add_file(sums, file + 1, cx_json_int_or_zero(image, "bytes"));
    }
}

static int compare_sums(const void *a, const void *b)
{
    const struct sum *left = a, *right = b;

    return (left->bytes < right->bytes) - (left->bytes > right->bytes);
}

static json_t *sums_to_json(struct sums *sums)
{
    json_t *largest = json_array();

    if (sums->count > 0)
        qsort(sums->items, sums->count, sizeof *sums->items, compare_sums);
    for (size_t i = 0; i < sums->count && i < SHOWN; i++)
        json_array_append_new(largest,
                              json_pack("{s:o, s:I}", "path", cx_json_text(sums->items[i].path),
                                        "bytes", (json_int_t)sums->items[i].bytes));
    return json_pack("{s:I, s:I, s:o}", "files", (json_int_t)sums->files, "bytes",
                     (json_int_t)sums->bytes, "largest", largest);
}

static bool measure_rest(cx_run *run, const void *parsed, cx_err *err)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_json_free) json_t *service = NULL, *document = NULL;
    CX_AUTO(backup_rest_close) backup_rest rest = {0};
    CX_AUTO(free_sums) struct sums sums = {0};
    CX_AUTO(cx_walk_free) cx_walk walk = {.take = add_entry, .take_arg = &sums};

    (void)parsed;
    if (geteuid() != 0)
        return cx_fail(err, CX_PERMISSION, "only root sees all files of this host") ||
               cx_hint(err, "use sudo");
    if (!cx_need_host(run->config_path, err) || !backup_config(run, &config, err) ||
        (!cx_service_find(config, CX_SERVICE_REST, &service, err) && err->code != CX_NOT_FOUND) ||
        !backup_rest_open(
            &(backup_rest_spec){config, json_object_get(service, "backup"), .only_looks = true},
            &rest, err))
        return false;
    if (!cx_walk_run(rest.roots, rest.root_count, &walk, err))
        return false;
    add_images(&sums, &rest);
    document = sums_to_json(&sums);
    return cx_emit(run, document, err);
}

const cx_command backup_size = {
    .name = "size",
    .summary = "say how large the backup of the rest of this host is, and its largest directories",
    .description = "The rest is every file of the local disks that no package and no other backup "
                   "brings back, with the images and layers of containers. The sizes are those "
                   "before compression. It also works before "
                   "`caxton setup` has turned that backup on.",
    .run = measure_rest,
};
