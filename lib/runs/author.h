/* Author: who has written a run (run.h), or a beat.
 *
 *   author: {kind, name, role, serial}   from a certificate. `revoked` is added when it is told. Runs that 0.3.0 has stored have none
 *   signature: {certificate, signature, details}
 *
 * A node that is sent a run knows the sender by TLS. Whoever hears of the run from that node has only the signature, which covers
 * all fields and a digest of the details. It is judged now: an expired one is as good as none. It stays valid when the run is
 * marked as lost, since any host may do that.
 *
 * Pure: no clock, no I/O. */
#pragma once

#include "pki/trust.h"
#include "runs/run.h"

/* New reference. */
json_t *cx_author_new(const cx_identity *identity, const char *serial);
/* These take NULL, for no author. */
bool cx_author_is_node(const json_t *author);
bool cx_author_is_owner(const json_t *author);
/* Whether it may speak for a host: a node, or an owner, who is root there. True for no author. */
bool cx_author_has_host_rights(const json_t *author);
bool cx_author_is_same(const json_t *author, const json_t *other);
/* Gives the author of a run or a beat `revoked`, if its certificate is distrusted. What a retired one has stored stays true. */
void cx_author_mark_revoked(json_t *record, const cx_trust *trust);

/* Sets `author` and `by`. What `by` has claimed becomes `caller`. */
void cx_run_set_author(json_t *run, const json_t *author);
/* The node that answers for a run: its author, else its node_id. May be "". */
const char *cx_run_host(const json_t *run);

/* Makes a run ready for its signature, and returns the text to sign (pki/order.h). Caller owns. */
char *cx_run_prepare_signature(json_t *run);
/* order: of that text. */
void cx_run_set_signature(json_t *run, const json_t *order);
/* The text that its signature must cover. Caller owns. */
char *cx_run_signed_text(const json_t *run);
/* The author by the signature; NULL unless that is valid. Lists have no details to compare. New reference. */
json_t *cx_run_find_signer(const json_t *run, bool has_details, const cx_trust *trust,
                           int64_t now_ms);
