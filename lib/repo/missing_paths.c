#include "repo/missing_paths.h"

#include <string.h>

#include "base/text.h"

enum { SEALED_MAX = 2 * CX_FAULT_PATHS_MAX };

void cx_missing_paths_seal(const cx_faults *faults, const cx_list *unmounted,
                           const cx_naming *naming, const cx_manifest *previous,
                           cx_manifest *manifest)
{
    CX_AUTO(cx_buffer_free) cx_buffer paths = {0}, sealed = {0};
    uint8_t mark[CX_SEGMENT_ID_SIZE];
    cx_err ignored; /* the backup then only counts what it lacks */

    cx_buffer_add(&paths, faults->paths.data, faults->paths.size);
    for (size_t i = 0; i < unmounted->count; i++)
        cx_buffer_add(&paths, unmounted->items[i], strlen(unmounted->items[i]) + 1);
    if (faults->total + unmounted->count == 0 || paths.size > CX_FAULT_PATHS_MAX ||
        !cx_age_seal(&manifest->recipients, cx_buffer_bytes(&paths), &sealed, &ignored))
        return;
    cx_segment_id(naming, cx_buffer_bytes(&paths), mark);
    manifest->missing_paths = (cx_manifest_missing){
        .sealed = cx_base64(cx_buffer_bytes(&sealed)),
        .mark = cx_hex((cx_bytes){mark, sizeof mark}),
        .since_ms = manifest->created_ms,
        .others = (int64_t)(faults->total - faults->path_count),
    };
    if (previous != NULL && previous->missing_paths.sealed != NULL &&
        strcmp(previous->missing_paths.mark, manifest->missing_paths.mark) == 0 &&
        previous->missing_paths.since_ms < manifest->created_ms)
        manifest->missing_paths.since_ms = previous->missing_paths.since_ms;
}

bool cx_missing_paths_open(const cx_manifest *manifest, const cx_age_identities *identities,
                           cx_list *paths)
{
    CX_AUTO(cx_buffer_free) cx_buffer sealed = {0}, plain = {0};
    cx_err ignored;

    if (manifest->missing_paths.sealed == NULL || identities == NULL ||
        !cx_from_base64(manifest->missing_paths.sealed, SEALED_MAX, &sealed, &ignored) ||
        !cx_age_open(identities, cx_buffer_bytes(&sealed), CX_FAULT_PATHS_MAX, &plain, &ignored))
        return false;
    for (size_t at = 0; at < plain.size; at += strlen(paths->items[paths->count - 1]) + 1)
        cx_list_take(paths, cx_strndup((const char *)plain.data + at, plain.size - at));
    return true;
}
