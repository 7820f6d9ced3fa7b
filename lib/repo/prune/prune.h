/* Removes the backups that the retention does not keep, for each name on its own. Then removes the stored data that no
 * remaining backup has needed for a grace period. Backups may be made meanwhile.
 *
 * A backup that is not signed by the key stays until it is discarded. While no signature says what a remaining backup needs, no data
 * is removed. While the clocks disagree, only discarded backups are.
 *
 * The program may be killed at any step. A backup is marked as removed, then loses its signature. */
#pragma once

#include "repo/prune/retention.h"
#include "repo/repo.h"

struct cx_pruned;

typedef struct cx_prune_spec {
    cx_repo *repo;
    const cx_minisign_public *key;
    cx_retention_policy retention;
    bool all_names; /* else those of the repository's name; all, too, if cx_repo_is_name_open */
    const cx_list
        *names;         /* instead of those: these names, with "" for the node's own; may be NULL */
    bool is_timed;      /* by the upkeep */
    bool allow_missing; /* remove data although there is no backup at all */
    int64_t grace_ms;
    const cx_list *discard; /* ids that go whatever their age; not the node's last good full one */
    const json_t
        *given_up; /* {NAME: TIME}: its backups up to then stay, unless discarded; may be NULL */
    bool discards_doubtful;   /* all backups with a problem go */
    bool discards_taken_back; /* see repo/taken_back.h */
    bool accepts_loss;        /* what signed backups lack today stops being a problem */
    int64_t lock_wait_ms;
    bool dry_run;
    /* Gets the plan before the first backup goes; may be NULL. */
    void (*before_removal)(const struct cx_prune_spec *spec, const struct cx_pruned *pruned,
                           const void *arg);
    const void *arg;
} cx_prune_spec;

typedef struct cx_pruned_backup {
    char *id;
    char *name;    /* as in cx_repo */
    size_t stored; /* its place in the listing of all backups */
    bool is_full;
    int64_t arrived_ms;
    bool kept;
    bool is_taken_back;
    bool is_counted; /* it is known what it needs */
    /* Of cx_retention_word, or "incomplete", "discarded", "clock", "given_up", "damaged", "unreadable", "other_key",
     * "taken_back". */
    const char *reason;
    char *
        problem; /* why it is not known to be good; NULL: it is good, unfinished, or its loss is accepted */
    size_t lost; /* pieces, or objects of format 1 */
} cx_pruned_backup;

typedef struct cx_pruned {
    cx_pruned_backup *backups;
    size_t count;
    cx_list other_names;    /* whose backups were not judged */
    char *clock_problem;    /* how the clocks disagree; NULL: they don't */
    bool holds_data;        /* for a backup of which it is not known what it needs */
    size_t losses_accepted; /* backups */
    size_t backups_removed;
    size_t segments_removed,
        segments_pending; /* or packs and indexes; pending: their time has not come */
    int64_t bytes_removed;
} cx_pruned;

CX_MUST_CHECK bool cx_prune(const cx_prune_spec *spec, cx_pruned *pruned, cx_err *err);
void cx_pruned_free(cx_pruned *pruned);
/* Sets the day and month of a backup from its created_ms, by the local calendar. */
void cx_prune_set_date(cx_retention_backup *backup);
