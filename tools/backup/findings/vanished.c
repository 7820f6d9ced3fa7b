/* Notices backups that have left the storage without a prune: part of findings.h. */
#include <string.h>

#include "base/io.h"
#include "base/time.h"
#include "findings.h"
#include "repo/removals.h"
#include "safety.h"

enum { DAY_MS = 24 * 60 * 60 * 1000 };

static bool is_gone(const json_t *entry, const char *id)
{
    return cx_json_has_text(cx_findings_fault(entry, id), "kind", "gone");
}

static bool is_confirmed(const json_t *entry, const char *id)
{
    return json_is_true(json_object_get(cx_findings_fault(entry, id), "confirmed"));
}

static bool is_newest(const json_t *entry, const char *id)
{
    return cx_json_has_text(json_object_get(entry, "newest"),
                            cx_json_text_or_empty(json_object_get(entry, "known"), id), id);
}

static void add_expired(const json_t *entry, const char *name, const cx_retention_policy *retention,
                        int64_t wall_ms, json_t *expired)
{
    json_t *known = json_object_get(entry, "known"), *each;
    CX_AUTO(cx_free)
    cx_retention_backup *backups = cx_alloc(json_object_size(known) + 1, sizeof *backups);
    CX_AUTO(cx_free)
    cx_retention_reason *reasons = cx_alloc(json_object_size(known) + 1, sizeof *reasons);
    CX_AUTO(cx_list_free) cx_list ids = {0};
    const char *id;

    json_object_foreach (known, id, each) {
        cx_retention_backup backup = {.is_full = cx_backup_is_full(id),
                                      .is_interim = cx_backup_is_interim(id),
                                      .is_good = true};

        if (strcmp(json_string_value(each), name) != 0 ||
            !cx_backup_id_time(id, &backup.created_ms) || backup.created_ms > wall_ms)
            continue;
        backup.arrived_ms = backup.created_ms;
        cx_prune_set_date(&backup);
        backups[ids.count] = backup;
        cx_list_add(&ids, id);
    }
    cx_retention_plan(backups, ids.count, retention, wall_ms, reasons);
    for (size_t i = 0; i < ids.count; i++)
        if (!cx_retention_keeps(reasons[i]) ||
            (reasons[i] == CX_RETENTION_LAST_FULL && !cx_retention_by_number(retention)))
            json_object_set_new(expired, ids.items[i], json_true());
}

static void note_present(json_t *entry, const cx_stored_backup *backup)
{
    const json_t *fault = cx_findings_fault(entry, backup->id);

    if (backup->is_complete)
        cx_findings_know(entry, backup->id, backup->name);
    if (fault == NULL || is_gone(entry, backup->id) || cx_json_has_text(fault, "kind", "future"))
        cx_findings_set_fault(entry, backup->id, backup->is_future ? "future" : NULL,
                              "this host's clock was wrong then, or is now");
}

/* Another process may have finished the backup after the listing. */
static bool has_arrived_since(cx_repo *repo, const char *id)
{
    CX_AUTO(cx_free) char *key = cx_repo_backup_key(repo, CX_MANIFEST_FORMAT, id, "manifest.json");
    cx_object object;
    cx_err ignored;

    return cx_dest_stat(repo->dest, key, &object, &ignored);
}

/* Returns the backups that were due, as keys: by the policy, or by the default retention of a prune elsewhere, which also lists
 * them in `removed`. NULL: the place is outside the policy, so no retention is known. New reference. */
static json_t *find_due(const backup_entry *entry, const cx_repo *repo, json_t *removed)
{
    const cx_retention_policy by_default = backup_retention(NULL);
    backup_terms terms;
    json_t *due, *value;
    const char *id;

    if (!backup_is_of_policy(entry->config, repo, &terms))
        return NULL;
    due = backup_find_expired(entry->json, &terms.retention, cx_wall_ms());

    CX_AUTO(cx_json_free)
    json_t *prunable = terms.is_pruned_elsewhere
                           ? backup_find_expired(entry->json, &by_default, cx_wall_ms())
                           : NULL;

    json_object_foreach (prunable, id, value)
        if (json_object_get(removed, id) != NULL)
            json_object_set(due, id, value);
    return due;
}

/* Whoever can remove a backup can write the storage's list of removals, too. So a removal that this host has not made is
 * believed only when it was due. Outside the policy the list has to do. */
static void judge_missing(const backup_entry *entry, cx_repo *repo, const cx_list *missing,
                          const json_t *half_removed, bool is_empty)
{
    CX_AUTO(cx_json_free) json_t *removed = NULL, *due = NULL;
    cx_err err;

    if (!cx_removals_read(repo, &removed, &err) && !is_empty && !cx_repo_is_damage(&err))
        return;
    due = find_due(entry, repo, removed);
    for (size_t i = 0; i < missing->count; i++) {
        const char *id = missing->items[i];
        const bool is_listed =
            json_object_get(removed, id) != NULL || json_object_get(half_removed, id) != NULL;
        const bool was_due = json_object_get(due, id) != NULL && !is_newest(entry->json, id) &&
                             !is_gone(entry->json, id);

        if (due == NULL ? is_listed : was_due) {
            cx_findings_forget(entry->json, id);
        } else if (!is_gone(entry->json, id) &&
                   (json_object_get(half_removed, id) != NULL || !has_arrived_since(repo, id))) {
            cx_findings_set_fault(entry->json, id, "gone", "");
            json_object_set_new(entry->json, "is_suspect", json_true());
        }
    }
}

/* A backup is written once, so a new time of arrival means that somebody has overwritten it. One of them stands for all. */
static void compare_arrival(json_t *entry, const cx_stored_backups *all)
{
    const json_t *last = json_object_get(entry, "last_listed");
    const cx_stored_backup *newest = NULL;

    for (size_t i = 0; i < all->count; i++) {
        const cx_stored_backup *backup = &all->items[i];

        if (cx_json_has_text(last, "id", backup->id) &&
            cx_json_int_or_zero(last, "arrived_ms") != backup->arrived_ms)
            json_object_set_new(entry, "is_suspect", json_true());
        if (backup->is_complete)
            newest = backup;
    }
    if (newest != NULL)
        json_object_set_new(entry, "last_listed",
                            json_pack("{s:s, s:I}", "id", newest->id, "arrived_ms",
                                      (json_int_t)newest->arrived_ms));
}

/* A loss that is confirmed stays on record while it is the newest backup of its name. */
static void compare_listing(const backup_entry *entry, cx_repo *repo, const cx_stored_backups *all)
{
    CX_AUTO(cx_json_free) json_t *absent = json_copy(json_object_get(entry->json, "known"));
    CX_AUTO(cx_json_free) json_t *half_removed = json_object();
    CX_AUTO(cx_list_free) cx_list missing = {0};
    json_t *newest = json_object_get(entry->json, "newest"), *name;
    const char *id;

    for (const cx_stored_backup *backup = all->items;
         backup != NULL && backup < all->items + all->count; backup++)
        if (backup->is_removed) {
            json_object_set_new(half_removed, backup->id, json_true());
        } else if (backup->is_complete || backup->has_manifest) {
            json_object_del(absent, backup->id);
            note_present(entry->json, backup);
        }
    json_object_foreach (absent, id, name) {
        if (!is_gone(entry->json, id) || !is_confirmed(entry->json, id))
            cx_list_add(&missing, id);
        else if (!is_newest(entry->json, id))
            cx_findings_forget(entry->json, id);
    }
    if (missing.count > 0)
        judge_missing(entry, repo, &missing, half_removed, all->count == 0);
    for (size_t i = all->count; i-- > 0;) /* in place of one that was discarded */
        if (all->items[i].is_complete && json_object_get(newest, all->items[i].name ?: "") == NULL)
            json_object_set_new(newest, all->items[i].name ?: "", cx_json_text(all->items[i].id));
}

static bool expects_backups(const cx_run *run, const cx_repo *repo)
{
    CX_AUTO(backup_close_entry) backup_entry entry = backup_open_entry(run, repo, false);
    const char *id;
    json_t *name;

    json_object_foreach (json_object_get(entry.json, "known"), id, name)
        if (!is_gone(entry.json, id) || !is_confirmed(entry.json, id))
            return true;
    return false;
}

/* Returns whether the backup is new to the record. */
static bool learn_missed(const cx_run *run, const cx_repo *repo)
{
    CX_AUTO(backup_close_entry) backup_entry entry = backup_open_entry(run, repo, true);
    CX_AUTO(cx_free) char *name = cx_backup_name(repo->missed_id, repo->node_id);

    if (json_object_get(json_object_get(entry.json, "known"), repo->missed_id) != NULL)
        return false;
    cx_findings_know(entry.json, repo->missed_id, name);
    return true;
}

/* Returns whether the listing gives a reason to look at the bucket's history. */
static bool note_listing(const cx_run *run, cx_repo *repo, const cx_stored_backups *all)
{
    CX_AUTO(backup_close_entry) backup_entry entry = backup_open_entry(run, repo, false);

    if (entry.json == NULL)
        return false;
    compare_listing(&entry, repo, all);
    compare_arrival(entry.json, all);
    /* Only a timed run starts this clock, so a host that was switched off is not late. */
    if (repo->view != NULL && json_object_get(entry.json, "upkeep_owed_since") == NULL &&
        cx_wall_ms() - cx_json_time_or_zero(entry.json, "upkeep_at") > DAY_MS)
        json_object_set_new(entry.json, "upkeep_owed_since", cx_json_time(cx_wall_ms()));
    return json_object_get(entry.json, "is_suspect") != NULL;
}

/* ---- public */

void backup_note_listing(const cx_run *run, cx_repo *repo, const cx_stored_backups *all)
{
    CX_AUTO(cx_stored_backups_free) cx_stored_backups listed = {0};
    cx_err err;

    if (run->dry_run ||
        (all == NULL && !cx_repo_all_backups(repo, &listed, &err) && err.code != CX_NOT_FOUND))
        return;
    if (note_listing(run, repo, all ?: &listed) && !backup_look_for_harm(run, repo, &err))
        cx_remark(run, "%s", err.message); /* the next listing tries again */
}

static json_t *copy_known(const cx_run *run, const cx_repo *repo)
{
    CX_AUTO(backup_close_entry) backup_entry entry = backup_open_entry(run, repo, false);

    return json_object_get(entry.json, "is_suspect") == NULL
               ? json_copy(json_object_get(entry.json, "known"))
               : NULL;
}

bool backup_has_known_ids(const cx_run *run, cx_repo *repo)
{
    CX_AUTO(cx_json_free) json_t *absent = copy_known(run, repo);
    CX_AUTO(cx_free) char *prefix = cx_repo_key(repo, "v2/backups/");
    CX_AUTO(cx_list_free) cx_list ids = {0};
    cx_err ignored; /* the listing then meets it */

    if (absent == NULL || !cx_dest_folders(repo->dest, prefix, &ids, &ignored))
        return false;
    for (size_t i = 0; i < ids.count; i++)
        json_object_del(absent, ids.items[i]);
    return json_object_size(absent) == 0;
}

void backup_note_missed(const cx_run *run, cx_repo *repo)
{
    if (repo->missed_id != NULL && !run->dry_run && learn_missed(run, repo))
        backup_note_listing(run, repo, NULL);
}

/* A backup from before the loss shows that the right disk is mounted. */
void backup_judge_history(const cx_run *run, cx_repo *repo, bool allow_missing)
{
    CX_AUTO(backup_close_entry) backup_entry entry = backup_open_entry(run, repo, false);
    bool has_earlier = false;
    const char *id;
    json_t *name;

    if (allow_missing && cx_findings_is_emptied(entry.json))
        cx_findings_confirm(entry.json, "gone");
    repo->is_expected = json_is_true(json_object_get(entry.json, "loss_confirmed"));
    json_object_foreach (json_object_get(entry.json, "known"), id, name) {
        if (!is_gone(entry.json, id))
            has_earlier = true;
        else if (!is_confirmed(entry.json, id))
            repo->is_expected = has_earlier;
    }
}

bool backup_check_not_vanished(const cx_run *run, const cx_repo *repo, cx_err *err)
{
    const char *folder = cx_dest_folder(repo->dest);

    if (folder == NULL)
        return true;

    CX_AUTO(cx_free) char *of_cluster = cx_path_join(folder, repo->cluster);

    return cx_exists(of_cluster) || !expects_backups(run, repo) ||
           cx_fail(err, CX_UNAVAILABLE,
                   "%s is gone: is the disk mounted? See sudo caxton backup status", of_cluster);
}

json_t *backup_find_expired(const json_t *entry, const cx_retention_policy *retention,
                            int64_t wall_ms)
{
    json_t *expired = json_object(), *id;
    const char *name;

    json_object_foreach (json_object_get(entry, "newest"), name, id)
        add_expired(entry, name, retention, wall_ms, expired);
    return expired;
}

bool backup_is_of_policy(const cx_config *config, const cx_repo *repo, backup_terms *terms)
{
    CX_AUTO(cx_free) char *place = cx_findings_place(cx_dest_name(repo->dest));
    CX_AUTO(cx_json_free) json_t *policy = NULL;
    const json_t *destination;
    size_t at;
    cx_err ignored;

    if (strcmp(repo->node_id, config->node_id) != 0 ||
        !cx_policy_load("backup", NULL, config, &policy, &ignored))
        return false;
    json_array_foreach (json_object_get(json_object_get(policy, "backup"), "destinations"), at,
                        destination) {
        CX_AUTO(cx_free)
        char *other = cx_findings_place(cx_json_text_or_empty(destination, "dest"));

        if (strcmp(place, other) != 0)
            continue;
        if (terms != NULL)
            *terms = (backup_terms){backup_retention(json_object_get(policy, "backup")),
                                    json_is_true(json_object_get(destination, "pruned_elsewhere"))};
        return true;
    }
    return false;
}
