/* Connection: how a node reaches the PostgreSQL of `store:`, and makes the tables of an empty one.
 *
 * Calls block, each wait has a deadline of a few seconds. They may run in a worker thread. */
#pragma once

#include "identity.h"
#include "libpq.h"
#include "pki/trust.h"

enum { SHARED_SCHEMA = 2 }; /* a connection that writes first migrates an older one */

/* Where the store is. It never changes, so threads may share it. */
typedef struct shared_address shared_address;

/* url: a libpq connection URI. Unless all its hosts are this one, sslmode is verify-full, and ca_file vouches for
 * the servers where the URI has no sslrootcert. CONFIG: it can't be read, has a password, or a weaker sslmode. */
CX_MUST_CHECK bool shared_address_parse(const char *url, const char *ca_file, const char *cluster,
                                        const char *node_id, shared_address **address, cx_err *err);
void shared_address_free(shared_address **owner);

/* The statement that a connection SHARED_TO_WRITE has prepared: write_sql in database.c. */
#define SHARED_WRITE "write"

typedef struct shared_connection {
    PGconn *pg;      /* does not block */
    size_t host;     /* which of the address's hosts */
    int64_t session; /* the number for its greeting: see cx.work() */
    shared_mark found;
    int64_t waiting; /* messages that were delayed, queued or in flight */
} shared_connection;

/* What a new connection is for, and what it is checked against. */
typedef struct shared_checks {
    enum {
        SHARED_TO_WRITE,
        SHARED_TO_READ,  /* beside one that writes: to that host only, whose database was checked */
        SHARED_TO_ACCEPT /* records that the database counts as it is: `store accept` */
    } purpose;
    cx_trust *trust; /* the node's */
    shared_mark seen;
    bool takes_over, dry_run; /* TO_ACCEPT */
} shared_checks;

/* Connects to the first server that takes writes and passes the checks, beginning with connection->host.
 * UNAVAILABLE: none does. CONFIG: the database is that of another cluster, or has a newer schema. */
CX_MUST_CHECK bool shared_connect(const shared_address *address, const shared_checks *checks,
                                  shared_connection *connection, cx_err *err);
/* UNAVAILABLE: the cluster's CA has revoked the certificate of this server. */
CX_MUST_CHECK bool shared_check_server(const cx_trust *trust, PGconn *pg, cx_err *err);
/* Adds the fingerprints of the authorities, as a label has them. */
void shared_list_authorities(const cx_trust *trust, cx_list *fingerprints);
/* The first line of a message of libpq as UNAVAILABLE. Returns false. */
bool shared_fail(cx_err *err, const char *message);
