/* What a terminal shows of a command's result: sentences and chosen columns. views.txt has the views, and explains their form. */
#pragma once

#include "base/json.h"

/* Returns the command's view, which is static; "" if it has none. */
const char *cx_view_find(const char *program, const char *command);
/* Appends what the view says about the document, as cx_table_add does. That may be nothing. */
void cx_view_add(cx_buffer *out, const char *view, const json_t *document, size_t width);
