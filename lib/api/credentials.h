/* Credentials: the certificate by which a client of the cluster is known, and where it is.
 *
 * A person's: operator.crt and operator.key of $CX_CERT_DIR, else those beside a workstation's configuration, else of
 * ~/.config/caxton, when it is of the configuration's cluster, else of cert_dir. With sudo, the home folder is that of who
 * called it. Where there is none, and for daemons (which look into no home folder), the node's own: node.crt and node.key.
 * With a sender's configuration (config/sender.h), only the files beside it. */
#pragma once

#include "config/config.h"

typedef struct api_credentials {
    char *ca, *cert, *key, *crl; /* files */
} api_credentials;

/* A person's certificate that has less than a third of its life left is renewed first, at ca_url of the
 * configuration. Where that fails, the old one is good enough while it lasts; CERT_EXPIRED after that, with the reason
 * and what to do. NOT_FOUND, PERMISSION: no certificate, with a hint how to get one. */
CX_MUST_CHECK bool api_credentials_find(const cx_config *config, bool for_person,
                                        api_credentials *credentials, cx_err *err);
/* Names the node's own files, whoever calls. */
void api_credentials_of_node(const cx_config *config, api_credentials *credentials);
void api_credentials_free(api_credentials *credentials);
