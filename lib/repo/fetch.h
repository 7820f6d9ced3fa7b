/* Reading packs and indexes. Each is checked against its name, and the catalog learns which copies are damaged. */
#pragma once

#include "repo/catalog.h"

typedef struct cx_fetched {
    uint32_t number;
    bool is_read;
    cx_err error;     /* why not */
    cx_buffer stored; /* without identities */
    cx_pack pack;     /* with identities */
    int64_t read_bytes;
} cx_fetched;

typedef struct cx_fetch_spec {
    cx_catalog *catalog;
    const cx_age_identities *identities; /* NULL: the stored bytes are wanted */
    bool checks;                         /* read the spare too, when the first copy is good */
} cx_fetch_spec;

/* Whether a failure costs only this object. A refusal or an outage says nothing about what is stored. */
bool cx_fetch_is_damage(const cx_err *err);

/* One object. */
cx_fetched *cx_fetch(const cx_fetch_spec *spec, uint32_t number);
void cx_fetched_free(cx_fetched **owner);

/* Many objects in their order, which threads read ahead. The numbers are borrowed. */
typedef struct cx_fetcher cx_fetcher;
CX_MUST_CHECK bool cx_fetcher_open(const cx_fetch_spec *spec, const uint32_t *numbers, size_t count,
                                   cx_fetcher **fetcher, cx_err *err);
/* There must be a next one. Fails only when the program is interrupted. */
CX_MUST_CHECK bool cx_fetcher_next(cx_fetcher *fetcher, cx_fetched **fetched, cx_err *err);
void cx_fetcher_close(cx_fetcher **owner);

/* Calls `each` for them all, also for damaged ones. Fails at any other failure. `numbers` is a buffer of uint32_t. */
typedef bool cx_fetched_each(const cx_fetched *fetched, void *arg, cx_err *err);
CX_MUST_CHECK bool cx_fetch_each(const cx_fetch_spec *spec, const cx_buffer *numbers,
                                 cx_fetched_each *each, void *arg, cx_err *err);

/* Such a buffer. */
void cx_numbers_add(cx_buffer *numbers, uint32_t number);
size_t cx_numbers_count(const cx_buffer *numbers);
const uint32_t *cx_numbers_items(const cx_buffer *numbers);
