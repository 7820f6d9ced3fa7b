/* A backup under way: what the files repo/create*.c share. */
#pragma once

#include "repo/write/create.h"
#include "repo/write/emptied.h"
#include "repo/write/reread.h"
#include "repo/write/tree.h"

/* One component of the spec, with the state of its backup. */
struct part {
    const cx_create_component *component;
    cx_walk walk;       /* it has no entries: */
    int64_t start, end; /* they are between these places of `found` */
    size_t files;       /* among them */
    cx_map *
        remounted; /* folders that are on another file system than before, with the old one's number */
    cx_list unmounted; /* those that have lost their files too */
    cx_buffer lists;   /* for the manifest */
    cx_map *plain;     /* by the path of a database that got no snapshot: why not; owns the texts */
    cx_map *early;     /* by path: the databases as they were before the walk; owns the records */
    bool is_walked;
};

struct create {
    const cx_create_spec *spec;
    cx_created *created;
    cx_naming naming; /* of what is sealed for these recipients */
    cx_targets targets;
    cx_packer *packer; /* NULL until something is written, */
    cx_spool *spool;   /* and so is this */
    cx_create_reading reading;
    cx_cutter cutter;
    cx_cache *cache;        /* of the last backup; NULL: none */
    cx_records *found;      /* by the walk */
    cx_records *next_cache; /* for the next backup */
    bool is_full;
    bool has_parent; /* it is incremental, and the cache knows the pieces of the last backup */
    cx_reread reread;
    struct part parts[CX_CREATE_COMPONENTS_MAX];
    size_t part_count;
    int cache_fd, scratch_fd;  /* folders that are held open, */
    char *cache_dir, *scratch; /* and paths that lead to them, whatever their names do */
    uint32_t snapshots;
    int64_t total_bytes;
    cx_progress progress;
    cx_progress search; /* counts the files of the walk; `progress` writes over its line */
    int lock_fd;        /* of the cache */
};

/* ---- create_walk.c */

/* Walks a component, captures its databases and compares it with the cache. CORRUPT when it has lost all its files. */
CX_MUST_CHECK bool cx_create_walk_part(struct create *create, struct part *part, cx_err *err);
/* Adds an entry that can't be read to the missing ones; the backup goes on without it. False
 * when the backup can't go on: it was interrupted, or the component has no other entry. */
CX_MUST_CHECK bool cx_create_leave_out(struct create *create, const struct part *part,
                                       cx_record *item, const cx_err *err);
/* Notes a file that changed, or is gone, since the tree was walked. */
void cx_create_note_change(struct create *create, const struct part *part, const cx_record *item);
/* Fails if the backup is interrupted, or past its limit for reading. */
CX_MUST_CHECK bool cx_create_check_time(const struct create *create, cx_err *err);
/* Adds to total_bytes: TOO_LARGE beyond the limit of a backup. */
CX_MUST_CHECK bool cx_create_count_bytes(struct create *create, int64_t bytes, cx_err *err);

/* ---- create_snapshot.c */

/* Captures a file that is a database; leaves others alone. */
CX_MUST_CHECK bool cx_create_snapshot(struct create *create, const struct part *part,
                                      cx_record *item, cx_err *err);
/* Makes the snapshot of the entry, which is `name` in this open directory. */
CX_MUST_CHECK bool cx_create_copy_database(const struct part *part, const cx_walk_entry *entry,
                                           int folder, const char *name, const char *copy,
                                           cx_err *err);
/* After an entry was read; `walked` is how the walk saw it. A database without a snapshot counts as missing if it or one of its
 * journals has changed since. */
void cx_create_check_plain(struct create *create, const struct part *part, cx_record *item,
                           const cx_file_identity *walked);
void cx_create_forget_plain(struct part *part);
char *cx_create_snapshot_path(const struct create *create, uint32_t number); /* caller owns */

/* ---- create_early.c */

/* Fills part->early with the databases that the last backup had. One that has changed gets a snapshot, or is left to the walk. */
void cx_create_capture_early(struct create *create, struct part *part);
void cx_create_forget_early(struct part *part);

/* ---- create_slice.c */

/* Sets content_bytes, sha256, pieces, has_holes, has_changed and databases of an item. They live until the next item begins. */
typedef struct cx_slicer cx_slicer;
cx_slicer *cx_slicer_open(struct create *create, const struct part *part);
void cx_slicer_close(cx_slicer **owner);
/* These three take a command's output. */
CX_MUST_CHECK bool cx_slicer_begin(cx_slicer *slicer, cx_record *item, cx_err *err);
CX_MUST_CHECK bool cx_slicer_add(cx_slicer *slicer, cx_bytes output, cx_err *err);
CX_MUST_CHECK bool cx_slicer_end(cx_slicer *slicer, cx_err *err);
/* Reads up to content_bytes of an open file; one that can't be read is left out. With stops_at_change, an item that has changed
 * is incomplete, and must be read again. */
CX_MUST_CHECK bool cx_slicer_read(cx_slicer *slicer, cx_record *item, int fd, bool stops_at_change,
                                  cx_err *err);

/* ---- create_read.c */

typedef struct cx_item_reader cx_item_reader;
cx_item_reader *cx_item_reader_open(struct create *create, const struct part *part);
void cx_item_reader_close(cx_item_reader **owner);
/* Reads the attributes and the content of an entry, or runs its command. Afterwards it has vanished, or has all that
 * `is_known` stands for; that lives until the next call. `is_known` stays false if it changed meanwhile. */
CX_MUST_CHECK bool cx_item_read(cx_item_reader *reader, cx_record *item, cx_err *err);

/* ---- create_ahead.c */

typedef struct cx_ahead cx_ahead;
cx_ahead *cx_ahead_open(cx_records *found, const struct part *part);
void cx_ahead_close(cx_ahead **owner);
/* Before the record at this place is read. It reads later records, so none that was read before lives on. */
CX_MUST_CHECK bool cx_ahead_advance(cx_ahead *ahead, int64_t at, cx_err *err);

/* ---- create_write.c */

/* Gives what the walk has found to the packer, and to the next cache. */
CX_MUST_CHECK bool cx_create_write_part(struct create *create, struct part *part,
                                        cx_created_component *counted, cx_err *err);
void cx_create_add_progress(struct create *create, int64_t bytes);
