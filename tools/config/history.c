/* history: who changed the settings, when, and which files. */
#include "commands.h"
#include "settings/survey.h"

static json_t *make_entry(const cx_run *run, const json_t *manifest)
{
    static const char *const fields[] = {"version", "at", "by",    "message",
                                         "changes", "id", "parent"};
    json_t *entry = json_object(), *paths, *change;
    size_t i;

    for (i = 0; i < CX_COUNT(fields); i++)
        json_object_set(entry, fields[i], json_object_get(manifest, fields[i]) ?: json_null());
    if (!run->table)
        return entry;
    paths = json_array();
    json_array_foreach (json_object_get(manifest, "changes"), i, change)
        json_array_append(paths, json_object_get(change, "path"));
    json_object_set_new(entry, "changes", paths);
    json_object_del(entry, "id");
    json_object_del(entry, "parent");
    return entry;
}

static bool run_history(cx_run *run, const void *parsed, cx_err *err)
{
    CX_AUTO(settings_survey_close) settings_survey survey = {0};
    const json_t *manifest;
    size_t i;

    (void)parsed;
    if (!settings_survey_open(run, false, &survey, err) || !settings_survey_ask(&survey, true, err))
        return false;

    CX_AUTO(cx_json_free) json_t *history = settings_survey_history(&survey);
    CX_AUTO(cx_json_free)
    json_t *document =
        json_pack("{s:[], s:I}", "versions", "count", (json_int_t)json_array_size(history));

    json_array_foreach (history, i, manifest)
        json_array_append_new(json_object_get(document, "versions"), make_entry(run, manifest));
    return cx_emit(run, document, err);
}

const cx_command config_history = {
    .name = "history",
    .summary = "list the versions of the settings: who changed which files, and when",
    .description = "The newest version comes first. Hosts keep the newest 20 versions.",
    .run = run_history,
};
