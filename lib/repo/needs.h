/* What a backup of format 2 needs: its indexes, its packs, and the packs that stand in for damaged ones. No identity is needed. */
#pragma once

#include "repo/fetch.h"

/* Loads the indexes that a manifest names. One that is damaged stays unloaded, and is no failure. */
CX_MUST_CHECK bool cx_catalog_load_named(cx_catalog *catalog, const cx_manifest *manifest,
                                         cx_err *err);
/* Loads all indexes that are there and signed by the key (NULL: by anyone). Lists the objects, if that was not done. */
CX_MUST_CHECK bool cx_catalog_load_signed(cx_catalog *catalog, const cx_minisign_public *key,
                                          cx_err *err);
/* The same with the key that has signed a manifest, if that was checked. */
CX_MUST_CHECK bool cx_catalog_load_related(cx_catalog *catalog, const cx_manifest *manifest,
                                           cx_err *err);
/* Loads an index that is trusted, from its stored bytes. */
void cx_catalog_add_index(cx_catalog *catalog, uint32_t number, cx_bytes stored);
/* This host's copy of an index: appends its stored bytes, or keeps them. A copy that can't be kept is fetched again. */
bool cx_catalog_read_cached(const cx_catalog *catalog, uint32_t number, cx_buffer *stored);
void cx_catalog_cache(const cx_catalog *catalog, uint32_t number, cx_bytes stored);
/* Removes the copies of indexes that the repository does not have any more. */
void cx_catalog_trim_cache(const cx_catalog *catalog);

/* Loads the indexes of a manifest and sets the `uses` of all pieces by it. Components from the 16th on share a bit. */
CX_MUST_CHECK bool cx_catalog_mark_uses(cx_catalog *catalog, const cx_manifest *manifest,
                                        cx_err *err);
/* The other way round, for a writer: fills in the manifest's indexes, and what each component uses. */
void cx_catalog_fill_manifest(cx_catalog *catalog, cx_manifest *manifest);

/* The buffers are of numbers (repo/fetch.h). */
typedef struct cx_needs {
    cx_buffer objects; /* each once, whatever its state */
    size_t own_count;  /* the stand-ins come after so many */
    cx_buffer
        faulty; /* those with a copy that is not good, unless other packs stand in for all that is needed of it */
    cx_buffer lost;  /* the pieces that are in no good pack */
    bool is_partial; /* an index is lost, so there may be more */
} cx_needs;

/* By the catalog's listing, if it has one, and by what was read. Marks the uses too. */
CX_MUST_CHECK bool cx_catalog_needs(cx_catalog *catalog, const cx_manifest *manifest,
                                    cx_needs *needs, cx_err *err);
void cx_needs_free(cx_needs *needs);
