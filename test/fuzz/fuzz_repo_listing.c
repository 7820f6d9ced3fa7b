/* Listings and lists: what is taken stays in its folder, and can be written and taken again. */
#include <stdlib.h>
#include <string.h>

#include "repo/format/listing.h"

static void write_again(const cx_listed *listed)
{
    CX_AUTO(cx_buffer_free) cx_buffer attributes = {0};
    CX_AUTO(cx_buffer_free) cx_buffer line = {0};
    CX_AUTO(cx_listed_free) cx_listed again = {0};
    cx_err err;

    cx_listing_add_attributes(&listed->attributes, &attributes);
    cx_listing_begin(&listed->meta, listed->sha256, cx_buffer_bytes(&attributes), &line);
    cx_listing_end(listed->meta.kind, (const void *)listed->ids.data,
                   listed->ids.size / sizeof(cx_piece_id), listed->are_lists, &line);
    if (!cx_listing_read(&(char *){(char *)line.data}, &again, &err) ||
        strcmp(again.meta.path, listed->meta.path) != 0 ||
        !cx_bytes_equal(cx_buffer_bytes(&again.ids), cx_buffer_bytes(&listed->ids)))
        abort();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    CX_AUTO(cx_free) char *text = memcpy(cx_alloc(size + 1, 1), data, size);
    CX_AUTO(cx_listed_free) cx_listed listed = {0};
    CX_AUTO(cx_buffer_free) cx_buffer ids = {0};
    cx_err err;

    /* A list is a part of a pack: no NUL follows it. */
    if (cx_listing_read_ids((cx_bytes){data, size}, &ids, &err) &&
        ids.size / sizeof(cx_piece_id) * (2 * sizeof(cx_piece_id) + 1) != size)
        abort();
    for (char *at = text; cx_listing_read(&at, &listed, &err);) {
        if (listed.meta.path[0] == '/' || strncmp(listed.meta.path, "../", 3) == 0 ||
            strstr(listed.meta.path, "/../") != NULL)
            abort();
        write_again(&listed);
    }
    return 0;
}
