/* Fits text to the width of a terminal. `fit` of libexec/lib/core/terminal.bash has the same rules for scripts. */
#pragma once

#include "base/size_text.h"
#include "base/time.h"
#include "cli/cli.h"

/* Returns the width of the terminal; 80 if it does not tell, and 0 if `fd` is no terminal. */
size_t cx_terminal_columns(int fd);
/* Returns the columns that `size` bytes of UTF-8 take. The estimate is never too small. */
size_t cx_text_columns(const char *text, size_t size);
/* Appends the lines of `text`, broken at blanks so that they fit `columns` (0: as they are). A line continues under its second
 * column, if it has one. Words and commands stay whole. If no line is wide enough, a path continues after a slash, and a
 * command after a backslash, so that it can still be pasted. An id, a token or a link is never broken. */
void cx_add_fitted(cx_buffer *out, const char *text, size_t columns);
/* Writes the local time, as --at takes it. */
const char *cx_time_for_people(int64_t seconds, char text[CX_TIME_TEXT_SIZE]);
/* As cx_emit_text, for sentences: a terminal gets them fitted. */
CX_MUST_CHECK bool cx_emit_fitted(cx_run *run, const char *text, cx_err *err);
