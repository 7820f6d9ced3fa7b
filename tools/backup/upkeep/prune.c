/* prune: removes what is not kept any more. */
#include "backup/common/backup.h"
#include "backup/findings/findings.h"
#include "backup/survey/survey.h"
#include "base/time.h"
#include "config/recovery.h"

enum { REMARKS_MAX = 10 };

static const int64_t full_ms = INT64_C(30) * 86400 * 1000,
                     incremental_ms = INT64_C(7) * 86400 * 1000, interim_ms = INT64_C(86400) * 1000;

struct prune_options {
    backup_place place;
    const char *keep_full, *keep_incremental;
    cx_retention_policy keep; /* by number, and keep_interim_ms */
    int64_t grace_ms;
    const char *trusted_key, *ca_cert;
    cx_list discard;
    int64_t wait_ms;
    bool all_names, all_nodes, allow_missing, accept_loss, discard_doubtful, discard_taken_back;
};

static const cx_option options[] = {
    {"keep-full", CX_TEXT(struct prune_options, keep_full), "DUR", NULL,
     "how long full backups are kept; default: 30d, unless another --keep option gives a number "
     "of backups"},
    {"keep-incremental", CX_TEXT(struct prune_options, keep_incremental), "DUR", NULL,
     "how long incremental backups are kept; default: 7d, or as above"},
    {"keep-interim", CX_DURATION(struct prune_options, keep.keep_interim_ms), "DUR", NULL,
     "how long the backups between the full hours are kept; give 1d or more, or the host reports a "
     "loss. Default: as other incremental backups"},
    {"keep-last", CX_INT(struct prune_options, keep.last), "N", NULL, "keep the newest N"},
    {"keep-daily", CX_INT(struct prune_options, keep.daily), "N", NULL,
     "keep the newest backup of each of the last N days with backups"},
    {"keep-weekly", CX_INT(struct prune_options, keep.weekly), "N", NULL, "the same for N weeks"},
    {"keep-monthly", CX_INT(struct prune_options, keep.monthly), "N", NULL,
     "the same for N months"},
    {"keep-yearly", CX_INT(struct prune_options, keep.yearly), "N", NULL, "the same for N years"},
    {"grace", CX_DURATION(struct prune_options, grace_ms), "DUR", "24h",
     "remove stored data after no backup has used it for this long"},
    {"discard", CX_LIST(struct prune_options, discard), "BACKUP_ID", NULL,
     "remove this backup whatever its age (but never the node's last good full one); without a "
     "--keep option, no other"},
    {"accept-loss", CX_FLAG(struct prune_options, accept_loss), NULL, NULL,
     "keep the rest of the damaged backups, of all names, and stop reporting what they lack today; "
     "without a --keep option, remove no backup"},
    {"discard-doubtful", CX_FLAG(struct prune_options, discard_doubtful), NULL, NULL,
     "as --discard for each backup in `doubtful`, of all names; those that only lack data stay "
     "while their name has no good one"},
    {"discard-taken-back", CX_FLAG(struct prune_options, discard_taken_back), NULL, NULL,
     "as --discard for each backup of the new server of a move that was taken back"},
    {"trusted-key", CX_TEXT(struct prune_options, trusted_key), "FILE", NULL,
     "minisign public key: backups that it has not signed are never removed"},
    {"ca-cert", CX_TEXT(struct prune_options, ca_cert), "FILE", NULL,
     "ca.crt of the cluster: trust the keys that the node has proved with its certificate"},
    {"all-nodes", CX_FLAG(struct prune_options, all_nodes), NULL, NULL,
     "each name of each host of the cluster; without --ca-cert or --trusted-key, by the key in "
     "each host's directory in the storage"},
    {"all-names", CX_FLAG(struct prune_options, all_names), NULL, NULL,
     "each name in turn; default: the node's own backups, or each name where --repo has none of "
     "these"},
    {"allow-missing", CX_FLAG(struct prune_options, allow_missing), NULL, NULL,
     "remove stored data even if the storage lists no backup"},
    BACKUP_PLACE_OPTIONS(struct prune_options, place),
    {"wait", CX_DURATION(struct prune_options, wait_ms), "DUR", "0s",
     "wait this long for another prune to end"},
    {0},
};

static json_t *backup_to_json(const cx_pruned_backup *backup)
{
    return json_pack("{s:s, s:s?, s:s, s:o, s:s}", "id", backup->id, "name", backup->name, "type",
                     backup->is_full ? "full" : "incremental", "arrived_at",
                     cx_json_time(backup->arrived_ms), "reason", backup->reason);
}

static json_t *pruned_to_json(const cx_pruned *pruned, bool dry_run)
{
    json_t *kept = json_array();
    json_t *removed = json_array();
    json_t *doubtful = json_array();

    for (size_t i = 0; i < pruned->count; i++) {
        const cx_pruned_backup *backup = &pruned->backups[i];
        json_t *json = backup_to_json(backup);

        json_array_append_new(backup->kept ? kept : removed, json);
        if (backup->problem == NULL || !backup->kept)
            continue;
        json_object_set_new(json, "problem", cx_json_text(backup->problem));
        json_array_append(doubtful, json);
    }
    return json_pack("{s:b, s:o, s:o, s:o, s:I, s:I, s:I, s:o*}", "changed",
                     !dry_run && pruned->backups_removed + pruned->segments_removed +
                                         pruned->losses_accepted >
                                     0,
                     "kept", kept, "doubtful", doubtful, "removed", removed, "segments_removed",
                     (json_int_t)pruned->segments_removed, "segments_pending",
                     (json_int_t)pruned->segments_pending, "removed_bytes",
                     (json_int_t)pruned->bytes_removed, "clock_problem",
                     pruned->clock_problem != NULL ? cx_json_text(pruned->clock_problem) : NULL);
}

static int64_t retention_ms(const json_t *backup, const char *entry, int64_t fallback_ms)
{
    const json_t *schedule = json_object_get(backup, "schedule");
    const json_t *seconds = json_object_get(json_object_get(schedule, entry), "retention_seconds");

    return json_is_number(seconds) ? (int64_t)(json_number_value(seconds) * 1000) : fallback_ms;
}

cx_retention_policy backup_retention(const json_t *backup)
{
    const json_t *keep = json_object_get(backup, "keep");

    return (cx_retention_policy){
        .keep_full_ms = retention_ms(backup, "full_backup", full_ms),
        .keep_incremental_ms = retention_ms(backup, "incremental_backup", incremental_ms),
        .keep_interim_ms = backup != NULL ? interim_ms : 0,
        .last = cx_json_int_or_zero(keep, "last"),
        .daily = cx_json_int_or_zero(keep, "daily"),
        .weekly = cx_json_int_or_zero(keep, "weekly"),
        .monthly = cx_json_int_or_zero(keep, "monthly"),
        .yearly = cx_json_int_or_zero(keep, "yearly"),
    };
}

cx_retention_policy backup_widen_retention(cx_retention_policy keep)
{
    if (keep.keep_full_ms < full_ms)
        keep.keep_full_ms = full_ms;
    if (keep.keep_incremental_ms < incremental_ms)
        keep.keep_incremental_ms = incremental_ms;
    keep.keep_interim_ms = 0;
    return keep;
}

/* Who may write but not delete would leave a lock, and backups that are half removed. This leaves one empty object. */
bool backup_check_may_delete(cx_repo *repo, cx_err *err)
{
    CX_AUTO(cx_free) char *key = cx_repo_key(repo, "probe");

    if (!cx_repo_check_exists(repo, err))
        return false;
    (void)!cx_dest_put(repo->dest, key, cx_bytes_of(""), CX_PUT_NEW,
                       err); /* the disk may be full */
    return cx_dest_remove(repo->dest, key, err) || cx_wrap(err, "try to delete");
}

static bool prune_sparing_given_up(const cx_run *run, cx_prune_spec spec, cx_pruned *pruned,
                                   cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *given_up = NULL;

    if (!cx_recovery_read_given_up(run->config_path, spec.repo->node_id, &given_up, err))
        return false;
    spec.given_up = given_up;
    spec.before_removal = backup_note_removals;
    spec.arg = run;
    return cx_prune(&spec, pruned, err);
}

bool backup_prune_repo(const cx_run *run, const cx_prune_spec *spec, json_t **document, cx_err *err)
{
    CX_AUTO(cx_pruned_free) cx_pruned pruned = {0};
    size_t doubts = 0;

    if (!backup_check_not_moving(run, err) ||
        (spec->names == NULL &&
         !backup_check_recovered(
             run, spec->repo->node_id, spec->repo->name,
             spec->all_names || (spec->repo->finds_name && spec->repo->name == NULL), err)) ||
        (!spec->dry_run && !backup_check_may_delete(spec->repo, err)) ||
        !prune_sparing_given_up(run, *spec, &pruned, err)) {
        backup_note_pruned(run, spec, &pruned, err);
        return false;
    }
    backup_note_pruned(run, spec, &pruned, NULL);
    for (size_t i = 0; i < pruned.count; i++)
        if (pruned.backups[i].problem != NULL && pruned.backups[i].kept && doubts++ < REMARKS_MAX)
            cx_remark(run, "%s stays: %s", pruned.backups[i].id, pruned.backups[i].problem);
    if (doubts > 0)
        cx_remark(run,
                  "%zu backups are not known to be good, see `doubtful`: sudo caxton backup verify "
                  "--all says how to repair damaged ones, sudo caxton backup prune --accept-loss "
                  "keeps what is left of them, and --discard-doubtful removes them",
                  doubts);
    if (pruned.holds_data)
        cx_remark(run, "unused data stays, since it is not known what a doubtful backup needs; "
                       "sudo caxton backup prune --all-names --dry-run names it");
    if (pruned.clock_problem != NULL)
        cx_remark(run, "nothing expires, since %s: set the wrong clock, and make a backup",
                  pruned.clock_problem);
    if (!spec->is_timed)
        backup_remark_other_names(run, spec->repo, &pruned.other_names);
    *document = pruned_to_json(&pruned, spec->dry_run);
    return true;
}

static bool read_age(const char *option, const char *text, int64_t fallback_ms, int64_t *age_ms,
                     cx_err *err)
{
    *age_ms = fallback_ms;
    return text == NULL || cx_duration_parse(text, age_ms, err) || cx_wrap(err, "%s", option);
}

/* Without a --keep option nothing goes that the timer would keep; with --discard, nothing else at all. */
static bool choose_retention(const struct prune_options *option, const cx_config *config,
                             cx_retention_policy *keep, cx_err *err)
{
    bool by_number = cx_retention_by_number(&option->keep);
    CX_AUTO(cx_json_free) json_t *policy = NULL;

    *keep = option->keep;
    if (by_number || option->keep_full != NULL || option->keep_incremental != NULL)
        return read_age("--keep-full", option->keep_full, by_number ? 0 : full_ms,
                        &keep->keep_full_ms, err) &&
               read_age("--keep-incremental", option->keep_incremental,
                        by_number ? 0 : incremental_ms, &keep->keep_incremental_ms, err);
    if (option->discard.count > 0 || option->discard_doubtful || option->discard_taken_back ||
        option->accept_loss) {
        keep->keep_full_ms = keep->keep_incremental_ms = INT64_MAX;
        return true;
    }
    if (!cx_policy_load("backup", NULL, config, &policy, err))
        return false;
    *keep = backup_widen_retention(backup_retention(json_object_get(policy, "backup")));
    keep->keep_interim_ms = option->keep.keep_interim_ms;
    return true;
}

static bool choose_key(const cx_run *run, const struct prune_options *option, cx_repo *repo,
                       cx_minisign_public *key, cx_err *err)
{
    bool is_trusted;

    if (option->ca_cert != NULL)
        return backup_survey_signers(repo, option->ca_cert, key, err);
    if (option->all_nodes && option->trusted_key == NULL) /* this machine's key is not theirs */
        return cx_repo_sign_key(repo, key, err);
    return backup_trusted_key(run, option->trusted_key, repo, key, &is_trusted, err);
}

static bool prune_node(const cx_run *run, const struct prune_options *option,
                       const cx_config *config, const cx_retention_policy *retention,
                       const backup_place *place, json_t **document, cx_err *err)
{
    CX_AUTO(cx_repo_close) cx_repo *repo = NULL;
    cx_minisign_public key;
    cx_prune_spec spec = {
        .key = &key,
        .retention = *retention,
        .all_names =
            option->all_names ||
            (place->name == NULL && (option->all_nodes || option->accept_loss ||
                                     option->discard_doubtful || option->discard_taken_back)),
        .accepts_loss = option->accept_loss,
        .discards_doubtful = option->discard_doubtful,
        .discards_taken_back = option->discard_taken_back,
        .allow_missing = option->allow_missing,
        .grace_ms = option->grace_ms,
        .discard = &option->discard,
        .lock_wait_ms = option->wait_ms,
        .dry_run = run->dry_run,
    };

    if (!backup_open_repo(config, place, &repo, err) || !choose_key(run, option, repo, &key, err))
        return false;
    spec.repo = repo;
    if (!option->all_nodes)
        backup_note_listing(run, repo, NULL);
    return backup_prune_repo(run, &spec, document, err);
}

/* Joins the lists, whose backups get the node's id, and adds up the numbers. */
static void add_document(json_t *total, json_t *document, const char *node_id)
{
    const char *name;
    json_t *value, *backup;
    size_t at;

    json_object_foreach (document, name, value) {
        json_t *sum = json_object_get(total, name);

        json_array_foreach (value, at, backup) {
            json_object_set_new(backup, "node_id", json_string(node_id));
            json_array_append(sum, backup);
        }
        if (json_is_integer(value))
            json_integer_set(sum, json_integer_value(sum) + json_integer_value(value));
        else if (json_is_true(value) || json_is_string(value))
            json_object_set(total, name, value);
    }
}

/* A node that fails does not keep the others from being pruned. */
static bool prune_nodes(const cx_run *run, const struct prune_options *option,
                        const cx_config *config, const cx_retention_policy *retention,
                        json_t **total, cx_err *err)
{
    CX_AUTO(cx_repo_close) cx_repo *any = NULL;
    CX_AUTO(cx_list_free) cx_list nodes = {0};
    backup_place place = option->place;

    place.node_id = "any"; /* only the cluster is to be found */
    if (!backup_open_repo(config, &place, &any, err))
        return false;

    CX_AUTO(cx_free) char *prefix = cx_format("%s/", any->cluster);
    json_t *failed = json_array();

    *total = pruned_to_json(&(cx_pruned){0}, run->dry_run);
    json_object_set_new(*total, "failed", failed);
    if (!cx_dest_folders(any->dest, prefix, &nodes, err))
        return false;
    place.cluster = any->cluster;
    for (size_t i = 0; i < nodes.count; i++) {
        CX_AUTO(cx_json_free) json_t *document = NULL;

        place.node_id = nodes.items[i];
        if (prune_node(run, option, config, retention, &place, &document, err)) {
            add_document(*total, document, place.node_id);
            continue;
        }
        if (cx_interrupted())
            return false;
        document = cx_err_to_json(err);
        json_object_set_new(document, "node_id", cx_json_text(place.node_id));
        json_array_append(failed, document);
        cx_remark(run, "%s is not pruned: %s", place.node_id, err->message);
    }
    return nodes.count > 0 || cx_fail(err, CX_NOT_FOUND, "%s has no node of cluster %s",
                                      cx_dest_name(any->dest), any->cluster);
}

static bool prune_backups(cx_run *run, const void *parsed, cx_err *err)
{
    const struct prune_options *option = parsed;
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_json_free) json_t *document = NULL;
    cx_retention_policy retention;
    int64_t pending;

    if (option->place.name != NULL && option->all_names)
        return cx_fail(err, CX_USAGE, "prune: --name or --all-names, not both");
    if (option->ca_cert != NULL && option->trusted_key != NULL)
        return cx_fail(err, CX_USAGE, "prune: --ca-cert or --trusted-key, not both");
    if (option->all_nodes && (option->place.node_id != NULL || option->discard.count > 0))
        return cx_fail(err, CX_USAGE,
                       "prune: --all-nodes goes with neither --node-id nor --discard");
    if (!backup_config(run, &config, err) || !choose_retention(option, config, &retention, err) ||
        !(option->all_nodes
              ? prune_nodes(run, option, config, &retention, &document, err)
              : prune_node(run, option, config, &retention, &option->place, &document, err)))
        return false;
    run->answer_no =
        json_array_size(json_object_get(document, "doubtful")) > 0 ||
        (json_object_get(document, "clock_problem") != NULL && option->discard.count == 0) ||
        json_array_size(json_object_get(document, "failed")) > 0;
    pending = cx_json_int_or_zero(document, "segments_pending");
    if (pending > 0 && !run->dry_run)
        cx_remark(run,
                  "%lld stored objects that no backup needs stay until their grace period is over; "
                  "--grace 0s removes them at once",
                  (long long)pending);
    return cx_emit(run, document, err);
}

const cx_command backup_prune = {
    .name = "prune",
    .summary = "remove old backups, and the stored data that only they needed",
    .description =
        "The backups of each name are judged on their own. A backup stays when one of the --keep "
        "options keeps it; without any, when the defaults or the policy keep it. It is old when "
        "both its signed time and its arrival at the storage are; days, weeks, months and years "
        "are those in "
        "which it was made. The last good full backup is always kept. Stored data is removed when "
        "no backup has used it for the grace period. Backups can be made meanwhile. If this "
        "command is killed, the storage stays intact, and the next run goes on. Exit status 1: "
        "some backups are damaged, unreadable, dated in the future or signed by another key. They "
        "are in `doubtful`, and take no good backup's place. A signed one that lacks data expires "
        "once a newer good one exists; the others stay until they are discarded. Or the clocks of "
        "the storage and the host are over an hour apart, and nothing expires: see "
        "`clock_problem`. Or, with --all-nodes, some nodes "
        "could not be pruned: they are in `failed`.",
    .options = options,
    .options_size = sizeof(struct prune_options),
    .changes = true,
    .run = prune_backups,
};
