/* Renewal: which certificates the CA replaces for whoever has their key.
 *
 * A certificate has lapsed when its grace is over, or its authority is retired. That must not lock out a host that was only off.
 * So the CA still renews a lapsed certificate that it has recorded, and has neither revoked nor replaced by one for another
 * key: a node's while the cluster counts that node, and a service's when a node asks. A person's is not renewed. */
#pragma once

#include "leaf.h"

/* Who asks over the network, and the limits of the server. */
typedef struct ca_renewal_terms {
    const cx_run *run;
    const cx_identity *who; /* by TLS; NULL: no certificate was shown */
    int64_t grace_ms;
    bool renews_lapsed;
} ca_renewal_terms;

/* terms NULL: the caller has the CA's key, so time and membership don't matter. The hint of a refusal names the way back for
 * this kind of certificate. */
CX_MUST_CHECK bool ca_renewal_check(ca_store *store, const ca_renewal_terms *terms, X509 *old,
                                    const ca_leaf_request *request, cx_err *err);
