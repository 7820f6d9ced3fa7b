/* The job: what one part of a restore asks for, where that goes, and what its steps have found. */
#pragma once

#include "base/progress.h"
#include "repo/files/exclude.h"
#include "restore/host/host.h"
#include "restore/recover/recovery.h"
#include "states.h"
#include "way_back.h"

typedef struct restore_job restore_job;

/* A directory (or one file) that is replaced as a whole, or a directory that is merged into. For a merge, `named` and `path` are
 * restore_merge_name in that directory: no such file exists, and so stage and lock, which stand beside it, are inside. */
typedef struct restore_place {
    char *named; /* "/var/lib/caxton" */
    char *path;  /* the same, or after restore_hold_parent a path that begins at parent_fd */
    int parent_fd, stage_fd; /* -1: not held */
    const char *prefix; /* of its entries' paths in the streams: "", "certs", "config/policies" */
    bool is_file;       /* the prefix is its whole path */
    bool is_config;     /* the configuration, whatever its name was */
    bool is_data;       /* data_dir: components that are not restored are carried over */
    bool is_used;       /* something was restored into it */
    const char *merged_into; /* the directory; NULL: the place is replaced as a whole */
    bool has_old_beside;     /* of a merge: replaced files go to DIRECTORY.old-…, if possible */
    bool existed;
    bool is_exchanged; /* what has the stage's name is the old one now */
    bool has_owner;    /* by the backup; an old folder's own owner, mode and ACL count more */
    uid_t uid;
    gid_t gid;
    bool has_mode;
    mode_t mode;
    cx_attributes attributes;
    char *
        stage; /* the new one, beside the old one: root's alone until it is exchanged, if root restores */
    json_t *noted; /* borrowed: its item in the way back; NULL: it has none */
    char *inside;  /* the path for work in the stage; it begins at stage_fd, if that is held */
    char *old;     /* where the old one was moved; NULL: there was none */
    char *earlier; /* the stage of a restore that was cut off; NULL: none */
    int earlier_fd;
    const restore_job *earlier_job; /* as in its job */
} restore_place;

typedef struct restore_job {
    const cx_config *config;
    restore_backup *backup;
    const restore_job
        *earlier_job; /* of the same call, whose stages and lock may be in the same directory */
    restore_way_back *way_back; /* of the restore, which owns what the job makes; may be NULL */
    cx_list components;         /* that are restored */
    const char *glob;           /* only these paths; NULL: all */
    bool is_literal;            /* the glob is a path, whatever signs it has */
    cx_list untouched;          /* and nothing at or below these */
    cx_map *spared; /* nor these very paths, which stay as they are; NULL: the job spares none */

    const char *target;    /* NULL: where the node has them, or the service */
    bool is_plan;          /* it may have no place yet */
    const json_t *service; /* its description: its folders are restored; NULL: the node's */
    cx_exclude exclude;    /* by that description */
    bool lacks_patterns;   /* its exclude_file can't be read */
    cx_list paths;         /* that it names, sorted */
    cx_list absent;        /* paths of the service that the backup does not have */
    bool has_containers;   /* the service is a Compose project */
    const cx_content_entry *project; /* its directory; may be NULL */
    /* Set-uid programs and the like come back too. Only for files that are not the node's. */
    bool gives_rights;
    bool discards_old;
    bool takes_back;     /* a merge puts a kept copy back */
    bool is_again;       /* a take-back repeats this part of its restore */
    bool has_changed;    /* live data */
    bool is_whole;       /* all of it is in place */
    int64_t swapped_ns;  /* when its files were in place, by the wall clock */
    bool keeps_existing; /* a merge only adds the files that are missing */
    /* With a glob: of a file whose name is not wanted, the wanted hard link that gets its content. */
    cx_map *stand_ins;
    cx_map *folders; /* the directories that are restored themselves, by their path in the backup */
    size_t replaced; /* files of a merge that exist */
    cx_list replaced_paths; /* the first of them, for a path that goes back in its place */
    restore_recovery recovery;
    restore_present present;
    restore_read_only read_only;
    restore_added added;
    restore_held held;
    restore_resume resume;
    restore_share share;
    restore_one_database database;
    json_t *noted_dumps; /* borrowed: its items of `databases` in the record; may be NULL */
    cx_list texts;       /* what the places borrow */
    restore_place places[RESTORE_PLACES_MAX];
    size_t place_count;
    const char *progress_kind; /* as cx_progress_start */
    bool is_asked;             /* a plan and a question come before anything is replaced */
    cx_progress progress;
    cx_list databases;        /* restored ones, by their path in the stage */
    const char *bad_database; /* the item of `databases` that has stopped the restore; else NULL */
    size_t attributes_lost; /* extended ones and ACLs that the file system or the user can't have */
    cx_faults withheld;     /* entries that got fewer rights than the backup says, and why */
    cx_list cleared;        /* closed directories whose added files were moved to the old copy */
    cx_faults left;         /* what could not be carried over: it is in the old folder alone */
    cx_faults damaged;      /* databases of agents that are damaged in the backup */
    json_t *messages;       /* what restore_keep_undone found; NULL: the queues are not restored */
    char *lock;             /* its path; beside the place */
    int lock_fd;
    int node_lock_fd; /* data_dir/node.lock: the node can't start meanwhile */
} restore_job;

/* ---- job.c */

bool restore_asks_for(const restore_job *job, const char *path); /* by its glob alone */
bool restore_moves_newer_files(
    const restore_job *job); /* it restores a whole service or component */
/* Whether --exact moves an entry away that is of another kind than the backup's. */
bool restore_may_displace(const restore_job *job, const char *path, bool is_link);
bool restore_is_partial(const restore_job *job);
bool restore_is_spared(const restore_job *job, const char *path);
bool restore_is_of_node(const restore_job *job);  /* it replaces the node's own directories */
bool restore_is_in_place(const restore_job *job); /* its target is the root directory */
/* NULL: the backup has no such entry. */
const cx_content_entry *restore_find_entry(const restore_job *job, const char *component,
                                           const char *path);
/* A directory, such as for the two below. */
restore_place *restore_add_place(restore_job *job, const char *path);
/* Whether FOLDER/BELOW is in DATA_DIR-settings. No restore writes there: root's trust never comes from a backup. */
bool restore_is_settings(const restore_job *job, const char *folder, const char *below);
/* Whether it is loaded under another name, beside the one in use. */
bool restore_is_copy(const restore_one_database *database);
const char *restore_suffix_of(const restore_place *place); /* of its stage */
/* Returns the path that the job restores in this place, as the `of` of an old copy. Caller owns. */
char *restore_name_origin(const restore_job *job, const restore_place *place);

/* ---- entries.c */

/* Whether the job asks for an entry, by its glob and its fate; and whether it may ask for fewer than all. */
bool restore_wants(const restore_job *job, const char *path);
/* Removes the names of the owner from a container's file, so that it gets the numbers of the backup: the names were the old
 * host's. The owner of the project's directory is a user of the host, and keeps the name there, except in a directory
 * below it to which a container writes. */
void restore_choose_owner(const restore_job *job, cx_file_entry *entry);
/* The entry's path below the place; "" for the place itself; NULL when it is none of this place. */
const char *restore_path_below(const restore_place *place, const char *path);
/* Of places that are within each other, the innermost. *at is its number. */
restore_place *restore_find_place(restore_job *job, const char *component, const char *path,
                                  const char **below, size_t *at);
bool restore_has_place(restore_job *job, const cx_content_entry *entry);
/* The place of an entry that is asked for, and its path below that; else NULL. */
restore_place *restore_place_of(restore_job *job, const cx_content_entry *entry,
                                const char **below);

/* ---- lost.c */

/* Once for each path. Without a reason the path is not named: only its present file stays. */
void restore_add_lost(restore_backup *backup, const char *component, const char *path,
                      const cx_err *reason);
/* Adds the directories of the job whose listing is lost, as far as they may have had something that is asked for. */
void restore_add_gaps(const restore_job *job);
void restore_add_changed(restore_backup *backup, const char *path);
/* Whether the path, or a directory above it, is lost: what is there now must stay. */
bool restore_is_lost(const restore_job *job, const char *path);
/* Counts what the backups could not read when they were made. */
int64_t restore_count_missing(const restore_backup *backup);
/* CORRUPT when anything is lost; the hint says what may repair it. */
CX_MUST_CHECK bool restore_check_whole(const restore_backup *backup, cx_err *err);
/* The same, unless the backup accepts_loss. Before anything in use is touched. run, if not NULL, gets a remark for each path. */
CX_MUST_CHECK bool restore_check_usable(const cx_run *run, const restore_backup *backup,
                                        cx_err *err);
/* Adds `lost` and `lost_count` to a result, and remarks on the first few. */
void restore_tell_lost(const cx_run *run, const restore_backup *backup, json_t *document);

/* ---- present_states.c */

/* Gives each of so many entries a state of its own, at first RESTORE_TO_FETCH. Without that, all are fetched. */
void restore_track_entries(restore_present *present, size_t count);
bool restore_tracks_entries(const restore_present *present);
restore_state restore_state_of(const restore_present *present, size_t number);
bool restore_is_unchanged(const restore_present *present, const char *path);
size_t restore_count_unchanged(const restore_present *present);
size_t restore_count_adjusted(const restore_present *present);
void restore_present_free(restore_present *present);

/* ---- left_out_list.c */

extern const char restore_on_purpose[]; /* the reason for what no backup is meant to have */
void restore_add_left_out(json_t *left_out, const char *kind, const char *name, const char *reason);
/* Adds a path that the user expects back, with the "command" that helps. These come first, and make the exit status 1. */
void restore_add_lack(json_t *left_out, const char *path, const char *reason, const char *command);
/* The same for a database that somebody holds. Takes the list `holders`. */
void restore_add_held_lack(json_t *left_out, const char *path, const char *reason,
                           const char *command, json_t *holders);
size_t restore_count_lacks(const json_t *left_out);
void restore_add_option(cx_buffer *command, const char *option, const char *value); /* NULL: none */
void restore_add_storage(cx_buffer *command, const cx_source_options *given); /* and its keys */
/* Returns the command that restores with this option from the job's storage and time; caller owns. */
char *restore_format_command(const restore_job *job, const char *option, const char *value);

/* ---- untouched.c */

/* Sets job->untouched, before a job that puts a path back in its place is laid out. */
void restore_find_untouched(restore_job *job, json_t *left_out);
