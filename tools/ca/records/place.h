/* Place: where a CA is kept. Its state (ca.db, audit.log, crl.pem, ca.lock) is beside its key.
 *
 * --ca-dir DIR holds it all; --ca-key and --ca-cert name the two files, which may lie in different
 * folders, the one that isn't given beside the other. Without any of them it is ca_dir of the
 * configuration. */
#pragma once

#include "cli/cli.h"
#include "config/config.h"

typedef struct ca_place_options {
    const char *ca_dir;
    const char *ca_cert;
    const char *ca_key;
} ca_place_options;

#define CA_PLACE_OPTIONS(type, field)                                                    \
    {"ca-dir", CX_TEXT(type, field.ca_dir), "DIR", NULL,                                 \
     "directory of the CA (default: ca_dir of the configuration)"},                      \
        {"ca-cert", CX_TEXT(type, field.ca_cert), "FILE", NULL, "the CA's certificate"}, \
    {                                                                                    \
        "ca-key", CX_TEXT(type, field.ca_key), "FILE", NULL,                             \
            "the CA's key; its state is kept beside it"                                  \
    }

typedef struct ca_place {
    char *folder; /* of the key and the state */
    char *cert;
    char *key;
    char *db;
    char *audit;
    char *lock;
    char *crl;
    cx_config *config; /* which has named the place; NULL: the options have */
    bool is_refused;   /* the host has a CA that does not count (api/own_ca.h), */
    cx_err refusal;    /* for this reason */
} ca_place;

/* For a command that also works without a CA. */
CX_MUST_CHECK bool ca_place_look(const cx_run *run, const ca_place_options *options,
                                 ca_place *place, cx_err *err);
/* The same, but PERMISSION if a CA was passed over. */
CX_MUST_CHECK bool ca_place_find(const cx_run *run, const ca_place_options *options,
                                 ca_place *place, cx_err *err);
void ca_place_free(ca_place *place);
/* After an error of rights: names the CA's user, and what other users can do. Returns false. */
bool ca_place_advise(const ca_place *place, cx_err *err);
/* After an error that says that no CA is here: on a member of a cluster, replaces the hint by the way to the CA's host.
 * Returns false. */
bool ca_place_name_host(const ca_place *place, cx_err *err);
/* The folder of a path: "." for a bare name; caller owns. */
char *ca_folder_of(const char *path);

/* Whether `caxton security move-ca` has stopped the CA in this place, for a move to another host. */
bool ca_place_has_moved(const ca_place *place);
