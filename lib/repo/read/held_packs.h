/* Fetches the packs for a row of pieces, each once. The pieces of a dump lie in the packs of many backups, by turns, so a pack
 * that is needed again is held: in memory, and beyond that in a temporary file. */
#pragma once

#include "repo/fetch.h"

typedef struct cx_held_packs cx_held_packs;

/* Takes over `row`: a buffer of uint32_t with the pack of each piece, or 0. */
CX_MUST_CHECK bool cx_held_packs_open(const cx_fetch_spec *spec, cx_buffer *row,
                                      cx_held_packs **held, cx_err *err);
/* The pack of the next piece, until the next call; NULL: the caller has to find it. Sets *read_bytes to what was fetched for it.
 * Fails only when the program is interrupted. */
CX_MUST_CHECK bool cx_held_packs_next(cx_held_packs *held, const cx_fetched **pack,
                                      int64_t *read_bytes, cx_err *err);
void cx_held_packs_stop(cx_held_packs *held); /* fetches no more */
void cx_held_packs_close(cx_held_packs **owner);
