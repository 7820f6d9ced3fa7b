/* Catching up: a CA cannot tell from its own files that they are an old copy, from a recovery kit, a backup or a snapshot.
 * So before it signs anything, it reads the revocation lists and node certificates of its host and of every node that it
 * reaches, and records what it lacks. Only what the CA itself has signed is believed. A node that does not answer is
 * skipped: it refuses every list that lacks one of its revocations (pki/crl.h), so nothing is undone there. */
#pragma once

#include "store.h"

/* If revocations or certificates were missing, tokens that are still open are revoked, because they may have been used or
 * revoked since the copy was made. crl.pem is up to date with what was found. */
CX_MUST_CHECK bool ca_catch_up(const cx_run *run, ca_store *store, cx_err *err);
/* The same for one more list, in a file. A missing file is fine. */
CX_MUST_CHECK bool ca_catch_up_with(const cx_run *run, ca_store *store, const char *path,
                                    cx_err *err);
/* Whether the records were found to be incomplete within the last year. */
CX_MUST_CHECK bool ca_was_behind(ca_store *store, bool *was_behind, cx_err *err);
