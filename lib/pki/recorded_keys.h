/* The CA's word on the keys with which hosts sign their backups. A node's certificate can't vouch for such a key, because the
 * node's user holds it.
 *
 *     {"text","authority","signature"}, a statement (order.h), with the text
 *     {"kind":"backup_keys","format":1,"nodes":{NODE_ID:{KEY:STATE}}}
 *
 * KEY is the key line of minisign. STATE is `current`; `earlier`, the key of a host that another has replaced; or `withdrawn`,
 * a key that an owner has replaced, and that counts for nothing. `taken_back` is `withdrawn` for the new server of a move
 * whose old one serves again: that server stops when it reads this. */
#pragma once

#include "pki/order.h"

enum { CX_RECORDED_KEYS_MAX = 1024 * 1024 };

CX_MUST_CHECK bool cx_recorded_keys_sign(const json_t *nodes, EVP_PKEY *authority_key,
                                         json_t **statement, cx_err *err);
/* Adds what a statement of a trusted CA says to `nodes`. Statements may come in any order: a key never goes back to an earlier
 * state. */
CX_MUST_CHECK bool cx_recorded_keys_merge(const json_t *statement, const cx_trust *trust,
                                          json_t *nodes, cx_err *err);
bool cx_recorded_keys_is_taken_back(const json_t *nodes, const char *node_id, const char *key);
/* Whether the key may have signed backups of this node. Where the CA has recorded none, any may. */
bool cx_recorded_keys_allow(const json_t *nodes, const char *node_id, const char *key);
