/* Makes a backup (doc/contributing/backup-format.md). A first pass walks the components and captures databases as snapshots. A second one
 * reads the files, and stores the pieces that a destination lacks. Then the manifest is signed. Streams are stored before anything
 * is walked, so each file that a dump names is found.
 *
 * A stream's command may hold locks, and a paused service is away. So while they last, the reading runs ahead of the destinations
 * (repo/write/spool.h).
 *
 * `full` reads every file (but see reads_share), and reads back a thirtieth of what is stored. `incremental` does not read a file whose identity
 * (size, times, inode, owner, mode) is the same as at the last backup. In both, the pieces of packs that are missing or known
 * to be damaged are stored again, and each backup can be restored without any other.
 *
 * Listings, indexes and manifest are parsed by the readers' own code before the backup is signed.
 *
 * tools/backup/save/make.c is the caller. create.c runs the steps, and create_private.h names their files. What is stored is defined
 * in repo/format/, and old backups must stay readable. */
#pragma once

#include "base/proc.h"
#include "base/progress.h"
#include "repo/files/walk.h"
#include "repo/repo.h"

enum { CX_CREATE_COMPONENTS_MAX = 16 };

#define CX_CREATE_FILE_BYTES_MAX  INT64_C(16000000000000)
#define CX_CREATE_TOTAL_BYTES_MAX INT64_C(50000000000000)

/* A command whose output is backed up as a file. */
typedef struct cx_create_stream {
    const char *path;                     /* of the file, in the component */
    const char *const *argv, *const *env; /* as in cx_proc_spec; argv NULL: what comes on stdin */
    int64_t timeout_ms;                   /* 0: none */
    cx_err *failure; /* gets the error of a failed command without its output; may be NULL */
    /* Gets how the command has ended; may be NULL. True: its output is stored although its exit status is not 0. */
    bool (*hear)(void *arg, const cx_proc_result *result, cx_faults *missing);
    void *arg;
} cx_create_stream;

typedef struct cx_create_component {
    const char *name;
    const cx_walk_root *roots;
    size_t root_count;
    /* The files belong to another program, not to the node. They must be restored byte for byte, so a
     * database is captured as a snapshot only while it is in use. Destinations among them are left out. */
    bool is_foreign;
    /* What the caller knows to be missing; no emptied directories are looked for then. NULL: the caller does not know. */
    const cx_faults *lacks;
    /* Directories whose disk the caller knows to be lost. They are no fault, but a restore takes them from an earlier backup. May be NULL. */
    const cx_list *lost_disks;
    const cx_create_stream *streams; /* there is no backup when one of their commands fails */
    size_t stream_count;
} cx_create_component;

/* What the hooks around the reading get. */
typedef struct cx_create_reading {
    struct cx_targets *targets; /* a hook that takes long calls cx_targets_renew */
    cx_faults *missing;         /* what a hook adds makes the backup incomplete */
    int64_t limit_ms; /* by cx_boot_ms: the backup fails if it still reads then; 0: never */
} cx_create_reading;

typedef struct cx_create_spec {
    const char *type; /* full, incremental */
    const cx_create_component *components;
    size_t component_count;
    cx_repo **repos; /* of one node, up to CX_TARGETS_MAX */
    size_t repo_count;
    const cx_age_recipients *recipients;
    const cx_minisign_secret *sign_key;
    const cx_naming *naming;
    const char *cache_dir;  /* made when it is missing; a folder of this node */
    const char *upkeep_dir; /* of repo/read/read_back.h; NULL: a full backup reads no share */
    /* The folders that a restore replaces, NULL-terminated. No destination may be in them. */
    const char *const *replaced;
    /* Both or none. The first runs when a destination is open; the second follows in every case, as soon as nothing more is read. */
    bool (*begin_reading)(void *arg, cx_create_reading *reading, cx_err *err);
    void (*end_reading)(void *arg, cx_create_reading *reading);
    void *arg;
    bool pauses; /* a service is away between these two */
    double
        warning_percent; /* of the cache's disk: what waits there for its upload stays below that; 0: nothing waits there */
    /* Gets the path on disk of each symbolic link that is saved; may be NULL. */
    void (*see_link)(void *arg, const char *path);
    void *see_link_arg;
    const char *version;
    const char *sealed_paths; /* for the manifest; NULL: none */
    const char *reason;       /* for those who look who is at work */
    const char *progress;     /* as cx_progress_start */
    int64_t lock_wait_ms;
    /* Go on even if a component has lost all its files, a destination all its backups, or a first backup has no file. */
    bool allow_missing;
    /* For timers: of the files that surely are unchanged, even a full backup reads only a share (repo/write/reread.h). */
    bool reads_share;
    /* Of a timer that runs every few minutes: SQLite databases are captured before the walk, and a backup that is no interim one
     * merges small indexes. */
    bool is_frequent;
    bool is_interim;         /* as in cx_manifest, */
    const char *followed_by; /* and so is this */
    bool dry_run;
} cx_create_spec;

typedef struct cx_created_component {
    const char *name;
    int64_t files, bytes;
    size_t segments;
} cx_created_component;

typedef struct cx_created_target {
    const char *dest;        /* borrowed from the repository */
    size_t new_segments;     /* packs */
    size_t damaged_segments; /* of the last backup; what is still needed of them was stored again */
    int64_t checked_bytes;
    int64_t stored_bytes;
    bool failed;
    cx_err error;
} cx_created_target;

typedef struct cx_created {
    char *id;
    char *parent; /* NULL: none */
    int64_t created_ms;
    cx_created_component components[CX_CREATE_COMPONENTS_MAX];
    size_t component_count;
    cx_created_target *targets;
    size_t target_count, targets_failed;
    int64_t files, bytes;
    int64_t read_bytes;
    size_t skipped;    /* sockets, pipes, devices */
    cx_faults changed; /* files that changed while they were read, or were removed before */
    cx_faults changed_silently; /* files with other content behind the same size and times */
    size_t attributes_left_out; /* extended attributes that no backup keeps */
    cx_faults missing;          /* what could not be read, and databases that may be corrupt */
    cx_faults emptied;          /* folders that had files at the last backup and have none now */
    bool cache_missing;         /* incremental, but everything had to be read */
    cx_err cache_error; /* why the cache for the next backup was not saved; code 0: it was */
} cx_created;

/* False when no destination has the backup; else `targets` says which destinations have it. BUSY
 * when another backup of this name is running. */
CX_MUST_CHECK bool cx_create_backup(const cx_create_spec *spec, cx_created *created, cx_err *err);
/* Says whether the backup has a stream or a pause. Only then is warning_percent used. */
bool cx_create_runs_ahead(const cx_create_spec *spec);
void cx_created_free(cx_created *created);
