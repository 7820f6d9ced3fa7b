/* A restore as a part of `caxton recover`: asks fate.c about each path, and takes only those whose fate is this restore's. One in
 * place takes what comes back; one into a target takes what is put aside.
 *
 * The plan is a JSON object that libexec/lib/rebuild/places.bash writes. All paths in it are absolute, and each key may be left out:
 *
 *   paths              what the backup is of
 *   below, only        no other paths than those in these directories, or than exactly these
 *   untouched          directories that get nothing, and lose nothing
 *   lent               directories that come back empty, since a rehearsal mounts their content
 *   aside, all_aside   these files are not put in their place; true: none is
 *   old_dpkg, host     the lost host's /var/lib/dpkg, and the file host.json of its backup
 *   is_other_release   of the system, or another distribution
 *   installed          [FROM, TO], in seconds: when the recovery has installed packages
 *   removed_to         the directory for what the new host has to give up
 *   placed             for a move: the file with the list of placed.h
 *   repairs            for a move: see repairs.h */
#pragma once

#include "base/json.h"
#include "base/map.h"
#include "base/text.h"
#include "placed.h"
#include "repo/files/entry.h"

typedef struct restore_backup restore_backup;

typedef struct restore_recovery_spec {
    const char *plan; /* its file */
    const restore_backup *backup;
    bool is_dry_run;
    bool is_in_place;
    bool is_of_service;
    bool gives_rights;       /* as in restore_job */
    size_t *attributes_lost; /* is increased */
} restore_recovery_spec;

/* What the plan means for one restore. An empty one takes every path. */
typedef struct restore_recovery {
    bool is_active;     /* the restore is a part of a recovery */
    bool takes_any;     /* path of the backup */
    bool takes_few;     /* so a path is not taken, as a rule */
    cx_map *exceptions; /* the paths for which that rule does not hold */
    cx_list spared;     /* directories in which no file is moved away for being newer */
    json_t *by_number;  /* directories whose owners keep their numbers */
    json_t *fates;      /* for the result */
    restore_placed placed;
    bool notes_placed; /* the restore is in place, and no dry run */
} restore_recovery;

/* Fills an empty `recovery`, before the job is laid out. In place, this already removes what the new host must give up, and gives
 * packages' files their rights. */
CX_MUST_CHECK bool restore_choose_by_fate(const restore_recovery_spec *spec,
                                          restore_recovery *recovery, cx_err *err);
/* Call it when the restore has put everything in place. */
CX_MUST_CHECK bool restore_recovery_finish(restore_recovery *recovery, cx_err *err);
bool restore_recovery_takes(const restore_recovery *recovery, const char *path);
/* Whether a container writes there, which knows owners only by their numbers. */
bool restore_keeps_numbers(const restore_recovery *recovery, const char *path);
/* Takes the set-uid or set-gid bit from a program whose number is another account's on this host. */
void restore_drop_foreign_bits(cx_file_entry *entry, bool keeps_number);
void restore_recovery_free(restore_recovery *recovery);
