/* Withdraw: which certificates lose their trust, and the record of it. The list that nodes read is made
 * by revocation.h afterwards. */
#pragma once

#include "cli/cli.h"
#include "store.h"

/* Records all of the serials as revoked, or none. `revoked` gets {"serial","uri"?,"changed"} for each;
 * *changed is set when one of them was not revoked before. A dry run records nothing. */
CX_MUST_CHECK bool ca_withdraw(ca_store *store, const cx_list *serials, cx_crl_reason reason,
                               json_t *revoked, bool *changed, cx_err *err);
/* Adds all certificates that a person or a node ever had, revoked ones too. Of a service: those that are in date or could
 * be renewed. */
CX_MUST_CHECK bool ca_find_by_name(ca_store *store, cx_identity_kind kind, const char *name,
                                   cx_list *serials, cx_err *err);
/* Adds to the serials all certificates that have the key of one of them, whoever they are for, as far back as
 * ca_find_by_name goes. *unknown is set when the key of one is not in the record. */
CX_MUST_CHECK bool ca_find_same_key(ca_store *store, cx_list *serials, bool *unknown, cx_err *err);
/* Whoever is given a role loses every higher one: revokes the operator's certificates with a higher role
 * and brings the list up to date. Does nothing for other identities. `revoked` as above, of those that
 * were not revoked before. */
CX_MUST_CHECK bool ca_withdraw_higher_roles(ca_store *store, const cx_identity *identity,
                                            json_t *revoked, cx_err *err);
/* "revoked" for the answer of a command that gave a role, and a remark for people; nothing when empty. */
void ca_tell_revoked(const cx_run *run, const cx_identity *identity, json_t *revoked,
                     json_t *document);
