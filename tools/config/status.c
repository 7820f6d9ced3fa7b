/* status: the version of the settings that each host uses. */

#include "commands.h"
#include "settings/survey.h"

/* Returns the host's state, and sets *reason (caller owns) unless it uses the newest version. */
static const char *judge_host(const settings_host *host, const settings_version *newest,
                              char **reason)
{
    const char *failure = settings_host_failure(host, newest);

    *reason = cx_strdup(settings_host_absence(host));
    if (*reason != NULL)
        return !host->is_alive ? "pending" : host->answer == NULL ? "unknown" : "not_opted_in";
    if (settings_host_uses(host, newest) ||
        (newest->number == 0 && cx_json_int_or_zero(host->answer, "version") == 0))
        return "applied";
    if (failure != NULL) {
        *reason = cx_strdup(failure);
        return "failed";
    }
    if (cx_json_has_text(host->answer, "id", newest->id))
        *reason = settings_host_delay(host);
    else if (host->error.code != CX_OK)
        *reason = cx_strdup(host->error.message);
    else if (!json_is_true(json_object_get(host->answer, "following")))
        *reason = cx_strdup("cx-settings.service does not run there");
    else
        *reason = cx_strdup("the newest version has not arrived: sudo caxton config sync there");
    return "differs";
}

static json_t *describe_host(cx_run *run, const settings_host *host, const settings_version *newest)
{
    CX_AUTO(cx_free) char *reason = NULL;
    const char *state = judge_host(host, newest, &reason);
    json_t *overrides = json_object_get(host->answer, "overrides");
    json_t *dropped = json_object_get(host->answer, "dropped"), *entry;
    size_t i;

    json_array_foreach (dropped, i, entry)
        cx_remark(run, "%s: %s %s", host->node.items->node_id, cx_json_text_or_empty(entry, "file"),
                  cx_json_text_or_empty(entry, "message"));
    run->answer_no |=
        host->is_alive && reason != NULL && (newest->number > 0 || host->has_opted_in);
    return json_pack("{s:s, s:s, s:o, s:o, s:o, s:O*}", "node_id", host->node.items->node_id,
                     "state", state, "version",
                     settings_host_absence(host) == NULL
                         ? json_integer(cx_json_int_or_zero(host->answer, "version"))
                         : json_null(),
                     "overrides", json_is_array(overrides) ? json_incref(overrides) : json_array(),
                     "reason", cx_json_text(reason), "dropped",
                     json_array_size(dropped) > 0 && !run->table ? dropped : NULL);
}

static bool run_status(cx_run *run, const void *parsed, cx_err *err)
{
    CX_AUTO(settings_survey_close) settings_survey survey = {0};
    const settings_version *newest = &survey.newest;

    (void)parsed;
    if (!settings_survey_open(run, false, &survey, err) ||
        !settings_survey_ask(&survey, false, err))
        return false;

    CX_AUTO(cx_json_free)
    json_t *document =
        json_pack("{s:I, s:o*, s:O?, s:O?, s:[]}", "version", (json_int_t)newest->number, "id",
                  run->table ? NULL : cx_json_text_or_null(newest->id), "by",
                  json_object_get(newest->manifest, "by"), "at",
                  json_object_get(newest->manifest, "at"), "hosts");

    for (size_t i = 0; i < survey.count; i++)
        json_array_append_new(json_object_get(document, "hosts"),
                              describe_host(run, &survey.hosts[i], newest));
    if (newest->number > 0 && !survey.is_newest_valid)
        cx_remark(run, "a new host would refuse this version, because its signer is not valid "
                       "any more: an owner must apply it again");
    return cx_emit(run, document, err);
}

const cx_command config_status = {
    .name = "status",
    .summary = "show which version of the settings each host uses",
    .description = "`overrides` names the local files that hide a file of the settings on that "
                   "host, and `dropped` the checks, jobs and backups that are lost by that. "
                   "Exit status 1: a living host does not use the newest version, and its "
                   "entry says why.",
    .run = run_status,
};
