#include "lines.h"

#include <string.h>

/* Drops what was given out, so that the buffer holds only what is still to come. */
static void drop_taken(cx_lines *lines)
{
    cx_buffer_consume(&lines->buffer, lines->taken);
    lines->taken = 0;
}

/* Forgets an unfinished line that is too long; true when it did. */
static bool drop_overlong(cx_lines *lines)
{
    if (lines->buffer.size - lines->taken <= lines->line_max)
        return false;
    cx_buffer_clear(&lines->buffer);
    lines->taken = lines->scanned = 0;
    return true;
}

/* Leaves out the middle of an unfinished line that is too long. */
static void keep_ends(cx_lines *lines)
{
    uint8_t *start = lines->buffer.data + lines->taken;

    if (lines->scanned <= lines->line_max)
        return;
    memmove(start + lines->ends_size, start + lines->scanned - lines->ends_size, lines->ends_size);
    lines->scanned = 2 * lines->ends_size;
    lines->buffer.size = lines->taken + lines->scanned;
    lines->buffer.data[lines->buffer.size] = '\0';
    lines->skipping = true;
}

void cx_lines_add(cx_lines *lines, cx_bytes bytes)
{
    drop_taken(lines);
    if (bytes.size > 0)
        cx_buffer_add(&lines->buffer, bytes.data, bytes.size);
}

node_line_kind cx_lines_next(cx_lines *lines, cx_bytes *line)
{
    for (;;) {
        const uint8_t *start = lines->buffer.data + lines->taken;
        size_t left = lines->buffer.size - lines->taken;
        const uint8_t *end = left == lines->scanned
                                 ? NULL
                                 : memchr(start + lines->scanned, '\n', left - lines->scanned);

        if (end == NULL) {
            lines->scanned = left;
            if (lines->ends_size > 0) {
                keep_ends(lines);
                return NODE_LINE_NONE;
            }
            if (lines->skipping) {
                lines->taken = lines->buffer.size;
                lines->scanned = 0;
                return NODE_LINE_NONE;
            }
            if (!drop_overlong(lines))
                return NODE_LINE_NONE;
            lines->skipping = true;
            return NODE_LINE_TOO_LONG;
        }

        size_t size = (size_t)(end - start);
        bool was_cut = lines->skipping;

        lines->taken += size + 1;
        lines->scanned = 0;
        lines->skipping = false;
        if (was_cut && lines->ends_size == 0)
            continue;
        *line = (cx_bytes){start, size};
        return was_cut || size > lines->line_max ? NODE_LINE_TOO_LONG : NODE_LINE_WHOLE;
    }
}

void cx_lines_free(cx_lines *lines)
{
    cx_buffer_free(&lines->buffer);
    lines->taken = lines->scanned = 0;
    lines->skipping = false;
}

cx_bytes cx_lines_cut(cx_bytes *rest)
{
    const uint8_t *end = rest->size == 0 ? NULL : memchr(rest->data, '\n', rest->size);
    cx_bytes line = {rest->data, end == NULL ? rest->size : (size_t)(end - rest->data)};

    rest->data += line.size + (end != NULL);
    rest->size -= line.size + (end != NULL);
    return line;
}
