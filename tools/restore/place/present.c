#include "present.h"

#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/db_files.h"
#include "base/interrupt.h"
#include "base/io.h"
#include "base/time.h"
#include "place.h"
#include "repo/files/beneath.h"
#include "repo/files/snapshot.h"
#include "repo/flow.h"

enum {
    THREADS_MIN = 4, /* they also wait for the disk */
    WAITING_MAX = 64,
    /* A file that changed this shortly before may change again with the same time stamp. */
    SETTLE_MS = 2100,
};

/* One pass over the entries. */
struct search {
    restore_job *job;
    restore_state finds;                      /* RESTORE_IN_PLACE or RESTORE_IN_EARLIER */
    int folders[RESTORE_PLACES_MAX];          /* that have the files of each place; -1: none */
    cx_extract *extracts[RESTORE_PLACES_MAX]; /* of these, to judge owners and modes */
    cx_flow *hashing;
};

struct hashing {
    int fd; /* O_PATH */
    const cx_content_entry *entry;
    restore_present_entry *present;
    restore_state state; /* that it gets if the content is right */
};

/* ---- the threads */

static void drop_hashing(void *arg)
{
    struct hashing *hashing = arg;

    cx_fd_close(&hashing->fd);
    cx_free(&hashing);
}

/* A database and its journals fit only each other, so they are replaced together. */
static bool has_journals(int fd)
{
    CX_AUTO(cx_free) char *held = cx_beneath_path(fd, NULL);
    CX_AUTO(cx_free) char *path = realpath(held, NULL);

    return path == NULL || cx_db_has_companions(path);
}

static bool hash_file(void *arg, void *worker, cx_err *err)
{
    struct hashing *hashing = arg;
    CX_AUTO(cx_free) char *path = cx_beneath_path(hashing->fd, NULL);
    CX_AUTO(cx_fd_close) int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    uint8_t head[100];
    const ssize_t size = pread(fd, head, sizeof head, 0);
    const bool is_database = size > 0 && cx_snapshot_is_header((cx_bytes){head, (size_t)size});

    (void)worker;
    hashing->present->is_settled &= !is_database; /* a journal may appear beside it */
    if (size >= 0 && !(is_database && hashing->state == RESTORE_IN_PLACE && has_journals(fd)) &&
        restore_compare_digest(fd, hashing->entry, err))
        hashing->present->state = hashing->state;
    drop_hashing(hashing);
    return !cx_interrupted() || cx_fail(err, CX_INTERRUPTED, "interrupted");
}

/* ---- one pass */

static void close_search(struct search *search)
{
    cx_flow_close(&search->hashing);
    for (size_t i = 0; i < search->job->place_count; i++) {
        cx_fd_close(&search->folders[i]);
        cx_extract_close(&search->extracts[i]);
    }
}

/* A directory that is replaced as a whole has nothing to offer: it is missing, or is the node's. */
static int open_folder(const struct search *search, const restore_place *place)
{
    CX_AUTO(cx_free) char *parent = restore_parent(place->path);

    if (search->finds == RESTORE_IN_EARLIER)
        return place->earlier != NULL ? fcntl(place->earlier_fd, F_DUPFD_CLOEXEC, 0) : -1;
    return place->merged_into != NULL || place->is_file
               ? open(parent, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
               : -1;
}

static bool open_search(struct search *search, cx_err *err)
{
    const restore_job *job = search->job;
    const cx_flow_spec spec = {.threads = cx_flow_processors() > THREADS_MIN ? cx_flow_processors()
                                                                             : THREADS_MIN,
                               .jobs_max = WAITING_MAX,
                               .work = hash_file,
                               .drop = drop_hashing};

    for (size_t i = 0; i < job->place_count; i++)
        search->folders[i] = open_folder(search, &job->places[i]);
    for (size_t i = 0; i < job->place_count; i++) {
        CX_AUTO(cx_free) char *path = cx_beneath_path(search->folders[i], ".");

        if (search->folders[i] >= 0 &&
            !restore_open_extract(job, &job->places[i], path, &search->extracts[i], err))
            return false;
    }
    return cx_flow_open(&spec, &search->hashing, err);
}

/* Opens (O_PATH) what stands for the entry in the directories of the search; -1: nothing. */
static int open_entry(const struct search *search, const cx_content_entry *entry, size_t *place,
                      struct stat *info)
{
    const char *below;
    const restore_place *found = restore_place_of(search->job, entry, &below);
    int fd = -1;

    if (found == NULL)
        return -1;
    *place = (size_t)(found - search->job->places);
    if (search->folders[*place] >= 0)
        fd = cx_open_beneath(search->folders[*place], below, O_PATH | O_NOFOLLOW, 0);
    if (fd >= 0 && fstat(fd, info) < 0)
        cx_fd_close(&fd);
    return fd;
}

static bool is_journal(const char *path)
{
    for (size_t i = 0; cx_snapshot_companions[i] != NULL; i++)
        if (cx_ends_with(path, cx_snapshot_companions[i]))
            return true;
    return false;
}

static bool has_target(int fd, const char *target)
{
    char found[CX_ENTRY_PATH_MAX];
    const ssize_t size = readlinkat(fd, "", found, sizeof found);

    return size >= 0 &&
           cx_bytes_equal((cx_bytes){(uint8_t *)found, (size_t)size}, cx_bytes_of(target));
}

/* The digest of a file with holes among its pieces is not that of its content. */
static bool may_be_right(const cx_content_entry *entry, int fd, const struct stat *info)
{
    if (entry->kind == CX_ENTRY_LINK)
        return S_ISLNK(info->st_mode) && has_target(fd, entry->listed->target);
    return S_ISREG(info->st_mode) && info->st_size == entry->size && !entry->listed->has_holes &&
           !is_journal(entry->path);
}

/* Gives the entry the state that the search finds, now or by a thread, or else RESTORE_TO_FETCH. */
static bool judge_entry(struct search *search, size_t number, cx_err *err)
{
    const cx_content_entry *entry = &search->job->backup->index.entries[number];
    restore_present_entry *present = &search->job->present.entries[number];
    const restore_present_entry before = *present;
    cx_file_entry wanted = *entry->listed;
    struct stat info;
    size_t place;
    CX_AUTO(cx_fd_close) int fd = open_entry(search, entry, &place, &info);

    *present = (restore_present_entry){.state = RESTORE_TO_FETCH};
    if (fd < 0)
        return true;
    present->inode = info.st_ino;
    present->changed_ns = restore_change_time_ns(&info);
    present->is_settled = present->changed_ns / 1000000 < cx_wall_ms() - SETTLE_MS;
    if (before.state == search->finds && before.is_settled && before.inode == present->inode &&
        before.changed_ns == present->changed_ns) {
        *present = before;
        return true;
    }

    const bool is_placed = search->finds == RESTORE_IN_PLACE &&
                           restore_placed_has_content(&search->job->recovery.placed, entry, &info);

    if (!is_placed && (entry->kind == CX_ENTRY_HARD_LINK || !may_be_right(entry, fd, &info)))
        return true;
    restore_choose_owner(search->job, &wanted);
    present->fit = cx_extract_compare(search->extracts[place], &wanted, fd, &info);
    present->has_names = info.st_nlink > 1;
    /* Another name of a staged file may be in use already. */
    if (present->fit == CX_FIT_NONE ||
        (search->finds == RESTORE_IN_PLACE && present->fit == CX_FIT_ADJUSTABLE &&
         cx_extract_may_have_writers(fd)) ||
        (search->finds == RESTORE_IN_EARLIER &&
         (entry->kind != CX_ENTRY_FILE || info.st_nlink > 1)))
        return true;
    if (entry->size == 0 || entry->kind == CX_ENTRY_LINK || is_placed) {
        present->state = search->finds;
        return true;
    }

    struct hashing *hashing = cx_alloc(1, sizeof *hashing);

    *hashing = (struct hashing){fd, entry, present, search->finds};
    fd = -1;
    cx_progress_set(&search->job->progress, search->job->progress.done + entry->size, cx_now_ms());
    return cx_flow_put(search->hashing, hashing, err);
}

/* Judges the entries that have the state `among`. */
static bool run_search(struct search *search, restore_state among, cx_err *err)
{
    const restore_job *job = search->job;

    if (!open_search(search, err))
        return false;
    for (size_t i = 0; i < job->backup->index.count; i++) {
        const cx_content_entry *entry = &job->backup->index.entries[i];

        if (cx_interrupted())
            return cx_fail(err, CX_INTERRUPTED, "interrupted");
        if (job->present.entries[i].state == among && entry->listed != NULL &&
            (entry->kind == CX_ENTRY_FILE || entry->kind == CX_ENTRY_LINK ||
             entry->kind == CX_ENTRY_HARD_LINK) &&
            !judge_entry(search, i, err))
            return false;
    }
    return cx_flow_finish(search->hashing, err);
}

/* ---- what stays in place */

/* Whether an earlier file of the backup is this very file here: then the two must part. */
static bool is_seen(cx_map *inodes, restore_present_entry *present)
{
    CX_AUTO(cx_free)
    char *inode = present->has_names ? cx_format("%ju", (uintmax_t)present->inode) : NULL;

    return inode != NULL && cx_map_put(inodes, inode, present) != NULL;
}

/* Fills job->present.unchanged. A file stays only together with all its names, since a hard link is made in the stage. */
static void list_unchanged(restore_job *job)
{
    const cx_content_index *index = &job->backup->index;
    CX_AUTO(cx_map_close) cx_map *inodes = cx_map_open();

    cx_map_close(&job->present.unchanged);
    job->present.unchanged = cx_map_open();
    for (size_t i = 0; i < index->count; i++) {
        const cx_content_entry *entry = &index->entries[i];
        restore_present_entry *present = &job->present.entries[i], *file;
        const char *below;

        if (entry->target == NULL && present->state == RESTORE_IN_PLACE && is_seen(inodes, present))
            present->state = RESTORE_TO_FETCH;
        else if (entry->target == NULL && present->state == RESTORE_IN_PLACE)
            cx_map_put(job->present.unchanged, entry->path, present);
        else if (entry->target != NULL && restore_place_of(job, entry, &below) != NULL &&
                 (file = cx_map_get(job->present.unchanged, entry->target)) != NULL &&
                 file->inode != present->inode)
            ((restore_present_entry *)cx_map_remove(job->present.unchanged, entry->target))->state =
                RESTORE_TO_FETCH;
    }
    for (size_t i = 0; i < index->count; i++) {
        const cx_content_entry *entry = &index->entries[i];
        const char *below;

        if (entry->target == NULL || job->present.entries[i].state == RESTORE_STAGED ||
            restore_place_of(job, entry, &below) == NULL)
            continue;
        job->present.entries[i].state = cx_map_get(job->present.unchanged, entry->target) != NULL
                                            ? RESTORE_IN_PLACE
                                            : RESTORE_TO_FETCH;
        if (job->present.entries[i].state == RESTORE_IN_PLACE)
            cx_map_put(job->present.unchanged, entry->path, &job->present.entries[i]);
    }
}

static bool search_in_place(restore_job *job, restore_state among, cx_err *err)
{
    CX_AUTO(close_search) struct search search = {.job = job, .finds = RESTORE_IN_PLACE};

    if (!run_search(&search, among, err))
        return false;
    list_unchanged(job);
    return true;
}

bool restore_find_present(restore_job *job, cx_err *err)
{
    /* The node's own directories are exchanged, and the node is told what was undone. */
    if (restore_is_of_node(job))
        return true;
    restore_track_entries(&job->present, job->backup->index.count);
    if (!restore_find_earlier(job, err) || !search_in_place(job, RESTORE_TO_FETCH, err))
        return false;

    CX_AUTO(close_search) struct search search = {.job = job, .finds = RESTORE_IN_EARLIER};

    return run_search(&search, RESTORE_TO_FETCH, err);
}

bool restore_recheck_present(restore_job *job, cx_err *err)
{
    const size_t count = restore_count_unchanged(&job->present);

    if (count == 0)
        return true;
    return search_in_place(job, RESTORE_IN_PLACE, err) &&
           (restore_count_unchanged(&job->present) == count ||
            (restore_fill_stages(job, err) && restore_check_usable(NULL, job->backup, err)));
}

bool restore_adjust_present(restore_job *job, cx_err *err)
{
    if (restore_count_unchanged(&job->present) == 0)
        return true;

    CX_AUTO(close_search) struct search search = {.job = job, .finds = RESTORE_IN_PLACE};

    if (!open_search(&search, err))
        return false;
    for (size_t i = 0; i < job->backup->index.count; i++) {
        const cx_content_entry *entry = &job->backup->index.entries[i];

        if (job->present.entries[i].state != RESTORE_IN_PLACE)
            continue;
        if (entry->listed->has_changed)
            restore_add_changed(job->backup, entry->path);
        if (job->present.entries[i].fit != CX_FIT_ADJUSTABLE)
            continue;

        cx_file_entry wanted = *entry->listed;
        struct stat info;
        size_t place;
        CX_AUTO(cx_fd_close) int fd = open_entry(&search, entry, &place, &info);

        if (fd < 0 || info.st_ino != job->present.entries[i].inode || info.st_nlink != 1 ||
            restore_change_time_ns(&info) != job->present.entries[i].changed_ns ||
            cx_extract_may_have_writers(fd))
            return cx_fail(err, CX_BUSY, "/%s has changed during the restore", entry->path) ||
                   cx_hint(err, "stop what writes to it, and run the restore again");
        restore_choose_owner(job, &wanted);
        if (!cx_extract_adjust(search.extracts[place], &wanted, fd, err))
            return false;
    }
    for (size_t i = 0; i < job->place_count; i++)
        if (search.extracts[i] != NULL)
            restore_note_faults(job, search.extracts[i]);
    return true;
}

void restore_list_replaced(restore_job *job)
{
    const cx_content_index *index = &job->backup->index;
    cx_list *paths = &job->replaced_paths;

    cx_list_free(paths);
    for (size_t i = 0; i < index->count && paths->count < RESTORE_REMARKS_MAX; i++) {
        const cx_content_entry *entry = &index->entries[i];

        if (entry->kind == CX_ENTRY_FOLDER || strcmp(entry->component, cx_manifest_files) != 0 ||
            !restore_wants(job, entry->path) || restore_is_unchanged(&job->present, entry->path))
            continue;

        CX_AUTO(cx_free) char *path = cx_format("/%s", entry->path);

        if (cx_exists(path))
            cx_list_add(paths, path);
    }
}
