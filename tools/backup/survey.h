/* Survey: what a recovery kit finds in the storage. It changes nothing there, and trusts nothing that it reads.
 *
 * A signing key counts for a node when a proof (records.h) verifies up to the kit's CA, also by an expired certificate. A
 * revocation ends that certificate and the node's earlier ones: their keys count only for backups that arrived before it. */
#pragma once

#include "base/json.h"
#include "seal/age.h"

typedef struct backup_survey_spec {
    const char *cluster;
    const cx_list *repos;
    const cx_age_identities *identities;
    const char *ca_file, *crl_file; /* of the kit; each may be NULL or missing */
    /* Keys that need no proof, as pairs of a node id and a file, such as the kit's node and its sign.pub. May be NULL. */
    const cx_list *known_keys;
    int64_t at_ms; /* later backups are left out; 0: none is */
    const char
        *output; /* an existing directory for keys, lists and packages; NULL: no file is written */
} backup_survey_spec;

/* The document of `cx-backup survey` (share/schemas); new reference. UNAVAILABLE: no destination answers. NOT_FOUND: those that
 * answer have nothing of this cluster and CA. */
CX_MUST_CHECK bool backup_survey_storage(const backup_survey_spec *spec, json_t **document,
                                         cx_err *err);
