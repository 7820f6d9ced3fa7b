/* Listings: the entries of a directory, one line of JSON each (doc/contributing/backup-format.md).
 *
 * The reader takes exactly what the writer writes. A listing is hostile even when it is signed. Pure: no I/O. */
#pragma once

#include "repo/files/entry.h"
#include "repo/format/pack.h"

enum {
    CX_LISTING_INLINE_MAX = 16,               /* ids in a line; more go into lists */
    CX_LISTING_PIECES_MAX = 32 * 1000 * 1000, /* of one entry */
};

#define CX_LISTING_SECONDS_MAX (INT64_MAX / 1000) /* 292 million years */

/* Appends the value of the key `attributes`; nothing when there are none. */
void cx_listing_add_attributes(const cx_attributes *attributes, cx_buffer *text);
/* Appends the first part of a line. entry->path is its name, and `attributes` stands for entry->attributes. */
void cx_listing_begin(const cx_file_entry *entry, const uint8_t sha256[32], cx_bytes attributes,
                      cx_buffer *line);
/* Appends the rest. */
void cx_listing_end(cx_entry_kind kind, const cx_piece_id *ids, size_t count, bool are_lists,
                    cx_buffer *line);

/* {0} at first; it can be used for one line after another. */
typedef struct cx_listed {
    cx_file_entry meta; /* `path` is the name; the texts are in the listing */
    uint8_t sha256[32];
    cx_attributes attributes;
    cx_buffer ids; /* of cx_piece_id */
    bool are_lists;
} cx_listed;

/* Reads the line at *text, which it changes, and moves *text to the next one. A NUL ends the listing. CORRUPT. */
CX_MUST_CHECK bool cx_listing_read(char **text, cx_listed *listed, cx_err *err);
/* The same for only the name, kind and mode of the entry. False: the line is wrong. */
bool cx_listing_skim(char **text, cx_file_entry *entry);
void cx_listed_free(cx_listed *listed);

/* A list is a piece that holds ids, one a line. */
void cx_listing_add_id(const cx_piece_id *id, cx_buffer *list);
/* Appends them to `ids`. CORRUPT, also beyond CX_LISTING_PIECES_MAX. */
CX_MUST_CHECK bool cx_listing_read_ids(cx_bytes list, cx_buffer *ids, cx_err *err);
