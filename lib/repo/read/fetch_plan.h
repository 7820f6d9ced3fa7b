/* Which pack is fetched for which piece, and how long it is held. The pieces of a dump lie in the packs of many backups, by turns.
 * A pack that is needed again is held, as far as the memory allows; else it is fetched again. Pure: no I/O. */
#pragma once

#include "repo/catalog.h"

typedef struct cx_fetch_step {
    uint32_t pack : 30;      /* 0: the piece has none */
    uint32_t is_fetched : 1; /* it is the next of the packs to fetch */
    uint32_t is_dropped : 1; /* before the next step with another pack */
} cx_fetch_step;

/* Sets the two flags of steps that have only their pack, and appends the packs to fetch (repo/fetch.h). */
void cx_fetch_plan(const cx_catalog *catalog, cx_fetch_step *steps, size_t count, cx_buffer *packs);
