/* Files of records, one for each entry of a backup. Millions of them need no memory.
 *
 * A backup keeps what its walk has found in such a file. Another one is the cache: what the host remembers of its last
 * backup, so that it can skip unchanged files without reading the listings, which it can't decrypt.
 *
 * The cache (format 3) is for this host alone, and has its byte order. It may belong to another user than the one who reads it. */
#pragma once

#include "base/io.h"
#include "repo/files/walk.h"
#include "repo/format/pack.h"

typedef struct cx_record {
    cx_walk_entry entry;
    int64_t content_bytes; /* of a database: of its snapshot */
    uint8_t sha256[32];
    uint32_t mode;     /* for programs that know no ACLs */
    uint32_t snapshot; /* the number of the file to read instead; 0: none */
    uint32_t stream;   /* the number of the command whose output it is, from 1; 0: none */
    bool is_database;
    bool
        is_known; /* sha256, mode, attributes and pieces are those of the file with this identity */
    bool vanished;   /* it is not in the backup: it was removed meanwhile, or can't be read */
    bool is_retried; /* a snapshot was tried already */
    bool is_watched; /* each write since it was read has moved its change time */
    bool has_holes, has_changed; /* as in cx_file_entry; the second is not stored */
    uint8_t share;               /* see repo/write/reread.h; 0: none yet */
    cx_bytes attributes;         /* as in a listing */
    cx_bytes pieces;             /* of cx_piece_id */
    const char *databases;       /* as in cx_file_entry; not stored */
} cx_record;

typedef struct cx_records cx_records;

/* A new file. It gets this path only when it is committed. */
cx_records *cx_records_open(const char *path);
void cx_records_close(cx_records **owner);
/* A failure to write shows at the next read or commit. */
void cx_records_add(cx_records *records, const char *component, const cx_record *record);
/* Where the next record will be. */
int64_t cx_records_end(const cx_records *records);
/* Reads the record at *at, and moves that to the next. What it points to lives until the next call. MALFORMED, or what the
 * file fails with. */
CX_MUST_CHECK bool cx_records_read(cx_records *records, int64_t *at, const char **component,
                                   cx_record *record, cx_err *err);

/* ---- the cache. `naming` stands for the key of the ids: if it differs, no record is known. */

cx_records *cx_cache_begin(const char *path, const uint8_t naming[32]);
CX_MUST_CHECK bool cx_cache_commit(cx_records *records, cx_err *err);

typedef struct cx_cache cx_cache;

/* NOT_FOUND when there is none; MALFORMED when it is damaged. */
CX_MUST_CHECK bool cx_cache_open(const char *path, const uint8_t naming[32], cx_cache **cache,
                                 cx_err *err);
void cx_cache_close(cx_cache **owner);
bool cx_cache_has_naming(const cx_cache *cache);
/* Whether the new one has the same bytes. */
bool cx_cache_is_same(const cx_cache *cache, cx_records *records);
/* How many of a component's entries are files or hard links. */
size_t cx_cache_count_files(const cx_cache *cache, const char *component);
/* The record lives until the next call. */
bool cx_cache_find(cx_cache *cache, const char *component, const char *path, cx_record *record);
/* Calls `each` for the records of a component, in their order. */
typedef void cx_cache_each(const cx_record *record, void *arg);
CX_MUST_CHECK bool cx_cache_read(cx_cache *cache, const char *component, cx_cache_each *each,
                                 void *arg, cx_err *err);
