/* libpq, loaded when a node has a shared store.
 *
 * Linked, it would have to be installed on every host. And a restore takes a process that has it for a client of PostgreSQL. */
#pragma once

#include <postgresql/libpq-fe.h>

#include "base/err.h"

/* The functions that we use, without their prefix "PQ". */
#define LIBPQ_FUNCTIONS(X) \
    X(clear)               \
    X(connectPoll)         \
    X(connectStartParams)  \
    X(conninfoFree)        \
    X(conninfoParse)       \
    X(consumeInput)        \
    X(errorMessage)        \
    X(finish)              \
    X(flush)               \
    X(freemem)             \
    X(getResult)           \
    X(getisnull)           \
    X(getvalue)            \
    X(host)                \
    X(isBusy)              \
    X(nfields)             \
    X(notifies)            \
    X(ntuples)             \
    X(parameterStatus)     \
    X(port)                \
    X(resultErrorMessage)  \
    X(resultStatus)        \
    X(sendPrepare)         \
    X(sendQuery)           \
    X(sendQueryParams)     \
    X(sendQueryPrepared)   \
    X(setNoticeReceiver)   \
    X(setnonblocking)      \
    X(socket)              \
    X(sslStruct)           \
    X(status)

typedef struct libpq_functions {
#define LIBPQ_FIELD(name) __typeof__(PQ##name) *name;
    LIBPQ_FUNCTIONS(LIBPQ_FIELD)
#undef LIBPQ_FIELD
} libpq_functions;

/* May be used after libpq_load has succeeded: `libpq->finish(pg)`. */
extern const libpq_functions *const libpq;

/* Before any thread uses the library. It stays until the process ends. CONFIG: it is not installed. */
CX_MUST_CHECK bool libpq_load(cx_err *err);
