/* Reading back a share of all that a repository keeps, whatever its name, age and format. No identity is needed. */
#pragma once

#include "repo/needs.h"
#include "repo/share.h"

/* What this host remembers of the upkeep of a destination, for all names. */
typedef struct cx_upkeep_state {
    char *path;
    char *index_cache; /* as `cache` of cx_catalog */
    cx_share share;
    json_t *json; /* also has the caller's fields */
    int lock_fd;
} cx_upkeep_state;

/* BUSY while another process has it open. */
CX_MUST_CHECK bool cx_upkeep_state_open(const cx_repo *repo, const char *folder, int64_t wait_ms,
                                        cx_upkeep_state **state, cx_err *err);
CX_MUST_CHECK bool cx_upkeep_state_save(cx_upkeep_state *state, cx_err *err);
void cx_upkeep_state_close(cx_upkeep_state **owner);
/* Names the repository in the files of this host; caller owns. */
char *cx_repo_local_name(const cx_repo *repo);

typedef struct cx_read_back {
    cx_repo *repo; /* its catalog is listed, and has the indexes */
    const cx_minisign_public *key;
    const cx_stored_backups *backups;
    cx_share *share; /* NULL: only what was touched */
    int64_t
        touched_ms; /* objects that were rewritten after this time of the storage are read too */
    void (*tick)(void *arg); /* after each object; may be NULL */
    void *arg;
    int64_t read_bytes;
    size_t
        damaged_count; /* backups of format 1, which get a note; other damage is in the catalog */
} cx_read_back;

/* Also reads the packs of each index that has no good copy. */
CX_MUST_CHECK bool cx_read_back_run(cx_read_back *reading, cx_err *err);
/* Whether a copy was found damaged that has no note yet. */
bool cx_read_back_is_news(const cx_packed *object);
/* Stores the lost copies of indexes and listings again. Where the storage lets nothing be replaced, the other copy has to do.
 * An index without a good copy comes back only after its packs were read, since they then count as good. */
void cx_read_back_mend(cx_catalog *catalog, int64_t *stored_bytes);
