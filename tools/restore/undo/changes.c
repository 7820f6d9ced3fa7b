#include "changes.h"

#include <fts.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/io.h"
#include "put_back.h"
#include "restore/host/holders.h"

/* ---- what a job changes */

enum change { CHANGE_NONE, CHANGE_CREATED, CHANGE_REPLACED, CHANGE_RIGHTS };

static enum change find_change(const restore_job *job, const cx_content_entry *entry,
                               struct stat *live)
{
    CX_AUTO(cx_free) char *path = cx_format("/%s", entry->path);
    const cx_file_entry *saved = entry->listed;

    if (lstat(path, live) < 0)
        return CHANGE_CREATED;
    if (entry->kind == CX_ENTRY_FOLDER ? !S_ISDIR(live->st_mode)
                                       : !restore_is_unchanged(&job->present, entry->path))
        return CHANGE_REPLACED;
    return saved == NULL || S_ISLNK(live->st_mode) ||
                   ((live->st_mode & 07777) == saved->mode && live->st_uid == saved->uid &&
                    live->st_gid == saved->gid)
               ? CHANGE_NONE
               : CHANGE_RIGHTS;
}

/* All programs of a host have a file in /etc or /var, so the climb ends below those. */
static void add_top(const restore_job *job, const char *path, cx_map *seen, cx_list *paths)
{
    CX_AUTO(cx_free) char *top = cx_format("/%s", path), *real = NULL;

    for (char *slash;
         !cx_list_has(&job->paths, top) && (slash = strrchr(top, '/')) > strchr(top + 1, '/');) {
        *slash = '\0';
        if (!restore_asks_for(job, top + 1)) {
            *slash = '/';
            break;
        }
    }
    if (cx_map_put(seen, top, seen) != NULL)
        return;
    cx_list_add(paths, top);
    real = realpath(top, NULL);
    if (real != NULL && strcmp(real, top) != 0)
        cx_list_add(paths, real);
}

bool restore_list_tops(restore_job *job, bool takes_all, cx_list *paths)
{
    const cx_content_index *index = &job->backup->index;
    CX_AUTO(cx_map_close) cx_map *seen = cx_map_open();
    bool has_php = false;
    const json_t *size;
    const char *added;

    for (size_t i = 0; i < index->count; i++) {
        const cx_content_entry *entry = &index->entries[i];
        const char *below;
        struct stat live;

        if (restore_place_of(job, entry, &below) == NULL || strchr(entry->path, '/') == NULL)
            continue;
        has_php |= cx_ends_with(entry->path, ".php");
        if (takes_all || find_change(job, entry, &live) != CHANGE_NONE)
            add_top(job, entry->path, seen, paths);
    }
    json_object_foreach (job->added.is_exact ? job->added.sizes : NULL, added, size)
        add_top(job, added, seen, paths);
    return has_php && cx_map_count(seen) > 0;
}

/* Returns the entry's path without links on the way; NULL: its directory does not exist either. */
static json_t *locate_entry(const cx_content_entry *entry)
{
    CX_AUTO(cx_free) char *path = cx_format("/%s", entry->path), *parent = restore_parent(path);
    CX_AUTO(cx_free) char *real = realpath(parent, NULL);
    CX_AUTO(cx_free) char *located = real != NULL ? cx_path_join(real, restore_name(path)) : NULL;

    return located != NULL ? restore_path_to_hex(located) : NULL;
}

void restore_note_places(restore_job *job, json_t *record)
{
    const cx_content_index *index = &job->backup->index;

    for (restore_place *place = job->places; place < job->places + job->place_count; place++) {
        CX_AUTO(cx_free)
        char *parent = restore_parent(place->named), *real = realpath(parent, NULL);
        CX_AUTO(cx_free) char *of = restore_name_origin(job, place);

        place->noted = json_pack("{s:o, s:o, s:s, s:[], s:[]}", "folder",
                                 restore_path_to_hex(real ?: parent), "of", restore_path_to_hex(of),
                                 "suffix", restore_suffix_of(place), "created", "rights");
        json_array_append_new(json_object_get(record, "places"), place->noted);
    }
    for (size_t i = 0; i < index->count; i++) {
        const cx_content_entry *entry = &index->entries[i];
        const char *below;
        const restore_place *place = restore_place_of(job, entry, &below);
        struct stat live;
        const enum change change = place != NULL ? find_change(job, entry, &live) : CHANGE_NONE;
        json_t *path =
            change == CHANGE_CREATED || change == CHANGE_RIGHTS ? locate_entry(entry) : NULL;

        if (path != NULL && change == CHANGE_CREATED)
            json_array_append_new(json_object_get(place->noted, "created"), path);
        else if (path != NULL)
            json_array_append_new(json_object_get(place->noted, "rights"),
                                  json_pack("[o, i, I, I, I]", path, (int)(live.st_mode & 07777),
                                            (json_int_t)live.st_uid, (json_int_t)live.st_gid,
                                            (json_int_t)live.st_ino));
    }
}

static int64_t to_ns(struct timespec time)
{
    return time.tv_sec * 1000000000LL + time.tv_nsec;
}

/* Returns a number that changes with the file, but not when a restore moves it away and back. */
static json_int_t describe_file(const struct stat *info)
{
    return info->st_mode ^ (S_ISDIR(info->st_mode) ? 0 : to_ns(info->st_mtim) ^ info->st_size);
}

/* The state of a directory or a journal says nothing, so these get none. */
static void note_stayed(const char *path, json_t *record)
{
    CX_AUTO(cx_free) char *live = cx_format("/%s", path), *database = restore_database_of(live);
    struct stat info;
    const bool has_state =
        lstat(live, &info) == 0 && !S_ISDIR(info.st_mode) && strcmp(database, live) == 0;

    json_array_append_new(json_object_get(record, "stayed"),
                          json_pack("[o, o*]", restore_path_to_hex(live),
                                    has_state ? json_integer(describe_file(&info)) : NULL));
}

void restore_note_stayed(restore_job *job, json_t *record)
{
    const bool keeps_added = !job->added.is_exact && !restore_moves_newer_files(job);
    const char *path;
    json_t *size;
    void *unused;
    cx_err ignored; /* what it has found until then is noted */

    /* The application has run since the first look. */
    if (keeps_added)
        (void)!restore_find_added(job, &ignored);
    json_object_foreach (keeps_added ? job->added.sizes : NULL, path, size)
        if (json_integer_value(size) >= 0)
            note_stayed(path, record);
    for (size_t at = 0; job->spared != NULL && cx_map_next(job->spared, &at, &path, &unused);) {
        CX_AUTO(cx_free) char *database = restore_database_of(path);

        if (!restore_is_unchanged(&job->present, database))
            note_stayed(path, record);
    }
    for (size_t i = 0; i < job->untouched.count; i++)
        json_array_append_new(json_object_get(record, "untouched"),
                              restore_path_to_hex(job->untouched.items[i]));
}

/* ---- what has changed since */

struct search {
    restore_changes *changes;
    cx_map *known;           /* the paths that the restore has created */
    cx_list folders, copies; /* of the places that have a kept copy, and these copies */
    int64_t since_ns;
    bool has_ended;
};

static void close_search(struct search *search)
{
    cx_map_close(&search->known);
    cx_list_free(&search->folders);
    cx_list_free(&search->copies);
}

static bool is_covered(const struct search *search, const char *path, bool is_folder)
{
    CX_AUTO(cx_free) char *way = restore_database_of(path);

    for (size_t i = 0; !is_folder && i < search->folders.count; i++) {
        const char *below = cx_source_path_below(way + 1, search->folders.items[i] + 1);
        CX_AUTO(cx_free) char *kept = cx_path_join(search->copies.items[i], below ?: "");

        if (below != NULL && cx_exists(kept))
            return true;
    }
    for (char *end = way + strlen(way); end > way; end = strrchr(way, '/')) {
        *end = '\0';
        if (cx_map_get(search->known, way) != NULL)
            return true;
    }
    return false;
}

static void add_uncovered(restore_changes *changes, const char *path)
{
    if (changes->uncovered.count < RESTORE_REMARKS_MAX)
        cx_list_add(&changes->uncovered, path);
}

/* A directory's change time shows that a file was removed from it. */
static void search_top(struct search *search, char *top)
{
    FTS *tree = fts_open((char *[]){top, NULL}, FTS_PHYSICAL | FTS_NOCHDIR, NULL);

    for (FTSENT *entry; tree != NULL && (entry = fts_read(tree)) != NULL;) {
        const struct stat *info = entry->fts_statp;
        const bool is_folder = entry->fts_info == FTS_D;

        if (cx_starts_with(entry->fts_name, restore_merge_name) ||
            strstr(entry->fts_name, ".cx-restore.lock") != NULL) {
            fts_set(tree, entry, FTS_SKIP);
        } else if (entry->fts_info == FTS_NS) {
            if (search->has_ended && !is_covered(search, entry->fts_path, false))
                add_uncovered(search->changes, entry->fts_path);
        } else if (entry->fts_info != FTS_DP && (search->has_ended || !is_folder) &&
                   to_ns(search->has_ended ? info->st_ctim : info->st_mtim) > search->since_ns) {
            if (!is_folder)
                json_object_set_new_nocheck(search->changes->files, entry->fts_path,
                                            json_integer((json_int_t)info->st_ino));
            if (!is_covered(search, entry->fts_path, is_folder))
                add_uncovered(search->changes, entry->fts_path);
        }
    }
    if (tree != NULL)
        fts_close(tree);
}

static void find_lost(const json_t *stayed, cx_list *lost)
{
    const json_t *item;
    size_t at;

    json_array_foreach (stayed, at, item) {
        CX_AUTO(cx_free) char *path = restore_path_from_hex(json_array_get(item, 0));
        struct stat info;

        if (json_array_size(item) > 1 &&
            (lstat(path, &info) < 0 ||
             describe_file(&info) != json_integer_value(json_array_get(item, 1))))
            cx_list_add(lost, path);
    }
}

void restore_find_changes(const json_t *record, restore_changes *changes)
{
    const json_t *item, *hex;
    const json_t *tops = json_object_get(record, "tops");
    CX_AUTO(close_search)
    struct search search = {changes, cx_map_open(),
                            .since_ns = cx_json_int_or_zero(record, "ended_ns")};
    size_t at, number;

    changes->files = json_object();
    search.has_ended = search.since_ns != 0;
    if (!search.has_ended)
        search.since_ns = cx_json_time_or_zero(record, "began_at") * 1000000;
    json_array_foreach (json_object_get(record, "places"), at, item) {
        char *copy = restore_find_kept(item);

        json_array_foreach (json_object_get(item, "created"), number, hex) {
            CX_AUTO(cx_free) char *path = restore_path_from_hex(hex);

            cx_map_put(search.known, path, changes);
        }
        if (copy != NULL) {
            cx_list_take(&search.folders, restore_path_from_hex(json_object_get(item, "folder")));
            cx_list_take(&search.copies, copy);
        }
    }
    json_array_foreach (tops ?: json_object_get(json_object_get(record, "scope"), "paths"), at,
                        item) {
        CX_AUTO(cx_free)
        char *top = tops != NULL ? restore_path_from_hex(item) : cx_strdup(json_string_value(item));
        CX_AUTO(cx_free) char *journal = cx_format("%s-wal", top);

        search_top(&search, top);
        if (cx_exists(journal))
            search_top(&search, journal);
    }
    find_lost(json_object_get(record, "stayed"), &changes->lost);
}

static bool has_stayed(const json_t *record, const char *path)
{
    CX_AUTO(cx_json_free) json_t *hex = restore_path_to_hex(path);
    const json_t *item;
    size_t at;

    json_array_foreach (json_object_get(record, "stayed"), at, item)
        if (json_equal(json_array_get(item, 0), hex))
            return true;
    return false;
}

bool restore_check_closed(const json_t *record, cx_err *err)
{
    CX_AUTO(restore_holders_close) restore_holders *holders = restore_holders_open();
    CX_AUTO(cx_json_free) json_t *found = json_object();
    const json_t *item;
    size_t at;

    json_array_foreach (json_object_get(json_object_get(record, "scope"), "sqlite"), at, item) {
        if (!has_stayed(record, json_string_value(item)))
            restore_holders_find(holders, json_string_value(item), found);
        if (json_object_size(found) > 0)
            return cx_fail(err, CX_BUSY, "the SQLite database %s is held open by %s",
                           json_string_value(item),
                           json_object_iter_key(json_object_iter(found))) ||
                   cx_hint(err, "stop that first; nothing was changed");
    }
    return true;
}

void restore_changes_free(restore_changes *changes)
{
    cx_json_free(&changes->files);
    cx_list_free(&changes->uncovered);
    cx_list_free(&changes->lost);
}
