/* What the steps of a restore keep in its job. The header of each step says what it does. */
#pragma once

#include "base/json.h"
#include "base/map.h"
#include "repo/read/content.h"
#include "repo/read/extract.h"

typedef struct restore_rules restore_rules;

typedef enum restore_state {
    RESTORE_TO_FETCH,
    RESTORE_IN_PLACE,
    RESTORE_IN_EARLIER, /* stage */
    RESTORE_STAGED,
    RESTORE_LEFT_OUT, /* by a drill, or because somebody holds it */
} restore_state;

/* What this host has of an entry. */
typedef struct restore_present_entry {
    ino_t inode;
    int64_t changed_ns;
    restore_state state;
    cx_fit fit;
    bool has_names;  /* several */
    bool is_settled; /* any write from now on moves changed_ns */
} restore_present_entry;

typedef struct restore_present {
    restore_present_entry *entries; /* one for each of the index, once they are tracked */
    size_t count;
    cx_map *unchanged;          /* those that stay in place, by their path in the backup */
    int64_t fetched_bytes;      /* of the files that must be fetched */
    int64_t fetched_file_bytes; /* the same without the dumps */
} restore_present;

typedef struct restore_read_only {
    char *folder, *mount; /* the last directory that was looked at, and its mount if that is one */
    json_t *mounts; /* by mount point: the "count" of its entries, and the first that "differs" */
} restore_read_only;

typedef struct restore_added {
    bool is_exact; /* --exact */
    /* Bytes by path, as in a backup; -1 for a directory with such files in it. NULL: nobody has looked. */
    json_t *sizes;
    json_t *spared; /* [{"path","reason"}]: the first of those that stay in any case */
    size_t spared_count;
    bool is_incomplete; /* some are spared only because a directory was not read, then or today */
    restore_rules *rules;
} restore_added;

typedef struct restore_held {
    json_t *left_out; /* borrowed; gets the databases that stay. NULL: the job does not look */
    cx_list stopped;  /* for a dry run: the units that the restore would have stopped */
    json_t *restart;  /* holders by their names, each with its first `path` and a `count` */
} restore_held;

typedef struct restore_resume {
    cx_content_head head;  /* what an earlier stage had of a large file */
    cx_content_head noted; /* what this one has, by its note */
    int64_t staged_bytes;  /* that are in the stages so far */
    bool keeps_stages;     /* for the next restore */
} restore_resume;

/* How much of the bulk (restore_is_bulk) a restore takes. An empty one takes all. */
typedef struct restore_share {
    size_t first;         /* the entry that it begins with */
    int64_t limit_ms;     /* then it fetches no more; 0: no limit */
    bool is_partial;      /* some files were left out */
    int64_t files, bytes; /* that are restored */
} restore_share;

typedef struct restore_one_database {
    bool is_chosen; /* only this database is loaded; without that, the other fields are empty */
    const char *name;
    const char *copy_name; /* of --as; NULL: it keeps its name */
    const char *stream;    /* of --stream; NULL: any */
} restore_one_database;
