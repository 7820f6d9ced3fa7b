/* Error hints that name the command to run next. The command fits this host, which may run the daemons by systemd, by
 * local-cluster or by hand. Each function adds its hint to err, if it has one, and returns false. */
#pragma once

#include "base/err.h"

/* The configuration at path is missing. */
bool cx_advise_configuration(cx_err *err, const char *path);
/* No daemon answers: how it is started. run_dir: that of the node; unit: that of the daemon, "cx-node". */
bool cx_advise_start(cx_err *err, const char *run_dir, const char *unit);
/* The daemon runs already: how it is started anew. Nothing for an error that is not BUSY. */
bool cx_advise_restart(cx_err *err, const char *run_dir, const char *unit);
