/* The index of a backup of format 1, and what cx-backup ls prints of any: one JSON object a line for each entry.
 *
 * {"component","path","type":"file|folder|link|hard_link|pipe|character_device|block_device","mode":"0640","uid","gid",
 *  "user","group","size","mtime","mtime_ns","sparse","sha256","target","device":"MAJOR:MINOR","segments":["…"]}
 * A path that is not UTF-8 stands in "path_base64" too, which counts then. Pure: no I/O. */
#pragma once

#include "repo/files/entry.h"
#include "repo/format/segment.h"

enum {
    CX_INDEX_MAX = 1024 * 1024 * 1024, /* bytes of the whole */
    CX_INDEX_LINE_MAX = CX_INDEX_MAX,  /* a line names all segments of a file */
};

typedef struct cx_index_entry {
    const char *component;
    cx_file_entry meta; /* the path is relative to where the component is restored */
    uint8_t sha256[32]; /* of a file's content */
    const uint8_t (*segments)[CX_SEGMENT_ID_SIZE];
    size_t segment_count;
} cx_index_entry;

/* The word of a kind, and back. */
const char *cx_index_kind_word(cx_entry_kind kind);
bool cx_index_kind_of(const char *word, cx_entry_kind *kind);

/* Appends one line. */
void cx_index_add(const cx_index_entry *entry, cx_buffer *lines);

/* Calls `each` for every line; what the entry points to lives for the call. */
typedef bool cx_index_each(const cx_index_entry *entry, void *arg, cx_err *err);
CX_MUST_CHECK bool cx_index_read(cx_bytes lines, cx_index_each *each, void *arg, cx_err *err);

/* The same for an index that comes in blocks, which may end within a line. The caller sets `each` and
 * `arg`, adds the blocks, and calls end. */
typedef struct cx_index_reader {
    cx_index_each *each;
    void *arg;
    size_t lines;
    cx_buffer rest; /* a line whose end has not come yet */
} cx_index_reader;

CX_MUST_CHECK bool cx_index_reader_add(cx_index_reader *reader, cx_bytes block, cx_err *err);
CX_MUST_CHECK bool cx_index_reader_end(cx_index_reader *reader, cx_err *err);
void cx_index_reader_free(cx_index_reader *reader);
