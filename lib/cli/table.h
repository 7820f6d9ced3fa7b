/* Lays any JSON out for people: fields as `name: value`, lists of objects as tables. Nothing of it can steer a terminal. */
#pragma once

#include "base/json.h"

/* True for NULL, null, "", [] and {}. */
bool cx_table_is_empty(const json_t *value);
/* Each appends within one line. */
void cx_table_add_text(cx_buffer *out, const char *text);
void cx_table_add_value(cx_buffer *out, const json_t *value);
void cx_table_add_pairs(cx_buffer *out, const json_t *object);
/* Appends whole lines. What has no room in a table of `width` columns stands under its row, for cx_add_fitted to break.
 * With a width of 0, each row is one line. */
void cx_table_add(cx_buffer *out, const json_t *document, size_t width);
