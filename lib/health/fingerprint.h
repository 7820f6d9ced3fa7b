/* Fingerprints: 32 bits that stand for a text, so that watchers can compare what they have without
 * sending it. They are no protection against forgery. Pure. */
#pragma once

#include "base/json.h"

json_int_t cx_fingerprint(const char *text);        /* NULL counts as "" */
json_int_t cx_fingerprint_json(const json_t *json); /* whatever its order of keys, or data_dir */

enum { CX_FINGERPRINTS_MAX = 128 };

/* A set. When it is full, it counts as having everything, so nobody waits for an add to succeed. */
typedef struct cx_fingerprints {
    uint32_t items[CX_FINGERPRINTS_MAX];
    size_t count;
} cx_fingerprints;

bool cx_fingerprints_have(const cx_fingerprints *set, json_int_t fingerprint);
void cx_fingerprints_add(cx_fingerprints *set, json_int_t fingerprint);
void cx_fingerprints_remove(cx_fingerprints *set, json_int_t fingerprint);
json_t *cx_fingerprints_to_json(const cx_fingerprints *set); /* a list; new reference */
/* Adds the numbers of a list, which may be NULL. */
void cx_fingerprints_from_json(cx_fingerprints *set, const json_t *list);
