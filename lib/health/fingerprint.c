#include "health/fingerprint.h"

#include <string.h>

#include "base/text.h"

json_int_t cx_fingerprint(const char *text)
{
    uint8_t digest[CX_SHA256_SIZE];

    cx_sha256(cx_bytes_of(text != NULL ? text : ""), digest);
    return (json_int_t)digest[0] << 24 | digest[1] << 16 | digest[2] << 8 | digest[3];
}

json_int_t cx_fingerprint_json(const json_t *json)
{
    CX_AUTO(cx_free) char *text = json_dumps(json, JSON_COMPACT | JSON_SORT_KEYS | JSON_ENCODE_ANY);
    static const char tree[] = "-settings/current/";

    /* A file of the cluster's settings is the same on every host, whatever the host's data_dir. */
    for (char *at = text; at != NULL && (at = strstr(at, tree)) != NULL; at += strlen(tree)) {
        char *start = (char *)memrchr(text, '"', (size_t)(at - text)) + 1;

        at = memmove(start, at, strlen(at) + 1);
    }
    return cx_fingerprint(text);
}

static size_t find_fingerprint(const cx_fingerprints *set, json_int_t fingerprint)
{
    size_t at = 0;

    while (at < set->count && set->items[at] != (uint32_t)fingerprint)
        at++;
    return at;
}

bool cx_fingerprints_have(const cx_fingerprints *set, json_int_t fingerprint)
{
    return set->count == CX_FINGERPRINTS_MAX || find_fingerprint(set, fingerprint) < set->count;
}

void cx_fingerprints_add(cx_fingerprints *set, json_int_t fingerprint)
{
    if (!cx_fingerprints_have(set, fingerprint))
        set->items[set->count++] = (uint32_t)fingerprint;
}

void cx_fingerprints_remove(cx_fingerprints *set, json_int_t fingerprint)
{
    size_t at = find_fingerprint(set, fingerprint);

    if (at < set->count)
        set->items[at] = set->items[--set->count];
}

json_t *cx_fingerprints_to_json(const cx_fingerprints *set)
{
    json_t *list = json_array();

    for (size_t i = 0; i < set->count; i++)
        json_array_append_new(list, json_integer(set->items[i]));
    return list;
}

void cx_fingerprints_from_json(cx_fingerprints *set, const json_t *list)
{
    for (size_t i = 0; i < json_array_size(list); i++)
        cx_fingerprints_add(set, json_integer_value(json_array_get(list, i)));
}
