/* An index: which pieces are in which pack (doc/contributing/backup-format.md). Pure: no I/O. */
#pragma once

#include "repo/format/pack.h"
#include "seal/minisign.h"

typedef struct cx_indexed_pack {
    uint8_t name[CX_PACK_NAME_SIZE];
    uint32_t size, stored_bytes;
    bool has_spare;
    const cx_piece_id *pieces;
    size_t piece_count;
} cx_indexed_pack;

/* Appends the line of a pack. */
void cx_pack_index_add(const cx_indexed_pack *pack, cx_buffer *lines);
/* Appends the stored form of these lines, which have less than CX_PACK_MAX / 2 bytes. The label is signed with
 * them, so the same lines with another label get another name. */
void cx_pack_index_seal(cx_bytes lines, const cx_minisign_secret *sign_key, const char *label,
                        cx_buffer *stored);

/* Calls `each` (may be NULL) for the packs of a stored index; a pack lives for the call. With a key, the signature is checked first, and fails
 * as cx_minisign_verify. CORRUPT at a wrong line, or when `each` returns false. */
typedef bool cx_indexed_each(const cx_indexed_pack *pack, void *arg);
CX_MUST_CHECK bool cx_pack_index_read(cx_bytes stored, const cx_minisign_public *key,
                                      cx_indexed_each *each, void *arg, cx_err *err);
