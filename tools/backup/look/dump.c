/* dump: one file of a backup, to stdout. */
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "look.h"

enum { ZEROS_SIZE = 1024 * 1024 };

static bool is_path(const cx_content_entry *entry, void *arg)
{
    return strcmp(entry->path, arg) == 0;
}

static bool begin_entry(void *arg, const cx_file_entry *entry, cx_err *err)
{
    (void)err;
    if (entry->has_changed)
        cx_remark(arg, "%.200s changed while the backup read it, and may be inconsistent",
                  entry->path);
    return true;
}

static bool write_data(void *arg, cx_bytes piece, cx_err *err)
{
    (void)arg;
    return cx_write_all(STDOUT_FILENO, piece, "stdout", err);
}

/* At the end of a file, a hole stays a hole. */
static bool write_hole(void *arg, int64_t size, cx_err *err)
{
    CX_AUTO(cx_free) uint8_t *zeros = NULL;
    struct stat info;

    if (fstat(STDOUT_FILENO, &info) == 0 && S_ISREG(info.st_mode) &&
        lseek(STDOUT_FILENO, 0, SEEK_CUR) == info.st_size)
        return (ftruncate(STDOUT_FILENO, info.st_size + size) == 0 &&
                lseek(STDOUT_FILENO, 0, SEEK_END) >= 0) ||
               cx_fail_errno(err, "write stdout");
    zeros = cx_alloc(ZEROS_SIZE, 1);
    for (; size > 0 && !cx_interrupted(); size -= ZEROS_SIZE)
        if (!write_data(arg, (cx_bytes){zeros, size < ZEROS_SIZE ? (size_t)size : ZEROS_SIZE}, err))
            return false;
    return size <= 0 || cx_fail(err, CX_INTERRUPTED, "interrupted");
}

static bool end_entry(void *arg, cx_err *err)
{
    (void)arg, (void)err;
    return true;
}

/* The entry of that very path, else the only one that matches. NULL: err says why there is none. */
static const cx_content_entry *find_entry(const look_scope *look, const cx_content_index *index,
                                          const char *id, cx_err *err)
{
    const cx_content_entry *first = NULL;
    size_t count = 0;

    for (size_t i = 0; i < index->count; i++) {
        const cx_content_entry *entry = &index->entries[i];

        if (!look_wants(look, entry->component, entry->path))
            continue;
        if (is_path(entry, look->source.glob))
            return entry;
        if (count++ == 0)
            first = entry;
    }
    for (size_t i = 0; i < index->gap_count; i++)
        if (cx_source_gap_hides(&index->gaps[i], look->source.glob)) {
            cx_fail(err, CX_CORRUPT, "backup %s: the directory /%s can't be listed: %s", id,
                    index->gaps[i].path, index->gaps[i].reason.message);
            return NULL;
        }
    if (count == 0)
        cx_fail(err, CX_NOT_FOUND, "backup %s has no %s", id, look->source.glob);
    else if (count > 1)
        cx_fail(err, CX_INVALID, "%zu paths of backup %s match %s, not one", count, id,
                look->source.glob);
    return count == 1 ? first : NULL;
}

static bool dump_file(cx_run *run, const void *parsed, cx_err *err)
{
    CX_AUTO(look_close) look_scope look = {0};
    CX_AUTO(cx_host_view_close) cx_host_view view = {0};
    CX_AUTO(cx_content_index_free) cx_content_index index = {0};
    const cx_content_sink sink = {
        .begin = begin_entry, .data = write_data, .hole = write_hole, .end = end_entry, .arg = run};
    const cx_content_entry *entry;

    if (!look_open(run, parsed, run->args[run->arg_count - 1], &look, err))
        return false;
    if (look.source.glob == NULL)
        return cx_fail(err, CX_INVALID, "/ is not a file");
    if (!look_choose(&look, run->arg_count > 1 ? run->args[0] : NULL, &view, err) ||
        !cx_host_view_index(&view, &index, err) ||
        (entry = find_entry(&look, &index, view.main->manifest->id, err)) == NULL)
        return false;
    if (entry->kind != CX_ENTRY_FILE && entry->kind != CX_ENTRY_HARD_LINK)
        return cx_fail(err, CX_INVALID, "%s is not a file", entry->path) ||
               cx_hint(err, "sudo caxton backup ls --path shows it, and sudo caxton restore --path "
                            "restores it");
    return cx_host_view_read(
        &view,
        &(cx_content_spec){.filter = is_path,
                           .filter_arg = entry->target != NULL ? entry->target : entry->path,
                           .sink = &sink},
        entry->component, err);
}

static const cx_option options[] = {
    CX_SOURCE_OPTIONS(look_options, source),
    {"component", CX_TEXT(look_options, component), "C", NULL, "of this one"},
    {0},
};

const cx_command backup_dump = {
    .name = "dump",
    .arguments = "[ID|-] PATH",
    .arguments_min = 1,
    .arguments_max = 2,
    .ids = {.kind = "backup", .mode = CX_IDS_ONE},
    .summary = "print one file to stdout, from the newest backup that has it",
    .description = "PATH may be a glob that matches one file. The file is compared with its "
                   "SHA-256, so the output counts only if the exit "
                   "status is 0.",
    .options = options,
    .options_size = sizeof(look_options),
    .run = dump_file,
};
