#include "way_back.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <sodium.h>

#include "base/io.h"
#include "base/text.h"
#include "service/notes.h"

enum { RECORD_MAX = 512 * 1024 * 1024, RECORDS_KEPT = 20 };

static const char name_start[] = "restored-", name_end[] = ".json";

/* ---- the records */

static char *path_of(const cx_config *config, const char *id)
{
    CX_AUTO(cx_free) char *name = cx_format("%s%s", name_start, id);

    return cx_note_path(config, name, name_end);
}

bool restore_way_back_read(const cx_config *config, const char *id, json_t **record, cx_err *err)
{
    CX_AUTO(cx_free) char *path = path_of(config, id);

    return cx_json_read_file(path, RECORD_MAX, record, err) &&
           (cx_json_int_or_zero(*record, "version") == 1 ||
            cx_fail(err, CX_INVALID, "%s is of a later release", path));
}

bool restore_way_back_remove(const cx_config *config, const char *id, cx_err *err)
{
    CX_AUTO(cx_free) char *path = path_of(config, id);

    return cx_remove_file(path, err);
}

void restore_way_back_list(const cx_config *config, cx_list *ids)
{
    CX_AUTO(cx_free) char *folder = cx_note_path(config, "", "");
    CX_AUTO(cx_close_directory) DIR *entries = opendir(folder);

    for (const struct dirent *entry; entries != NULL && (entry = readdir(entries)) != NULL;) {
        if (!cx_starts_with(entry->d_name, name_start) || !cx_ends_with(entry->d_name, name_end))
            continue;

        const char *start = entry->d_name + strlen(name_start);
        CX_AUTO(cx_free) char *id = cx_strndup(start, strcspn(start, "."));

        if (restore_is_suffix(id))
            cx_list_add(ids, id);
    }
    cx_list_sort(ids);
}

bool restore_way_back_save(const cx_config *config, const char *id, const json_t *record,
                           cx_err *err)
{
    CX_AUTO(cx_free) char *path = path_of(config, id), *text = cx_json_line(record);
    CX_AUTO(cx_list_free) cx_list ids = {0};

    restore_way_back_list(config, &ids);
    for (size_t i = 0; i + RECORDS_KEPT < ids.count; i++)
        if (!restore_way_back_remove(config, ids.items[i], err))
            return false;
    return cx_replace(path, 0600, cx_bytes_of(text), err);
}

char *restore_way_back_path(const json_t *hex)
{
    const size_t size = json_string_length(hex);
    char *path = cx_alloc(size / 2 + 1, 1);

    if (sodium_hex2bin((unsigned char *)path, size / 2, json_string_value(hex) ?: "", size, NULL,
                       NULL, NULL) != 0)
        path[0] = '\0';
    return path;
}

char *restore_way_back_command(const char *id)
{
    return cx_format("sudo caxton restore --take-back %s --stop-users", id);
}

/* ---- what a job changes */

enum change { CHANGE_NONE, CHANGE_CREATED, CHANGE_REPLACED, CHANGE_RIGHTS };

static enum change find_change(const restore_job *job, const cx_content_entry *entry,
                               struct stat *live)
{
    CX_AUTO(cx_free) char *path = cx_format("/%s", entry->path);
    const cx_tar_entry *saved = entry->listed;

    if (lstat(path, live) < 0)
        return CHANGE_CREATED;
    if (entry->kind == CX_TAR_FOLDER ? !S_ISDIR(live->st_mode)
                                     : !restore_is_unchanged(&job->present, entry->path))
        return CHANGE_REPLACED;
    return saved == NULL || S_ISLNK(live->st_mode) ||
                   ((live->st_mode & 07777) == saved->mode && live->st_uid == saved->uid &&
                    live->st_gid == saved->gid)
               ? CHANGE_NONE
               : CHANGE_RIGHTS;
}

/* All programs of a host have a file in /etc or /var, so the climb ends below those. */
static void add_top(const restore_job *job, const char *path, cx_map *seen, json_t *paths)
{
    CX_AUTO(cx_free) char *top = cx_format("/%s", path), *real = NULL;

    for (char *slash; (slash = strrchr(top, '/')) > strchr(top + 1, '/');) {
        *slash = '\0';
        if (!restore_asks_for(job, top + 1)) {
            *slash = '/';
            break;
        }
    }
    if (cx_map_put(seen, top, seen) != NULL)
        return;
    json_array_append_new(paths, cx_json_text(top));
    real = realpath(top, NULL);
    if (real != NULL && strcmp(real, top) != 0)
        json_array_append_new(paths, cx_json_text(real));
}

void restore_add_to_scope(restore_job *job, bool takes_all, json_t *scope)
{
    const cx_content_index *index = &job->backup->index;
    CX_AUTO(cx_map_close) cx_map *seen = cx_map_open();
    json_t *paths = json_object_get(scope, "paths"), *size;
    bool has_php = false;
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
    if (has_php && cx_map_count(seen) > 0)
        json_object_set_new(scope, "has_php", json_true());
}

static json_t *to_hex(const char *path)
{
    CX_AUTO(cx_free) char *hex = cx_hex(cx_bytes_of(path));

    return json_string(hex);
}

/* Returns the entry's path without links on the way; NULL: its directory does not exist either. */
static json_t *locate_entry(const cx_content_entry *entry)
{
    CX_AUTO(cx_free) char *path = cx_format("/%s", entry->path), *parent = restore_parent(path);
    CX_AUTO(cx_free) char *real = realpath(parent, NULL);
    CX_AUTO(cx_free) char *located = real != NULL ? cx_path_join(real, restore_name(path)) : NULL;

    return located != NULL ? to_hex(located) : NULL;
}

void restore_note_places(restore_job *job, json_t *places)
{
    const cx_content_index *index = &job->backup->index;
    const size_t first = json_array_size(places);

    for (size_t i = 0; i < job->place_count; i++) {
        const restore_place *place = &job->places[i];
        CX_AUTO(cx_free) char *folder = realpath(place->merged_into, NULL);

        json_array_append_new(places,
                              json_pack("{s:o, s:s, s:[], s:[]}", "folder",
                                        to_hex(folder ?: place->merged_into), "suffix",
                                        place->stage + strlen(place->path) + strlen(".new-"),
                                        "created", "rights"));
    }
    for (size_t i = 0; i < index->count; i++) {
        const cx_content_entry *entry = &index->entries[i];
        const char *below;
        const restore_place *place = restore_place_of(job, entry, &below);
        struct stat live;
        const enum change change = place != NULL ? find_change(job, entry, &live) : CHANGE_NONE;
        json_t *path =
            change == CHANGE_CREATED || change == CHANGE_RIGHTS ? locate_entry(entry) : NULL;

        if (path == NULL)
            continue;

        json_t *item = json_array_get(places, first + (size_t)(place - job->places));

        if (change == CHANGE_CREATED)
            json_array_append_new(json_object_get(item, "created"), path);
        else
            json_array_append_new(json_object_get(item, "rights"),
                                  json_pack("[o, i, I, I]", path, (int)(live.st_mode & 07777),
                                            (json_int_t)live.st_uid, (json_int_t)live.st_gid));
    }
}

void restore_note_kept(const restore_job *job, json_t *places, size_t first)
{
    for (size_t i = 0; i < job->place_count; i++) {
        struct stat kept;

        if (job->places[i].old != NULL && lstat(job->places[i].old, &kept) == 0)
            json_object_set_new(json_array_get(places, first + i), "inode",
                                json_integer((json_int_t)kept.st_ino));
    }
}
