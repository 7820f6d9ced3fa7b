/* Change: the replacement of the authority by a new one, in steps that hosts can follow.
 *
 *   state       ca.key     ca.crt     meaning
 *   single      old        old
 *   requested   old, new   old        the new key waits for its certificate
 *   added       old, new   old, new   hosts learn to trust both
 *   switched    old, new   new, old   the new one signs; certificates are replaced
 *   single      new        new        the old one is retired
 *
 * The state is read from these two files, so a backup has it. Each step takes effect by replacing one
 * file, and can run again. While there are two authorities, each signs the revocation list. */
#pragma once

#include "ca/records/store.h"

const char *ca_change_word(ca_change_state state);

/* Each step takes an open store, and leaves it in the new state. *changed is set when the step was not
 * done before. INVALID when it is not this step's turn. */

/* Makes the new key: store->other_key. */
CX_MUST_CHECK bool ca_change_request(ca_store *store, cx_key_type type, bool *changed, cx_err *err);
/* certs: the certificate of the new key, then its chain. */
CX_MUST_CHECK bool ca_change_add(ca_store *store, STACK_OF(X509) * certs, bool *changed,
                                 cx_err *err);
CX_MUST_CHECK bool ca_change_switch(ca_store *store, bool *changed, cx_err *err);
/* Forgets the authority that does not sign, and its key: the new one before the switch, else the old. */
CX_MUST_CHECK bool ca_change_drop(const cx_run *run, ca_store *store, bool *changed, cx_err *err);

/* Appends the certificates of the older authority that still need a successor:
 * {"kind","name","serial","key_sha256","not_after"}. */
CX_MUST_CHECK bool ca_change_list_remaining(ca_store *store, json_t *remaining, cx_err *err);
/* Appends the ids of all keys that the CA has given the role admin. */
CX_MUST_CHECK bool ca_change_list_administrators(ca_store *store, json_t *keys, cx_err *err);
