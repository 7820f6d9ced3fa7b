/* add-recipient: the next version of the settings has the same files, and the recipient of a recovery kit. */

#include "base/text.h"
#include "base/time.h"
#include "commands.h"
#include "config/settings.h"
#include "seal/age.h"
#include "settings/publish.h"

enum { DESCRIPTION_MAX = 8192 };

struct recipient_options {
    const char *ca, *cx, *replace;
    cx_list destinations, storage_keys;
    int64_t backup_format;
    bool retire_old;
};

static const cx_option options[] = {
    {"ca", CX_TEXT(struct recipient_options, ca), "SHA256", NULL,
     "fingerprint of the CA's certificate in the kit"},
    {"destination", CX_LIST(struct recipient_options, destinations), "DEST", NULL,
     "a storage location that the kit knows"},
    {"storage-key", CX_LIST(struct recipient_options, storage_keys), "DIGEST", NULL,
     "digest of an access key id in the kit"},
    {"backup-format", CX_INT(struct recipient_options, backup_format), "N", "1",
     "the newest format of backups that the kit restores without cx"},
    {"cx", CX_TEXT(struct recipient_options, cx), "JSON", NULL,
     "the cx that has made the kit, as in its kit.json"},
    {"replace", CX_TEXT(struct recipient_options, replace), "RECIPIENT", NULL,
     "drop this recipient"},
    {"retire-old", CX_FLAG(struct recipient_options, retire_old), NULL, NULL,
     "drop the other recipients"},
    {0},
};

static bool run_add(cx_run *run, const void *parsed, cx_err *err)
{
    const struct recipient_options *option = parsed;
    CX_AUTO(settings_survey_close) settings_survey survey = {0};
    CX_AUTO(settings_version_free) settings_version newest = {0};
    CX_AUTO(cx_json_free) json_t *recovery = json_array(), *cx = NULL;
    cx_age_recipients added = {0};
    uint8_t digest[CX_SHA256_SIZE];
    json_t *entry;
    size_t at;

    if (!cx_age_add_recipient(&added, run->args[0], err))
        return false;
    if (option->ca == NULL || !cx_from_hex(option->ca, digest, sizeof digest, err))
        return cx_fail(err, CX_USAGE, "--ca needs a SHA-256 fingerprint: 64 hex digits");
    if (option->backup_format < 1)
        return cx_fail(err, CX_USAGE, "--backup-format must be 1 or more");
    if (option->cx != NULL &&
        !cx_json_parse(cx_bytes_of(option->cx), DESCRIPTION_MAX, "--cx", &cx, err))
        return false;
    if (cx != NULL && !json_is_string(json_object_get(cx, "version")))
        return cx_fail(err, CX_USAGE, "--cx needs an object with a version");
    if (!settings_survey_open(run, true, &survey, err) ||
        !settings_survey_ask(&survey, false, err) ||
        !settings_survey_fetch(&survey, survey.newest.id, &newest, err))
        return false;

    CX_AUTO(cx_free) char *recipient = cx_age_recipient_text(added.keys[0]);
    CX_AUTO(cx_free) char *ca = cx_hex((cx_bytes){digest, sizeof digest});

    json_array_foreach (json_object_get(newest.manifest, "recovery"), at, entry)
        if (!option->retire_old && !cx_json_has_text(entry, "recipient", recipient) &&
            !cx_json_has_text(entry, "recipient", option->replace ?: recipient))
            json_array_append(recovery, entry);
    if (json_array_size(recovery) >= CX_SETTINGS_RECOVERY_MAX)
        return cx_fail(err, CX_TOO_LARGE, "the settings have %d recovery recipients already",
                       CX_SETTINGS_RECOVERY_MAX);
    json_array_append_new(recovery,
                          json_pack("{s:s, s:o, s:s, s:o, s:o, s:I, s:O*}", "recipient", recipient,
                                    "made_at", cx_json_time(cx_wall_ms()), "ca", ca, "destinations",
                                    cx_json_texts(&option->destinations), "storage_keys",
                                    cx_json_texts(&option->storage_keys), "backup_format",
                                    (json_int_t)option->backup_format, "cx", cx));
    return settings_publish(run, &survey,
                            &(settings_change){.files = &newest.files,
                                               .message = "a new recovery kit",
                                               .recovery = recovery},
                            err);
}

const cx_command config_add_recipient = {
    .name = "add-recipient",
    .arguments = "RECIPIENT",
    .arguments_min = 1,
    .arguments_max = 1,
    .summary = "let every host encrypt its backups for a recovery kit; caxton backup kit runs this",
    .description = "RECIPIENT is the age recipient of the kit. It goes into a new version of the "
                   "settings, and stays in all later versions. Output and exit status are those "
                   "of `apply`.",
    .options = options,
    .options_size = sizeof(struct recipient_options),
    .changes = true,
    .run = run_add,
};
