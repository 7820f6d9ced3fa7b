/* Lines of JSON, written and read without a tree of objects and without printf: listings and
 * indexes have a line for each file or pack, so there are millions.
 *
 * Pure: no I/O. */
#pragma once

#include "base/mem.h"

/* Each appends the text `before`, then the value. */
void cx_line_add_int(cx_buffer *line, const char *before, int64_t number);
void cx_line_add_uint(cx_buffer *line, const char *before, uint64_t number);
void cx_line_add_hex(cx_buffer *line, const char *before, cx_bytes bytes); /* in quotes */

/* Reads exactly what the functions above write. After a mismatch `failed` stays set, and values
 * mean nothing. Nothing is read beyond the NUL that ends the text. */
typedef struct cx_scan {
    const char *at;
    bool failed;
} cx_scan;

void cx_scan_text(cx_scan *scan, const char *text);
/* Takes the text if it is next, and nothing has failed. */
bool cx_scan_if(cx_scan *scan, const char *text);
/* Each expects the text `before`, then the value. A negative number comes as its two's complement. */
uint64_t cx_scan_number(cx_scan *scan, const char *before);
void cx_scan_hex(cx_scan *scan, const char *before, uint8_t *bytes, size_t size);
/* The byte of two lower-case hex digits. */
uint8_t cx_scan_byte(cx_scan *scan);
