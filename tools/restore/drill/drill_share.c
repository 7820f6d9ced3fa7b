#include "drill_share.h"

#include <string.h>
#include <sys/statvfs.h>

#include "base/time.h"
#include "restore/services/services.h"

enum {
    RESERVE_MAX = 1024 * 1024 * 1024, /* bytes that stay free for the host */
    DATABASE_FACTOR = 2,              /* a guess: a loaded database, to its dump */
    WEEK_MS = 7 * 24 * 60 * 60 * 1000,
};

struct room {
    double free, reserve, block;
};

static struct room measure_room(const char *folder)
{
    struct statvfs disk;

    if (statvfs(folder, &disk) < 0 || disk.f_blocks == 0)
        return (struct room){.free = (double)INT64_MAX};

    const double block = (double)disk.f_frsize, twentieth = (double)disk.f_blocks * block / 20;

    return (struct room){(double)disk.f_bavail * block,
                         twentieth < RESERVE_MAX ? twentieth : RESERVE_MAX, block};
}

static double count_room(const struct room *room, const cx_content_entry *entry)
{
    return room->block + (entry->is_sparse ? 0 : (double)entry->size);
}

bool drill_check_room(const char *scratch, double bytes, cx_err *err)
{
    const struct room room = measure_room(scratch);

    return bytes + room.reserve <= room.free ||
           cx_fail(err, CX_TOO_LARGE,
                   "too little scratch space in %s: the drill needs %.1f MB, and %.1f MB are free; "
                   "choose another place with --scratch, or with TMPDIR in /etc/default/cx",
                   scratch, (bytes + room.reserve) / 1e6, room.free / 1e6);
}

/* Steps of the golden ratio: each week begins far from the last, and in time all places have their turn, whatever the share. */
static size_t choose_first(const cx_content_index *index, double total)
{
    const uint32_t turn = (uint32_t)(cx_wall_ms() / WEEK_MS) * UINT32_C(2654435769);
    double before = total * turn / UINT32_MAX;

    for (size_t i = 0; i < index->count; i++)
        if (restore_is_bulk(index->entries[i].component) &&
            (before -= (double)index->entries[i].size) < 0)
            return i;
    return 0;
}

/* Takes the files from job->share.first on, as far as they fit. Directories come as the way to them. */
static void choose_files(restore_job *job, const struct room *room, double bytes, double space)
{
    const cx_content_index *index = &job->backup->index;

    for (size_t step = 0; step < index->count; step++) {
        const size_t i = (job->share.first + step) % index->count;
        const cx_content_entry *entry = &index->entries[i];

        if (!restore_is_bulk(entry->component))
            continue;
        /* A file may bring a directory along. */
        if (entry->kind != CX_ENTRY_FILE || (double)entry->size > bytes ||
            count_room(room, entry) + room->block > space) {
            job->present.entries[i].state = RESTORE_LEFT_OUT;
            job->share.is_partial = true;
            continue;
        }
        bytes -= (double)entry->size;
        space -= count_room(room, entry) + room->block;
    }
}

bool drill_choose_share(restore_job *job, const char *scratch, int64_t bytes_max, cx_err *err)
{
    const cx_content_index *index = &job->backup->index;
    const struct room room = measure_room(scratch);
    double needed = 0, loaded = 0, bulk_bytes = 0, fetched = 0, bulk_room = 0;
    cx_err ignored;

    restore_track_entries(&job->present, index->count);
    for (size_t i = 0; i < index->count; i++) {
        const cx_content_entry *entry = &index->entries[i];

        if (restore_is_bulk(entry->component)) {
            bulk_bytes += (double)entry->size;
            fetched += entry->listed != NULL && entry->listed->has_holes ? 0 : (double)entry->size;
            bulk_room += count_room(&room, entry);
        } else if (strcmp(entry->component, cx_manifest_streams) != 0) {
            needed += count_room(&room, entry);
        } else if (drill_check_room(scratch, needed + count_room(&room, entry), &ignored)) {
            needed += count_room(&room, entry);
            loaded += DATABASE_FACTOR * (double)entry->size;
        } else {
            job->present.entries[i].state = RESTORE_LEFT_OUT;
        }
    }

    const double space = room.free - room.reserve - needed - loaded;

    job->share.first = choose_first(index, bulk_bytes);
    if ((bytes_max > 0 && fetched > (double)bytes_max) || bulk_room > space)
        choose_files(job, &room, bytes_max > 0 ? (double)bytes_max : bulk_bytes, space);
    return drill_check_room(scratch, needed, err);
}

static bool is_left_dump(const cx_content_entry *entry, void *arg)
{
    const restore_job *job = arg;

    return job->present.entries[entry - job->backup->index.entries].state == RESTORE_LEFT_OUT;
}

bool drill_read_left_dumps(restore_job *job, cx_err *err)
{
    const restore_backup *backup = job->backup;
    const cx_manifest_component *streams = cx_manifest_find(backup->manifest, cx_manifest_streams);

    return streams == NULL || cx_content_read(&(cx_content_spec){.repo = backup->repo,
                                                                 .manifest = backup->manifest,
                                                                 .index = &backup->index,
                                                                 .identities = backup->identities,
                                                                 .filter = is_left_dump,
                                                                 .filter_arg = job},
                                              streams, err);
}

json_t *drill_describe_share(const restore_share *share, const cx_manifest *manifest)
{
    json_int_t files = 0, bytes = 0;

    for (size_t i = 0; i < manifest->component_count; i++)
        if (restore_is_bulk(manifest->components[i].name)) {
            files += manifest->components[i].files;
            bytes += manifest->components[i].bytes;
        }
    return json_pack("{s:b, s:I, s:I, s:I, s:I}", "whole", !share->is_partial, "files",
                     (json_int_t)share->files, "bytes", (json_int_t)share->bytes, "of_files", files,
                     "of_bytes", bytes);
}
