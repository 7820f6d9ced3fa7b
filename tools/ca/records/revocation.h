/* Revocation: the CA's list as a file. The list is recorded before it is published, so that a run
 * that was cut short is finished by the next one, and no number is used twice. */
#pragma once

#include "store.h"

enum { CA_CRL_LIFE_MS = 7 * 24 * 60 * 60 * 1000 };

typedef struct ca_crl_result {
    bool changed;
    int64_t number;
    int64_t this_update_ms;
    int64_t next_update_ms;
    size_t count;
} ca_crl_result;

/* Records the revocations of the lists in pem that this CA has signed; other text is ignored. Adds to *news how many the
 * record lacked. The next list gets a higher number than these. */
CX_MUST_CHECK bool ca_crl_take_in(ca_store *store, cx_bytes pem, size_t *news, cx_err *err);
/* Brings crl.pem up to date: a new list when something was revoked since the last one, when half of
 * its life is over, or when `anew`. */
CX_MUST_CHECK bool ca_crl_update(ca_store *store, int64_t life_ms, bool anew, ca_crl_result *result,
                                 cx_err *err);
/* The same where there is a list or something to put on it: where nothing was ever revoked there is no
 * list, and none that could become old. */
CX_MUST_CHECK bool ca_crl_keep_up(ca_store *store, cx_err *err);
json_t *ca_crl_describe(const char *path, const ca_crl_result *result);
