/* safety: tries whether this host can destroy its backups. */
#include "safety.h"

#include "base/time.h"
#include "config/workstation.h"
#include "findings.h"
#include "repo/store/s3_safety.h"

static const char *find_weakness(const cx_s3_rights *rights, const cx_s3_rules *rules,
                                 const char **kind)
{
    const struct {
        bool applies;
        const char *kind, *reason;
    } rows[] = {
        {!rights->has_versions, "no_versions", "the storage keeps no old versions"},
        {rights->may_delete_versions, "deletes_versions", "the key may delete old versions"},
        {rights->may_move_versions, "deletes_versions",
         "the key may rename objects with all their old versions, so that nobody finds them"},
        {rights->may_read_policy, "owns_bucket",
         "the key is not denied the bucket's policy, so it may be able to give itself any right"},
        {rules->expires_current, "expires", "a lifecycle rule removes objects that are in use"},
        {!rights->may_read_versions, "versions_unknown",
         "the key may not list and read old versions, so nobody would be told of harm"},
        {!rules->is_known, "rules_unknown", "the key may not read for how long old versions stay"},
    };

    for (size_t i = 0; i < CX_COUNT(rows); i++)
        if (rows[i].applies) {
            *kind = rows[i].kind;
            return rows[i].reason;
        }
    *kind = "safe";
    return NULL;
}

/* `safe_days` is the longest protection since the last confirmation. A bucket without a rule may get any. */
static void note_protection(json_t *entry, const char *weakness, int64_t days)
{
    const int64_t safe_days = cx_json_int_or_zero(entry, "safe_days");
    CX_AUTO(cx_free)
    char *shorter = days > 0 && days < safe_days
                        ? cx_format("old versions stayed for %lld days, and now for %lld",
                                    (long long)safe_days, (long long)days)
                        : NULL;

    cx_findings_set_state(entry, "unprotected", safe_days > 0 ? weakness ?: shorter : NULL);
    if (weakness == NULL && (days ?: 1) > safe_days)
        json_object_set_new(entry, "safe_days", json_integer(days ?: 1));
}

/* An outage must not end a protection, nor page. So it is noted only where no trial has ever worked. */
static void note_untried(const cx_run *run, cx_repo *repo, const cx_err *failure)
{
    CX_AUTO(backup_close_entry) backup_entry entry = backup_open_entry(run, repo, true);
    const json_t *last = json_object_get(entry.json, "safety");

    if (last == NULL || cx_json_has_text(last, "kind", "untried"))
        json_object_set_new(entry.json, "safety",
                            json_pack("{s:o, s:s, s:o}", "at", cx_json_time(cx_wall_ms()), "kind",
                                      "untried", "reason", cx_json_text(failure->message)));
}

bool backup_try_safety(const cx_run *run, cx_repo *repo, bool is_pruned_elsewhere, json_t **safety,
                       cx_err *err)
{
    CX_AUTO(cx_free)
    char *probe = cx_repo_key(repo, "probe"), *prefix = cx_repo_key(repo, "%s", "");
    cx_s3 *bucket = cx_dest_bucket(repo->dest);
    cx_s3_rights rights = {0};
    cx_s3_rules rules = {0};
    const char *kind, *weakness;
    cx_err ignored;

    if (bucket == NULL) {
        rights.may_delete = is_pruned_elsewhere && backup_check_may_delete(repo, &ignored);
    } else if (!cx_s3_try_rights(bucket, probe, &rights, err) ||
               !cx_s3_read_rules(bucket, prefix, &rules, err)) {
        note_untried(run, repo, err);
        return cx_wrap(err, "%s", cx_dest_name(repo->dest));
    }
    weakness = find_weakness(&rights, &rules, &kind);

    CX_AUTO(backup_close_entry) backup_entry entry = backup_open_entry(run, repo, true);
    CX_AUTO(cx_json_free)
    json_t *found = json_pack("{s:o, s:s, s:s?, s:o, s:b}", "at", cx_json_time(cx_wall_ms()),
                              "kind", kind, "reason", weakness, "days",
                              rules.days > 0 ? json_integer(rules.days) : json_null(), "grows",
                              rights.has_versions && rules.is_known && rules.days == 0);

    if (weakness == NULL)
        json_object_del(entry.json, "accepted_safety");
    if (cx_json_has_text(entry.json, "accepted_safety", kind))
        json_object_set_new(found, "accepted", json_true());
    json_object_set(entry.json, "safety", found);
    note_protection(entry.json, weakness, rules.days);
    cx_findings_set_state(entry.json, "expiring", rules.expires_current ? "" : NULL);
    cx_findings_set_state(entry.json, "deletable",
                          is_pruned_elsewhere && rights.may_delete ? weakness : NULL);
    if (safety != NULL)
        *safety = json_copy(found);
    return true;
}

struct safety_options {
    bool accept;
};

static const cx_option options[] = {
    {"accept", CX_FLAG(struct safety_options, accept), NULL, NULL,
     "accept the weakness that it finds: the note in caxton status ends, until there is another"},
    {0},
};

static void accept_weakness(const cx_run *run, cx_repo *repo, json_t *safety)
{
    CX_AUTO(backup_close_entry) backup_entry entry = backup_open_entry(run, repo, true);

    if (entry.json == NULL || cx_json_has_text(safety, "kind", "safe"))
        return;
    json_object_set_new(safety, "accepted", json_true());
    json_object_set(entry.json, "accepted_safety", json_object_get(safety, "kind"));
    json_object_set_new(entry.json, "safety", json_copy(safety));
}

static bool try_destinations(cx_run *run, const void *parsed, cx_err *err)
{
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(backup_close_repos) backup_repos repos = {0};
    CX_AUTO(cx_json_free) json_t *policy = NULL, *list = json_array(), *document = NULL;

    if (!cx_need_host(run->config_path, err) || !backup_config(run, &config, err) ||
        !cx_policy_load("backup", NULL, config, &policy, err) ||
        !backup_open_repos(config, &(backup_place){.is_written = true}, &repos, err))
        return false;
    for (size_t i = 0; i < repos.count; i++) {
        const json_t *destination =
            json_array_get(json_object_get(json_object_get(policy, "backup"), "destinations"), i);
        json_t *safety;

        if (!backup_try_safety(run, repos.items[i],
                               json_is_true(json_object_get(destination, "pruned_elsewhere")),
                               &safety, err))
            return false;
        if (((const struct safety_options *)parsed)->accept)
            accept_weakness(run, repos.items[i], safety);
        json_object_set_new(safety, "repo", cx_json_text(cx_dest_name(repos.items[i]->dest)));
        json_array_append_new(list, safety);
    }
    document = json_pack("{s:O}", "destinations", list);
    return cx_emit(run, document, err);
}

const cx_command backup_safety = {
    .name = "safety",
    .summary = "try whether the backups are safe from this host; the upkeep does this once a day",
    .description =
        "In each bucket of the policy it stores and deletes an empty object, tries to rename it, "
        "to delete its "
        "delete marker and to read the bucket's policy, and reads the lifecycle rules. It changes "
        "no setting. `kind` is safe only if the bucket lists versions and all three tries are "
        "refused; "
        "`days` says for how long. caxton status shows the result.",
    .options = options,
    .options_size = sizeof(struct safety_options),
    .run = try_destinations,
};
