/* A backup under way: what the files repo/create*.c share. */
#pragma once

#include "repo/create.h"
#include "repo/emptied.h"
#include "repo/files/snapshot.h"
#include "repo/flow.h"
#include "repo/format/cache.h"
#include "repo/format/cut.h"
#include "repo/format/index.h"
#include "repo/pieces.h"

/* An entry of the walk on its way into the stream. There are millions, so its size matters. */
struct item {
    cx_walk_entry *entry;           /* its identity becomes that of the file as it was read */
    char *snapshot;                 /* of a database: the file to read */
    const cx_create_stream *stream; /* it is what a command prints; NULL: a file */
    int64_t content_bytes;
    uint8_t sha256[32];
    size_t first_piece, piece_count; /* of the stream */
    /* Its segments in the cache. The count is 0 if the item is new or has changed. */
    uint32_t first_cached, cached_count;
    /* When the file is not in the backup under this name, or is another file by now: the item with its content under
     * another of its names. 0: none. */
    uint32_t stand_in;
    uint32_t mode; /* for programs that know no ACLs */
    bool is_database;
    bool vanished;     /* it is not in the backup: it was removed meanwhile, or can't be read */
    bool is_unsettled; /* it changed while it was read */
    bool is_retried;   /* it was read once more, as a snapshot */
};

/* One component of the spec, with the state of its backup. */
struct part {
    const cx_create_component *component;
    cx_walk walk;
    cx_list unmounted; /* folders whose disk is not mounted any more */
    struct item *items;
    size_t first_piece, piece_end; /* of the stream */
};

struct owner_name {
    uint32_t id;
    bool is_group;
    char *name; /* NULL: none */
};

struct owner_names {
    struct owner_name *items;
    size_t count;
};

struct create {
    const cx_create_spec *spec;
    cx_created *created;
    cx_naming naming; /* of what is sealed for these recipients */
    cx_targets targets;
    cx_pieces *stream;
    cx_cutter cutter;
    cx_cache *cache;            /* of the last backup; NULL: none */
    cx_segment index;           /* of this backup, once it is stored */
    cx_flow *cache_thread;      /* writes next_cache */
    cx_cache_writer next_cache; /* for the next backup */
    bool takes_over;            /* unchanged items keep their segments of the last backup */
    struct part parts[CX_CREATE_COMPONENTS_MAX];
    size_t part_count;
    struct owner_names names;
    int cache_fd, scratch_fd;  /* folders that are held open, */
    char *cache_dir, *scratch; /* and paths that lead to them, whatever their names do */
    size_t snapshots;
    int64_t total_bytes;
    int64_t spare_segments; /* that the limits leave for what commands print */
    cx_err header_error;    /* of the first tar header that a reader would refuse; code 0: none */
    cx_progress progress;
    int64_t passed_bytes; /* read or taken over */
    cx_buffer window;     /* of a large file */
    int lock_fd;          /* of the cache */
};

void cx_create_free_names(struct owner_names *names);
cx_tar_entry cx_create_tar_entry(struct create *create, const struct item *item);
/* Adds an entry that can't be read to the missing ones; the backup goes on without it. False
 * when the backup can't go on: it was interrupted, or the component has no other entry. */
CX_MUST_CHECK bool cx_create_leave_out(struct create *create, const struct part *part,
                                       struct item *item, const cx_err *err);
/* Notes a file that changed, or is gone, since the tree was walked. */
void cx_create_note_change(struct create *create, const struct part *part, const struct item *item);
/* Captures a file that is a database; leaves others alone. */
CX_MUST_CHECK bool cx_create_snapshot(struct create *create, const struct part *part,
                                      struct item *item, cx_err *err);
/* Puts a component's stream into pieces. */
CX_MUST_CHECK bool cx_create_write_part(struct create *create, struct part *part, cx_err *err);

/* After the walk: TOO_LARGE if manifest or index could become larger than readers accept. */
CX_MUST_CHECK bool cx_create_check_limits(struct create *create, cx_err *err);
/* For each piece that a command prints, since its size is not known beforehand. */
CX_MUST_CHECK bool cx_create_take_spare_segment(struct create *create, cx_err *err);
/* After the walk: NOT_FOUND if it is the first backup of its name, and has no file. */
CX_MUST_CHECK bool cx_create_check_not_empty(const struct create *create, cx_err *err);

/* Opens the cache, if there is a usable one. */
void cx_create_open_cache(struct create *create);
/* Marks the items that did not change since the last backup, and reports folders that lost their
 * files. CORRUPT when the component has no files left. */
CX_MUST_CHECK bool cx_create_compare(struct create *create, struct part *part, cx_err *err);
/* Whether the finished streams are those of the last backup. */
bool cx_create_is_unchanged(const struct create *create);
/* A thread writes the next cache while the backup is finished. Items and pieces may not change until
 * the commit, which replaces the cache. If either call fails, the old cache stays. */
CX_MUST_CHECK bool cx_create_begin_cache(struct create *create, cx_err *err);
CX_MUST_CHECK bool cx_create_commit_cache(struct create *create, cx_err *err);
