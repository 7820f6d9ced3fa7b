/* Trust: the authorities and revocation lists that root has pinned, in trust/ of the settings directory.
 *
 * The authorities change only by the word of `cx-ca serve`, which proves itself with a certificate
 * named `ca` of an authority that is pinned already. A revocation list is taken from anybody, if a
 * pinned authority has signed it and it undoes no revocation. Several processes may call this at once. */
#pragma once

#include "config/config.h"
#include "pki/order.h"

#define SETTINGS_TRUST_CA  "trust/ca.crt" /* for cx_settings_path */
#define SETTINGS_TRUST_CRL "trust/crl.pem"

/* CONFIG, with the command as hint, on a host that has not opted in. */
CX_MUST_CHECK bool settings_need_opt_in(const cx_config *config, cx_err *err);
CX_MUST_CHECK bool settings_trust_open(const cx_config *config, cx_trust **trust, cx_err *err);
/* The cx_key_id of the pinned authority that signs: the "authority" of an up-to-date countersignature. */
CX_MUST_CHECK bool settings_trust_signing_id(const cx_config *config, char id[CX_KEY_ID_SIZE],
                                             cx_err *err);
/* The SHA-256 fingerprints of the pinned authorities, the signing one first. New reference. */
json_t *settings_trust_fingerprints(const cx_config *config);
/* Pins these authorities (PEM), whatever was pinned before. */
CX_MUST_CHECK bool settings_trust_pin(const cx_config *config, cx_bytes authorities, cx_err *err);
/* The revocation lists stay, for the next opt-in. */
CX_MUST_CHECK bool settings_trust_unpin(const cx_config *config, cx_err *err);
/* CERT_INVALID if a server answers at ca_url and is not that of a CA in ca_file. No answer is fine. */
CX_MUST_CHECK bool settings_trust_check_server(const cx_config *config, const char *ca_file,
                                               cx_err *err);
/* Where else to look for the CA. Each address is only a guess, and may come from the node. */
typedef struct settings_ca_search {
    const char *url; /* https://HOST:PORT, or NULL */
    const cx_list
        *members; /* HOST:PORT of any port, or NULL; the CA's port is tried on each host */
} settings_ca_search;

/* Takes the node's crl.pem if it is newer, then the authorities and the list of the CA. False when the
 * CA was not reached; the pinned trust still counts, so go on and report err. Open the trust afterwards.
 *
 * search NULL, before an order is verified: 2 s for the known address, and after a timeout the same
 * error at once for 30 s. With search, for a sync: always asks, at every address, within about 4 s. An
 * address that proves to be the CA and is not that of config.yaml is recorded in the file `ca_url`. */
CX_MUST_CHECK bool settings_trust_refresh(const cx_config *config, const settings_ca_search *search,
                                          cx_err *err);

/* Asks the CA to countersign a version, within 2 s, or with is_needed 20 s. url NULL: where this host knows the CA to be.
 * ca_file: the authorities by which the CA is known; it needs no pinned trust and no root. `earlier` is a
 * countersignature that the version has, or NULL. The answer is verified. PERMISSION, REVOKED,
 * CERT_EXPIRED: the CA refuses the signer. New reference. */
CX_MUST_CHECK bool settings_trust_countersign(const cx_config *config, const char *url,
                                              const char *ca_file, const json_t *order,
                                              const json_t *earlier, bool is_needed,
                                              json_t **countersignature, cx_err *err);
