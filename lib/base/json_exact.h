/* Numbers that pass through cx unchanged.
 *
 * jansson keeps a number with a fraction as a double, which has neither all the digits that a user may write, nor
 * their form. So such a number can stay in a tree as a literal: cx_json_line() writes it as it was read. To all other
 * code a literal is a string that holds the number's text, and json_dumps() refuses it.
 *
 * Pure. */
#pragma once

#include "base/json.h"

enum { CX_JSON_REAL_SIZE = 32 };

/* The shortest text of 15 to 17 digits that is read as the same double. Returns text. */
const char *cx_json_real_text(double value, char text[CX_JSON_REAL_SIZE]);
/* *json is what cx_json_parse() made of `text`, and is still unchanged. Each number that would be written in another
 * way becomes a literal. */
void cx_json_keep_numbers(json_t **json, cx_bytes text);
/* The same, but only within the values of "content" and "reply": the two fields that hold a user's own JSON. */
void cx_json_keep_payloads(json_t *json, cx_bytes text);
/* cx_json_line() without its default; NULL: a string is not UTF-8. */
char *cx_json_exact_line(const json_t *json);
