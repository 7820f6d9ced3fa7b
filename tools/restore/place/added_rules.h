/* Decides whether an entry that a backup lacks was added since, by the rules of that backup and by those of today. */
#pragma once

#include <sys/stat.h>

#include "added.h"

/* Two of the reasons. The first is not worth a word: nobody expects such an entry in a backup. */
extern const char restore_never_saved[], restore_read_in_part[];

typedef struct restore_candidate {
    const char *path; /* as in a backup */
    const struct statx *info;
    int folder;          /* the open directory that it is in */
    bool has_saved_tag;  /* the backup has a CACHEDIR.TAG there */
    bool is_saved_empty; /* the backup has that directory, with nothing in it */
} restore_candidate;

/* Returns why the entry stays; NULL: it was added. */
const char *restore_why_spared(restore_job *job, const restore_candidate *candidate);
void restore_rules_close(restore_rules **owner);
