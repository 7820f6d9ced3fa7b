/* Merges one YAML document into another, and keeps the lines and comments of what stays.
 *
 * Pure. Maps merge, and other values replace. `KEY: null` removes a key, and `KEY:` alone leaves it as it is. A receiver that is
 * given with its `type` is replaced whole, since the types have different keys. */
#pragma once

#include "base/err.h"

typedef struct merge_input {
    const char *name; /* for errors */
    cx_bytes text;
} merge_input;

/* Adds the result to `merged`. If no value changes, that is the text of `base`. */
CX_MUST_CHECK bool merge_yaml(merge_input base, merge_input addition, cx_buffer *merged,
                              cx_err *err);
