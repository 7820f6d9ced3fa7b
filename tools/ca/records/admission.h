/* Admission: all that a host gets with its certificate: the CA's certificate, the revocation list,
 * and, a node, the gossip key ring and the seeds. `cx-ca sign` prints it, `cx-ca serve` answers it,
 * cx-join takes it. */
#pragma once

#include "config/config.h"
#include "leaf.h"

/* {"changed","serial",…,"certificate_pem","ca_certificate_pem","crl_pem"?}. */
CX_MUST_CHECK bool ca_admission_make(const ca_store *store, X509 *cert, const cx_identity *identity,
                                     bool changed, json_t **document, cx_err *err);
/* Adds "gossip_keyring" (secret) and "seeds" of this host, as far as it has them. Left out unless the CA
 * that signs is one of those in this host's ca.crt: another cluster may have the same name. */
CX_MUST_CHECK bool ca_admission_add_gossip(const cx_config *config, const ca_store *store,
                                           json_t *document, cx_err *err);
/* Whether this host's node answers, and counts that other node: it has neither left nor been removed. */
bool ca_admission_is_member(const cx_run *run, const ca_store *store, const char *node_id);
/* {"ca_certificate_pem","crl_pem"?}, with a list that is up to date. wants_crl: with a list even if nothing
 * was ever revoked. */
CX_MUST_CHECK bool ca_admission_trust(ca_store *store, bool wants_crl, json_t **document,
                                      cx_err *err);
