#include "repairs.h"

#include <fcntl.h>
#include <inttypes.h>
#include <string.h>

#include "base/io.h"
#include "conflict.h"
#include "repair_rules.h"
#include "repo/files/snapshot.h"
#include "restore/host/host.h"

enum { LISTED_MAX = 1000, REWRITTEN_MAX = 64 * 1024 * 1024, REWRITES_MAX = 4, DIGITS = 64 };

enum verdict { NO_REPAIR, STAYS, CONFLICT };

/* What the backup has in a directory, at any depth. */
enum { HAS_DATA = 1, HAS_PROGRAMS = 2, HAS_NEWS = 4 };

/* Values of the maps, which take only pointers. */
static char marks[8], stays_removed, comes_back, of_database, of_environment;

/* A path of the backup that is judged. */
struct subject {
    const cx_content_entry *entry;
    const restore_facts *facts;
    const struct statx *info;
    const char *live;
    restore_record *record; /* NULL: no run has placed it */
    restore_version version;
};

/* ---- roles */

static const char *plan_text(const restore_repairs *repairs, const char *key)
{
    return cx_json_text_or_empty(repairs->spec.plan, key);
}

static void find_homes(restore_repairs *repairs)
{
    const cx_content_index *index = repairs->spec.index;

    repairs->homes = cx_map_open();
    for (size_t i = 0; i < index->count; i++) {
        const char *path = index->entries[i].path, *name = restore_name(path);
        const bool is_environment = strcmp(name, "pyvenv.cfg") == 0;

        if (name != path && (is_environment || restore_marks_database_folder(name))) {
            CX_AUTO(cx_free) char *folder = cx_strndup(path, (size_t)(name - path) - 1);

            cx_map_put(repairs->homes, folder, is_environment ? &of_environment : &of_database);
        }
    }
}

/* Returns the outermost home of that kind that the path is at or below; NULL: none. Caller owns. */
static char *find_home(restore_repairs *repairs, const char *path, const char *kind)
{
    if (repairs->homes == NULL)
        find_homes(repairs);
    for (const char *end = path; *end != '\0';) {
        end = strchrnul(end + 1, '/');

        CX_AUTO(cx_free) char *way = cx_strndup(path, (size_t)(end - path));

        if (cx_map_get(repairs->homes, way) == kind)
            return CX_TAKE(way);
    }
    return NULL;
}

static bool is_of_package(const restore_repairs *repairs, const char *path)
{
    const char *below = cx_source_path_below(path, "var/lib");
    CX_AUTO(cx_free)
    char *top = below != NULL ? cx_strndup(path, (size_t)(strchrnul(below, '/') - path)) : NULL;

    return top != NULL && cx_map_get(repairs->spec.packages->files, top) != NULL;
}

static restore_role find_role(restore_repairs *repairs, const char *path, bool is_executable)
{
    CX_AUTO(cx_free) char *environment = find_home(repairs, path, &of_environment);
    CX_AUTO(cx_free) char *database = find_home(repairs, path, &of_database);

    return restore_decide_role(
        &(restore_role_facts){.path = path,
                              .is_executable = is_executable,
                              .is_in_environment = environment != NULL,
                              .is_in_database = database != NULL,
                              .is_of_package = is_of_package(repairs, path)});
}

static restore_role find_entry_role(restore_repairs *repairs, const cx_content_entry *entry)
{
    return find_role(repairs, entry->path,
                     entry->kind == CX_ENTRY_FILE && (entry->listed->mode & S_IXUSR) != 0);
}

static bool may_stay_removed(restore_role role)
{
    return role == RESTORE_ROLE_PROGRAM || role == RESTORE_ROLE_GENERATED;
}

/* Tells whether a change of what is at `live` is worth a word. */
static bool is_peoples(restore_role role, const char *live, mode_t mode)
{
    return (role == RESTORE_ROLE_PROGRAM || role == RESTORE_ROLE_DATA) &&
           !(S_ISREG(mode) && cx_snapshot_is_database(AT_FDCWD, live));
}

/* A virtual environment is listed as a whole. */
static void list_repair(restore_repairs *repairs, const char *path, const char *change)
{
    CX_AUTO(cx_free) char *environment = find_home(repairs, path, &of_environment);
    CX_AUTO(cx_free) char *live = cx_format("/%s", environment ?: path);

    if (environment != NULL && strcmp(environment, path) != 0)
        change = "changed";
    if (json_array_size(repairs->list) < LISTED_MAX &&
        cx_map_put(repairs->listed, live, repairs) == NULL)
        json_array_append_new(
            repairs->list, json_pack("{s:o, s:s}", "path", cx_json_text(live), "change", change));
}

/* ---- versions */

/* Tells whether `content` is `wanted`, or what cx has made of that. */
static bool comes_from(const restore_repairs *repairs, uint64_t content, uint64_t wanted)
{
    const char *text = (const char *)repairs->rewritten.data;

    for (int i = 0; i < REWRITES_MAX && content != wanted && repairs->rewritten.size > 0; i++) {
        CX_AUTO(cx_free) char *after = cx_format(" %016" PRIx64, content);
        const char *found = strstr(text, after);

        if (found == NULL || found - text < DIGITS ||
            sscanf(found - DIGITS, "%16" SCNx64, &content) != 1)
            return false;
    }
    return content == wanted && wanted != 0;
}

static bool is_untouched(const struct subject *subject)
{
    return subject->record != NULL && subject->facts->here != RESTORE_KIND_NONE &&
           subject->record->inode == subject->info->stx_ino &&
           subject->record->changed_ns == restore_time_ns(subject->info->stx_ctime);
}

static bool has_news(const restore_record *record, restore_version version)
{
    return (!record->is_folder && record->saved.content != version.content) ||
           (record->saved.rights != 0 && record->saved.rights != version.rights);
}

static bool is_as_packaged(const restore_repairs *repairs, const char *live, mode_t mode)
{
    const cx_packaged_file *file = cx_map_get(repairs->spec.packages->files, live + 1);

    return file != NULL &&
           (!S_ISREG(mode) || (file->has_md5 && cx_packaged_has_content(live, file)));
}

/* A directory's change time moves with all that is in it. */
static bool is_recent(const restore_repairs *repairs, const restore_facts *facts,
                      const struct statx *info)
{
    const json_t *since = json_object_get(repairs->spec.plan, "since");
    const bool is_born = S_ISDIR(info->stx_mode) && (info->stx_mask & STATX_BTIME) != 0;

    return json_is_number(since) && !facts->is_installed &&
           (double)restore_time_ns(is_born ? info->stx_btime : info->stx_ctime) / 1e9 >
               json_number_value(since);
}

/* Reads a file once for each of its changes, since the last run of a move must be quick. */
static uint64_t read_content(const struct subject *subject)
{
    restore_record *record = subject->record;
    const int64_t changed_ns = restore_time_ns(subject->info->stx_ctime);

    if (record->read_changed_ns != changed_ns || record->read_content == 0) {
        record->read_content = restore_read_content(subject->live, subject->info->stx_mode);
        record->read_changed_ns = changed_ns;
    }
    return record->read_content;
}

/* ---- what was removed here */

static void mark_folders(restore_repairs *repairs, const char *path, int found)
{
    CX_AUTO(cx_free) char *way = cx_strdup(path);

    for (char *slash; (slash = strrchr(way, '/')) != NULL;) {
        *slash = '\0';

        const char *mark = cx_map_get(repairs->folders, way) ?: marks;

        if (((mark - marks) & found) == found)
            return;
        cx_map_put(repairs->folders, way, &marks[(mark - marks) | found]);
    }
}

static int survey_entry(restore_repairs *repairs, const cx_content_entry *entry)
{
    const restore_record *record = restore_placed_find(repairs->spec.placed, entry->path);
    const restore_role role = find_entry_role(repairs, entry);
    const bool is_new =
        record == NULL || (record->saved.content != 0 &&
                           has_news(record, restore_repairs_version_of(repairs, entry)));

    if (role == RESTORE_ROLE_CACHE)
        return 0;
    return (may_stay_removed(role) ? HAS_PROGRAMS : HAS_DATA) | (is_new ? HAS_NEWS : 0);
}

/* Notes what the backup has in each directory that is not here. */
static void survey_folders(restore_repairs *repairs)
{
    const cx_content_index *index = repairs->spec.index;
    CX_AUTO(cx_map_close) cx_map *absent = cx_map_open();

    repairs->folders = cx_map_open();
    for (size_t i = 0; i < index->count; i++) {
        const cx_content_entry *entry = &index->entries[i];
        CX_AUTO(cx_free) char *above = restore_parent(entry->path);
        const bool is_within = cx_map_get(absent, above) != NULL;
        struct stat info;

        if (entry->listed == NULL || strcmp(entry->component, cx_manifest_files) != 0)
            continue;
        if (entry->kind == CX_ENTRY_FOLDER) {
            CX_AUTO(cx_free) char *live = cx_format("/%s", entry->path);

            if (is_within || lstat(live, &info) < 0 || !S_ISDIR(info.st_mode))
                cx_map_put(absent, entry->path, absent);
        } else if (is_within) {
            mark_folders(repairs, entry->path, survey_entry(repairs, entry));
        }
    }
}

/* A directory stays removed, or comes back, as a whole. A link or a file may be in its place. */
static enum verdict judge_removed_folder(restore_repairs *repairs, const struct subject *subject)
{
    if (repairs->folders == NULL)
        survey_folders(repairs);

    const char *mark = cx_map_get(repairs->folders, subject->entry->path) ?: marks;
    const int found = (int)(mark - marks);

    if ((found & HAS_DATA) != 0 || ((found & HAS_PROGRAMS) == 0 &&
                                    !may_stay_removed(find_entry_role(repairs, subject->entry))))
        return NO_REPAIR;
    return (found & HAS_NEWS) != 0 ? CONFLICT : STAYS;
}

static enum verdict judge_removed_file(restore_repairs *repairs, const struct subject *subject)
{
    if (!may_stay_removed(find_entry_role(repairs, subject->entry)))
        return NO_REPAIR;
    /* A list of version 1 does not say where a link has led. */
    return subject->record->saved.content != 0 && has_news(subject->record, subject->version)
               ? CONFLICT
               : STAYS;
}

/* ---- what is here */

static void let_replace(restore_repairs *repairs, const struct subject *subject)
{
    restore_placed_let_replace(repairs->spec.placed, subject->info->stx_ino,
                               restore_time_ns(subject->info->stx_ctime));
}

/* Both hosts may have added the same path. */
static enum verdict judge_unlisted(restore_repairs *repairs, const struct subject *subject)
{
    const mode_t mode = subject->info->stx_mode;

    if (subject->facts->here == RESTORE_KIND_NONE || S_ISDIR(mode) ||
        !is_recent(repairs, subject->facts, subject->info) ||
        !is_peoples(find_entry_role(repairs, subject->entry), subject->live, mode) ||
        is_as_packaged(repairs, subject->live, mode))
        return NO_REPAIR;
    return comes_from(repairs, restore_read_content(subject->live, mode), subject->version.content)
               ? NO_REPAIR
               : CONFLICT;
}

static enum verdict compare_versions(restore_repairs *repairs, const struct subject *subject,
                                     bool has_rights)
{
    restore_record *record = subject->record;
    const mode_t mode = subject->info->stx_mode;
    const uint64_t content = read_content(subject);

    if (comes_from(repairs, content, record->coming_content)) { /* from a run that was cut off */
        record->saved = (restore_version){.content = record->coming_content};
        record->rights = 0;
        return NO_REPAIR;
    }
    if (has_rights && comes_from(repairs, content, record->saved.content)) {
        let_replace(repairs, subject);
        return NO_REPAIR;
    }
    if (has_rights && record->is_own && !record->is_tried &&
        is_as_packaged(repairs, subject->live, mode))
        return NO_REPAIR;
    if (!has_news(record, subject->version))
        return STAYS;
    return comes_from(repairs, content, subject->version.content) &&
                   (has_rights || (mode & 07777) == subject->entry->listed->mode)
               ? NO_REPAIR
               : CONFLICT;
}

static enum verdict judge_present(restore_repairs *repairs, const struct subject *subject)
{
    const restore_record *record = subject->record;
    const struct statx *info = subject->info;
    const bool has_rights =
        record->rights == 0 ||
        record->rights == restore_digest_rights(info->stx_mode, info->stx_uid, info->stx_gid);

    if (record->is_folder && has_rights)
        return NO_REPAIR;

    const restore_role role = find_entry_role(repairs, subject->entry);

    /* The digest of a file with holes is not that of its content. */
    if (subject->entry->listed->has_holes ||
        (role != RESTORE_ROLE_GENERATED && !is_peoples(role, subject->live, info->stx_mode)))
        return NO_REPAIR;

    const enum verdict verdict = compare_versions(repairs, subject, has_rights);

    return role == RESTORE_ROLE_GENERATED && verdict == CONFLICT ? NO_REPAIR : verdict;
}

static enum verdict judge_subject(restore_repairs *repairs, const struct subject *subject)
{
    const restore_record *record = subject->record;
    const restore_facts *facts = subject->facts;

    if (record == NULL)
        return judge_unlisted(repairs, subject);
    if ((record->inode == 0 && !record->is_tried) ||
        record->is_folder != (facts->saved == RESTORE_KIND_FOLDER))
        return NO_REPAIR;
    if (record->is_folder && facts->here != RESTORE_KIND_FOLDER)
        return judge_removed_folder(repairs, subject);
    return facts->here == RESTORE_KIND_NONE ? judge_removed_file(repairs, subject)
                                            : judge_present(repairs, subject);
}

/* Returns what happens to the removed directory that the entry is in; NULL: there is none. */
static char *follow_folder(restore_repairs *repairs, const cx_content_entry *entry)
{
    CX_AUTO(cx_free)
    char *above = cx_map_count(repairs->missing) > 0 ? restore_parent(entry->path) : NULL;
    char *outcome = above != NULL ? cx_map_get(repairs->missing, above) : NULL;

    if (outcome != NULL && entry->kind == CX_ENTRY_FOLDER)
        cx_map_put(repairs->missing, entry->path, outcome);
    return outcome;
}

static void list_entry(restore_repairs *repairs, const struct subject *subject)
{
    if (subject->facts->here == RESTORE_KIND_NONE)
        list_repair(repairs, subject->entry->path, "removed");
    else if (find_entry_role(repairs, subject->entry) != RESTORE_ROLE_GENERATED)
        list_repair(repairs, subject->entry->path, "changed");
}

/* ---- public */

void restore_repairs_open(const restore_repairs_spec *spec, restore_repairs *repairs)
{
    const cx_content_index *index = spec->index;

    *repairs = (restore_repairs){.spec = *spec,
                                 .is_active = spec->plan != NULL && spec->placed->has_finished,
                                 .list = json_array(),
                                 .listed = cx_map_open(),
                                 .linked_files = cx_map_open(),
                                 .missing = cx_map_open()};
    if (repairs->is_active)
        cx_read_plain_file(plan_text(repairs, "rewritten"), REWRITTEN_MAX, &repairs->rewritten);
    /* A file comes before its hard links. */
    for (size_t i = spec->placed->file != NULL ? index->count : 0; i-- > 0;) {
        cx_content_entry *entry = &index->entries[i];

        if (entry->target != NULL)
            cx_map_put(repairs->linked_files, entry->target, entry);
        else if (cx_map_count(repairs->linked_files) > 0 &&
                 cx_map_get(repairs->linked_files, entry->path) != NULL)
            cx_map_put(repairs->linked_files, entry->path, entry);
    }
}

void restore_repairs_free(restore_repairs *repairs)
{
    cx_json_free(&repairs->list);
    cx_map_close(&repairs->listed);
    cx_buffer_free(&repairs->rewritten);
    cx_map_close(&repairs->linked_files);
    cx_map_close(&repairs->missing);
    cx_map_close(&repairs->folders);
    cx_map_close(&repairs->homes);
    *repairs = (restore_repairs){0};
}

restore_version restore_repairs_version_of(const restore_repairs *repairs,
                                           const cx_content_entry *entry)
{
    const cx_content_entry *file =
        entry->target != NULL ? cx_map_get(repairs->linked_files, entry->target) : NULL;

    return restore_version_of(file ?: entry);
}

bool restore_repairs_was_adopted(const restore_repairs *repairs, const char *path)
{
    CX_AUTO(cx_free) char *waiting = cx_path_join(plan_text(repairs, "waiting"), path);

    return repairs->is_active && !cx_exists(waiting);
}

/* The restore that puts files aside comes first, and fetches the settings of the login. So it judges those, and no others. */
bool restore_repairs_judge_entry(restore_repairs *repairs, const cx_content_entry *entry,
                                 const restore_facts *facts, const struct statx *info,
                                 restore_fate *fate, cx_err *err)
{
    const bool is_tried = *fate == RESTORE_FATE_TRIED;

    if (!repairs->is_active || entry->listed == NULL || !(is_tried || repairs->spec.is_in_place))
        return true;

    const char *outcome = follow_folder(repairs, entry);

    if (outcome == &stays_removed)
        *fate = RESTORE_FATE_NONE;
    if (outcome != NULL || (is_tried ? !restore_repairs_was_adopted(repairs, entry->path)
                                     : *fate != RESTORE_FATE_BACK && *fate != RESTORE_FATE_RIGHTS))
        return true;

    CX_AUTO(cx_free) char *live = cx_format("/%s", entry->path);
    const struct subject subject = {entry,
                                    facts,
                                    info,
                                    live,
                                    restore_placed_find(repairs->spec.placed, entry->path),
                                    restore_repairs_version_of(repairs, entry)};

    /* That includes a link which an earlier run has followed to a directory. */
    if (is_untouched(&subject))
        return true;

    enum verdict verdict = judge_subject(repairs, &subject);

    if (verdict == CONFLICT && *fate == RESTORE_FATE_RIGHTS) /* nothing replaces its content */
        verdict = subject.record != NULL ? STAYS : NO_REPAIR;
    if (facts->saved == RESTORE_KIND_FOLDER && facts->here != RESTORE_KIND_FOLDER)
        cx_map_put(repairs->missing, entry->path, verdict == STAYS ? &stays_removed : &comes_back);
    if (verdict == STAYS) {
        *fate = RESTORE_FATE_NONE;
        list_entry(repairs, &subject);
    }
    if (verdict != CONFLICT || repairs->spec.is_dry_run)
        return true;
    if (facts->here != RESTORE_KIND_NONE)
        let_replace(repairs, &subject);
    return restore_note_conflict(plan_text(repairs, "conflicts"), entry->path, live, err);
}

bool restore_repairs_judge_gone(restore_repairs *repairs, const char *path, const char *held,
                                cx_err *err)
{
    const restore_record *record = restore_placed_find(repairs->spec.placed, path);
    struct stat info;

    if (!repairs->is_active || lstat(held, &info) < 0 ||
        !is_peoples(find_role(repairs, path, false), held, info.st_mode))
        return true;

    const uint64_t content = restore_read_content(held, info.st_mode);

    return comes_from(repairs, content, record->saved.content) ||
           comes_from(repairs, content, record->coming_content) ||
           restore_note_conflict(plan_text(repairs, "conflicts"), path, held, err);
}

restore_addition restore_repairs_judge_addition(restore_repairs *repairs,
                                                const restore_facts *facts,
                                                const struct statx *info)
{
    const char *path = facts->path;

    if (!repairs->is_active || facts->is_untouched || facts->is_left_out || facts->is_mounted)
        return RESTORE_ADDITION_STAYS;

    CX_AUTO(cx_free) char *database = restore_database_of(path);
    CX_AUTO(cx_free) char *live = cx_format("/%s", path);
    const bool is_folder = facts->here == RESTORE_KIND_FOLDER;
    const bool is_added = is_recent(repairs, facts, info);
    restore_record *record = restore_placed_find(repairs->spec.placed, database);

    /* A journal may have changes of a database that seems intact. The next look then finds it. */
    if (record != NULL && strcmp(database, path) != 0)
        record->changed_ns = 0;
    if (!(is_added || is_folder) || restore_placed_find(repairs->spec.placed, path) != NULL ||
        restore_is_of_system(path))
        return RESTORE_ADDITION_STAYS;

    const restore_role role = find_role(repairs, path, false);

    if (role == RESTORE_ROLE_STORE && !facts->is_packaged && is_added)
        return RESTORE_ADDITION_GOES;
    if (!is_peoples(role, live, info->stx_mode))
        return RESTORE_ADDITION_STAYS;
    if (!is_added || is_as_packaged(repairs, live, info->stx_mode))
        return is_folder &&
                       (cx_source_is_below(path, "etc") || cx_source_is_below(path, "usr/local"))
                   ? RESTORE_ADDITION_MAY_HAVE_MORE
                   : RESTORE_ADDITION_STAYS;
    list_repair(repairs, path, facts->is_packaged ? "changed" : "added");
    return RESTORE_ADDITION_STAYS;
}
