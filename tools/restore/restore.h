/* cx-restore: what its commands share. part.c has these steps, and run.c takes them in order for a part alone.
 * Behind each stands what a crash in it leaves. together.h has steps of its own in place of 5 to 7: there the databases come first.
 *
 * 1. Choose the backup (source.c). Nothing has changed.
 * 2. Lay out the places (layout.c). At most a description and the files that it names, which the host lacked, are installed.
 * 3. Lock, and compare with what is there (place.c, present.c, added.c). A lock file stays, and keeps nobody out.
 * 4. Stage: fetch and check dumps and files (units.c, stage.c). Live data is untouched. The next run takes over or removes NAME.new-X.
 * 5. Stop the node or the service (service.c, units.c). What was stopped stays stopped, from here until step 7 has ended.
 * 6. Swap, one place after the other (swap.c), so some may be old and some new. An exchanged directory is whole; the next run renames
 *    old data that is still NAME.new-X to NAME.old-X. A merge (merge.c) may be done in part; what it replaced is in its old copy.
 * 7. Load the dumps, and start (units.c, service.c). The files are new, and the databases may be old or loaded in part.
 * 8. Run after_restore, discard the old copies if asked, and tell (result.c). The data is restored; old copies may be left.
 *
 * No files call each other in a circle; `make layers` checks that. Small questions that several steps ask belong in common.c. */
#pragma once

#include "added.h"
#include "base/confined.h"
#include "base/map.h"
#include "base/progress.h"
#include "base/scratch.h"
#include "base/user.h"
#include "command/host_view.h"
#include "drill_share.h"
#include "held.h"
#include "one_database.h"
#include "policy/policy.h"
#include "present.h"
#include "read_only.h"
#include "recovery.h"
#include "repo/files/exclude.h"
#include "repo/read/extract.h"
#include "resume.h"
#include "search_path.h"

extern const cx_command restore_plan, restore_run, restore_verify, restore_drill;

enum {
    RESTORE_PLACES_MAX = 100,
    RESTORE_REMARKS_MAX = 10,     /* files of one kind of trouble */
    RESTORE_MARK_MAX = 64 * 1024, /* bytes of the file restore_mark_name */
};

/* ---- which backup */

typedef struct restore_backup {
    cx_source source;
    cx_host_view view;
    cx_repo *repo;                 /* the source's, as are the identities */
    const cx_manifest *manifest;   /* of the view's main backup */
    cx_age_identities *identities; /* NULL: none was given */
    cx_content_index index;        /* empty without an identity */
    bool has_true_rights;          /* on this host only root can make such a signature */
    bool is_roots;                 /* and the node has no user of its own, either */
    bool
        is_key_shared; /* it is this host's key by default, and another user than root can sign with it */
    cx_list needed; /* paths of what the next restore needs too: repositories on this host, keys */
    json_t *lost; /* [{"component","path","reason"}]: what damage has cost so far; NULL: nothing */
    cx_list changed;    /* restored files that changed while the backup read them */
    cx_map *lost_paths; /* "COMPONENT/PATH" of these, and of what must stay with them */
    bool accepts_loss;  /* the rest may be put in place */
    bool skips_files;   /* only other components are asked for */
} restore_backup;

CX_MUST_CHECK bool restore_config(const cx_run *run, cx_config **config, cx_err *err);
/* Chooses (by the run's argument, else as cx_source_choose_view), checks the signature, opens the index. What
 * restores needs a trusted key and an identity. */
CX_MUST_CHECK bool restore_open(const cx_run *run, const cx_config *config,
                                const cx_source_options *options, bool restores,
                                restore_backup *backup, cx_err *err);
void restore_close(restore_backup *backup);

/* ---- where it goes */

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
    char *inside;  /* the path for work in the stage; it begins at stage_fd, if that is held */
    char *old;     /* where the old one was moved; NULL: there was none */
    char *earlier; /* the stage of a restore that was cut off; NULL: none */
    int earlier_fd;
    const restore_job *earlier_job; /* as in its job */
} restore_place;

extern const char restore_mark_name[], restore_merge_name[];
bool restore_is_data(const char *component);
bool restore_is_bulk(const char *component); /* it can be of any size, and is no database */
char *restore_parent(const char *path);      /* its folder; caller owns */
const char *restore_name(const char *path);  /* its name there */
char *restore_without_last_slashes(const char *path); /* caller owns */
char *restore_database_of(const char *path); /* without the ending of a journal; caller owns */
bool restore_has_size_of_database(int64_t size);

typedef struct restore_job {
    const cx_config *config;
    restore_backup *backup;
    const restore_job
        *earlier_job;   /* of the same call, whose stages and lock may be in the same directory */
    cx_list components; /* that are restored */
    const char *glob;   /* only these paths; NULL: all */
    bool is_literal;    /* the glob is a path, whatever signs it has */
    cx_list untouched;  /* and nothing at or below these */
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
    bool uses_search_path;
    bool keeps_existing; /* a merge only adds the files that are missing */
    /* With a glob: of a file whose name is not wanted, the wanted hard link that gets its content. */
    cx_map *stand_ins;
    cx_map *folders; /* the directories that are restored themselves, by their path in the backup */
    size_t replaced; /* files of a merge that exist */
    restore_recovery recovery;
    restore_present present;
    restore_read_only read_only;
    restore_added added;
    restore_held held;
    restore_resume resume;
    restore_share share;
    restore_one_database database;
    cx_list texts; /* what the places borrow */
    restore_place places[RESTORE_PLACES_MAX];
    size_t place_count;
    const char *progress_kind; /* as cx_progress_start */
    bool is_asked;             /* a plan and a question come before anything is replaced */
    cx_progress progress;
    cx_list databases;        /* restored ones, by their path in the stage */
    const char *bad_database; /* the item of `databases` that has stopped the restore; else NULL */
    size_t attributes_lost; /* extended ones and ACLs that the file system or the user can't have */
    cx_faults withheld;     /* entries that got fewer rights than the backup says, and why */
    cx_faults left;         /* what could not be carried over: it is in the old folder alone */
    cx_faults damaged;      /* databases of agents that are damaged in the backup */
    json_t *messages;       /* what restore_keep_undone found; NULL: the queues are not restored */
    char *lock;             /* its path; beside the place */
    int lock_fd;
    int node_lock_fd; /* data_dir/node.lock: the node can't start meanwhile */
} restore_job;

/* Whether the job asks for an entry, by its glob and its fate; and whether it may ask for fewer than all. */
bool restore_wants(const restore_job *job, const char *path);
bool restore_asks_for(const restore_job *job, const char *path); /* by its glob alone */
bool restore_moves_newer_files(
    const restore_job *job); /* it restores a whole service or component */
/* Whether --exact moves an entry away that is of another kind than the backup's. */
bool restore_may_displace(const restore_job *job, const char *path, bool is_link);
bool restore_is_partial(const restore_job *job);
bool restore_is_spared(const restore_job *job, const char *path);
bool restore_is_of_node(const restore_job *job);  /* it replaces the node's own directories */
bool restore_is_in_place(const restore_job *job); /* its target is the root directory */
/* Components (empty: the default ones) and places; fails on one that the backup has not, on a target that
 * has no name (USAGE), and on a place that holds what the next restore needs, or is in it (INVALID). */
CX_MUST_CHECK bool restore_lay_out(restore_job *job, const cx_list *wanted, cx_err *err);
/* Removes the names of the owner from a container's file, so that it gets the numbers of the backup: the names were the old
 * host's. The owner of the project's directory is a user of the host, and keeps the name there, except in a directory
 * below it to which a container writes. */
void restore_choose_owner(const restore_job *job, cx_tar_entry *entry);
/* NULL: the backup has no such entry. */
const cx_content_entry *restore_find_entry(const restore_job *job, const char *component,
                                           const char *path);
/* Whether an absolute path is spelled as one at or below a path of a description. */
bool restore_is_below_path(const char *path, const char *described);
/* A backup chooses the links in its service's directories, and they belong to root afterwards. PERMISSION: the way to this
 * path leaves such a directory, of any service of the host, through a link. */
CX_MUST_CHECK bool restore_check_way(const restore_job *job, const char *path, cx_err *err);
void restore_job_close(restore_job *job);
/* For root: makes the folder above the place, and holds it open if another user can change the way there. PERMISSION: the
 * way leads through a link that such a user can change. */
CX_MUST_CHECK bool restore_hold_parent(restore_place *place, cx_err *err);
/* Sets place->inside for a stage that was made just now. PERMISSION: somebody has put another folder there. */
CX_MUST_CHECK bool restore_hold_stage(restore_place *place, const char *stage, cx_err *err);
/* Replaces the paths of held folders in a message by those that people know. */
void restore_explain(const restore_job *job, cx_err *err);
/* Returns what follows NAME.old- and NAME.new-; caller owns. */
char *restore_make_suffix(void);
bool restore_is_suffix(const char *text);
/* Keeps other restores out of the places. */
CX_MUST_CHECK bool restore_lock(restore_job *job, cx_err *err);
/* Sets `earlier` of each place. */
CX_MUST_CHECK bool restore_find_earlier(restore_job *job, cx_err *err);
/* Locks, clears up what a crash left, makes the stages. Nothing that is in use is touched. */
CX_MUST_CHECK bool restore_make_stages(restore_job *job, cx_err *err);
/* Restores into the stages and checks what came. */
CX_MUST_CHECK bool restore_fill_stages(restore_job *job, cx_err *err);
/* Notes in the stage which backup it is of, and that it is a stage. */
CX_MUST_CHECK bool restore_write_mark(const restore_job *job, const restore_place *place,
                                      cx_err *err);
/* The entry's path below the place; "" for the place itself; NULL when it is none of this place. */
const char *restore_path_below(const restore_place *place, const char *path);
/* Of places that are within each other, the innermost. *at is its number. */
restore_place *restore_find_place(restore_job *job, const char *component, const char *path,
                                  const char **below, size_t *at);
bool restore_has_place(restore_job *job, const cx_content_entry *entry);
/* The place of an entry that is asked for, and its path below that; else NULL. */
restore_place *restore_place_of(restore_job *job, const cx_content_entry *entry,
                                const char **below);
/* Opens `folder` with the rules for owners and rights that hold in the place. */
CX_MUST_CHECK bool restore_open_extract(const restore_job *job, const restore_place *place,
                                        const char *folder, cx_extract **extract, cx_err *err);
/* Adds what the extract has withheld or lost to the job. */
void restore_note_faults(restore_job *job, const cx_extract *extract);
bool restore_is_never_restored(const char *path); /* in data_dir */
/* Whether a process has the node's lock. */
CX_MUST_CHECK bool restore_node_runs(const cx_config *config, bool *runs, cx_err *err);
/* Whether a path in data_dir belongs to a component that is restored. */
bool restore_covers_data(const restore_job *job, const char *path);
/* Copies into a stage what stays as it is, and names what can't be read. */
CX_MUST_CHECK bool restore_carry_over(restore_job *job, restore_place *place, cx_err *err);
/* Gives a stage to whom its folder belongs, who could enter it: nothing is done in it after that. */
CX_MUST_CHECK bool restore_hand_over(restore_job *job, const restore_place *place, cx_err *err);
/* Messages that the old queues have accepted and the restored ones do not know are added to these, as
 * failed ones (cx-node keep-undone). Queues that can't be read do not stop the restore: job->messages
 * says why nobody can tell. */
CX_MUST_CHECK bool restore_keep_undone(restore_job *job, const restore_place *place, cx_err *err);
void restore_tell_undone(const cx_run *run,
                         const restore_job *job); /* a remark, when there are any */
/* Takes the node's lock (of a target too: a node may run on it), carries over what is not restored, and
 * exchanges new and old. */
CX_MUST_CHECK bool restore_swap(restore_job *job, cx_err *err);
/* Adds the places for a merge into `folder`, which is `prefix` in the backup. EXISTS: a directory stands where the backup
 * has a file, or the other way round. */
CX_MUST_CHECK bool restore_plan_merge(restore_job *job, const char *folder, const char *prefix,
                                      cx_err *err);
/* Moves the stage's entries into place. Other files stay, except in a restore of a whole service or component: there they
 * join the replaced files, unless the description excludes them or they are mounted. With --exact, those of job->added do. */
CX_MUST_CHECK bool restore_merge(restore_job *job, restore_place *place, cx_err *err);
typedef bool restore_visit(void *arg, restore_place *place, const char *path, cx_err *err);
/* If that merge moves newer files away: visits each file that it would move or replace, by its path in the backup. */
CX_MUST_CHECK bool restore_visit_newer(restore_job *job, restore_place *place, restore_visit *visit,
                                       void *arg, cx_err *err);
/* A directory, such as for the two below. */
restore_place *restore_add_place(restore_job *job, const char *path);
/* Paths of what restores have replaced. */
CX_MUST_CHECK bool restore_list_old(const restore_job *job, cx_list *paths, cx_err *err);
/* Removes what was replaced, by this run and by earlier ones; not what has backups in it, and nothing
 * when something could not be carried over. */
CX_MUST_CHECK bool restore_discard_old(const cx_run *run, const restore_job *job, size_t *count,
                                       cx_err *err);

/* ---- left_out*.c, untouched.c: what does not come back, as a list of {"kind","name","reason"} */

extern const char restore_on_purpose[]; /* the reason for what no backup is meant to have */

/* For a job that is laid out. is_whole: no component was asked for. */
void restore_list_left_out(restore_job *job, bool is_whole, json_t *left_out);
/* For the path in a view of the host. The job needs only its configuration and its backup. */
void restore_list_left_out_of_host(restore_job *job, json_t *left_out);
/* Sets job->untouched, before a job that puts a path back in its place is laid out. */
void restore_find_untouched(restore_job *job, json_t *left_out);
/* Whether a directory with a file of this name belongs to a database server. */
bool restore_marks_database_folder(const char *name);
/* Whether the path, as in a backup, is the directory or the file of a database server that runs. */
bool restore_is_of_running_database(const char *path);
void restore_add_left_out(json_t *left_out, const char *kind, const char *name, const char *reason);
/* Adds a path that the user expects back, with the "command" that helps. These come first, and make the exit status 1. */
void restore_add_lack(json_t *left_out, const char *path, const char *reason, const char *command);
/* The same for a database that somebody holds. Takes the list `holders`. */
void restore_add_held_lack(json_t *left_out, const char *path, const char *reason,
                           const char *command, json_t *holders);
size_t restore_count_lacks(const json_t *left_out);
/* Returns the command that restores with this option from the job's storage and time; caller owns. */
char *restore_format_command(const restore_job *job, const char *option, const char *value);

/* ---- result.c */

size_t restore_count_replaced(const restore_job *job);
/* Lists the first files that a job in place is going to replace, once they are compared. */
void restore_list_replaced(const restore_job *job, cx_list *paths);
/* Returns those of them that were not spared in the end, as a new reference. */
json_t *restore_tell_replaced(const restore_job *job, const cx_list *paths);
json_t *restore_make_result(const cx_run *run, const restore_job *job, json_t *left_out,
                            bool started, size_t discarded); /* new reference */
void restore_remark_faults(const cx_run *run, const restore_job *job);
void restore_remark_result(const cx_run *run, const restore_job *job, const json_t *left_out);
/* For a failure to open the backup: if no backup has the path and the view tells why, that becomes the hint. Returns false. */
bool restore_explain_absence(restore_job *job, cx_err *err);

/* ---- room.c */

/* IO unless all fits that is not in place; with `dumps` (it may have no path yet), the streams too. Sets job->present.fetched_bytes. */
CX_MUST_CHECK bool restore_check_room(const cx_run *run, restore_job *job, const cx_scratch *dumps,
                                      cx_err *err);

/* ---- databases: each is opened in a confined process, which does one of these jobs */

extern const cx_confined_job *const restore_database_jobs[];

/* Whether a database that nobody uses, and that has no journal, is whole: CORRUPT else. */
CX_MUST_CHECK bool restore_check_database(const char *path, cx_err *err);
/* The same for one with a journal; its owner reads it. */
CX_MUST_CHECK bool restore_check_database_in_use(int folder_fd, const char *name, cx_err *err);
/* In a data directory of that user: what the agents have done is not done again. */
CX_MUST_CHECK bool restore_suspend_agents(int folder_fd, const cx_user *user, cx_err *err);

/* ---- damage */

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

/* ---- the node */

typedef struct restore_services {
    const char *stop_command;
    const char *start_command;
    bool no_services;
} restore_services;

#define RESTORE_SERVICE_OPTIONS(type, field)                                                     \
    {"stop-command", CX_TEXT(type, field.stop_command), "CMD", NULL,                             \
     "stops the node; default: systemctl stop cx-node, where that unit is active"},              \
        {"start-command", CX_TEXT(type, field.start_command), "CMD", NULL,                       \
         "starts it again; default: systemctl start cx-node, where it was stopped"},             \
    {                                                                                            \
        "no-services", CX_FLAG(type, field.no_services), NULL, NULL, "neither stop nor start it" \
    }

/* The time for one stop or start: --timeout, else the default. The time that reading the backup has taken does not count. */
int64_t restore_step_ms(const cx_run *run, int64_t default_ms);
/* Stops the node if it runs, and waits until its lock is free. *stopped tells whether it did. */
CX_MUST_CHECK bool restore_stop(const cx_run *run, const cx_config *config,
                                const restore_services *services, bool *stopped, cx_err *err);
CX_MUST_CHECK bool restore_start(const cx_run *run, const cx_config *config,
                                 const restore_services *services, bool stopped, bool *started,
                                 cx_err *err);

/* ---- a service */

json_t *restore_streams_of(const json_t *service);
const json_t *restore_last_command(const json_t *service); /* after_restore; NULL: none */
const char *restore_stream_user(const json_t *service, const json_t *stream);
/* The word of a stream's `load` that is load-postgresql or load-mariadb; NULL: none. */
const char *restore_find_loader(const json_t *stream);
/* Shows what a command wants the operator to know, such as where it has put the old data. */
void restore_remark_notes(const cx_run *run, const cx_buffer *errors);
/* The end of a command's stderr, for a message. */
const char *restore_last_words(const cx_buffer *errors);
/* Restores one component into SCRATCH/COMPONENT. If the fetch is cut off, the directory may stay for the next restore. */
CX_MUST_CHECK bool restore_extract(const cx_config *config, restore_backup *backup,
                                   const char *component, cx_scratch *scratch, cx_progress progress,
                                   cx_err *err);
/* Whether FOLDER/BELOW is in DATA_DIR-settings. No restore writes there: root's trust never comes from a backup. */
bool restore_is_settings(const restore_job *job, const char *folder, const char *below);
char *restore_description_path(const cx_config *config, const char *name); /* caller owns */
/* Adds the files that the description in the backup names, that the backup has, and that this host lacks. */
void restore_list_lacking_files(const restore_backup *backup, cx_list *paths);
/* Installs the description that the backup has, and the files that it names and the host lacks. PERMISSION: the backup's
 * key is shared. */
CX_MUST_CHECK bool restore_take_description(const cx_run *run, const cx_config *config,
                                            restore_backup *backup, const char *name,
                                            json_t **service, cx_err *err);
/* Installs the files of the `certificate` of the job's description that the host lacks, unless they come with its paths. */
CX_MUST_CHECK bool restore_take_certificate(const cx_run *run, const restore_job *job, cx_err *err);
/* Takes over the directory of a fetch of this backup's streams that was cut off, or makes a new one. */
CX_MUST_CHECK bool restore_open_dumps(const restore_job *job, cx_scratch *scratch, cx_err *err);
/* Before anything is replaced: checks that the commands `load` can be started, and reads and checks all streams. */
CX_MUST_CHECK bool restore_fetch_streams(const restore_job *job, cx_scratch *scratch, cx_err *err);
/* Stops the service, puts the stages in place if `swaps`, gives each fetched stream (scratch may be NULL) to its `load` while
 * only the database runs, and starts the service. Adds the streams' names to `loaded`. After a failed load the application
 * stays stopped; after an earlier failure it is started again. */
CX_MUST_CHECK bool restore_replace_service(const cx_run *run, restore_job *job,
                                           const restore_services *services, bool swaps,
                                           const char *scratch, json_t *loaded, cx_err *err);
CX_MUST_CHECK bool restore_run_last_command(const cx_run *run, const restore_job *job, cx_err *err);

/* ---- writers.c */

/* Waits until no backup reads the service's data, and keeps the next one out while *lock_fd is open. */
CX_MUST_CHECK bool restore_await_backup(const cx_run *run, const cx_config *config,
                                        const char *name, int *lock_fd, cx_err *err);
/* Appends the description's units, and those of `backup.stop` that run or start at boot. */
void restore_list_writers(const json_t *service, cx_list *units);

/* ---- compare.c */

/* Reads an open file to its end, for its SHA-256. `path` names it in an error. */
CX_MUST_CHECK bool restore_read_digest(int fd, const char *path, uint8_t digest[32], cx_err *err);
/* The same. CORRUPT unless it has the entry's SHA-256. From any thread. */
CX_MUST_CHECK bool restore_compare_digest(int fd, const cx_content_entry *entry, cx_err *err);
/* Whether a live SQLite database, with what is in its journals, is as it was saved. In doubt it is not. */
bool restore_is_same_database(const char *path, const struct stat *info,
                              const cx_content_entry *entry);
/* Fetches the beginning of a file, and tells whether it is a SQLite database. In doubt it is. */
bool restore_may_be_saved_database(const restore_backup *backup, const cx_content_entry *entry);
/* Compares a file below the folder with its entry in the backup. No link is followed: the folder may belong to a running node. */
CX_MUST_CHECK bool restore_compare_file(const restore_backup *backup, cx_content_entry *entry,
                                        int folder, cx_err *err);
