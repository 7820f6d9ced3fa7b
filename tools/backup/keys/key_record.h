/* Asks the CA for the keys that it has recorded (pki/recorded_keys.h), and has it record this host's. */
#pragma once

#include "backup/common/backup.h"
#include "pki/recorded_keys.h"

extern const char backup_recorded_file[]; /* the CA's last answer, among the keys */

typedef struct backup_key_record {
    json_t *statement; /* the CA's newest; NULL: this host has none that verifies */
    bool is_recorded;  /* it has this host's key, */
    bool is_refused;   /* or another one in its place */
} backup_key_record;

/* For whoever holds the signing key; others only read the last answer. The CA is asked at most once an hour when all is well.
 * as_owner: the caller's certificate replaces a recorded key, and takes back the keys with these lines. Only then is it an error
 * when the CA does not answer. */
CX_MUST_CHECK bool backup_record_key(const cx_run *run, const cx_config *config, bool as_owner,
                                     const cx_list *taken_back, backup_key_record *record,
                                     cx_err *err);
void backup_key_record_free(backup_key_record *record);
/* Adds what the CA at this address says of these nodes to `recorded`. */
CX_MUST_CHECK bool backup_ask_recorded_keys(const char *url, const char *ca_file,
                                            const char *cluster, json_t *node_ids, json_t *recorded,
                                            cx_err *err);
