/* pull: writes the newest version of the settings to a directory. */

#include "base/io.h"
#include "commands.h"
#include "settings/directory.h"
#include "settings/stale.h"

struct pull_options {
    bool force, policies;
};

static const cx_option options[] = {
    {"force", CX_FLAG(struct pull_options, force), NULL, NULL,
     "also replace or remove files that no version has"},
    {"policies", CX_FLAG(struct pull_options, policies), NULL, NULL, "only policies/"},
    {0},
};

static void keep_policies(settings_files *files)
{
    size_t kept = 0;

    for (size_t i = 0; i < files->count; i++)
        if (cx_starts_with(files->items[i].path, "policies/")) {
            files->items[kept++] = files->items[i];
        } else {
            cx_free(&files->items[i].path);
            cx_buffer_free(&files->items[i].content);
        }
    files->count = kept;
}

/* Drops from `paths` each local file whose content the version has, too. */
static void drop_saved_paths(json_t *paths, const settings_files *local,
                             const settings_version *version)
{
    for (size_t i = 0; i < local->count; i++) {
        const settings_file *file = &local->items[i];
        const settings_file *saved = settings_files_find(&version->files, file->path);

        if (saved != NULL &&
            cx_bytes_equal(cx_buffer_bytes(&saved->content), cx_buffer_bytes(&file->content)))
            json_object_del(paths, file->path);
    }
}

/* A file that no version has may be somebody's only copy. */
static bool check_nothing_is_lost(settings_survey *survey, const settings_files *local,
                                  const settings_version *newest, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *history = settings_survey_history(survey);
    CX_AUTO(cx_json_free) json_t *paths = json_object();

    for (size_t i = 0; i < local->count; i++)
        json_object_set_new(paths, local->items[i].path, json_true());
    drop_saved_paths(paths, local, newest);
    for (size_t i = 1; i < json_array_size(history) && json_object_size(paths) > 0; i++) {
        CX_AUTO(settings_version_free) settings_version earlier = {0};

        if (settings_survey_fetch(survey, cx_json_text_or_empty(json_array_get(history, i), "id"),
                                  &earlier, err))
            drop_saved_paths(paths, local, &earlier);
    }
    if (json_object_size(paths) == 0)
        return true;
    for (void *at = json_object_iter(paths); (at = json_object_iter_next(paths, at)) != NULL;)
        cx_remark(survey->run, "%s has content that no version has", json_object_iter_key(at));
    cx_fail(err, CX_EXISTS, "%s/%s has content that no version has, so nothing was written",
            survey->run->args[0], json_object_iter_key(json_object_iter(paths)));
    return cx_hint(err, "apply the directory, or pull into another; --force gives up the content");
}

static bool write_changes(const char *directory, const json_t *changes, const settings_files *files,
                          cx_err *err)
{
    const json_t *change;
    size_t i;

    if (!cx_make_folders(directory, 0755 | CX_MODE_MASKED, NULL, err))
        return false;
    json_array_foreach (changes, i, change) {
        const char *name = cx_json_text_or_empty(change, "path");
        const settings_file *file = settings_files_find(files, name);
        CX_AUTO(cx_free) char *path = cx_path_join(directory, name);

        if (file != NULL ? !settings_directory_write(directory, file, err)
                         : !cx_remove_file(path, err))
            return false;
    }
    return true;
}

/* Moves the secrets from `changes` to a list of their paths. New reference. */
static json_t *leave_out_secrets(json_t *changes)
{
    json_t *paths = json_array();

    for (size_t i = json_array_size(changes); i-- > 0;) {
        json_t *path = json_object_get(json_array_get(changes, i), "path");

        if (settings_is_secret(json_string_value(path))) {
            json_array_insert(paths, 0, path);
            json_array_remove(changes, i);
        }
    }
    return paths;
}

static bool run_pull(cx_run *run, const void *parsed, cx_err *err)
{
    const struct pull_options *option = parsed;
    const char *directory = run->args[0];
    CX_AUTO(settings_survey_close) settings_survey survey = {0};
    CX_AUTO(settings_version_free) settings_version newest = {0};
    CX_AUTO(settings_files_free) settings_files local = {0};

    if (!settings_survey_open(run, false, &survey, err) ||
        !settings_survey_ask(&survey, !option->force, err) ||
        !settings_survey_fetch(&survey, survey.newest.id, &newest, err))
        return false;

    settings_reading reading = {.skips_unknown = true, .skips_secrets = !survey.person.is_owner};

    if (cx_exists(directory) && !settings_directory_read(directory, reading, &local, err))
        return false;
    if (option->policies) {
        keep_policies(&local);
        keep_policies(&newest.files);
    }
    if (!option->force && !check_nothing_is_lost(&survey, &local, &newest, err))
        return false;

    CX_AUTO(cx_json_free) json_t *changes = settings_files_changes(&local, &newest.files);
    CX_AUTO(cx_json_free)
    json_t *left_out = reading.skips_secrets ? leave_out_secrets(changes) : json_array();
    CX_AUTO(cx_json_free)
    json_t *document = json_pack(
        "{s:b, s:I, s:o*, s:O, s:O*}", "changed", json_array_size(changes) > 0, "version",
        (json_int_t)newest.number, "id", run->table ? NULL : cx_json_text_or_null(newest.id),
        "changes", changes, "left_out", run->table && !reading.skips_secrets ? NULL : left_out);

    if (!run->dry_run && !write_changes(directory, changes, &newest.files, err))
        return false;
    if (!run->dry_run && !option->policies && json_array_size(left_out) == 0)
        settings_note_base(&survey, directory, newest.id, newest.number);
    if (newest.number == 0)
        cx_remark(run, "the cluster has no settings yet");
    if (!settings_survey_has_majority(&survey, 0))
        cx_remark(run, "no majority of the nodes answers, so this may not be the newest version");
    if (json_array_size(left_out) > 0)
        cx_remark(run, "the secrets are left out: only an owner may read them");
    return cx_emit(run, document, err);
}

const cx_command config_pull = {
    .name = "pull",
    .arguments = "DIR",
    .arguments_min = 1,
    .arguments_max = 1,
    .summary = "write the cluster's settings to a directory",
    .description =
        "Makes policies/, services/, secrets/ and files/ of DIR equal to the newest version, and "
        "leaves all else, such as .git. If a file there has content that no version has, nothing "
        "is written. Only an owner gets the secrets.",
    .options = options,
    .options_size = sizeof(struct pull_options),
    .changes = true,
    .run = run_pull,
};
