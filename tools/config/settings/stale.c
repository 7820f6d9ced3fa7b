#include "stale.h"

#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>

#include "config/share.h"
#include "directory.h"

enum { NOTE_SIZE = 128, NAMED_MAX = 4 }; /* the note is "NUMBER ID" */

/* One directory may be applied to several clusters. Caller owns. */
static char *name_attribute(const settings_survey *survey)
{
    return cx_format("user.cx.base.%s", survey->config->cluster);
}

/* ---- comparing lines */

/* Adds `step` to the count of each line of the file, which may be NULL. */
static void count_lines(json_t *counts, const settings_file *file, int step)
{
    for (size_t at = 0, size; file != NULL && at < file->content.size; at += size + 1) {
        const char *line = (const char *)file->content.data + at;
        const char *end = memchr(line, '\n', file->content.size - at);

        size = end != NULL ? (size_t)(end - line) : file->content.size - at;
        json_object_setn_new_nocheck(
            counts, line, size,
            json_integer(json_integer_value(json_object_getn(counts, line, size)) + step));
    }
}

/* For each line: how many more of it `after` has than `before`. New reference. */
static json_t *compare_lines(const settings_file *before, const settings_file *after)
{
    json_t *counts = json_object();

    count_lines(counts, before, -1);
    count_lines(counts, after, 1);
    return counts;
}

/* A line that was replaced counts once. */
static int64_t count_changed_lines(const settings_files *version, const settings_files *files)
{
    int64_t sum = 0;

    for (size_t i = 0; i < files->count; i++) {
        CX_AUTO(cx_json_free)
        json_t *counts =
            compare_lines(settings_files_find(version, files->items[i].path), &files->items[i]);
        int64_t added = 0, removed = 0;
        const char *line;
        json_t *count;

        json_object_foreach (counts, line, count)
            *(json_integer_value(count) > 0 ? &added : &removed) +=
                llabs(json_integer_value(count));
        sum += added > removed ? added : removed;
    }
    return sum;
}

/* Whether `own` has every line that came between `base` (may be NULL) and `newest`, and none that went, as after a merge. */
static bool has_merged(const settings_file *base, const settings_file *newest,
                       const settings_file *own)
{
    CX_AUTO(cx_json_free) json_t *theirs = compare_lines(base, newest);
    CX_AUTO(cx_json_free) json_t *ours = compare_lines(newest, own);
    bool has_change = false;
    const char *line;
    size_t size;
    json_t *count;

    json_object_keylen_foreach(theirs, line, size, count)
    {
        if (json_integer_value(count) * json_integer_value(json_object_getn(ours, line, size)) < 0)
            return false;
        has_change |= json_integer_value(count) != 0;
    }
    return has_change;
}

/* ---- the base */

static bool is_whole(const json_t *manifest)
{
    return json_is_true(json_object_get(manifest, "whole"));
}

/* Fewer files differ; or the same files do, in fewer lines. */
static bool is_nearer(const settings_files *candidate, const settings_files *best,
                      const settings_files *files)
{
    CX_AUTO(cx_json_free) json_t *its = settings_files_changes(candidate, files);
    CX_AUTO(cx_json_free) json_t *least = settings_files_changes(best, files);

    return json_array_size(its) < json_array_size(least) ||
           (json_equal(its, least) &&
            count_changed_lines(candidate, files) < count_changed_lines(best, files));
}

/* Only the edits since the last apply of a directory are in question: what came before them, git has, and may take back. Of
 * versions that are equally near, the newest wins: a fresh clone with one change must pass. */
static bool guess_base(settings_survey *survey, const json_t *history, const settings_files *files,
                       settings_version *base, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_share_path("starter");
    CX_AUTO(settings_files_free) settings_files starter = {0};
    const json_t *manifest = json_array_get(history, 0);
    cx_err ignored;

    if (!settings_survey_fetch(survey, survey->newest.id, base, err))
        return false;
    for (size_t i = 1; !is_whole(manifest) && (manifest = json_array_get(history, i)) != NULL;
         i++) {
        CX_AUTO(settings_version_free) settings_version earlier = {0};

        if (settings_survey_fetch(survey, cx_json_text_or_empty(manifest, "id"), &earlier,
                                  &ignored) &&
            is_nearer(&earlier.files, &base->files, files)) {
            settings_version_free(base);
            *base = earlier;
            earlier = (settings_version){0};
        }
    }
    if (!is_nearer(&(settings_files){0}, &base->files, files) &&
        !(settings_directory_read(path, (settings_reading){0}, &starter, &ignored) &&
          is_nearer(&starter, &base->files, files)))
        return true;
    settings_version_free(base);
    return settings_survey_fetch(survey, cx_json_text_or_empty(manifest, "id"), base, err);
}

/* False: there is no note, or it is of another history. A base that the hosts no longer keep gives {0}. */
static bool read_noted_base(settings_survey *survey, const json_t *history, const char *directory,
                            settings_version *base)
{
    CX_AUTO(cx_free) char *attribute = name_attribute(survey);
    const json_t *oldest = json_array_get(history, json_array_size(history) - 1);
    char note[NOTE_SIZE] = "", *id;
    cx_err ignored;

    if (getxattr(directory, attribute, note, sizeof note - 1) <= 0)
        return false;

    int64_t number = strtoll(note, &id, 10);

    id += strspn(id, " ");
    if (strlen(id) != SETTINGS_ID_SIZE - 1 || settings_history_find(history, id) == NULL)
        return number < cx_json_int_or_zero(oldest, "version");
    (void)!settings_survey_fetch(survey, id, base, &ignored);
    return true;
}

static bool has_secrets(const settings_files *files)
{
    for (size_t i = 0; i < files->count; i++)
        if (settings_is_secret(files->items[i].path))
            return true;
    return false;
}

/* ---- what would be undone */

/* "secrets/sftp (version 2 by ada)": the versions after `base_number` that have changed the file. Caller owns. */
static char *describe_loss(const json_t *history, int64_t base_number, const char *path)
{
    CX_AUTO(cx_buffer_free) cx_buffer versions = {0};

    for (size_t i = json_array_size(history); i-- > 0;) {
        const json_t *manifest = json_array_get(history, i);
        int64_t number = cx_json_int_or_zero(manifest, "version");

        if (number > base_number &&
            cx_json_find(json_object_get(manifest, "changes"), "path", path) != NULL)
            cx_buffer_addf(&versions, "%sversion %lld by %s", versions.size > 0 ? ", " : "",
                           (long long)number, cx_json_text_or_empty(manifest, "by"));
    }
    return cx_format("%s (%s)", path,
                     versions.size > 0 ? (char *)versions.data : "a version that is not kept");
}

static bool fail_stale(const cx_run *run, const char *directory, const cx_list *losses, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer named = {0};

    for (size_t i = 0; i < losses->count; i++) {
        cx_remark(run, "the apply would undo %s", losses->items[i]);
        if (i < NAMED_MAX)
            cx_buffer_addf(&named, "%s%s", i > 0 ? ", " : "", losses->items[i]);
    }
    cx_fail(err, CX_EXISTS, "nothing was applied: %s would undo %s%s", directory,
            (char *)named.data, losses->count > NAMED_MAX ? ", and more" : "");
    return cx_hint(err, "caxton config pull writes the newest version to a new directory: make "
                        "your change there. --force undoes these changes");
}

void settings_note_base(const settings_survey *survey, const char *directory, const char *id,
                        int64_t number)
{
    CX_AUTO(cx_free) char *attribute = name_attribute(survey);
    CX_AUTO(cx_free) char *note = cx_format("%lld %s", (long long)number, id);

    (void)!setxattr(directory, attribute, note, strlen(note), 0);
}

bool settings_check_not_stale(settings_survey *survey, const char *directory,
                              const settings_files *files, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *history = settings_survey_history(survey);
    CX_AUTO(settings_version_free) settings_version newest = {0};
    CX_AUTO(settings_version_free) settings_version base = {0};
    CX_AUTO(cx_list_free) cx_list losses = {0};
    const json_t *change;
    size_t i;

    if (!settings_survey_fetch(survey, survey->newest.id, &newest, err))
        return false;

    CX_AUTO(cx_json_free) json_t *ours = settings_files_changes(&newest.files, files);

    if (newest.number == 0 || json_array_size(ours) == 0)
        return true;

    bool is_noted = read_noted_base(survey, history, directory, &base);

    if (!is_noted && !guess_base(survey, history, files, &base, err))
        return false;

    CX_AUTO(cx_json_free) json_t *theirs = settings_files_changes(&base.files, &newest.files);

    json_array_foreach (ours, i, change) {
        const char *path = cx_json_text_or_empty(change, "path");
        const settings_file *their = settings_files_find(&newest.files, path);
        const settings_file *own = settings_files_find(files, path);

        /* Teams keep the secrets out of git, so a clone has never had them. */
        if (!is_noted && settings_is_secret(path) && !has_secrets(files))
            cx_list_take(&losses, describe_loss(history, 0, path));
        else if (cx_json_find(theirs, "path", path) != NULL &&
                 (their == NULL || own == NULL ||
                  !has_merged(settings_files_find(&base.files, path), their, own)))
            cx_list_take(&losses, describe_loss(history, base.number, path));
    }
    return losses.count == 0 || fail_stale(survey->run, directory, &losses, err);
}
