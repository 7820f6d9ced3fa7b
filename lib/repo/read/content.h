/* Reading a backup of either format back: its entries, and their content, checked on the way. */
#pragma once

#include "repo/format/index.h"
#include "repo/read/scope.h"
#include "repo/repo.h"

typedef struct cx_content_entry {
    const char *component; /* borrowed from the index */
    char *path;
    char *target; /* of a hard link: the path of the file; else NULL */
    cx_entry_kind kind;
    bool is_sparse;
    int64_t size;
    uint8_t sha256[32];
    uint8_t (*segments)[CX_SEGMENT_ID_SIZE]; /* format 1 */
    size_t segment_count;
    cx_file_entry *listed; /* format 2: all that its listing says */
    const cx_piece_id *pieces;
    size_t piece_count;
    cx_piece_id listing; /* the piece with its line */
    bool is_narrowed;    /* by cx_content_narrow_dump */
} cx_content_entry;

/* Entries whose listing is damaged everywhere: their names are not known, only that of their directory. */
typedef struct cx_content_gap {
    const char *component; /* borrowed from the index */
    char *path;            /* of the directory; "": the top of the component */
    cx_err reason;
} cx_content_gap;

/* What a backup has, in the order in which it was read. */
typedef struct cx_content_index {
    cx_content_entry *entries;
    size_t count, capacity;
    cx_list components; /* owns the names that the entries borrow */
    cx_content_gap *gaps;
    size_t gap_count;
} cx_content_index;

/* The newest complete backup (or the newest full one) whose manifest is there and signed by the key;
 * *manifest stays NULL when there is none. */
CX_MUST_CHECK bool cx_content_newest(cx_repo *repo, const cx_stored_backups *stored, bool full_only,
                                     const cx_minisign_public *key, cx_manifest **manifest,
                                     cx_err *err);
/* Calls `each` for every entry of a backup, a directory before what is in it; they are never all in memory. CORRUPT, after all
 * other entries, when some can't be listed. With a scope, it may leave out other entries. Without `names_packs`, their
 * `segments` may be empty. */
CX_MUST_CHECK bool cx_content_list(cx_repo *repo, const cx_manifest *manifest,
                                   const cx_age_identities *identities, const cx_scope *scope,
                                   bool names_packs, cx_index_each *each, void *arg, cx_err *err);
/* The same into an index, for cx_content_read. What can't be listed becomes a gap, and is no failure. */
CX_MUST_CHECK bool cx_content_load_index(cx_repo *repo, const cx_manifest *manifest,
                                         const cx_age_identities *identities,
                                         cx_content_index *index, cx_err *err);
/* The same with at least what is in the scope, and the files that its hard links lead to. */
CX_MUST_CHECK bool cx_content_load_scope(cx_repo *repo, const cx_manifest *manifest,
                                         const cx_age_identities *identities, const cx_scope *scope,
                                         cx_content_index *index, cx_err *err);
/* Takes the data of all other databases out of the entry of a dump, as far as that has a list of them. What is left has no SHA-256
 * of its own: a reading checks its packs and its size, and refuses pieces that are in doubt. */
void cx_content_narrow_dump(cx_content_entry *dump, const char *database);
void cx_content_index_free(cx_content_index *index);

/* Format 1: appends the stored bytes of a backup's index to an empty buffer. CORRUPT when they are not those that the manifest
 * names. */
CX_MUST_CHECK bool cx_content_stored_index(cx_repo *repo, const cx_manifest *manifest,
                                           cx_buffer *stored, cx_err *err);
/* Reads the stored bytes of a segment and checks their digest. CORRUPT names the object. */
CX_MUST_CHECK bool cx_content_stored(cx_repo *repo, const cx_segment *segment, cx_buffer *stored,
                                     cx_err *err);
/* The stored bytes of a segment, checked and opened. */
CX_MUST_CHECK bool cx_content_segment(cx_repo *repo, const cx_segment *segment,
                                      const cx_age_identities *identities, cx_buffer *content,
                                      cx_err *err);

/* Takes the entries of the stream: `begin` is called before the content, `data` with it piece by piece,
 * then `end`. All bytes are those that the manifest's signature covers. The content counts only at `end`,
 * which follows when it has the right SHA-256. */
typedef struct cx_content_sink {
    bool (*begin)(void *arg, const cx_file_entry *entry, cx_err *err);
    bool (*data)(void *arg, cx_bytes piece, cx_err *err);
    bool (*end)(void *arg, cx_err *err);
    /* Instead of `end`, when the content is lost or wrong: what was begun must go, and may be begun again. Only with cx_content_spec.lost. */
    bool (*abandon)(void *arg, cx_err *err);
    void *arg;
    /* Instead of `data`, for so many zeros of a sparse file. NULL for a sink that keeps no content. */
    bool (*hole)(void *arg, int64_t size, cx_err *err);
} cx_content_sink;

/* Whether an entry is wanted; NULL: all are. */
typedef bool cx_content_filter(const cx_content_entry *entry, void *arg);

/* The first pieces of a file, and their bytes. */
typedef struct cx_content_head {
    const cx_content_entry *file; /* NULL: none */
    size_t piece_count;
    int64_t size;
    int fd; /* a file on this host that may begin with them. Its room is freed as it is read */
} cx_content_head;

typedef struct cx_content_spec {
    cx_repo *repo;
    const cx_manifest *manifest;
    const cx_content_index *index;
    const cx_age_identities *identities;
    cx_content_filter *filter;
    void *filter_arg;
    size_t
        first; /* the number of the entry whose file is read first, and then round to the one before */
    const cx_content_sink *sink;                     /* NULL: only check */
    void (*passed)(void *arg, int64_t stored_bytes); /* for progress; may be NULL */
    void *passed_arg;
    /* Gets each wanted entry that damage has cost, hard links to such a file too, and without a filter the directory of each gap. The reading
     * then goes on. NULL: the first one is a failure (CORRUPT). */
    void (*lost)(void *arg, const char *component, const char *path, const cx_err *reason);
    void *lost_arg;
    /* For a reading that goes on after a cut; each may be NULL. A head is not fetched, unless its file then has a wrong SHA-256; the sink must
     * be able to abandon. `reached` is called after the sink has got a piece. */
    const cx_content_head *head;
    void (*reached)(void *arg, const cx_content_head *head);
    void *reached_arg;
} cx_content_spec;

/* Reads one component. A directory comes before what is in it, and a file before its hard links; no other order is promised.
 * What is damaged in the repository is looked for in repo->others. Only what holds wanted entries is read. */
CX_MUST_CHECK bool cx_content_read(const cx_content_spec *spec,
                                   const cx_manifest_component *component, cx_err *err);
/* Appends the content of a file or a hard link in the spec's index, which needs no filter and no sink. TOO_LARGE: it has more than
 * size_max bytes. */
CX_MUST_CHECK bool cx_content_read_file(const cx_content_spec *spec, const cx_content_entry *entry,
                                        size_t size_max, cx_buffer *content, cx_err *err);
