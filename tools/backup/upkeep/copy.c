/* copy: backups as they stand, to another destination. */
#include "copy.h"

#include <string.h>

#include "backup/findings/findings.h"
#include "backup/findings/safety.h"
#include "backup/records/records.h"
#include "base/interrupt.h"
#include "base/time.h"
#include "repo/store/s3.h"

struct copy_options {
    backup_place place;
    const char *to, *as_of;
    const char *trusted_key;
    const char *progress;
    int64_t wait_ms;
    bool all;
    bool latest;
};

static const cx_option options[] = {
    {"to", CX_TEXT(struct copy_options, to), "DEST", NULL, "the storage to copy to"},
    {"as-of", CX_TEXT(struct copy_options, as_of), "TIME", NULL,
     "read a bucket with versions as it was then; without --to, put its backups back"},
    {"all", CX_FLAG(struct copy_options, all), NULL, NULL, "every backup"},
    {"latest", CX_FLAG(struct copy_options, latest), NULL, NULL, "the newest one (the default)"},
    {"trusted-key", CX_TEXT(struct copy_options, trusted_key), "FILE", NULL,
     "minisign public key of the node; default: as for caxton backup verify"},
    BACKUP_PLACE_OPTIONS(struct copy_options, place),
    CX_DEST_UPLOAD_OPTION(struct copy_options, place.limits),
    CX_DEST_DOWNLOAD_OPTION(struct copy_options, place.limits),
    {"progress", CX_CHOICE(struct copy_options, progress), "auto|json|none", "auto",
     "auto: a bar when stderr is a terminal"},
    {"wait", CX_DURATION(struct copy_options, wait_ms), "DUR", "0s",
     "wait this long for a prune in that storage to end"},
    {0},
};

static void close_copying(struct copying *copying)
{
    cx_running_end(&copying->running, false);
    cx_repo_lock_release(&copying->lock);
    cx_segments_close(&copying->segments);
    cx_stored_backups_free(&copying->there);
    cx_repo_close(&copying->to);
    cx_repo_close(&copying->from);
}

bool copy_is_doubtful(const struct copying *copying, const struct copied *copied,
                      int64_t arrived_ms)
{
    return copied->there != NULL &&
           (cx_dest_folder(copying->to->dest) != NULL || arrived_ms > copied->there->arrived_ms);
}

bool copy_go_on(struct copying *copying, cx_err *err)
{
    const int64_t now_ms = cx_now_ms();

    cx_progress_set(&copying->progress, copying->stored_bytes, now_ms);
    if (cx_interrupted())
        return cx_fail(err, CX_INTERRUPTED, "interrupted");
    return (copying->lock == NULL || cx_repo_lock_renew(copying->lock, now_ms, err)) &&
           (copying->running == NULL || cx_running_renew(copying->running, now_ms, err));
}

static const cx_stored_backup *find_backup(const cx_stored_backups *stored, const char *id)
{
    for (size_t i = 0; i < stored->count; i++)
        if (stored->items[i].is_complete && strcmp(stored->items[i].id, id) == 0)
            return &stored->items[i];
    return NULL;
}

/* The manifest comes last, so that what it names is there. One that is damaged at `to` is copied again. *damage is what the backup
 * lacks at both. */
static bool copy_backup(struct copying *copying, const char *id, json_t *document, cx_err *damage,
                        cx_err *err)
{
    CX_AUTO(cx_manifest_free) cx_manifest *manifest = NULL;
    struct copied copied = {.there = find_backup(&copying->there, id)};
    const bool was_there = copied.there != NULL;
    const int64_t before = copying->stored_bytes;
    cx_manifest_flaw flaw = {0};

    if (was_there && !cx_repo_manifest(copying->to, id, &copying->key, &manifest, NULL, err)) {
        if (!cx_repo_is_damage(err))
            return false;
        copied.there = NULL;
    }
    if (manifest == NULL &&
        !cx_repo_manifest(copying->from, id, &copying->key, &manifest, NULL, err)) {
        *damage = *err;
        return err->code == CX_CORRUPT || err->code == CX_MALFORMED;
    }
    copied.manifest = manifest;
    if (!(manifest->format == 1 ? copy_segments : copy_packs)(copying, &copied, err))
        return false;
    if (copied.there != NULL && manifest->format > 1 &&
        !cx_repo_mend_manifest(copying->to, id, &copying->key, copying->dry_run, &flaw, err))
        return false;
    if (copied.there == NULL && !copying->dry_run &&
        (!cx_repo_copy_manifest(copying->from, copying->to, id, &copying->key, err) ||
         (copying->running != NULL && !cx_running_check(copying->running, err))))
        return false;
    if (copied.there == NULL || flaw.object[0] != '\0' || copying->stored_bytes > before)
        json_array_append_new(json_object_get(document, was_there ? "repaired" : "copied"),
                              json_string(id));
    *damage = copied.damage;
    return true;
}

static bool choose_backups(const cx_run *run, const struct copy_options *option, cx_repo *from,
                           cx_list *ids, cx_err *err)
{
    for (size_t i = 0; i < run->arg_count; i++)
        cx_list_add(ids, run->args[i]);
    return ids->count > 0 || backup_choose_ids(from, option->all, option->all, ids, err);
}

static bool prepare_copy(struct copying *copying, cx_err *err)
{
    cx_dest_allow_new(copying->to->dest);
    for (size_t i = 0; i < copying->from->earlier_keys.count; i++)
        cx_earlier_keys_add(&copying->to->earlier_keys, &copying->from->earlier_keys.items[i]);
    copying->to->accepts_earlier_keys = copying->from->accepts_earlier_keys;
    return (copying->dry_run || cx_repo_prepare(copying->to, &copying->key, cx_wall_ms(), err)) &&
           cx_repo_all_backups(copying->to, &copying->there, err);
}

/* Of the policy's locations, the one that an alert has named is meant. */
static bool open_harmed(const cx_run *run, const cx_config *config, const backup_place *place,
                        cx_repo **repo, cx_err *err)
{
    CX_AUTO(backup_close_repos) backup_repos repos = {0};
    size_t at;

    if (!backup_open_repos(config, place, &repos, err))
        return false;
    for (at = repos.count - 1; at > 0 && !backup_is_harmed(run, repos.items[at]);)
        at--;
    *repo = CX_TAKE(repos.items[at]);
    return true;
}

/* Opens the bucket as it was at --as-of. Without --to, *to gets the bucket as it is. */
static bool open_earlier(const cx_run *run, const struct copy_options *option,
                         const cx_config *config, struct copying *copying, char **to, cx_err *err)
{
    CX_AUTO(cx_repo_close) cx_repo *present = NULL;
    CX_AUTO(cx_list_free) cx_list earlier = {0};
    backup_place place = option->place;
    char time[CX_TIME_TEXT_SIZE];
    int64_t as_of_ms;

    if (!cx_time_parse(option->as_of, &as_of_ms, err))
        return cx_fail(err, CX_USAGE, "--as-of: \"%.60s\" is not a time", option->as_of) ||
               cx_hint(err, "write it like 2026-12-01T02:00:00Z");
    if (!open_harmed(run, config, &place, &present, err))
        return false;
    if (cx_dest_bucket(present->dest) == NULL)
        return cx_fail(err, CX_USAGE, "--as-of: %s is no bucket", cx_dest_name(present->dest));
    if (*to == NULL) {
        *to = cx_strdup(present->dest_text);
        copying->undone_ms = as_of_ms;
    }
    cx_list_take(&earlier, cx_format("%s%cas_of=%s", present->dest_text,
                                     strchr(present->dest_text, '?') != NULL ? '&' : '?',
                                     cx_time_text(as_of_ms, time)));
    place.repos = earlier;
    return backup_open_repo(config, &place, &copying->from, err);
}

static bool open_copying(const cx_run *run, const struct copy_options *option,
                         const cx_config *config, struct copying *copying, cx_err *err)
{
    CX_AUTO(cx_free)
    char *to = option->to != NULL ? cx_policy_complete_dest(config, option->to) : NULL;
    bool is_trusted = false;

    return (option->as_of != NULL
                ? open_earlier(run, option, config, copying, &to, err)
                : backup_open_repo(config, &option->place, &copying->from, err)) &&
           backup_trusted_key(run, option->trusted_key, copying->from, &copying->key, &is_trusted,
                              err) &&
           cx_repo_open(to,
                        &(cx_repo_owner){.cluster = copying->from->cluster,
                                         .node_id = copying->from->node_id},
                        &copying->to, err) &&
           backup_limit(config, &option->place.limits, copying->to, err) &&
           prepare_copy(copying, err);
}

/* A note `removed` would let the next prune delete the backup again. */
static bool withdraw_removals(const struct copying *copying, const cx_list *ids, cx_err *err)
{
    for (size_t i = 0; i < copying->there.count; i++) {
        const cx_stored_backup *backup = &copying->there.items[i];
        CX_AUTO(cx_free)
        char *note = cx_repo_backup_key(copying->to, backup->format, backup->id, "removed");

        if (backup->is_removed && cx_list_has(ids, backup->id) &&
            !cx_dest_remove(copying->to->dest, note, err))
            return false;
    }
    return true;
}

/* Ends the alert, unless the bucket's history still shows harm, and lets the backups go on. */
static void end_harm(cx_run *run, const cx_config *config, struct copying *copying)
{
    CX_AUTO(cx_json_free) json_t *findings = json_array();

    cx_running_end(&copying->running, false);
    cx_repo_lock_release(&copying->lock);
    backup_note_put_back(run, copying->to, &copying->key, copying->undone_ms);
    backup_list_findings(config, &(backup_repos){&copying->to, 1}, findings);
    backup_remark_findings(run, findings);
    run->answer_no = cx_json_find(findings, "kind", "harmed") != NULL ||
                     cx_json_find(findings, "kind", "gone") != NULL;
    backup_retry_failed_timers(run, false);
}

static bool copy_backups(cx_run *run, const void *parsed, cx_err *err)
{
    const struct copy_options *option = parsed;
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(close_copying)
    struct copying copying = {.dry_run = run->dry_run, .wait_ms = option->wait_ms};
    CX_AUTO(cx_list_free) cx_list ids = {0};
    CX_AUTO(cx_json_free) json_t *document = NULL;
    json_t *copied = json_array(), *repaired = json_array();
    const bool puts_back = option->as_of != NULL && option->to == NULL && !run->dry_run;
    size_t damaged = 0;
    cx_err damage;

    document =
        json_pack("{s:b, s:o, s:o}", "changed", false, "copied", copied, "repaired", repaired);
    if (option->to == NULL && option->as_of == NULL)
        return cx_fail(err, CX_USAGE, "copy: --to is missing");
    if (!backup_config(run, &config, err) || !open_copying(run, option, config, &copying, err) ||
        !choose_backups(run, option, copying.from, &ids, err))
        return false;
    if (puts_back && !withdraw_removals(&copying, &ids, err))
        return false;
    copying.progress =
        cx_progress_start(run->quiet ? "none" : option->progress, "copying", 0, cx_now_ms());
    for (size_t i = 0; i < ids.count; i++) {
        cx_err lack = {0};

        if (!copy_backup(&copying, ids.items[i], document, &lack, err))
            return cx_wrap(err, "copy %s", ids.items[i]);
        if (lack.code != 0 && damaged++ == 0)
            cx_fail(&damage, CX_CORRUPT, "%s: %s", ids.items[i], lack.message);
    }
    cx_progress_end(&copying.progress, cx_now_ms());
    if (!run->dry_run && !record_copy_all(copying.from, copying.to, err))
        return cx_wrap(err, "copy the records for a recovery");
    if (damaged > 0) {
        cx_fail(
            err, CX_CORRUPT,
            "all that is intact was copied, but %zu backups are damaged in both storage locations, "
            "first %s",
            damaged, damage.message);
        return cx_hint(
            err, "sudo caxton backup verify --all --identity FILE names the files that are lost");
    }
    if (puts_back)
        end_harm(run, config, &copying);
    json_object_set_new(
        document, "changed",
        json_boolean(json_array_size(copied) + json_array_size(repaired) > 0 && !run->dry_run));
    json_object_set_new(document, "stored_bytes", json_integer(copying.stored_bytes));
    json_object_set_new(document, "repo", cx_json_text(cx_dest_name(copying.from->dest)));
    json_object_set_new(document, "to", cx_json_text(cx_dest_name(copying.to->dest)));
    backup_add_place(run, copying.to, document);
    return cx_emit(run, document, err);
}

const cx_command backup_copy = {
    .name = "copy",
    .arguments = "[ID…|-]",
    .ids = {.kind = "backup", .mode = CX_IDS_ALL},
    .summary = "copy backups unchanged to other storage, and repair those that are there",
    .description =
        "Nothing is decrypted or encrypted again, so no identity is needed. Signatures and digests "
        "are checked while copying. What that storage has already is not copied again, unless "
        "it is damaged or missing there: `repaired` names such backups. In a directory all of it "
        "is read to find out, elsewhere what caxton backup verify or a restore has found. The "
        "records that caxton recover needs are copied, too. With --as-of and without --to, a "
        "bucket gets back what was removed or replaced since then; without --repo, that is the one "
        "with the finding `harmed`. The finding ends, and the backups go on. Exit status 1: some "
        "are still harmed or gone.",
    .options = options,
    .options_size = sizeof(struct copy_options),
    .changes = true,
    .run = copy_backups,
};
