/* Fills the stages with what the backup has. */
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/db_files.h"
#include "base/io.h"
#include "base/time.h"
#include "fetch.h"
#include "repo/files/snapshot.h"

/* Files that must never go back in time: the leases that the node granted, who belongs to the
 * cluster, which messages are done, and which links open the dashboard. The present files stay.
 * Backups of 0.1.0 contain such files; these are ignored. */
bool restore_is_never_restored(const char *path)
{
    return cx_starts_with(path, "leases.") || cx_starts_with(path, "starts.") ||
           strcmp(path, "gossip.state") == 0 || strcmp(path, "dashboard.key") == 0;
}

struct restoring {
    restore_job *job;
    const char *component;
    cx_extract *extracts[RESTORE_PLACES_MAX];
    cx_extract *last;    /* of those, that has got an entry */
    cx_extract *current; /* of the entry under way; NULL: it has no place */
    restore_place *place;
    char *path;       /* of the entry below the place */
    bool is_at_start; /* no content came yet */
    cx_list lost;     /* paths of this component */
    int64_t size;     /* of the file under way; -1: it is none */
    int64_t until_ms; /* for this component; 0: no limit */
    bool is_cut;      /* by that time */
    cx_map *ways;     /* with a glob: the directories above what it names */
};

static void free_restoring(struct restoring *restoring)
{
    for (size_t i = 0; i < RESTORE_PLACES_MAX; i++)
        cx_extract_close(&restoring->extracts[i]);
    cx_free(&restoring->path);
    cx_list_free(&restoring->lost);
    cx_map_close(&restoring->ways);
}

/* The entry of the folder that a place is: it counts where there is no old folder. */
static void note_access(restore_place *place, const cx_file_entry *entry)
{
    cx_attributes_free(&place->attributes);
    place->has_mode = true;
    place->mode = entry->mode & 07777;
    if (entry->attributes != NULL)
        (void)cx_attributes_copy(entry->attributes, CX_RIGHTS_NONE, &place->attributes);
}

/* Where the entry's content, or the file of a hard link, has its name here. */
static const char *name_here(const restore_job *job, const char *path)
{
    const char *stand_in = cx_map_get(job->stand_ins, path);

    return stand_in != NULL ? stand_in : path;
}

static bool check_time(struct restoring *restoring, cx_err *err)
{
    restoring->is_cut = restoring->until_ms != 0 && cx_now_ms() > restoring->until_ms;
    return !restoring->is_cut || cx_fail(err, CX_TIMEOUT, "the time for files is over");
}

static bool begin_entry(void *arg, const cx_file_entry *entry, cx_err *err)
{
    struct restoring *restoring = arg;
    const char *below = NULL;
    size_t at = 0;
    restore_place *place = restore_find_place(restoring->job, restoring->component,
                                              name_here(restoring->job, entry->path), &below, &at);
    cx_file_entry moved = *entry;

    restoring->current = NULL;
    if (!check_time(restoring, err))
        return false;
    if (place == NULL)
        return true;
    if (entry->kind == CX_ENTRY_HARD_LINK) {
        const char *file = name_here(restoring->job, entry->target);

        if (strcmp(file, entry->path) == 0) /* it has the content already */
            return true;
        moved.target = restore_path_below(place, file);
        if (moved.target == NULL)
            return cx_fail(err, CX_INVALID, "%s is a hard link that leads out of %s", entry->path,
                           place->path);
    }
    place->is_used = true;
    restore_choose_owner(restoring->job, &moved);
    if (below[0] == '\0') {
        note_access(place, entry);
        cx_extract_see_folder(restoring->extracts[at], &moved);
        return true;
    }
    if (strcmp(below, restore_mark_name) == 0 || /* of an earlier restore */
        (restore_is_data(restoring->component) && restore_is_never_restored(entry->path)))
        return true;
    if (entry->attributes != NULL && entry->attributes->left_out > 0)
        restoring->job->attributes_lost++; /* a directory that is there keeps its own */
    else if (place->merged_into != NULL && entry->kind == CX_ENTRY_FOLDER &&
             restore_wants(restoring->job, entry->path))
        cx_map_put(restoring->job->folders, entry->path, place);
    if (entry->has_changed)
        restore_add_changed(restoring->job->backup, name_here(restoring->job, entry->path));
    moved.path = below;
    cx_free(&restoring->path);
    restoring->path = cx_strdup(below);
    restoring->place = place;
    if (restoring->last != NULL && restoring->last != restoring->extracts[at])
        cx_extract_close_files(restoring->last);
    restoring->current = restoring->last = restoring->extracts[at];
    restoring->is_at_start = entry->kind == CX_ENTRY_FILE;
    restoring->size = entry->kind == CX_ENTRY_FILE ? entry->size : -1;
    return cx_extract_begin(restoring->current, &moved, err);
}

static void add_progress(restore_job *job, int64_t bytes)
{
    cx_progress_set(&job->progress, job->progress.done + bytes, cx_now_ms());
}

static bool write_data(void *arg, cx_bytes piece, cx_err *err)
{
    struct restoring *restoring = arg;

    if (restoring->current == NULL)
        return true;
    /* A small file that has come is not thrown away. */
    if (!restoring->is_at_start && !check_time(restoring, err))
        return false;
    if (restoring->is_at_start && strcmp(restoring->component, cx_manifest_files) != 0 &&
        cx_snapshot_is_header(piece))
        cx_list_take(&restoring->job->databases,
                     cx_path_join(restoring->place->inside, restoring->path));
    restoring->is_at_start = false;
    restoring->job->resume.staged_bytes += (int64_t)piece.size;
    add_progress(restoring->job, (int64_t)piece.size);
    return cx_extract_data(restoring->current, piece, err);
}

static bool write_hole(void *arg, int64_t size, cx_err *err)
{
    struct restoring *restoring = arg;

    restoring->is_at_start = false;
    if (restoring->current != NULL)
        add_progress(restoring->job, size);
    return restoring->current == NULL || cx_extract_hole(restoring->current, size, err);
}

static bool end_entry(void *arg, cx_err *err)
{
    struct restoring *restoring = arg;

    if (restoring->current == NULL)
        return true;
    if (restoring->size >= 0 && restore_is_bulk(restoring->component)) {
        restoring->job->share.files++;
        restoring->job->share.bytes += restoring->size;
    }
    return cx_extract_end(restoring->current, err);
}

static bool abandon_entry(void *arg, cx_err *err)
{
    struct restoring *restoring = arg;
    bool removed;

    return restoring->current == NULL ||
           cx_extract_remove(restoring->current, restoring->path, &removed, err);
}

static void note_lost(void *arg, const char *component, const char *path, const cx_err *reason)
{
    struct restoring *restoring = arg;
    const char *below;
    size_t at;

    if (!restore_wants(restoring->job, path) ||
        restore_find_place(restoring->job, component, path, &below, &at) == NULL)
        return;
    restore_add_lost(restoring->job->backup, component, path, reason);
    cx_list_add(&restoring->lost, path);
}

/* A database and its journals fit only each other. If one of them is lost, all of the present ones stay. */
static bool keep_database(struct restoring *restoring, const char *lost, cx_err *err)
{
    CX_AUTO(cx_free) char *database = restore_database_of(lost);
    CX_AUTO(cx_free) char *live = NULL;
    const char *below, *ending = "";
    size_t at;
    const restore_place *place =
        restore_find_place(restoring->job, restoring->component, database, &below, &at);
    cx_err reason;

    if (place == NULL)
        return true;
    live = place->is_file
               ? cx_strdup(place->path)
               : cx_path_join(place->merged_into != NULL ? place->merged_into : place->path, below);
    if (!cx_snapshot_is_database(AT_FDCWD, live))
        return true;
    cx_fail(&reason, CX_CORRUPT, "it fits only %s, which is lost", lost);
    for (size_t i = 0; ending != NULL; ending = cx_snapshot_companions[i++]) {
        CX_AUTO(cx_free) char *staged = cx_format("%s%s", below, ending);
        CX_AUTO(cx_free) char *path = cx_format("%s%s", database, ending);
        bool removed;

        if (!cx_extract_remove(restoring->extracts[at], staged, &removed, err))
            return false;
        restore_add_lost(restoring->job->backup, restoring->component, path,
                         removed ? &reason : NULL);
    }
    return true;
}

static bool end_component(struct restoring *restoring, cx_err *err)
{
    for (size_t i = 0; i < restoring->job->place_count; i++)
        if (!cx_extract_wait(restoring->extracts[i], err))
            return false;
    for (size_t i = 0; i < restoring->lost.count; i++)
        if (!keep_database(restoring, restoring->lost.items[i], err))
            return false;
    cx_list_free(&restoring->lost);
    return true;
}

static bool takes_part(const restore_job *job)
{
    return restore_is_partial(job) || (job->spared != NULL && cx_map_count(job->spared) > 0);
}

/* Folders on the way to a wanted entry are restored, too, so that they have their owner and mode. A hard link that is wanted
 * needs the file, whose own name may not be. */
static void choose_entries(struct restoring *restoring)
{
    restore_job *job = restoring->job;
    const cx_content_index *index = &job->backup->index;

    cx_map_close(&job->stand_ins);
    job->stand_ins = cx_map_open();
    restoring->ways = cx_map_open();
    for (size_t i = 0; takes_part(job) && i < index->count; i++) {
        const cx_content_entry *entry = &index->entries[i];
        CX_AUTO(cx_free) char *way = NULL;

        if (!restore_wants(job, entry->path))
            continue;
        if (entry->target != NULL && !restore_wants(job, entry->target) &&
            cx_map_get(job->stand_ins, entry->target) == NULL)
            cx_map_put(job->stand_ins, entry->target, entry->path);
        way = cx_strdup(entry->path);
        for (char *slash; (slash = strrchr(way, '/')) != NULL;) {
            *slash = '\0';
            if (cx_map_put(restoring->ways, way, job) != NULL)
                break;
        }
    }
}

static bool is_wanted(const cx_content_entry *entry, void *arg)
{
    const struct restoring *restoring = arg;
    const restore_job *job = restoring->job;

    if (restore_state_of(&job->present, (size_t)(entry - job->backup->index.entries)) !=
        RESTORE_TO_FETCH)
        return false;
    return restore_wants(restoring->job, entry->path) ||
           cx_map_get(restoring->job->stand_ins, entry->path) != NULL ||
           (entry->kind == CX_ENTRY_FOLDER && cx_map_get(restoring->ways, entry->path) != NULL);
}

static void note_head(void *arg, const cx_content_head *head)
{
    const struct restoring *restoring = arg;

    if (restoring->current != NULL)
        restore_note_head(restoring->job, restoring->place, head);
}

/* Checks the databases from number `first` on. One with a journal beside it was saved as it was, and only SQLite's recovery
 * makes it whole. One of an agent that was damaged before the backup must not keep all else from coming back. */
static bool check_databases(restore_job *job, const char *component, size_t first, cx_err *err)
{
    for (size_t i = first; i < job->databases.count; i++) {
        const char *path = job->databases.items[i];

        if (!cx_exists(path) /* it is lost */ || cx_db_has_companions(path) ||
            restore_check_database(path, err))
            continue;
        if (err->code != CX_CORRUPT || strcmp(component, "agent_state") != 0) {
            job->bad_database = path;
            return cx_wrap(err, "what was restored");
        }
        cx_faults_add(&job->damaged, NULL, restore_name(path), err);
    }
    return true;
}

/* Chooses the owner of the new folder: that of the old one, or for a file that of its folder. A
 * new target belongs to the current user. Else the backup says it. */
static void set_owner(const restore_job *job, const restore_place *place, cx_extract *extract)
{
    CX_AUTO(cx_free)
    char *folder = place->is_file || place->merged_into != NULL ? restore_parent(place->path)
                                                                : cx_strdup(place->path);
    struct stat info;

    if (stat(folder, &info) == 0)
        cx_extract_set_owner(extract, info.st_uid, info.st_gid);
    else if (job->target != NULL)
        cx_extract_set_owner(extract, geteuid(), getegid());
}

static bool is_of_node(const restore_job *job)
{
    return cx_manifest_find(job->backup->manifest, cx_manifest_files) == NULL;
}

bool restore_open_extract(const restore_job *job, const restore_place *place, const char *folder,
                          cx_extract **extract, cx_err *err)
{
    if (!cx_extract_open(folder, extract, err))
        return false;
    set_owner(job, place, *extract);
    if (job->gives_rights)
        cx_extract_trust(*extract);
    if (!is_of_node(job))
        cx_extract_keep_root(*extract);
    if (job->target != NULL && strcmp(job->target, "/") == 0)
        cx_extract_open_parents(*extract);
    return true;
}

void restore_note_faults(restore_job *job, const cx_extract *extract)
{
    const size_t first = job->withheld.count;

    job->attributes_lost += cx_extract_lost(extract);
    cx_faults_add_all(&job->withheld, NULL, cx_extract_withheld(extract));
    for (size_t i = first; i < job->withheld.count && !job->gives_rights && !is_of_node(job); i++) {
        cx_err *why = &job->withheld.items[i].error;
        CX_AUTO(cx_free) char *reason = cx_strdup(why->message);

        cx_fail(why, CX_PERMISSION, "%s; see caxton restore --with-rights", reason);
    }
}

/* Directories are made again with any later files, which would change their times. */
static void mark_staged(restore_job *job)
{
    const cx_content_index *index = &job->backup->index;

    for (size_t i = 0; i < job->present.count; i++)
        if (job->present.entries[i].state == RESTORE_TO_FETCH &&
            index->entries[i].kind != CX_ENTRY_FOLDER)
            job->present.entries[i].state = RESTORE_STAGED;
}

static bool read_component(struct restoring *restoring, const cx_content_spec *spec, cx_err *err)
{
    restore_job *job = restoring->job;

    restoring->until_ms = job->share.limit_ms > 0 && restore_is_bulk(restoring->component)
                              ? cx_now_ms() + job->share.limit_ms
                              : 0;
    restoring->is_cut = false;
    if (cx_host_view_read(&job->backup->view, spec, restoring->component, err))
        return true;
    job->share.is_partial |= restoring->is_cut;
    return restoring->is_cut && abandon_entry(restoring, err);
}

static bool finish_stages(struct restoring *restoring, cx_err *err)
{
    restore_job *job = restoring->job;
    bool any = restore_count_unchanged(&job->present) > 0;

    mark_staged(job);
    restore_close_head(&job->resume);
    for (size_t i = 0; i < job->place_count; i++) {
        restore_place *place = &job->places[i];
        CX_AUTO(cx_free) char *file = cx_path_join(place->inside, restore_name(place->path));

        if (place->is_file && !cx_exists(file))
            place->is_used = false;
        any = any || place->is_used;
        restore_remove_note(place);
        if (!cx_extract_finish(restoring->extracts[i], err))
            return false;
        place->has_owner = cx_extract_owner(restoring->extracts[i], &place->uid, &place->gid);
        restore_note_faults(job, restoring->extracts[i]);
    }
    if (!any && job->backup->lost != NULL)
        return true;
    if (!any && job->glob != NULL)
        return cx_fail(err, CX_NOT_FOUND, "no path of the backup matches %s", job->glob);
    /* A component may be empty; what is there now is replaced by nothing all the same. */
    for (size_t i = 0; i < job->place_count && !any; i++)
        job->places[i].is_used = job->places[i].is_data;
    return true;
}

bool restore_fill_stages(restore_job *job, cx_err *err)
{
    CX_AUTO(free_restoring) struct restoring restoring = {.job = job};
    cx_content_sink sink = {.begin = begin_entry,
                            .data = write_data,
                            .hole = write_hole,
                            .end = end_entry,
                            .abandon = abandon_entry,
                            .arg = &restoring};
    cx_content_spec spec = {
        .filter = takes_part(job) || restore_tracks_entries(&job->present) ? is_wanted : NULL,
        .filter_arg = &restoring,
        .first = job->share.first,
        .sink = &sink,
        .lost = note_lost,
        .lost_arg = &restoring,
        .head = &job->resume.head,
        .reached = note_head,
        .reached_arg = &restoring,
    };

    for (size_t i = 0; i < job->place_count; i++)
        if (!restore_open_extract(job, &job->places[i], job->places[i].inside,
                                  &restoring.extracts[i], err))
            return false;
    if (!restore_take_earlier(job, restoring.extracts, err))
        return false;
    job->progress.total -= job->progress.total > 0 ? job->resume.staged_bytes : 0;
    choose_entries(&restoring);
    job->folders = job->folders ?: cx_map_open();
    for (size_t i = 0; i < job->components.count; i++) {
        size_t first_database = job->databases.count;

        restoring.component = job->components.items[i];
        if (!read_component(&restoring, &spec, err) || !end_component(&restoring, err) ||
            !check_databases(job, restoring.component, first_database, err))
            return false;
    }
    return finish_stages(&restoring, err);
}
