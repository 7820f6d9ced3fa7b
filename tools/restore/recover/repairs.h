/* What people have changed on the new host of a move, between two of its runs. A path has three versions: the one that an earlier
 * run has placed (placed.h), the one that is here, and the backup's. A change that only this host has is a repair, and stays.
 * Where both have changed, the backup wins (conflict.h). repair_rules.h says which paths can be repaired.
 *
 * `repairs` of the plan (recovery.h) has these keys. Without it, the backup always wins.
 *
 *   conflicts   the directory for conflict.h
 *   rewritten   a file with a line for each change that cx has made itself: the SHA-256 before it, a blank, and the one after it
 *   waiting     the directory in which a setting of the login is until it has been put in its place
 *   since       in seconds: when the first run has ended. Only what has appeared since counts as added */
#pragma once

#include <sys/stat.h>

#include "base/json.h"
#include "fate.h"
#include "placed.h"
#include "service/packaged.h"

typedef struct restore_repairs_spec {
    const json_t *plan; /* its `repairs`; NULL: none */
    const cx_content_index *index;
    restore_placed *placed;
    const cx_packaged *packages; /* of this host */
    bool is_in_place, is_dry_run;
} restore_repairs_spec;

typedef struct restore_repairs {
    restore_repairs_spec spec;
    bool is_active;       /* there is a plan, and an earlier run has finished */
    json_t *list;         /* [{"path","change"}], for the result */
    cx_map *listed;       /* the paths of that list */
    cx_buffer rewritten;  /* the text of that file */
    cx_map *linked_files; /* the entries that hard links lead to */
    cx_map *missing;      /* removed directories, and all in them; the value says what happens */
    cx_map *folders;      /* what the backup has in each directory; NULL until that is needed */
    cx_map *homes;        /* those of databases and virtual environments; the same */
} restore_repairs;

void restore_repairs_open(const restore_repairs_spec *spec, restore_repairs *repairs);
void restore_repairs_free(restore_repairs *repairs);

/* As restore_version_of, but also for a hard link. */
restore_version restore_repairs_version_of(const restore_repairs *repairs,
                                           const cx_content_entry *entry);

/* Sets *fate to RESTORE_FATE_NONE for a repair. Call it for the entries in their order. `info` counts if the path is here. */
CX_MUST_CHECK bool restore_repairs_judge_entry(restore_repairs *repairs,
                                               const cx_content_entry *entry,
                                               const restore_facts *facts, const struct statx *info,
                                               restore_fate *fate, cx_err *err);
/* For a placed file that the backup has lost, before it goes. `held` leads to it. */
CX_MUST_CHECK bool restore_repairs_judge_gone(restore_repairs *repairs, const char *path,
                                              const char *held, cx_err *err);
/* Whether this setting of the login is known to have been put in its place. */
bool restore_repairs_was_adopted(const restore_repairs *repairs, const char *path);

typedef enum restore_addition {
    RESTORE_ADDITION_STAYS,
    RESTORE_ADDITION_MAY_HAVE_MORE, /* the caller asks about all that is in this directory */
    RESTORE_ADDITION_GOES,
} restore_addition;

/* For a path that only this host has. */
restore_addition restore_repairs_judge_addition(restore_repairs *repairs,
                                                const restore_facts *facts,
                                                const struct statx *info);
