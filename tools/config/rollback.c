/* rollback: the files of an earlier version become the next version of the settings. */
#include "commands.h"
#include "settings/publish.h"

static bool run_rollback(cx_run *run, const void *parsed, cx_err *err)
{
    CX_AUTO(settings_survey_close) settings_survey survey = {0};
    CX_AUTO(settings_version_free) settings_version earlier = {0};

    (void)parsed;
    if (!settings_survey_open(run, true, &survey, err) || !settings_survey_ask(&survey, true, err))
        return false;

    CX_AUTO(cx_json_free) json_t *history = settings_survey_history(&survey);
    const json_t *manifest = run->arg_count > 0 ? settings_history_find(history, run->args[0])
                                                : json_array_get(history, 1);

    if (manifest == NULL)
        return cx_fail(err, CX_NOT_FOUND, "the nodes have no version %s",
                       run->arg_count > 0 ? run->args[0] : "before the newest") ||
               cx_hint(err, "caxton config history lists the versions");
    if (!settings_survey_fetch(&survey, cx_json_text_or_empty(manifest, "id"), &earlier, err))
        return false;

    CX_AUTO(cx_free)
    char *message = cx_format("rollback to version %lld", (long long)earlier.number);

    return settings_publish(run, &survey,
                            &(settings_change){.files = &earlier.files, .message = message}, err);
}

const cx_command config_rollback = {
    .name = "rollback",
    .arguments = "[VERSION|-]",
    .arguments_max = 1,
    .ids = {.kind = "version", .mode = CX_IDS_ONE},
    .summary = "apply an earlier version of the settings again",
    .description = "The files of VERSION, secrets too, become a new version. The default is the "
                   "version before the newest, so a second rollback undoes the first. Hosts keep "
                   "the newest 20 versions. Output and exit status are those of `apply`.",
    .changes = true,
    .run = run_rollback,
};
