/* Getting the pieces of a backup of format 2, from wherever they are intact: its own packs, other packs of the repository, or
 * repo->others. What is found damaged is noted in the storage, so that the next backup stores it again. */
#pragma once

#include "repo/needs.h"

typedef struct cx_pieces cx_pieces;

/* Borrows its arguments. With an `excerpt` (repo/read/excerpt.h), it loads only `ids` into that, and the repository's catalog when the
 * excerpt can't help. */
CX_MUST_CHECK bool cx_pieces_open(cx_repo *repo, const cx_manifest *manifest,
                                  const cx_age_identities *identities, cx_catalog *excerpt,
                                  cx_buffer *ids, cx_pieces **pieces, cx_err *err);
void cx_pieces_close(cx_pieces **owner);

/* Frees all but the last packs that were read, unless a search will need them again. */
void cx_pieces_trim(cx_pieces *pieces);
/* The best place of a piece in the excerpt, or else in the repository's catalog, as far as that is known by now; NULL: it has none. */
const cx_piece *cx_pieces_find(const cx_pieces *pieces, const cx_piece_id *id);
/* Borrows a pack of the repository itself that the caller has fetched, or has failed to, until the next call. It may be NULL. */
void cx_pieces_offer(cx_pieces *pieces, const cx_fetched *fetched);
/* The bytes live until the next call. If cx_fetch_is_damage, only this piece is lost. The place is added to `trail` (may be NULL). */
CX_MUST_CHECK bool cx_pieces_get(cx_pieces *pieces, const cx_piece_id *id, cx_buffer *trail,
                                 cx_bytes *piece, cx_err *err);
/* Ends the doubts (repo/doubts.h) about the places of a file that has the right SHA-256. */
void cx_pieces_confirm(const cx_buffer *trail);
bool cx_pieces_has_doubt(const cx_buffer *trail);
/* Puts the places of a file with a wrong SHA-256 in doubt, and if they are no explanation, the piece of the listing that has its line.
 * Returns whether another try would read other places. */
bool cx_pieces_doubt(cx_pieces *pieces, const cx_buffer *trail, const cx_piece_id *listing);
/* Puts the place in doubt that this piece is read from. */
void cx_pieces_doubt_one(cx_pieces *pieces, const cx_piece_id *id);
/* Whether the repository itself has stopped answering. */
bool cx_pieces_is_down(const cx_pieces *pieces);
