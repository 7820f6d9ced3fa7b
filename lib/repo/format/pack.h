/* Pieces, and the packs that hold them: doc/contributing/backup-format.md. Pure: no I/O. */
#pragma once

#include "repo/format/segment.h"

enum {
    CX_PACK_NAME_SIZE = 32,
    CX_PACK_MAX = CX_SEGMENT_MAX, /* bytes of a pack's frame */
    CX_PACK_PIECES_MAX = 16384,
    CX_PACK_STORED_MAX = CX_SEGMENT_STORED_MAX, /* of an index too */
};

typedef struct cx_piece_id {
    uint8_t bytes[16];
} cx_piece_id;

/* Makes the id of a hole in a sparse file. No pack holds a hole, and the file's digest covers this id in place of the zeros. */
cx_piece_id cx_hole_id(int64_t size);
/* Returns 0 for the id of a stored piece. A size is below 2^48. */
int64_t cx_hole_size(const cx_piece_id *id);

/* Gives pieces their ids; one for each thread. */
typedef struct cx_namer cx_namer;
cx_namer *cx_namer_open(const cx_naming *naming);
void cx_namer_close(cx_namer **owner);
/* The piece has at most CX_PACK_MAX bytes. */
cx_piece_id cx_namer_name(cx_namer *namer, cx_bytes piece);

/* {0} is an empty pack. */
typedef struct cx_pack {
    cx_buffer content;
    size_t start;   /* of the first piece in it: behind the line of sizes */
    uint32_t *ends; /* of the pieces, counted from start */
    size_t count;
} cx_pack;

/* The piece is not empty. */
void cx_pack_add(cx_pack *pack, cx_bytes piece);
/* Puts the line of sizes before the pieces: `content` is then what gets sealed. */
void cx_pack_finish(cx_pack *pack);
/* Finds the pieces in a `content` that was unsealed, with a NUL behind it. CORRUPT else. */
CX_MUST_CHECK bool cx_pack_parse(cx_pack *pack, cx_err *err);
cx_bytes cx_pack_piece(const cx_pack *pack, size_t number);
void cx_pack_free(cx_pack *pack);
