/* Holder: the files of one certificate on this host. They are those that a service's description names,
 * or those of a folder that `cx-ca issue` has made.
 *
 * A sender also gets its directory (config/sender.h), with copies if the description names other files.
 *
 * Before a file of a service changes, a mark is written beside its certificate. The mark is removed after
 * the reload. So the next run repeats a reload that failed or was interrupted. */
#pragma once

#include "owned.h"
#include "service/notes.h"
#include "source.h"

typedef struct ca_holder {
    const json_t *service; /* its description; NULL for a folder */
    char *cert_path, *key_path;
    char *ca_path, *crl_path; /* NULL: not wanted */
    char *mark_path;
    char *sender_config;  /* the text of a sender's config.json; NULL: it is none */
    ca_rights key_rights; /* of a service */
    cx_list names;        /* that the description wants, with its agents: pki/san.h */
    X509 *cert;           /* NULL: there is none yet */
    EVP_PKEY *key;        /* the same */
    int lock;             /* begin with -1 */
    bool dry_run, changed, renewed, reloaded;
    cx_err reload_failure; /* the error of the reload command, without the command's output */
} ca_holder;

/* Both lock the files and read them. The description outlives the holder. */
CX_MUST_CHECK bool ca_holder_open_service(const cx_run *run, const cx_config *config,
                                          const json_t *service, ca_holder *holder, cx_err *err);
CX_MUST_CHECK bool ca_holder_open_folder(const cx_run *run, const char *folder,
                                         cx_identity_kind kind, ca_holder *holder, cx_err *err);
void ca_holder_close(ca_holder *holder);

/* Makes and writes a key, unless there is one. */
CX_MUST_CHECK bool ca_holder_make_key(ca_holder *holder, cx_err *err);
/* EXISTS unless holder->cert is for the described service. */
CX_MUST_CHECK bool ca_holder_check_identity(const ca_holder *holder, cx_err *err);
/* The first name that the description wants and the certificate lacks; NULL: none. */
const char *ca_holder_missing_name(const ca_holder *holder);
/* Writes the source's authorities and revocation list. */
CX_MUST_CHECK bool ca_holder_write_trust(ca_holder *holder, const ca_source *source, cx_err *err);
/* Writes holder->cert with its chain. What the file holds besides certificates stays. */
CX_MUST_CHECK bool ca_holder_write_cert(ca_holder *holder, const ca_source *source, cx_err *err);
/* Reloads a service whose files have changed since its last reload. */
CX_MUST_CHECK bool ca_holder_reload(ca_holder *holder, const char *node_id, cx_err *err);
/* The times for cx_service_renewal_write. */
cx_service_renewal ca_holder_loaded(const ca_holder *holder);
/* {"certificate","changed","renewed","reloaded"}, and with a certificate "serial", "key_sha256", "names",
 * a sender's "sends_to", and "not_after". */
json_t *ca_holder_describe(const ca_holder *holder);
