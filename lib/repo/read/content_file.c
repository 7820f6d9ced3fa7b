/* One small file of a backup, into memory: part of repo/read/content.h. */
#include <string.h>

#include "repo/read/content.h"

struct small_file {
    const char *path;
    size_t size_max;
    cx_buffer *content;
};

static bool is_file(const cx_content_entry *entry, void *arg)
{
    return strcmp(entry->path, ((const struct small_file *)arg)->path) == 0;
}

static bool check_size(void *arg, const cx_file_entry *entry, cx_err *err)
{
    const struct small_file *file = arg;

    return (uint64_t)entry->size <= file->size_max ||
           cx_fail(err, CX_TOO_LARGE, "%s has more than %zu bytes", entry->path, file->size_max);
}

static bool add_data(void *arg, cx_bytes piece, cx_err *err)
{
    (void)err;
    cx_buffer_add(((struct small_file *)arg)->content, piece.data, piece.size);
    return true;
}

static bool add_hole(void *arg, int64_t size, cx_err *err)
{
    cx_buffer *content = ((struct small_file *)arg)->content;

    (void)err;
    memset(cx_buffer_reserve(content, (size_t)size), 0, (size_t)size);
    content->size += (size_t)size;
    return true;
}

static bool end_file(void *arg, cx_err *err)
{
    (void)arg, (void)err;
    return true;
}

bool cx_content_read_file(const cx_content_spec *spec, const cx_content_entry *entry,
                          size_t size_max, cx_buffer *content, cx_err *err)
{
    struct small_file file = {entry->target ?: entry->path, size_max, content};
    const cx_content_sink sink = {
        .begin = check_size, .data = add_data, .hole = add_hole, .end = end_file, .arg = &file};
    cx_content_spec reading = *spec;

    reading.filter = is_file;
    reading.filter_arg = &file;
    reading.sink = &sink;
    return cx_content_read(&reading, cx_manifest_find(spec->manifest, entry->component), err);
}
