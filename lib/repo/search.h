/* For a command that reads many backups of a repository: what it keeps from one to the next, so that it fetches each object once
 * and waits for few round trips. Nothing that is kept spares a check. */
#pragma once

#include "base/map.h"
#include "repo/repo.h"

struct cx_search {
    cx_map *objects; /* that were read ahead: a cx_buffer by its key */
    /* Set by a caller that wants the same of each backup, and adds to `hits` whenever it gets an entry that it wants. Pieces of
     * listings that have led to none are then passed over in later backups. */
    bool skips_misses;
    size_t hits;
    cx_map *misses;
};

/* Sets repo->search. At a server it reads the manifests of these backups side by side; with `lists`, also the small indexes and
 * packs of listings. What fails here is asked for again when it is needed. */
void cx_search_begin(cx_repo *repo, const cx_list *ids, bool lists);
/* The same, also if a search has begun already. */
void cx_search_read_ahead(cx_repo *repo, const cx_list *ids, bool lists);
void cx_search_close(cx_search **owner);
/* As cx_dest_get, unless the object was read ahead. */
CX_MUST_CHECK bool cx_repo_get(const cx_repo *repo, const char *key, size_t size_max,
                               cx_buffer *bytes, cx_err *err);
