/* Connection: how a node reaches the PostgreSQL of `store:`, and brings its schema up to date.
 *
 * Calls block, each wait has a deadline of a few seconds. They may run in a worker thread. */
#pragma once

#include "libpq.h"

enum { SHARED_SCHEMA = 1 };

/* Where the store is. It never changes, so threads may share it. */
typedef struct shared_address shared_address;

/* url: a libpq connection URI. Unless all its hosts are this one, sslmode is verify-full, and ca_file vouches for
 * the servers where the URI has no sslrootcert. CONFIG: it can't be read, has a password, or a weaker sslmode. */
CX_MUST_CHECK bool shared_address_parse(const char *url, const char *ca_file, const char *cluster,
                                        const char *node_id, shared_address **address, cx_err *err);
void shared_address_free(shared_address **owner);

typedef struct shared_connection {
    PGconn *pg;      /* does not block */
    size_t host;     /* which of the address's hosts */
    int64_t session; /* the number for its greeting: see cx.work() */
} shared_connection;

/* Connects to the first server that takes writes, beginning with connection->host. UNAVAILABLE: none does.
 * CONFIG: the database is that of another cluster, or has a newer schema. */
CX_MUST_CHECK bool shared_connect(const shared_address *address, shared_connection *connection,
                                  cx_err *err);
/* The first line of a message of libpq as UNAVAILABLE. Returns false. */
bool shared_fail(cx_err *err, const char *message);
