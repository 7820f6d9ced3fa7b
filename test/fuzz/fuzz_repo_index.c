/* Indexes: what is taken stays in its folder, and is written again. The usual line, which has a reader of its own,
 * means what the JSON parser says. */
#include <stdlib.h>
#include <string.h>

#include "repo/format/index.h"

static bool rewrite(const cx_index_entry *entry, void *arg, cx_err *err)
{
    (void)err;
    if (entry->meta.path[0] == '/' || strncmp(entry->meta.path, "../", 3) == 0)
        abort();
    cx_index_add(entry, arg);
    return true;
}

static bool ignore(const cx_index_entry *entry, void *arg, cx_err *err)
{
    (void)entry, (void)arg, (void)err;
    return true;
}

/* A blank before a line leaves it to the JSON parser. */
static void indent_lines(cx_bytes text, cx_buffer *indented)
{
    for (size_t i = 0; i < text.size; i++) {
        if (i == 0 || text.data[i - 1] == '\n')
            cx_buffer_add_text(indented, " ");
        cx_buffer_add(indented, text.data + i, 1);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    CX_AUTO(cx_buffer_free) cx_buffer lines = {0};
    CX_AUTO(cx_buffer_free) cx_buffer indented = {0};
    CX_AUTO(cx_buffer_free) cx_buffer parsed = {0};
    cx_err err;
    bool is_taken = cx_index_read((cx_bytes){data, size}, rewrite, &lines, &err);

    indent_lines((cx_bytes){data, size}, &indented);
    if (cx_index_read(cx_buffer_bytes(&indented), rewrite, &parsed, &err) != is_taken ||
        !cx_bytes_equal(cx_buffer_bytes(&lines), cx_buffer_bytes(&parsed)))
        abort();
    if (is_taken && !cx_index_read(cx_buffer_bytes(&lines), ignore, NULL, &err))
        abort();
    return 0;
}
