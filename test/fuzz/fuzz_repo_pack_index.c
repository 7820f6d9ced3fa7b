/* Indexes of packs, as stored and as text: each piece that gets into the catalog is within its pack and its index. */
#include <stdlib.h>

#include "repo/needs.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    cx_repo repo = {0};
    CX_AUTO(cx_catalog_close) cx_catalog *catalog = cx_repo_catalog(&repo);
    CX_AUTO(cx_buffer_free) cx_buffer stored = {0};
    cx_err err;

    (void)!cx_pack_index_read((cx_bytes){data, size}, NULL, NULL, NULL, &err);
    cx_compress((cx_bytes){data, size}, &stored);
    if (cx_pack_index_read(cx_buffer_bytes(&stored), &(cx_minisign_public){0}, NULL, NULL, &err))
        abort();
    for (uint8_t i = 0; i < 3; i++) /* two indexes with the same packs, and the first one again */
        cx_catalog_add_index(catalog, cx_catalog_add(catalog, (uint8_t[CX_PACK_NAME_SIZE]){i % 2}),
                             cx_buffer_bytes(&stored));
    for (uint32_t i = 1; i < catalog->piece_end; i++) {
        const cx_piece *piece = &catalog->pieces[i];
        const cx_packed *line = &catalog->objects[piece->line];

        if (piece->number >= catalog->objects[piece->pack].piece_count ||
            line->first + piece->number >= catalog->objects[line->index].piece_count)
            abort();
    }
    return 0;
}
