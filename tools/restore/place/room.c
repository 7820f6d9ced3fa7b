/* Whether what a restore fetches fits on the disks, before it fills one that an application needs. */
#include <linux/magic.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/io.h"
#include "old.h"

enum { ZFS_MAGIC = 0x2fc12fc1 };

struct disk {
    char *folder; /* the first on it that gets files */
    dev_t device;
    struct statfs about;
    double needed;
};

struct disks {
    struct disk items[RESTORE_PLACES_MAX + 1];
    size_t count;
};

static void free_disks(struct disks *disks)
{
    for (size_t i = 0; i < disks->count; i++)
        cx_free(&disks->items[i].folder);
}

/* Finds the disk of a directory that may not exist yet; `known_as` is its name for people. */
static struct disk *find_disk(struct disks *disks, const char *folder, const char *known_as)
{
    CX_AUTO(cx_free) char *path = cx_strdup(folder);
    struct disk *disk = &disks->items[disks->count];
    struct stat info = {0};

    while (stat(path, &info) < 0 && strcmp(path, "/") != 0 && strcmp(path, ".") != 0) {
        CX_AUTO(cx_free) char *missing = path;

        path = restore_parent(missing);
    }
    for (size_t i = 0; i < disks->count; i++)
        if (disks->items[i].device == info.st_dev)
            return &disks->items[i];
    *disk = (struct disk){.folder = cx_strdup(known_as), .device = info.st_dev};
    if (statfs(path, &disk->about) < 0 || disk->about.f_frsize == 0)
        disk->about = (struct statfs){.f_frsize = 1};
    disks->count++;
    return disk;
}

/* Nobody knows how much of a sparse file is holes, so it does not count. */
static void add_file(struct disk *disk, const cx_content_entry *entry)
{
    const int64_t block = disk->about.f_frsize;

    if (entry->kind == CX_ENTRY_FILE && !entry->is_sparse)
        disk->needed += (double)(entry->size / block + (entry->size % block > 0)) * (double)block;
}

static void add_places(restore_job *job, struct disks *disks)
{
    const cx_content_index *index = &job->backup->index;
    struct disk *disk_of[RESTORE_PLACES_MAX];

    for (size_t i = 0; i < job->place_count; i++) {
        const restore_place *place = &job->places[i];
        CX_AUTO(cx_free) char *parent = restore_parent(place->path);

        disk_of[i] = find_disk(disks, parent, place->merged_into ?: place->named);
        disk_of[i]->needed -= (double)restore_measure_room(place->earlier);
    }
    for (size_t i = 0; i < index->count; i++) {
        const char *below;
        const restore_place *place = restore_place_of(job, &index->entries[i], &below);
        const restore_state state = restore_state_of(&job->present, i);

        if (place == NULL || state == RESTORE_IN_PLACE)
            continue;
        add_file(disk_of[place - job->places], &index->entries[i]);
        job->present.fetched_bytes += state == RESTORE_TO_FETCH ? index->entries[i].size : 0;
    }
}

static void add_dumps(restore_job *job, const cx_scratch *scratch, struct disks *disks)
{
    const cx_content_index *index = &job->backup->index;
    struct disk *disk = find_disk(disks, cx_scratch_place(), cx_scratch_place());

    disk->needed -= (double)restore_measure_room(scratch->path);
    for (size_t i = 0; i < index->count; i++)
        if (strcmp(index->entries[i].component, cx_manifest_streams) == 0) {
            add_file(disk, &index->entries[i]);
            if (job->database.is_chosen) /* its part may be nearly all */
                add_file(disk, &index->entries[i]);
            job->present.fetched_bytes += index->entries[i].size;
        }
}

static bool check_disk(const cx_run *run, const struct disk *disk, cx_err *err)
{
    const struct statfs *about = &disk->about;
    const double available =
        (double)(geteuid() == 0 ? about->f_bfree : about->f_bavail) * (double)about->f_frsize;

    if (about->f_blocks == 0 || disk->needed <= available)
        return true;
    cx_fail(err, CX_IO, "too little room for %s: the restore needs %.1f MB, and %.1f MB are free",
            disk->folder, disk->needed / 1e6, available / 1e6);
    if (about->f_type == BTRFS_SUPER_MAGIC || about->f_type == ZFS_MAGIC) {
        cx_remark(run, "%s; it goes on, since this file system may compress", err->message);
        return true;
    }
    cx_wrap(err, "nothing was restored");
    if (strcmp(disk->folder, cx_scratch_place()) == 0)
        return cx_hint(err, "make room, or let TMPDIR name another disk");
    return cx_hint(err, "a replaced file is kept until the end. Make room or remove spoiled files "
                        "first, restore a part with --path, or give --target on another disk");
}

bool restore_check_room(const cx_run *run, restore_job *job, const cx_scratch *dumps, cx_err *err)
{
    CX_AUTO(free_disks) struct disks disks = {0};

    add_places(job, &disks);
    job->present.fetched_file_bytes = job->present.fetched_bytes;
    if (dumps != NULL)
        add_dumps(job, dumps, &disks);
    for (size_t i = 0; i < disks.count; i++)
        if (!check_disk(run, &disks.items[i], err))
            return false;
    return true;
}
