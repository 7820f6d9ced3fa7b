/* The texts of an `http` check: its file of headers, and the search in a body.
 *
 * Pure. */
#pragma once

#include "base/err.h"

enum { PAGE_HEADERS_MAX = 16 * 1024 }; /* bytes of the file */

/* Adds each line of the file as "Name: value". Empty lines, those that begin with #, a byte order mark and blanks at the
 * ends don't count. CONFIG names the line that is no header, and never quotes it. */
CX_MUST_CHECK bool page_read_headers(cx_bytes file, cx_list *headers, cx_err *err);

/* Whether the text is in a body, of which this is the next piece. `tail` begins empty, and keeps less than the text's size
 * between two calls. */
bool page_search(const char *text, cx_bytes piece, cx_buffer *tail);
