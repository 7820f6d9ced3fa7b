/* The pieces of a backup on their way to the destinations: each gets its id, and goes into a pack for those destinations that
 * lack it. A part of repo/write/create.h.
 *
 * A sealed pack is opened again and compared with its ids before it is sent.
 *
 * Two stages of threads (repo/flow.h): sealing takes a processor for each thread, storing waits for
 * disk or network. Who adds pieces is the third, and the only one that uses the catalogs. Between the two, packs wait in
 * repo/write/spool.h. */
#pragma once

#include "repo/write/spool.h"
#include "repo/write/target.h"

typedef enum cx_piece_kind {
    CX_PIECE_FILE,    /* a whole small file */
    CX_PIECE_PART,    /* of a large one */
    CX_PIECE_FINE,    /* of a dump or a database */
    CX_PIECE_LISTING, /* or a list */
} cx_piece_kind;

typedef struct cx_packer cx_packer;

/* Borrows the spool. In a dry run, packs are counted and not stored. */
CX_MUST_CHECK bool cx_packer_open(cx_targets *targets, const cx_age_recipients *recipients,
                                  const cx_naming *naming, cx_spool *spool, cx_packer **packer,
                                  cx_err *err);
/* Packs that were stored are left to the destinations' indexes. */
void cx_packer_close(cx_packer **owner);
/* The pieces from now on are used by the component of this number. */
void cx_packer_set_component(cx_packer *packer, size_t number);
/* Appends the id of a piece, which is not empty, to `ids`. Waits while the stages are full. *is_new (may be NULL) tells whether
 * a destination lacked it. */
CX_MUST_CHECK bool cx_packer_add(cx_packer *packer, cx_piece_kind kind, cx_bytes piece,
                                 cx_buffer *ids, bool *is_new, cx_err *err);
/* Checks that the piece still has the last of these ids. */
CX_MUST_CHECK bool cx_packer_check_last(cx_packer *packer, cx_bytes piece, const cx_buffer *ids,
                                        cx_err *err);
/* Fails with CORRUPT, for data that has changed in memory. */
bool cx_packer_fail_memory(cx_err *err);
/* Uses the pieces of a file of this size again, if every destination has them all. */
bool cx_packer_reuse(cx_packer *packer, cx_bytes ids, int64_t size);
/* For a reader that others wait for: from now on, adding pieces waits for no destination as long as the spool has room. */
void cx_packer_run_ahead(cx_packer *packer);
/* Ends that. If packs have gone to the disk, it waits for their upload, and shows that as cx_progress_start does. */
CX_MUST_CHECK bool cx_packer_catch_up(cx_packer *packer, const char *progress_kind, cx_err *err);
CX_MUST_CHECK bool cx_packer_finish(cx_packer *packer, cx_err *err);
