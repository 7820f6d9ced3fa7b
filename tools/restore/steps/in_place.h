/* Every restore of paths, databases or a service in their place, and the command that takes one back.
 *
 * 1. Choose the backups, and open the parts (parts.h).
 * 2. Fetch and check all parts, and prepare the databases (services/database_steps.h). Live data is untouched.
 * 3. Find the users of the data, show what will happen, and ask (services/outage.h).
 * 4. Write the record (job/way_back.h) and the note, and stop the users.
 * 5. Switch the databases, and then the files. After a crash the users stay stopped, and the same command goes on.
 * 6. Start the users, ask the sites and checks, and discard the old copies if that is wanted. */
#pragma once

#include "parts.h"

CX_MUST_CHECK bool restore_in_place(cx_run *run, const cx_config *config,
                                    const restore_options *option, cx_err *err);
CX_MUST_CHECK bool restore_take_back(cx_run *run, const cx_config *config,
                                     const restore_options *option, cx_err *err);
