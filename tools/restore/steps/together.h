/* Files and databases that come back together, and the command that takes that back.
 *
 * 1. Choose one run of the backups, and open a part for each path and database (part.h).
 * 2. Fetch and check all parts, and prepare the databases (database_steps.h). Live data is untouched.
 * 3. Find the users of the data, and ask (outage.h).
 * 4. Note the users and stop them. Note the way back (way_back.h).
 * 5. Switch the databases, and then the files. After a crash the users stay stopped, and the same command goes on.
 * 6. Start the users, and give the verdict. */
#pragma once

#include "part.h"

CX_MUST_CHECK bool restore_together(cx_run *run, const cx_config *config,
                                    const restore_options *option, cx_err *err);
CX_MUST_CHECK bool restore_take_back(cx_run *run, const cx_config *config,
                                     const restore_options *option, cx_err *err);
