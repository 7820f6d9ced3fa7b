/* prune: removes what is not kept any more. */
#include "backup.h"
#include "base/time.h"

struct prune_options {
    backup_place place;
    const char *keep_full, *keep_incremental;
    cx_retention_policy keep; /* by number */
    int64_t grace_ms;
    const char *trusted_key;
    cx_list discard;
    int64_t wait_ms;
};

static const cx_option options[] = {
    {"keep-full", CX_TEXT(struct prune_options, keep_full), "DUR", NULL,
     "how long full backups are kept; default: 30d, unless another --keep option gives a number "
     "of backups"},
    {"keep-incremental", CX_TEXT(struct prune_options, keep_incremental), "DUR", NULL,
     "how long incremental backups are kept; default: 7d, or as above"},
    {"keep-last", CX_INT(struct prune_options, keep.last), "N", NULL, "keep the newest N"},
    {"keep-daily", CX_INT(struct prune_options, keep.daily), "N", NULL,
     "keep the newest backup of each of the last N days with backups"},
    {"keep-weekly", CX_INT(struct prune_options, keep.weekly), "N", NULL, "the same for N weeks"},
    {"keep-monthly", CX_INT(struct prune_options, keep.monthly), "N", NULL,
     "the same for N months"},
    {"grace", CX_DURATION(struct prune_options, grace_ms), "DUR", "24h",
     "remove segments after no backup has used them for this long"},
    {"discard", CX_LIST(struct prune_options, discard), "ID", NULL,
     "remove this backup whatever its age (but never the last good full one)"},
    {"trusted-key", CX_TEXT(struct prune_options, trusted_key), "FILE", NULL,
     "minisign public key: the last good full backup must be signed by it"},
    BACKUP_PLACE_OPTIONS(struct prune_options, place),
    {"wait", CX_DURATION(struct prune_options, wait_ms), "DUR", "0s",
     "wait this long for another writer to end"},
    {0},
};

static json_t *backup_to_json(const cx_pruned_backup *backup)
{
    return json_pack("{s:s, s:s, s:o, s:s}", "id", backup->id, "type",
                     backup->is_full ? "full" : "incremental", "arrived_at",
                     cx_json_time(backup->arrived_ms), "reason", backup->reason);
}

static json_t *pruned_to_json(const cx_pruned *pruned, bool dry_run)
{
    json_t *kept = json_array();
    json_t *removed = json_array();

    for (size_t i = 0; i < pruned->count; i++)
        json_array_append_new(pruned->backups[i].kept ? kept : removed,
                              backup_to_json(&pruned->backups[i]));
    return json_pack(
        "{s:b, s:o, s:o, s:I, s:I, s:I}", "changed",
        !dry_run && pruned->backups_removed + pruned->segments_removed > 0, "kept", kept, "removed",
        removed, "segments_removed", (json_int_t)pruned->segments_removed, "segments_pending",
        (json_int_t)pruned->segments_pending, "removed_bytes", (json_int_t)pruned->bytes_removed);
}

bool backup_prune_repo(const cx_run *run, const cx_retention_policy *retention, int64_t grace_ms,
                       cx_repo *repo, const char *trusted_key, const cx_list *discard,
                       int64_t wait_ms, json_t **document, cx_err *err)
{
    CX_AUTO(cx_pruned_free) cx_pruned pruned = {0};
    cx_minisign_public key;
    bool is_trusted = false;
    cx_prune_spec spec = {
        .repo = repo,
        .key = &key,
        .retention = *retention,
        .grace_ms = grace_ms,
        .discard = discard,
        .lock_wait_ms = wait_ms,
        .dry_run = run->dry_run,
    };

    if (!backup_trusted_key(run, trusted_key, repo, &key, &is_trusted, err) ||
        !cx_prune(&spec, &pruned, err))
        return false;
    *document = pruned_to_json(&pruned, run->dry_run);
    return true;
}

static bool read_age(const char *option, const char *text, int64_t fallback_ms, int64_t *age_ms,
                     cx_err *err)
{
    *age_ms = fallback_ms;
    return text == NULL || cx_duration_parse(text, age_ms, err) || cx_wrap(err, "%s", option);
}

static bool prune_backups(cx_run *run, const void *parsed, cx_err *err)
{
    const int64_t day_ms = 24 * 60 * 60 * 1000;
    const struct prune_options *option = parsed;
    cx_retention_policy keep = option->keep;
    bool by_number = cx_retention_by_number(&keep);
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_repo_close) cx_repo *repo = NULL;
    CX_AUTO(cx_json_free) json_t *document = NULL;
    int64_t pending;

    if (!read_age("--keep-full", option->keep_full, by_number ? 0 : 30 * day_ms, &keep.keep_full_ms,
                  err) ||
        !read_age("--keep-incremental", option->keep_incremental, by_number ? 0 : 7 * day_ms,
                  &keep.keep_incremental_ms, err) ||
        !backup_config(run, &config, err) ||
        !backup_open_repo(config, &option->place, &repo, err) ||
        !backup_prune_repo(run, &keep, option->grace_ms, repo, option->trusted_key,
                           &option->discard, option->wait_ms, &document, err))
        return false;
    pending = cx_json_int_or_zero(document, "segments_pending");
    if (pending > 0 && !run->dry_run)
        cx_remark(
            run,
            "%lld stored segments that no backup needs stay until their grace period is over; "
            "--grace 0s removes them at once",
            (long long)pending);
    return cx_emit(run, document, err);
}

const cx_command backup_prune = {
    .name = "prune",
    .summary = "remove old backups, and the stored data that only they needed",
    .description =
        "A backup stays when one of the --keep options keeps it. Its age counts from its arrival, "
        "by the storage's clock; days, weeks and months are those in which it was made. The last "
        "good full backup is always kept. Stored data is removed when no backup has used it for "
        "the grace "
        "period. If this command is killed, the repository stays intact, and the next run goes on.",
    .options = options,
    .options_size = sizeof(struct prune_options),
    .changes = true,
    .run = prune_backups,
};
