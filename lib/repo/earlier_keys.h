/* Signing keys that a host had before today's. Others may still have them, so each counts only for some backups:
 *
 * - The key of a lost host counts for backups from before its recovery.
 * - The key that root has taken from the node's user counts for the manifests that root has listed then.
 *
 * The file of such a key is minisign's, with an optional third line:
 *
 *     {"format":1,"replaced_at":TIME,"manifests":[SHA-256 in hex…],"unlisted":[DESTINATION…]}
 *
 * `unlisted` names the destinations that have not answered since. Without the line, the file's time is that of the change. */
#pragma once

#include "base/json.h"
#include "seal/minisign.h"

enum { CX_EARLIER_KEY_MAX = 9 * 1024 * 1024 };

typedef struct cx_earlier_key {
    cx_minisign_public key;
    int64_t replaced_ms;
    json_t *manifests; /* {SHA-256: true}; NULL: the time decides */
    cx_list unlisted;
} cx_earlier_key;

typedef struct cx_earlier_keys {
    cx_earlier_key *items;
    size_t count;
} cx_earlier_keys;

/* replaced_ms stays as it is when the text has no third line. */
CX_MUST_CHECK bool cx_earlier_key_parse(cx_bytes text, const char *name, cx_earlier_key *earlier,
                                        cx_err *err);
/* Any public key's file will do. */
CX_MUST_CHECK bool cx_earlier_key_read(const char *path, cx_earlier_key *earlier, cx_err *err);
char *cx_earlier_key_text(const cx_earlier_key *earlier); /* of its file; caller owns */
void cx_earlier_key_free(cx_earlier_key *earlier);
void cx_earlier_key_list(cx_earlier_key *earlier, cx_bytes manifest);
/* True also for a key without a list. */
bool cx_earlier_key_has_listed(const cx_earlier_key *earlier, cx_bytes manifest);

/* Adds a copy. Two lists of one key become one, and a list wins over a time. */
void cx_earlier_keys_add(cx_earlier_keys *keys, const cx_earlier_key *earlier);
/* For a key that a person has named: it gets the list of its own file, or none. */
void cx_earlier_keys_trust(cx_earlier_keys *keys, const cx_earlier_key *given);
const cx_earlier_key *cx_earlier_keys_find(const cx_earlier_keys *keys,
                                           const cx_minisign_public *key); /* NULL: none */
/* Adds KEY_FOLDER/earlier-keys/NAME.pub. A file that is no key is left out: its backups then show as signed by another key. */
void cx_earlier_keys_read(const char *key_folder, cx_earlier_keys *keys);
void cx_earlier_keys_free(cx_earlier_keys *keys);

/* The key line of a public key's file, which minisign takes as it is (-P). Caller owns. */
char *cx_repo_key_line(const cx_minisign_public *sign_key);
