/* measure: how much room a backup takes once it is restored, and which of its directories a rehearsal may borrow. */
#include <string.h>

#include "base/time.h"
#include "commands.h"
#include "restore/choose/choose.h"
#include "restore/recover/loans.h"

enum { BLOCK_BYTES = 4096 };

struct measure_options {
    cx_source_options source;
    cx_list without;
    bool loans;
    int64_t fresh_ms;
};

static const cx_option options[] = {
    CX_SOURCE_OPTIONS(struct measure_options, source),
    {"without", CX_LIST(struct measure_options, without), "DIR", NULL,
     "do not count this directory"},
    {"loans", CX_FLAG(struct measure_options, loans), NULL, NULL,
     "also list the directories of this host that a rehearsal may borrow instead"},
    {"fresh", CX_DURATION(struct measure_options, fresh_ms), "DUR", "365d",
     "a loan may have files that the backup lacks, if they are newer than the backup and this age"},
    {0},
};

struct measurement {
    const struct measure_options *option;
    restore_loans loans;
    int64_t bytes, files;
};

static void free_measurement(struct measurement *measurement)
{
    restore_loans_free(&measurement->loans);
}

/* Nobody knows how much of a sparse file is holes, so it does not count. */
static int64_t measure_entry(const cx_file_entry *entry)
{
    if (entry->kind == CX_ENTRY_FOLDER)
        return BLOCK_BYTES;
    if (entry->kind != CX_ENTRY_FILE || entry->is_sparse)
        return 0;
    return (entry->size / BLOCK_BYTES + (entry->size % BLOCK_BYTES > 0)) * BLOCK_BYTES;
}

static bool add_entry(const cx_index_entry *entry, void *arg, cx_err *err)
{
    struct measurement *measurement = arg;
    const cx_list *without = &measurement->option->without;
    const bool is_of_host = strcmp(entry->component, cx_manifest_files) == 0;
    const int64_t bytes = measure_entry(&entry->meta);

    (void)err;
    for (size_t i = 0; is_of_host && i < without->count; i++)
        if (cx_source_is_below(entry->meta.path, without->items[i] + (without->items[i][0] == '/')))
            return true;
    measurement->files++;
    measurement->bytes += bytes;
    if (strcmp(entry->component, cx_manifest_streams) == 0) /* a dump is stored, and then loaded */
        measurement->bytes += bytes;
    if (is_of_host && measurement->option->loans)
        restore_loans_add(&measurement->loans, entry->meta.path, bytes);
    return true;
}

static bool measure_backup(cx_run *run, const void *parsed, cx_err *err)
{
    const struct measure_options *option = parsed;
    const int64_t fresh_ms = cx_wall_ms() - option->fresh_ms;
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(restore_close) restore_backup backup = {0};
    CX_AUTO(free_measurement) struct measurement measurement = {.option = option};
    CX_AUTO(cx_json_free) json_t *document = NULL;
    cx_source_options source = option->source;

    source.is_look = true;
    if (!cx_kit_load_config(run, &source.kit, &config, err) ||
        !cx_source_open(run, config, &source, CX_SOURCE_IDENTITY, &backup.source, err) ||
        !cx_source_choose_view(&backup.source, run->arg_count > 0 ? run->args[0] : NULL, false,
                               &backup.view, err) ||
        !cx_host_view_entries(&backup.view, add_entry, &measurement, err))
        return false;

    const cx_manifest *manifest = backup.view.main->manifest;

    document = json_pack(
        "{s:s, s:I, s:I, s:o}", "id", manifest->id, "bytes", (json_int_t)measurement.bytes, "files",
        (json_int_t)measurement.files, "loans",
        restore_loans_find(&measurement.loans,
                           fresh_ms > manifest->created_ms ? fresh_ms : manifest->created_ms));
    return cx_emit(run, document, err);
}

const cx_command restore_measure = {
    .name = "measure",
    .arguments = "[ID|-]",
    .arguments_max = 1,
    .ids = {.kind = "backup"},
    .summary = "say how much room a backup takes once it is restored",
    .description = "Each file takes whole blocks of 4 KB. A dump counts twice, since it is stored "
                   "and then loaded. `caxton recover` asks this before it begins.",
    .options = options,
    .options_size = sizeof(struct measure_options),
    .run = measure_backup,
};
