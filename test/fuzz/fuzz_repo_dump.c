/* Dumps: their items do not depend on how the bytes arrive, and no list of databases leads outside of a dump's pieces. */
#include <stdlib.h>

#include "repo/format/dump_list.h"

enum { PIECE_COUNT = 8 };

/* Appends the kind and the end of each item. */
static void list_items(cx_bytes dump, size_t step, cx_buffer *items)
{
    CX_AUTO(cx_dump_scan_free) cx_dump_scan scan = {0};

    for (size_t at = 0; at < dump.size;) {
        const cx_bytes part = {dump.data + at, dump.size - at < step ? dump.size - at : step};
        cx_dump_item item;

        at += cx_dump_scan_next(&scan, part, &item);
        if (item != CX_DUMP_UNFINISHED && item != CX_DUMP_ROWS)
            cx_buffer_addf(items, "%d %zu\n", item, at);
    }
}

static bool cut_nothing(void *arg, int64_t at, size_t *piece_count, cx_err *err)
{
    (void)arg;
    (void)err;
    *piece_count = (size_t)at;
    return true;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    CX_AUTO(cx_buffer_free) cx_buffer at_once = {0}, bytewise = {0}, text = {0};
    CX_AUTO(cx_dump_list_free) cx_dump_list list = {0};
    cx_piece_id pieces[PIECE_COUNT] = {0};
    size_t count = PIECE_COUNT;
    int64_t bytes = 1000;
    cx_err err;

    cx_buffer_add(&text, data, size);
    list_items(cx_buffer_bytes(&text), size, &at_once);
    list_items(cx_buffer_bytes(&text), 1, &bytewise);
    cx_dump_list_narrow((const char *)text.data, "shop", pieces, &count, &bytes);
    if (!cx_bytes_equal(cx_buffer_bytes(&at_once), cx_buffer_bytes(&bytewise)) ||
        count > PIECE_COUNT || bytes < 0 ||
        !cx_dump_list_add(&list, cx_buffer_bytes(&text), cut_nothing, NULL, &err))
        abort();
    return 0;
}
