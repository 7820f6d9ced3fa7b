/* start-epoch: the newest version's files become the first version of a new epoch. */
#include "commands.h"
#include "settings/publish.h"

static bool run_start_epoch(cx_run *run, const void *parsed, cx_err *err)
{
    CX_AUTO(settings_survey_close) settings_survey survey = {0};
    CX_AUTO(settings_version_free) settings_version newest = {0};

    (void)parsed;
    if (!settings_survey_open(run, true, &survey, err) ||
        !settings_survey_ask(&survey, false, err) ||
        !settings_survey_fetch(&survey, survey.newest.id, &newest, err))
        return false;
    if (newest.number == 0)
        return cx_fail(err, CX_NOT_FOUND, "the settings have no version, so they need no epoch");

    CX_AUTO(cx_free) char *message = cx_format("epoch %lld begins", (long long)newest.epoch + 1);

    return settings_publish(
        run, &survey,
        &(settings_change){.files = &newest.files, .message = message, .starts_epoch = true}, err);
}

const cx_command config_start_epoch = {
    .name = "start-epoch",
    .summary = "make the settings of the living hosts outrank those of lost hosts",
    .description =
        "`caxton recover` runs this when the cluster has lost its majority. The newest "
        "files that a living host has become a new version, which outranks every version "
        "that a lost host may have. It needs an owner and the CA, but no majority. "
        "Output and exit status are those of `apply`.",
    .changes = true,
    .run = run_start_epoch,
};
