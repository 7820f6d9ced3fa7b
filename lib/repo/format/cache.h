/* What a node remembers of its last backup: which files there were, how to see that they
 * changed, and the segments that hold them. So an incremental backup can skip unchanged files
 * without reading the repository's own index, which the node can't decrypt.
 *
 * The file has lines of JSON: a head, the segments, the entries. Entries are read and written one
 * by one and are never all in memory. */
#pragma once

#include "base/io.h"
#include "repo/files/walk.h"
#include "repo/format/segment.h"

typedef struct cx_cache_segment {
    uint8_t id[CX_SEGMENT_ID_SIZE];
    int64_t size;
    uint32_t entries; /* that begin in it; counted by cx_cache_read */
} cx_cache_segment;

typedef struct cx_cache_entry {
    const char *path;
    cx_tar_kind kind;
    cx_file_identity identity;
    bool is_database;
    int64_t content_bytes; /* of a database: of its snapshot */
    uint8_t sha256[32];
    uint32_t first_segment, segment_count;
} cx_cache_entry;

typedef struct cx_cache_head {
    char *backup_id;
    /* Derived from the key that named the segments. If it differs, no segment can be taken over. */
    uint8_t naming[CX_SEGMENT_ID_SIZE];
    int64_t read_ms;  /* when that backup began to read, wall time */
    cx_segment index; /* of that backup, without id; stored_bytes is 0 when it is not known */
    cx_list components;
    cx_cache_segment *segments;
    size_t segment_count;
    size_t entry_count;
} cx_cache_head;

void cx_cache_head_free(cx_cache_head *head);

typedef struct cx_cache cx_cache;

/* NOT_FOUND when there is none; MALFORMED when it is damaged. */
CX_MUST_CHECK bool cx_cache_open(const char *path, cx_cache **cache, cx_err *err);
void cx_cache_close(cx_cache **owner);
const cx_cache_head *cx_cache_get_head(const cx_cache *cache);
/* Calls `each` for the entries of a component, in the order of its stream; an entry lives for the
 * call. MALFORMED at a damaged line; `each` has then got the entries before that line. */
typedef void cx_cache_each(const cx_cache_entry *entry, void *arg);
CX_MUST_CHECK bool cx_cache_read(cx_cache *cache, const char *component, cx_cache_each *each,
                                 void *arg, cx_err *err);

typedef struct cx_cache_writer {
    cx_stage *stage;
    cx_buffer text; /* not written yet */
    cx_err error;   /* the first; code 0: none */
} cx_cache_writer;

/* Begin, add head->entry_count entries, commit: only the commit replaces the file and tells of a
 * failure. component is a place in head->components; its entries are added in a row. */
void cx_cache_begin(cx_cache_writer *writer, const char *path, const cx_cache_head *head);
void cx_cache_add(cx_cache_writer *writer, size_t component, const cx_cache_entry *entry);
CX_MUST_CHECK bool cx_cache_commit(cx_cache_writer *writer, cx_err *err);
void cx_cache_writer_close(cx_cache_writer *writer);
