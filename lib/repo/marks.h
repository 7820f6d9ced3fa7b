/* Marks: lists of packs and indexes that prune is going to delete, and that no new backup may use.
 *
 * v2/marks/RANDOM.json: {"format":1,"since_ms":…,"objects":[NAME,…]}. A mark never changes. */
#pragma once

#include "repo/fetch.h"

enum { CX_MARK_OBJECTS_MAX = 10000 };

typedef struct cx_mark {
    char *name;
    int64_t since_ms;  /* no backup has needed them since then, by the storage's clock */
    cx_buffer objects; /* their numbers in the catalog; none if the mark is damaged */
} cx_mark;

typedef struct cx_marks {
    cx_mark *items;
    size_t count;
} cx_marks;

/* Adds the names of all marks. */
CX_MUST_CHECK bool cx_marks_list(cx_repo *repo, cx_list *names, cx_err *err);
/* Reads all marks, and sets `is_marked` of exactly their objects. */
CX_MUST_CHECK bool cx_marks_read(cx_catalog *catalog, cx_marks *marks, cx_err *err);
/* Adds a mark of up to CX_MARK_OBJECTS_MAX objects, and stores it unless it is a dry run. */
CX_MUST_CHECK bool cx_marks_add(cx_catalog *catalog, const uint32_t *objects, size_t count,
                                int64_t since_ms, bool dry_run, cx_marks *marks, cx_err *err);
CX_MUST_CHECK bool cx_marks_remove(cx_repo *repo, const char *name, cx_err *err);
void cx_marks_free(cx_marks *marks);
