/* Audit log: data_dir/audit.log, one JSON line for each change and each refusal: who, what, when, from
 * where, with which result. It is a chain of bounded size (chain.h). Jobs and strangers can fill it quickly, so
 * what operators did also goes to a second chain. */
#pragma once

#include "config/config.h"
#include "pki/identity.h"
#include "storage.h"

typedef struct node_audit node_audit;

typedef struct node_audit_entry {
    const char *who;    /* "operator/alice", "node/node-2", or "" when nobody was recognised */
    const char *role;   /* or "" */
    const char *from;   /* address */
    const char *action; /* "deploy", "tls_refused" */
    const char *target; /* what it was about, or "" */
    const char *result; /* "ok", "unchanged", "refused", "failed" */
    const char *detail; /* or "" */
} node_audit_entry;

#define NODE_AUDIT_LOG     "audit.log"
#define NODE_OPERATORS_LOG "operators.log"

/* Each line obeys the limit that `config` has at that time. */
CX_MUST_CHECK bool node_audit_open(node_storage *storage, const char *data_dir,
                                   const cx_config *config, const cx_log *log, node_audit **audit,
                                   cx_err *err);
void node_audit_close(node_audit **owner); /* after the storage is closed */

/* Durable when `done` (may be NULL) is called, from the loop. A line that can't be written is logged
 * with its content. */
void node_audit_write(node_audit *audit, const node_audit_entry *entry, void (*done)(void *arg),
                      void *arg);
/* For refusals, which strangers cause: more than NODE_REFUSALS_MAX in a second are only counted, in
 * the next line that is written. */
enum { NODE_REFUSALS_MAX = 20 };
void node_audit_refusal(node_audit *audit, const node_audit_entry *entry);

/* "operator/alice", "node/node-2", "service/www": how the audit log and senders name an identity. */
enum { NODE_WHO_SIZE = CX_ID_SIZE + 16 };
const char *node_who(const cx_identity *identity, char text[NODE_WHO_SIZE]);
/* An operator's role, "owner" for an owner; of others the kind: "node", "service". */
const char *node_role(const cx_identity *identity);
