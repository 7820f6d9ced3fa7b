/* What it takes to undo a restore from its kept copies, which alone have all that was written up to the stop. It is noted as
 * restored-ID.json before anything is replaced:
 *
 *   version     1
 *   began_at
 *   scope       the question by which the restore has found the users
 *   databases   as in database_steps.h; with `is_kept` once it is known that there was one to keep
 *   places      of each try, in their order: {folder, suffix, created, rights}, and the `inode` of its kept copy once it is done
 *   is_undoing  a --take-back has begun, and has moved the created files away
 *
 * `created` are the paths that did not exist, and `rights` is [path, mode, uid, gid] of what stays and gets the backup's. All paths
 * are absolute, have no link, and are written in hex, since a name need not be UTF-8. */
#pragma once

#include "restore/place/place.h"

/* *record gets a new reference. NOT_FOUND: there is none. */
CX_MUST_CHECK bool restore_way_back_read(const cx_config *config, const char *id, json_t **record,
                                         cx_err *err);
CX_MUST_CHECK bool restore_way_back_save(const cx_config *config, const char *id,
                                         const json_t *record, cx_err *err);
CX_MUST_CHECK bool restore_way_back_remove(const cx_config *config, const char *id, cx_err *err);
void restore_way_back_list(const cx_config *config, cx_list *ids); /* the oldest first */
char *restore_way_back_path(const json_t *hex);                    /* caller owns */
char *restore_way_back_command(const char *id);                    /* caller owns */

/* Adds the uppermost paths of a compared job to the scope: all, or those with a change in them. */
void restore_add_to_scope(restore_job *job, bool takes_all, json_t *scope);
/* Appends an item of `places` for each place of a staged job, in their order. */
void restore_note_places(restore_job *job, json_t *places);
/* Completes them after the swap. `first` is the number of the job's first item. */
void restore_note_kept(const restore_job *job, json_t *places, size_t first);
