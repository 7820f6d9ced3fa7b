/* A prune under way: what the files repo/prune*.c share. prune_plan.c decides which backups go. Each format then counts what the others
 * use, and removes the rest. */
#pragma once

#include "repo/lock.h"
#include "repo/marks.h"
#include "repo/needs.h"
#include "repo/prune/prune.h"
#include "repo/running.h"

enum { CX_PRUNE_BATCH = 100 }; /* removals between two looks at the lock */

struct prune {
    const cx_prune_spec *spec;
    cx_pruned *pruned;
    cx_repo_lock *lock; /* NULL: a dry run, or the storage has no room for it */
    cx_stored_backups stored;
    cx_writers writers;
    bool owes_list;          /* the storage has refused the list of removed backups */
    int64_t now_ms, host_ms; /* by the storage's clock, and by this host's */
    bool all_names;
    cx_list good_names;                   /* that have a good backup; "" is the node */
    bool is_held[CX_MANIFEST_FORMAT + 1]; /* a backup that stays may need any data of this format */
    /* Format 1. A slot's mark counts the kept backups that use the segment. */
    cx_segments *segments;
    json_t *pending; /* id in hex -> since when, in milliseconds of the storage's clock */
    /* Format 2. `tally` counts the same; `is_chosen`: some backup used it when this run began. */
    cx_catalog *catalog;
    bool has_made_room;
    cx_marks marks;
};

/* What was learned of a backup when its uses were counted. */
struct counted {
    bool is_trusted; /* a key that counts has signed it */
    cx_err refusal;  /* why not */
    bool is_known;   /* a signature covers the list of what it needs, and that list is whole */
    size_t lost;     /* pieces, or objects of format 1 */
    int64_t created_ms;
    int64_t lack;    /* as in cx_retention_backup, */
    bool is_interim; /* and so is this */
};

/* Fills in the backups of the result. Afterwards the uses of those that stay are counted. */
CX_MUST_CHECK bool cx_prune_plan(struct prune *prune, cx_err *err);
/* Reads a backup's manifest, and adds `step` to the uses of what it is known to need. */
CX_MUST_CHECK bool cx_prune_count(struct prune *prune, const cx_stored_backup *stored, int step,
                                  struct counted *counted, cx_err *err);
/* Before the removal of this number: fails when the run was interrupted or has lost its lock. */
CX_MUST_CHECK bool cx_prune_check_lock(struct prune *prune, size_t number, cx_err *err);
/* Removes the objects together, unless it is a dry run, and empties the list. */
CX_MUST_CHECK bool cx_prune_remove_keys(struct prune *prune, cx_list *keys, cx_err *err);
/* On a full disk there is no room for lock and marks. Removes what is kept for that case. False the second time. */
bool cx_prune_make_room(struct prune *prune);

/* Of each format:
 * open: learns what is stored.
 * count: does its part of cx_prune_count.
 * count_unexplained: how many objects no earlier run has found unused.
 * remove: removes what is unused, when its time has come. */
CX_MUST_CHECK bool cx_prune_open_segments(struct prune *prune, cx_err *err);
void cx_prune_count_segments(struct prune *prune, const cx_stored_backup *stored,
                             const cx_manifest *manifest, int step, struct counted *counted);
size_t cx_prune_count_unexplained_segments(const struct prune *prune);
CX_MUST_CHECK bool cx_prune_remove_segments(struct prune *prune, cx_err *err);

CX_MUST_CHECK bool cx_prune_open_packs(struct prune *prune, cx_err *err);
CX_MUST_CHECK bool cx_prune_count_packs(struct prune *prune, const cx_manifest *manifest, int step,
                                        struct counted *counted, cx_err *err);
size_t cx_prune_count_unexplained_packs(const struct prune *prune);
CX_MUST_CHECK bool cx_prune_remove_packs(struct prune *prune, cx_err *err);
