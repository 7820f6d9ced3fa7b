/* What any restore asks of this host, of a service file, or of the backup that it has opened. Nothing here knows the job. */
#pragma once

#include "base/confined.h"
#include "base/map.h"
#include "base/scratch.h"
#include "base/user.h"
#include "command/host_view.h"
#include "policy/policy.h"

enum {
    RESTORE_PLACES_MAX = 100,
    RESTORE_REMARKS_MAX = 10,     /* files of one kind of trouble */
    RESTORE_MARK_MAX = 64 * 1024, /* bytes of the file restore_mark_name */
};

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

/* ---- names.c */

extern const char restore_mark_name[], restore_merge_name[];
bool restore_is_data(const char *component);
bool restore_is_bulk(const char *component); /* it can be of any size, and is no database */
char *restore_parent(const char *path);      /* its folder; caller owns */
const char *restore_name(const char *path);  /* its name there */
char *restore_without_last_slashes(const char *path); /* caller owns */
char *restore_database_of(const char *path); /* without the ending of a journal; caller owns */
bool restore_has_size_of_database(int64_t size);
/* Returns what follows NAME.old- and NAME.new-; caller owns. */
char *restore_make_suffix(void);
bool restore_is_suffix(const char *text);
/* Adds the names in a directory, sorted, so that a database comes before its journals. False with errno. */
bool restore_list_names(int folder_fd, cx_list *names);

/* ---- service_file.c */

/* The time for one stop or start: --timeout, else the default. The time that reading the backup has taken does not count. */
int64_t restore_step_ms(const cx_run *run, int64_t default_ms);
json_t *restore_streams_of(const json_t *service);
const json_t *restore_last_command(const json_t *service); /* after_restore; NULL: none */
const char *restore_stream_user(const json_t *service, const json_t *stream);
/* The word of a stream's `load` that is load-postgresql or load-mariadb; NULL: none. */
const char *restore_find_loader(const json_t *stream);
/* Shows what a command wants the operator to know, such as where it has put the old data. */
void restore_remark_notes(const cx_run *run, const cx_buffer *errors);
/* The end of a command's stderr, for a message. */
const char *restore_last_words(const cx_buffer *errors);

/* ---- mounts.c */

/* Returns the mount point, if the path or its nearest existing directory can't be written; caller owns. */
char *restore_find_read_only_mount(const char *path);
/* Tells whether the path is on such a mount, or would be. A link at its end is not followed. */
bool restore_is_read_only(const char *path);

/* ---- running_databases.c */

/* Whether a directory with a file of this name belongs to a database server. */
bool restore_marks_database_folder(const char *name);
/* Whether the path, as in a backup, is the directory or the file of a database server that runs. */
bool restore_is_of_running_database(const char *path);
bool restore_is_database_marker(const char *name); /* of such a directory, or such a file itself */
/* Adds the directory, or its files, if a database runs there. `saved` is a marker that the backup has there, or "": a server goes
 * on running after its files were deleted. */
void restore_find_running_databases(const char *folder, const char *saved, cx_list *paths);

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

/* ---- database.c */

extern const cx_confined_job *const restore_database_jobs[];
/* Whether a database that nobody uses, and that has no journal, is whole: CORRUPT else. */
CX_MUST_CHECK bool restore_check_database(const char *path, cx_err *err);
/* The same for one with a journal; its owner reads it. */
CX_MUST_CHECK bool restore_check_database_in_use(int folder_fd, const char *name, cx_err *err);
/* In a data directory of that user: what the agents have done is not done again. */
CX_MUST_CHECK bool restore_suspend_agents(int folder_fd, const cx_user *user, cx_err *err);
