/* A restore's id, by which it owns its stages and kept copies (service/old_copies.h), and its record. The record says what it takes
 * to undo the restore, and is noted as restored-ID.json before anything is replaced:
 *
 *   version       2
 *   began_at
 *   ended_ns      when all was in place. A restore that was cut off has none
 *   scope         the question by which the users are found
 *   is_plain      only the users of SQLite databases are stopped
 *   backups       the services whose backups must wait for a switch
 *   source        the options that name the storage and the keys
 *   parts         what was chosen: {path, service, name, at, ids, has_files, with_rights}
 *   tops          the uppermost paths that were restored
 *   stayed        [path, state] of the files that were left in place: the backup lacks them, or they were in use. Some have no state
 *   untouched     the paths of running databases and the like, which were not restored; without the first slash
 *   service       whose units were stopped as a whole, with its stop_command and start_command
 *   databases     as in services/database_steps.h
 *   images        the Compose projects whose containers are replaced, as `projects` in libexec/lib/restore-images
 *   places        of each try, in their order: {folder, of, suffix, created, rights}, and `kept` with its `inode` once there is a copy
 *   is_discarded  a copy of its files was removed
 *   is_undoing    a take-back has begun to put the copies back. It removes each place that it has done
 *   is_taken_back it has ended, and `databases` has the copies that it has made
 *
 * `created` are the paths that did not exist, and `rights` is [path, mode, uid, gid, inode] of what stays and gets the backup's. Paths
 * in `tops`, `stayed` and `places` are absolute, and are written in hex, since a name need not be UTF-8.
 *
 * Version 1 has only began_at, scope, databases and places. Its places lack `of` and `kept`, and its rights the inode. */
#pragma once

#include "base/mem.h"
#include "config/config.h"

typedef struct restore_way_back {
    const cx_config *config;
    char *id;
    int claim_fd;   /* -1: this user or host keeps no notes, or it is a dry run */
    json_t *record; /* NULL: there is none */
} restore_way_back;

/* Claims the id, or a new one for NULL. Fails only if another restore has it. `why_not` gets the reason if no notes can be kept. */
CX_MUST_CHECK bool restore_way_back_open(restore_way_back *way_back, const char *id,
                                         cx_err *why_not, cx_err *err);
void restore_way_back_close(restore_way_back *way_back);
CX_MUST_CHECK bool restore_way_back_save(const restore_way_back *way_back, cx_err *err);
/* *record gets a new reference. NOT_FOUND: there is none. */
CX_MUST_CHECK bool restore_way_back_read(const cx_config *config, const char *id, json_t **record,
                                         cx_err *err);
CX_MUST_CHECK bool restore_way_back_remove(const cx_config *config, const char *id, cx_err *err);
void restore_way_back_list(const cx_config *config, cx_list *ids);    /* the oldest first */
char *restore_way_back_file(const cx_config *config, const char *id); /* caller owns */
char *restore_way_back_command(const char *id);                       /* caller owns */
json_t *restore_path_to_hex(const char *path);                        /* new reference */
char *restore_path_from_hex(const json_t *hex);                       /* caller owns */
