/* Store: a CA that is open: its certificate and key, and the record of all it did (ca.db).
 *
 * What is recorded is never removed: a revoked serial that vanished from the list would be let in
 * again. While a command changes something it holds ca.lock. */
#pragma once

#include "audit.h"
#include "cli/cli.h"
#include "pki/cert.h"
#include "pki/crl.h"
#include "pki/key.h"
#include "place.h"

/* How far the replacement of the authority is: see change.h. */
typedef enum ca_change_state { CA_SINGLE, CA_REQUESTED, CA_ADDED, CA_SWITCHED } ca_change_state;

typedef struct ca_store {
    ca_place place;
    X509 *cert; /* of the authority that signs */
    EVP_PKEY *key;
    STACK_OF(X509) * certs; /* all of ca.crt */
    ca_change_state state;
    X509 *other_cert; /* the next or the last authority, one of certs; NULL: none */
    EVP_PKEY *other_key;
    char *passphrase;        /* of both keys; NULL: none */
    bool is_passphrase_cut;  /* see cx_passphrase_read */
    cx_db *db;               /* in a dry run a copy in memory, or NULL where there is none yet */
    int64_t crl_number_seen; /* the highest one of a list that was taken in */
    bool has_new_crl;        /* crl.pem was replaced since the store was opened */
    char cluster[CX_ID_SIZE];
    int64_t now_ms; /* read once, so that all of a command has one time */
    bool dry_run;
    int lock;
    char peer[64];            /* who asked over the network, for the audit log; "" for a command */
    char kept_on[CX_ID_SIZE]; /* the node whose host has the key that is certified; "": unknown */
} ca_store;

/* Begins a query that has the table `kept`: the node that has each key of a service. A key of several hosts is left out. */
#define CA_WITH_KEPT                                                                       \
    "WITH kept (uri, key_sha256, node_id) AS ("                                            \
    "SELECT json_extract(line, '$.uri'), json_extract(line, '$.key_sha256'), "             \
    "json_extract(line, '$.kept_on') AS host FROM audit WHERE instr(line, '\"kept_on\"') " \
    "GROUP BY 1, 2 HAVING count(DISTINCT host) = 1) "

typedef struct ca_key_options {
    ca_place_options place;
    const char *passphrase_file;
} ca_key_options;

#define CA_KEY_OPTIONS(type, field)                                            \
    CA_PLACE_OPTIONS(type, field.place),                                       \
    {                                                                          \
        "passphrase-file", CX_TEXT(type, field.passphrase_file), "FILE", NULL, \
            "holds the passphrase of the CA's key"                             \
    }

/* Opens it to sign: lock, certificate, key, database, repairs after a crash, catch_up.h. NOT_FOUND with a hint
 * when there is no CA. In a dry run nothing is made or changed. */
CX_MUST_CHECK bool ca_store_open(const cx_run *run, const ca_key_options *options, ca_store **store,
                                 cx_err *err);
/* The same for an authority that may have expired: to replace it, or to revoke. */
CX_MUST_CHECK bool ca_store_open_any_age(const cx_run *run, const ca_key_options *options,
                                         ca_store **store, cx_err *err);
/* The parts of it, for init, which makes what is missing. */
CX_MUST_CHECK bool ca_store_begin(const cx_run *run, const ca_key_options *options,
                                  ca_store **store, cx_err *err); /* place and lock */
CX_MUST_CHECK bool ca_store_read_key(ca_store *store, const ca_key_options *options, cx_err *err);
CX_MUST_CHECK bool ca_store_read_cert(ca_store *store, cx_err *err);
CX_MUST_CHECK bool ca_store_open_db(ca_store *store, cx_err *err); /* and repairs */
void ca_store_close(ca_store **owner);

/* Makes other_key, or forgets it; both replace ca.key. */
CX_MUST_CHECK bool ca_store_add_key(ca_store *store, cx_key_type type, cx_err *err);
CX_MUST_CHECK bool ca_store_drop_other_key(ca_store *store, cx_err *err);
/* The older one of two authorities, which every host trusts; else the only one. */
X509 *ca_store_older(const ca_store *store);
bool ca_store_has_expired(const ca_store *store, const X509 *authority);
/* The authority by which hosts know cx-ca serve: the older one until it expires, so that they can still ask for the new one. */
X509 *ca_store_serving(const ca_store *store);
/* Whether one of the authorities has signed the certificate. */
bool ca_store_has_signed(const ca_store *store, X509 *cert);

/* Only to read, whichever release wrote it; fails with NOT_FOUND when there is no database. */
CX_MUST_CHECK bool ca_db_open_read(const ca_place *place, cx_db **db, cx_err *err);

/* Records this CA, if it is not the recorded one already. */
CX_MUST_CHECK bool ca_store_record_ca(ca_store *store, cx_err *err);
/* The recorded CA's certificate if its key is store->key and its cluster is the given one, else
 * NULL. */
CX_MUST_CHECK bool ca_store_recorded_ca(ca_store *store, const char *cluster, X509 **cert,
                                        cx_err *err);

/* The `how` of a certificate that a node uses and the records lacked. */
#define CA_HOW_FOUND "found"
/* With a node's name: a stored value of `how`, by which a recovery or a move finds the owners to revoke. */
#define CA_HOW_KEPT_ON "kept on "

/* Records a certificate before anybody gets it. how: "issued", "signed", "renewed", "token".
 * token_id: the token that is spent on it, in the same transaction (TOKEN_USED when it can't be any
 * more); NULL: none. */
CX_MUST_CHECK bool ca_store_record(ca_store *store, X509 *cert, const char *how,
                                   const char *token_id, cx_err *err);
/* The newest certificate recorded for the URI, if it is not revoked; else NULL. */
CX_MUST_CHECK bool ca_store_newest(ca_store *store, const char *uri, X509 **cert, cx_err *err);
/* The certificate that was recorded last for this identity and key, revoked or not; NULL: none is kept. */
CX_MUST_CHECK bool ca_store_latest_of_key(ca_store *store, const cx_identity *identity,
                                          const EVP_PKEY *key, X509 **cert, cx_err *err);
/* Whether the record says that this CA made this very certificate. One that was only found may be a thief's. */
CX_MUST_CHECK bool ca_store_is_recorded(ca_store *store, X509 *cert, const cx_identity *identity,
                                        bool *is_recorded, cx_err *err);
/* The role in the certificate that an operator got last, revoked or not, as cx_identity_role_word and the
 * column `role` have it; "" when there is none. */
enum { CA_ROLE_SIZE = 16 };
CX_MUST_CHECK bool ca_store_latest_role(ca_store *store, const cx_identity *identity,
                                        char role[CA_ROLE_SIZE], cx_err *err);
/* Whether a certificate for this key was revoked because somebody else has the key. */
CX_MUST_CHECK bool ca_store_is_compromised(ca_store *store, const EVP_PKEY *key, bool *compromised,
                                           cx_err *err);
/* Whether the serial is revoked; false too when there is no database. */
CX_MUST_CHECK bool ca_db_is_revoked(cx_db *db, const char *serial, bool *revoked, cx_err *err);

/* Marks one serial within the caller's transaction; *changed is false when it was marked already. The
 * first reason stays, but for key_compromise, which says something about the key. */
CX_MUST_CHECK bool ca_db_revoke(cx_db *db, const char *serial, int64_t at_ms, cx_crl_reason reason,
                                bool *changed, cx_err *err);
