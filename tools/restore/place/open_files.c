#include "open_files.h"

#include <errno.h>
#include <fcntl.h>
#include <pwd.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/db_files.h"
#include "base/io.h"
#include "place.h"
#include "repo/files/beneath.h"
#include "repo/files/snapshot.h"
#include "restore/host/holders.h"

enum { RESTARTS_MAX = 100 };

struct look {
    restore_job *job;
    restore_holders *holders;
    cx_map *entries; /* by their paths; made when the first held file is found */
    cx_map *judged;  /* paths of held files */
};

/* A file of a place, by its path in the backup, which may lack it. */
struct file {
    restore_place *place;
    char *path, *live;
    const char *below; /* its path in the stage */
};

static void close_look(struct look *look)
{
    restore_holders_close(&look->holders);
    cx_map_close(&look->entries);
    cx_map_close(&look->judged);
}

static struct file make_file(restore_place *place, const char *path, const char *ending)
{
    CX_AUTO(cx_free) char *parent = restore_parent(place->named);
    struct file file = {.place = place, .path = cx_format("%s%s", path, ending)};

    file.below =
        place->is_file ? restore_name(file.path) : cx_source_path_below(file.path, place->prefix);
    file.below = file.below ?: "";
    file.live =
        cx_path_join(place->merged_into ?: (place->is_file ? parent : place->named), file.below);
    return file;
}

static void free_file(struct file *file)
{
    cx_free(&file->path);
    cx_free(&file->live);
}

static const cx_content_entry *find_entry(struct look *look, const char *path)
{
    const cx_content_index *index = &look->job->backup->index;

    if (look->entries == NULL) {
        look->entries = cx_map_open();
        for (size_t i = 0; i < index->count; i++)
            if (cx_list_has(&look->job->components, index->entries[i].component))
                cx_map_put(look->entries, index->entries[i].path, &index->entries[i]);
    }
    return cx_map_get(look->entries, path);
}

/* Finds the entry that has the file's content; NULL: none. */
static const cx_content_entry *find_content(struct look *look, const char *path)
{
    const cx_content_entry *entry = find_entry(look, path);

    if (entry != NULL && entry->kind == CX_ENTRY_HARD_LINK)
        entry = find_entry(look, entry->target);
    return entry != NULL && entry->kind == CX_ENTRY_FILE ? entry : NULL;
}

/* Opens the directory of the file in the stage; -1: there is none. */
static int open_staged_folder(const struct file *file)
{
    CX_AUTO(cx_free) char *parent = restore_parent(file->below);
    CX_AUTO(cx_fd_close)
    int stage = file->place->inside != NULL
                    ? open(file->place->inside, O_PATH | O_DIRECTORY | O_CLOEXEC)
                    : -1;

    return stage < 0 ? -1 : cx_open_beneath(stage, parent, O_PATH | O_DIRECTORY, 0);
}

/* ---- who holds it */

static bool would_be_stopped(const cx_list *stopped, const json_t *holder)
{
    const char *project = json_string_value(json_object_get(holder, "project"));
    CX_AUTO(cx_free)
    char *unit = project != NULL ? cx_format("compose-project@%s.service", project)
                                 : cx_strdup(cx_json_text_or_empty(holder, "unit"));
    CX_AUTO(cx_free) char *bare = cx_strndup(unit, strlen(unit) - strlen(strrchr(unit, '.') ?: ""));

    return json_object_get(holder, "user") == NULL &&
           (cx_list_has(stopped, unit) || cx_list_has(stopped, bare) ||
            cx_list_has(stopped, json_string_value(json_object_get(holder, "container")) ?: "/"));
}

/* Returns the holders by their names, as a new reference. */
static json_t *find_holders(const struct look *look, const char *live, bool with_journals)
{
    json_t *found = json_object(), *holder;
    const char *name;
    void *next;

    restore_holders_find(look->holders, live, found);
    for (size_t i = 0; with_journals && cx_snapshot_companions[i] != NULL; i++) {
        CX_AUTO(cx_free) char *journal = cx_format("%s%s", live, cx_snapshot_companions[i]);

        restore_holders_find(look->holders, journal, found);
    }
    json_object_foreach_safe(found, next, name, holder)
    {
        if (would_be_stopped(&look->job->held.stopped, holder))
            json_object_del(found, name);
    }
    return found;
}

/* ---- whether it is a database, and whether it differs */

/* Asks the backup, too, since the live file may be damaged, empty or deleted. An encrypted database shows only by its journals. */
static bool is_database(struct look *look, const struct file *file)
{
    const cx_content_entry *saved = find_content(look, file->path);
    CX_AUTO(cx_fd_close) int staged = -1;
    struct stat info;
    const bool is_here = lstat(file->live, &info) == 0 && S_ISREG(info.st_mode);

    if (is_here &&
        (cx_snapshot_is_database(AT_FDCWD, file->live) || cx_db_has_companions(file->live)))
        return true;
    if (saved == NULL || !restore_has_size_of_database(saved->size))
        return false;
    if (file->place->inside == NULL)
        return restore_may_be_saved_database(look->job->backup, saved);
    staged = open_staged_folder(file);
    return cx_snapshot_is_database(staged, restore_name(file->below));
}

static bool has_saved_rights(const restore_job *job, const cx_content_entry *saved,
                             const struct stat *info)
{
    cx_file_entry wanted = *saved->listed;
    const struct passwd *owner;

    restore_choose_owner(job, &wanted);
    owner = wanted.user != NULL ? getpwnam(wanted.user) : NULL;
    return (info->st_mode & 07777) == wanted.mode &&
           (geteuid() != 0 || info->st_uid == (owner != NULL ? owner->pw_uid : (uid_t)wanted.uid));
}

static bool is_as_saved(struct look *look, const struct file *file)
{
    const cx_content_entry *saved = find_content(look, file->path);
    struct stat info;

    for (size_t i = 0; cx_snapshot_companions[i] != NULL; i++) {
        CX_AUTO(cx_free) char *journal = cx_format("%s%s", file->path, cx_snapshot_companions[i]);

        if (find_entry(look, journal) != NULL)
            return false;
    }
    return saved != NULL && saved->listed != NULL && lstat(file->live, &info) == 0 &&
           has_saved_rights(look->job, saved, &info) &&
           restore_is_same_database(file->live, &info, saved);
}

/* ---- what follows */

static bool spare_file(struct look *look, const struct file *file, bool is_unchanged, cx_err *err)
{
    restore_job *job = look->job;
    const cx_content_entry *entry = find_entry(look, file->path);
    CX_AUTO(cx_fd_close) int staged = open_staged_folder(file);

    if (entry != NULL && restore_wants(job, file->path)) {
        job->present.entries[entry - job->backup->index.entries].state = RESTORE_LEFT_OUT;
        if (is_unchanged)
            cx_map_put(job->present.unchanged, file->path, job);
        else if (file->place->merged_into != NULL && cx_exists(file->live) && job->replaced > 0)
            job->replaced--;
    }
    cx_map_put(job->spared, file->path, job);
    return staged < 0 || unlinkat(staged, restore_name(file->below), 0) == 0 || errno == ENOENT ||
           cx_fail_errno(err, "take %s out of the restore", file->live);
}

/* Names the database as a lack. Its command stops and starts the holders, if each has commands for that. */
static void name_database(struct look *look, const struct file *file, json_t *holders)
{
    const restore_job *job = look->job;
    CX_AUTO(cx_buffer_free) cx_buffer names = {0}, stops = {0}, starts = {0};
    CX_AUTO(cx_free)
    char *typed =
             cx_format("/%s", job->added.is_exact && job->glob != NULL ? job->glob : file->path),
         *reason = NULL, *command = NULL;
    CX_AUTO(cx_free)
    char *again = job->service != NULL && job->glob == NULL
                      ? restore_format_command(job, "--service",
                                               cx_json_text_or_empty(job->service, "service"))
                      : restore_format_command(job, "--path", typed);
    CX_AUTO(cx_free) char *retry = cx_format("%s%s", again, job->added.is_exact ? " --exact" : "");
    json_t *list = json_array(), *holder;
    bool has_commands = true;
    const char *name;

    json_object_foreach (holders, name, holder) {
        cx_buffer_addf(&names, "%s%s", names.size > 0 ? " and " : "", name);
        cx_buffer_addf(&stops, "%s && ", cx_json_text_or_empty(holder, "stop"));
        cx_buffer_addf(&starts, "; %s", cx_json_text_or_empty(holder, "start"));
        has_commands &= json_object_get(holder, "stop") != NULL;
        json_array_append(list, holder);
    }
    reason = cx_format("this SQLite database is held open by %s; take a copy with --target DIR, "
                       "or stop that first",
                       (const char *)names.data);
    command = has_commands
                  ? cx_format("%s%s%s", (const char *)stops.data, retry, (const char *)starts.data)
                  : cx_strdup(retry);
    restore_add_held_lack(job->held.left_out, file->live, reason, command, list);
}

static bool spare_database(struct look *look, const struct file *file, json_t *holders, cx_err *err)
{
    const bool is_unchanged = is_as_saved(look, file);

    if (!is_unchanged)
        name_database(look, file, holders);
    for (size_t i = 0; cx_snapshot_companions[i] != NULL; i++) {
        CX_AUTO(free_file)
        struct file journal = make_file(file->place, file->path, cx_snapshot_companions[i]);

        if (!spare_file(look, &journal, false, err))
            return false;
    }
    return spare_file(look, file, is_unchanged, err);
}

static void note_restarts(restore_held *held, const char *live, json_t *holders)
{
    const char *name;
    json_t *holder;

    held->restart = held->restart ?: json_object();
    json_object_foreach (holders, name, holder) {
        json_t *item = json_object_get(held->restart, name);

        if (item == NULL) {
            json_object_set_new(held->restart, name, item = json_copy(holder));
            json_object_set_new(item, "path", cx_json_text(live));
        }
        json_object_set_new(item, "count",
                            json_integer(json_integer_value(json_object_get(item, "count")) + 1));
    }
}

/* Judges a file that the restore is about to replace or move. A journal shares the fate of its database. size: what the backup has
 * of the file, which spares most files the looks at journals. */
static bool judge_file(struct look *look, restore_place *place, const char *path, int64_t size,
                       cx_err *err)
{
    CX_AUTO(cx_free) char *database_path = restore_database_of(path);
    CX_AUTO(free_file) struct file file = make_file(place, path, "");
    CX_AUTO(free_file) struct file database = make_file(place, database_path, "");
    const bool with_journals =
        strcmp(database_path, path) != 0 || restore_has_size_of_database(size);
    CX_AUTO(cx_json_free) json_t *holders = find_holders(look, database.live, with_journals);

    if (json_object_size(holders) == 0 || restore_is_spared(look->job, path) ||
        restore_is_lost(look->job, path) || cx_map_put(look->judged, path, look) != NULL)
        return true;
    if (is_database(look, &database))
        return spare_database(look, &database, holders, err);
    cx_json_free(&holders);
    holders = find_holders(look, file.live, false);
    note_restarts(&look->job->held, file.live, holders);
    return true;
}

static bool judge_newer_file(void *look, restore_place *place, const char *path, cx_err *err)
{
    return judge_file(look, place, path, 0, err);
}

/* Notes the places that have nothing left to take: the result must not name them as changed. */
static void drop_empty_places(restore_job *job)
{
    const cx_content_index *index = &job->backup->index;
    bool has_entries[RESTORE_PLACES_MAX] = {0};

    for (size_t i = 0; i < index->count; i++) {
        const char *below;
        const restore_place *place = restore_place_of(job, &index->entries[i], &below);

        if (place != NULL)
            has_entries[place - job->places] = true;
    }
    for (size_t i = 0; i < job->place_count; i++)
        job->places[i].is_used &= has_entries[i];
}

bool restore_spare_held(restore_job *job, cx_err *err)
{
    const cx_content_index *index = &job->backup->index;

    if (job->held.left_out == NULL || job->spared == NULL || job->place_count == 0)
        return true;

    const size_t spared_before = cx_map_count(job->spared);
    CX_AUTO(close_look)
    struct look look = {.job = job, .holders = restore_holders_open(), .judged = cx_map_open()};

    for (size_t i = 0; i < index->count; i++) {
        const cx_content_entry *entry = &index->entries[i];
        const char *below;
        restore_place *place = restore_place_of(job, entry, &below);

        if (place != NULL && entry->kind != CX_ENTRY_FOLDER &&
            !restore_is_unchanged(&job->present, entry->path) &&
            !judge_file(&look, place, entry->path, entry->size, err))
            return false;
    }
    for (size_t i = 0; i < job->place_count; i++)
        if (!restore_visit_newer(job, &job->places[i], judge_newer_file, &look, err))
            return false;
    if (cx_map_count(job->spared) > spared_before)
        drop_empty_places(job);
    return true;
}

void restore_list_changed_databases(restore_job *job, cx_list *paths)
{
    const cx_content_index *index = &job->backup->index;
    CX_AUTO(close_look) struct look look = {.job = job};

    for (size_t i = 0; i < index->count; i++) {
        const cx_content_entry *entry = &index->entries[i];
        const char *below;
        restore_place *place = restore_place_of(job, entry, &below);

        if (place == NULL || !restore_has_size_of_database(entry->size) ||
            restore_is_unchanged(&job->present, entry->path))
            continue;

        CX_AUTO(free_file) struct file file = make_file(place, entry->path, "");

        if (is_database(&look, &file) && !is_as_saved(&look, &file))
            cx_list_add(paths, file.live);
    }
}

json_t *restore_list_restarts(const restore_held *held)
{
    json_t *list = json_array(), *item;
    const char *name;

    json_object_foreach (held->restart, name, item)
        if (json_array_size(list) < RESTARTS_MAX)
            json_array_append(list, item);
    return list;
}

void restore_held_free(restore_held *held)
{
    cx_list_free(&held->stopped);
    cx_json_free(&held->restart);
}
