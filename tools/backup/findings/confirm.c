/* confirm: accepts the losses that are on record. */
#include <string.h>
#include <unistd.h>

#include "base/io.h"
#include "base/proc.h"
#include "base/time.h"
#include "config/workstation.h"
#include "findings.h"
#include "repo/home.h"
#include "safety.h"

enum { SYSTEMCTL_MS = 10 * 1000, RUN_MS = 60 * 1000 };

struct confirm_options {
    cx_list repos;
};

static const cx_option options[] = {
    {"repo", CX_LIST(struct confirm_options, repos), "DEST", NULL,
     "default: each storage location of the policy"},
    {0},
};

/* Confirms the findings at a destination, under each node id that this host has used there. False: it knows none. */
static bool confirm_destination(const cx_config *config, cx_findings *findings, const char *dest,
                                bool of_policy, json_t *before, json_t *left)
{
    CX_AUTO(cx_free) char *full_dest = cx_policy_complete_dest(config, dest);
    CX_AUTO(cx_free) char *place = cx_findings_place(full_dest);
    bool is_known = false;
    const char *key;
    json_t *entry;

    json_object_foreach (json_object_get(findings->record, "repos"), key, entry) {
        const char *blank = strchr(key, ' ');

        if (blank == NULL || strcmp(blank + 1, place) != 0)
            continue;
        cx_findings_list(config, entry, place, of_policy, cx_wall_ms(), before);
        cx_findings_confirm(entry, NULL);
        cx_findings_list(config, entry, place, of_policy, cx_wall_ms(), left);
        is_known = true;
    }
    return is_known;
}

static bool run_systemctl(const char *verb, const char *name, const char *type, bool waits)
{
    CX_AUTO(cx_proc_result_free) cx_proc_result result = {0};
    CX_AUTO(cx_free) char *unit = cx_format("%s.%s", name, type);
    const char *const argv[] = {"systemctl", verb, unit, waits ? NULL : "--no-block", NULL};
    const cx_proc_spec spec = {.argv = argv, .timeout_ms = waits ? RUN_MS : SYSTEMCTL_MS};
    cx_err ignored; /* the check `backup` goes on naming the failed unit */

    return cx_proc_run(&spec, &result, &ignored) && result.status == 0;
}

/* Only a new run shows whether the loss was all that made a timer fail. A timer that somebody has stopped is left alone. */
bool backup_retry_failed_timers(const cx_run *run, bool waits)
{
    static const char *const names[] = {"cx-backup", "cx-backup-services"};
    bool has_retried = false;

    if (geteuid() != 0 || !cx_config_uses_systemd(run->config_path))
        return false;
    for (size_t i = 0; i < CX_COUNT(names); i++) {
        if (!run_systemctl("is-failed", names[i], "service", false) ||
            !run_systemctl("is-active", names[i], "timer", false) ||
            !run_systemctl("start", names[i], "service", waits))
            continue;
        cx_remark(run, "%s.service had failed, and %s again", names[i], waits ? "has run" : "runs");
        has_retried = true;
    }
    return has_retried;
}

/* It does not ask the storage: only what the user has been told is confirmed. */
static bool confirm_findings(cx_run *run, const void *parsed, cx_err *err)
{
    const cx_list *given = &((const struct confirm_options *)parsed)->repos;
    CX_AUTO(cx_free) char *folder = cx_backup_cache_folder();
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_findings_close) cx_findings findings = {0};
    CX_AUTO(cx_list_free) cx_list of_policy = {0};
    CX_AUTO(cx_json_free) json_t *before = json_array(), *left = json_array(), *document = NULL;
    const cx_list *dests = given->count > 0 ? given : &of_policy;
    json_t *confirmed, *finding;
    size_t at;

    if (!backup_config(run, &config, err) ||
        !cx_findings_open(config, folder, !run->dry_run, &findings, err))
        return false;
    cx_findings_list_own(&findings, NULL, before);
    if (given->count == 0 && !backup_policy_destinations(config, &of_policy, err) &&
        json_array_size(before) == 0)
        return false;
    if (of_policy.count > 0 && cx_exists(config->data_dir) && access(config->data_dir, W_OK) != 0)
        return cx_fail_errno(err, "write to %s", config->data_dir) ||
               cx_hint(err, "run this with sudo");
    json_object_set_new(findings.record, "was_damaged", json_false());
    for (size_t i = 0; i < dests->count; i++)
        if (!confirm_destination(config, &findings, dests->items[i], given->count == 0, before,
                                 left) &&
            given->count > 0)
            return cx_fail(err, CX_NOT_FOUND, "--repo: this user knows no backups at %s",
                           dests->items[i]);
    if (!cx_findings_save(&findings, err))
        return false;
    confirmed = json_array();
    json_array_foreach (before, at, finding)
        if (cx_json_find(left, "kind", cx_json_text_or_empty(finding, "kind")) == NULL)
            json_array_append_new(confirmed, json_pack("{s:O, s:O, s:O}", "kind",
                                                       json_object_get(finding, "kind"), "repo",
                                                       json_object_get(finding, "repo"), "count",
                                                       json_object_get(finding, "count")));
    backup_remark_findings(run, left);
    if (json_array_size(confirmed) > 0 && !run->dry_run)
        backup_retry_failed_timers(run, false);
    document = json_pack("{s:b, s:o}", "changed", json_array_size(confirmed) > 0 && !run->dry_run,
                         "confirmed", confirmed);
    return cx_emit(run, document, err);
}

const cx_command backup_confirm = {
    .name = "confirm",
    .summary = "accept that backups are gone or damaged, so that the checks stop reporting them",
    .description =
        "Ends the findings of caxton backup status about backups that are gone, damaged, signed by "
        "another key, dated in the future, or not opened by the kit. It changes nothing in the "
        "storage. Where all backups are gone, new ones are made again. If the newest backup is "
        "among them, the host is not recoverable until the next one. A systemd timer of backups "
        "whose last run has failed runs again at once.",
    .options = options,
    .options_size = sizeof(struct confirm_options),
    .changes = true,
    .run = confirm_findings,
};
