/* Sender: a program that has a service's certificate with which it may send messages, and no access to the node's files.
 *
 * All that it needs is in one directory: service.crt, service.key, ca.crt, and config.json, which names the cluster, the node of
 * this host and its address, and other nodes. That file is JSON for the sake of other programs; our tools read it as any configuration. */
#pragma once

#include "config/config.h"

#define CX_SENDER_CONFIG "config.json"

/* A file in the directory of a described service: /etc/caxton-senders/SERVICE, or below $CX_SENDERS. Caller owns. */
char *cx_sender_path(const char *service, const char *name);
/* Reads "nodes" of a config.json: [{"node_id","api_addr"}], in the order to try. New reference; NULL: it names none. */
json_t *cx_sender_read_nodes(const char *path);
/* The configuration in the directory whose key this user can read; *path stays NULL if there is none. USAGE: there are several. */
CX_MUST_CHECK bool cx_sender_find(char **path, cx_err *err);
bool cx_config_is_sender(const cx_config *config);
/* Replaces the hint by the way to such a certificate. Returns false. */
bool cx_advise_sender(cx_err *err);
