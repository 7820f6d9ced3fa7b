/* Survey: what a recovery kit finds in the storage. It changes nothing there, and trusts nothing that it reads.
 *
 * A signing key counts for a node when a proof (records.h) verifies up to the kit's CA, also by an expired certificate. A
 * revocation ends that certificate and the node's earlier ones: their keys count only for backups that arrived before it.
 * A certificate of an earlier CA (retired.h) ends in the same way, when that CA was retired.
 * Where the CA has recorded a key of the node, a proof of any other counts for nothing. A survey with output asks the CA, if it lives.
 *
 * Nothing else judges the records: a recovery, `kit check`, `prune --ca-cert` and each host about itself all ask here. */
#pragma once

#include "base/json.h"
#include "repo/repo.h"
#include "seal/age.h"

typedef struct backup_survey_spec {
    const char *kit_dir; /* of it, no secret is read */
    const cx_list *repos;
    const cx_age_identities *identities;
    /* The file of a key that counts whatever proofs and lists say, and its node (NULL: the kit's). NULL: none. */
    const char *trusted_key, *trusted_node_id;
    int64_t at_ms; /* later backups are left out; 0: none is */
    /* An existing directory for keys, lists and packages. NULL: no file is written. */
    const char *output;
    bool only_newest; /* if the newest backup of a name does not open, no older one is tried */
} backup_survey_spec;

/* The document of `cx-backup survey` (share/schemas); new reference. UNAVAILABLE: no destination answers. NOT_FOUND: those that
 * answer have nothing of this cluster and CA. */
CX_MUST_CHECK bool backup_survey_storage(const backup_survey_spec *spec, json_t **document,
                                         cx_err *err);

/* ---- survey_repo.c: the same verdict on the keys of one repository. It needs no kit, only the CA's certificate. */

/* Whether a recovery would take a backup that this key signs now. REVOKED or UNAUTHENTICATED: it would not. UNAVAILABLE: the
 * storage can't tell. REVOKED with *is_taken_back: the CA says that the move to this host was taken back. */
CX_MUST_CHECK bool backup_survey_key(cx_repo *repo, const char *ca_file,
                                     const cx_minisign_public *key, bool *is_taken_back,
                                     cx_err *err);
/* The document of `cx-backup kit signers` (share/schemas); new reference. */
CX_MUST_CHECK bool backup_survey_kit_signers(const char *kit_dir, const char *dest,
                                             const char *node_id, json_t **document, cx_err *err);
/* For a machine that lacks the node's public keys: finds that of its newest proof, and makes the others the repository's earlier
 * keys. NOT_FOUND: no proof counts. */
CX_MUST_CHECK bool backup_survey_signers(cx_repo *repo, const char *ca_file,
                                         cx_minisign_public *key, cx_err *err);
