/* The destinations of a backup that is being made, and what each has already. A part of repo/write/create.h.
 *
 * A destination that fails is left out from then on; the others go on. */
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "repo/flow.h"
#include "repo/needs.h"
#include "repo/running.h"
#include "repo/view.h"

enum { CX_TARGETS_MAX = 16 };

/* What this host remembers of a destination. Without it, only work is lost. */
typedef struct cx_target_state {
    cx_list backups;  /* the newest that were there */
    char *last;       /* the id of the backup that has saved this state */
    cx_list marks;    /* whose objects that backup has not used */
    cx_list sparse;   /* names of packs of which the last backup used little */
    bool is_wasteful; /* a restore of it would fetch more waste than data */
} cx_target_state;

typedef struct cx_target {
    cx_repo *repo; /* borrowed */
    cx_catalog
        *catalog; /* `is_chosen`: the object may be used; `tally`: so many of its bytes are */
    cx_running *running;
    cx_manifest *previous; /* the newest backup of this name that we signed; NULL: none */
    int64_t previous_arrived_ms;
    cx_target_state state;
    char *state_path, *old_state_path;
    char *
        unfinished_path; /* of an empty file: a run has stored an index, and no backup has followed */
    cx_buffer lines, unindexed; /* of the next index, and the numbers of its packs */
    int64_t unindexed_bytes;
    size_t new_packs, damaged_objects;
    int64_t checked_bytes; /* of what was stored before, and read back */
    int64_t stored_bytes;
    bool has_own_backups; /* of the repository's name */
    bool has_listed;      /* the packs, at the start or since */
    bool began_listed, has_merged;
    bool finished;
    atomic_bool failed;
    cx_err error; /* the first, when failed */
} cx_target;

typedef struct cx_targets_spec {
    cx_repo **repos;
    size_t repo_count;
    const char *id; /* of the backup */
    const cx_minisign_secret *sign_key;
    const char *cache_dir, *upkeep_dir;
    const char *const *replaced; /* folders that a restore replaces: no repository may be in them */
    const char *reason;
    bool is_full;
    bool runs_ahead;    /* the reading does not stop for a listing */
    bool merges;        /* small indexes */
    bool allow_missing; /* also where all backups that were there are gone */
    bool dry_run;
} cx_targets_spec;

typedef struct cx_targets {
    cx_targets_spec spec;
    cx_minisign_public key;
    cx_target *items;
    size_t count;
    pthread_mutex_t mutex; /* of the errors */
    cx_flow *renewing;     /* NULL: no renewal was due yet */
    atomic_bool is_renewing;
} cx_targets;

/* Begins the run at each destination (unless dry_run), learns what is there, and looks for damage. */
void cx_targets_open(cx_targets *targets, const cx_targets_spec *spec);
/* Indexes what was stored, so that the next run can continue an interrupted one. */
void cx_targets_close(cx_targets *targets);
/* Leaves destination number `at` out from now on. From any thread. */
void cx_targets_fail(cx_targets *targets, size_t at, const cx_err *err);
/* Fails when all destinations have failed, with the error of the first. */
CX_MUST_CHECK bool cx_targets_alive(cx_targets *targets, cx_err *err);
/* Tells the destinations that the run is still at work, when that is due. A thread waits for their answers. */
void cx_targets_renew(cx_targets *targets);

/* Where the destination has this piece, so that the backup may use it; NULL: nowhere. */
cx_piece *cx_target_find(const cx_target *target, const cx_piece_id *id);
/* A pack of the catalog is stored now. The pieces of the catalog may move. */
void cx_targets_add_pack(cx_targets *targets, size_t at, uint32_t number,
                         const cx_indexed_pack *pack);
/* Makes all that was stored durable and, if the run began with a listing, checks it with another. Then completes the manifest, signs and stores it. */
void cx_targets_finish(cx_targets *targets, size_t at, cx_manifest *manifest);

/* ---- target_check.c */

/* Chooses the objects that the backup may use. A timed run takes those of the previous backup, unless something speaks against
 * them. Any other lists all objects, looks for damage, mends spares, and notes the rest: those pieces are stored again. */
CX_MUST_CHECK bool cx_target_check(cx_targets *targets, cx_target *target, const cx_view *view,
                                   cx_err *err);
/* Lists all objects after all, and lets the backup use them too. */
CX_MUST_CHECK bool cx_target_widen(const cx_targets *targets, cx_target *target, cx_err *err);

/* ---- target_merge.c */

/* Adds the packs that the backup uses of small indexes to its next index. */
void cx_target_merge_indexes(cx_target *target);

/* ---- target_state.c */

void cx_target_read_state(cx_target *target);
void cx_target_write_state(const cx_target *target);
void cx_target_state_free(cx_target_state *state);
