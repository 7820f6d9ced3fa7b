/* A quick look at a JSON object: checks all of its text, and finds its fields without building a tree. For messages,
 * whose content is passed on as its sender wrote it.
 *
 * What the scan accepts, cx_json_parse accepts too (RFC 8259, no duplicate keys, no NUL, numbers in range).
 * The scan also gives up on rare forms of valid JSON: deep nesting, very many keys, escapes in keys, very long numbers.
 * So false means "ask cx_json_parse", which also gives the error message.
 *
 * Pure. All bytes point into the text that was scanned. */
#pragma once

#include "base/mem.h"

enum { CX_JSON_SCAN_FIELDS_MAX = 64 }; /* of each object */

typedef struct cx_json_fields {
    size_t count;
    struct cx_json_field {
        cx_bytes key;   /* without its quotes */
        cx_bytes value; /* JSON text */
    } items[CX_JSON_SCAN_FIELDS_MAX];
} cx_json_fields;

CX_MUST_CHECK bool cx_json_scan(cx_bytes text, cx_json_fields *fields);
/* The value of a field; size 0: it is missing. */
cx_bytes cx_json_scanned_value(const cx_json_fields *fields, const char *key);
/* What stands between the quotes of a scanned value. False: it is no string, or has an escape. */
CX_MUST_CHECK bool cx_json_scanned_text(cx_bytes value, cx_bytes *text);
/* The text of a scanned string, with its escapes undone. NULL: it is no string. Caller owns the text. */
char *cx_json_scanned_string(cx_bytes value);
/* A scanned value as one line, without blanks outside of its strings. Caller owns the text. */
char *cx_json_scanned_line(cx_bytes value);
