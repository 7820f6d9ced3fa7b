/* Database: what is done with a new connection before it is used: its settings, the schema, and the check that it is
 * the right store (identity.h). Only connection.c calls it.
 *
 * Calls block, each wait has a deadline of a few seconds. */
#pragma once

#include "connection.h"

/* Sets all of *connection but its host. The errors are those of shared_connect. */
CX_MUST_CHECK bool shared_database_prepare(const char *cluster, const char *node_id,
                                           const shared_checks *checks,
                                           shared_connection *connection, cx_err *err);
