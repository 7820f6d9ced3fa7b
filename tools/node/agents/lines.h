/* Lines of a stream, bounded: bytes go in as they come, whole lines come out. A line longer than
 * line_max is dropped up to its end and reported once.
 *
 * Pure: no I/O. {.line_max = N} is ready for use. */
#pragma once

#include "base/mem.h"

typedef struct cx_lines {
    size_t line_max;
    /* Not 0: a line that is too long is reported at its end, and *line has at least so many of its first and of
     * its last bytes. Less than half of line_max. */
    size_t ends_size;
    cx_buffer buffer;
    size_t taken;   /* bytes at the front that were given out already */
    size_t scanned; /* bytes known to hold no newline */
    bool skipping;  /* inside a line that was too long */
} cx_lines;

typedef enum node_line_kind {
    NODE_LINE_NONE,     /* no whole line there */
    NODE_LINE_WHOLE,    /* *line is one, without its newline */
    NODE_LINE_TOO_LONG, /* one was dropped */
} node_line_kind;

void cx_lines_add(cx_lines *lines, cx_bytes bytes);
/* Takes the next line. *line lives until the next call of either function. */
node_line_kind cx_lines_next(cx_lines *lines, cx_bytes *line);
void cx_lines_free(cx_lines *lines);

/* Cuts the first line off a text that is there as a whole, and answers it without its newline. */
cx_bytes cx_lines_cut(cx_bytes *rest);
