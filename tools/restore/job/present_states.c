/* Keeps what present.c has found out about each entry, for the steps that fetch and merge: part of present.h. */
#include "job.h"

void restore_track_entries(restore_present *present, size_t count)
{
    present->entries = cx_alloc(count + 1, sizeof *present->entries);
    present->count = count;
}

bool restore_tracks_entries(const restore_present *present)
{
    return present->entries != NULL;
}

restore_state restore_state_of(const restore_present *present, size_t number)
{
    return restore_tracks_entries(present) ? present->entries[number].state : RESTORE_TO_FETCH;
}

bool restore_is_unchanged(const restore_present *present, const char *path)
{
    return present->unchanged != NULL && cx_map_get(present->unchanged, path) != NULL;
}

size_t restore_count_unchanged(const restore_present *present)
{
    return present->unchanged != NULL ? cx_map_count(present->unchanged) : 0;
}

size_t restore_count_adjusted(const restore_present *present)
{
    size_t count = 0;

    for (size_t i = 0; i < present->count; i++)
        count += present->entries[i].state == RESTORE_IN_PLACE &&
                 present->entries[i].fit == CX_FIT_ADJUSTABLE;
    return count;
}

void restore_present_free(restore_present *present)
{
    cx_map_close(&present->unchanged);
    cx_free(&present->entries);
    *present = (restore_present){0};
}
