/* Client of the socket of this host's watcher: what is tried there has the watcher's user and sandbox.
 *
 * A connection has one request and its answer, each a JSON line (base/local.h):
 * {"command":"test_action","action","dry_run"} answers as `cx-health test-action` prints;
 * {"command":"check_files"} answers {"problems"}, as of cx_action_check_files. Both use the watcher's
 * alerts, or the document in "policy", which only root and the watcher's user may give.
 * {"command":"dashboard","person","for_ms"} answers as `cx-health dashboard` prints; for_ms 0 asks for no pass.
 * Other users get a pass, or a test that is no dry run, only with the role operator (api/local.h). */
#pragma once

#include "base/json.h"

extern const char cx_watcher_socket[]; /* its name in run_dir */

/* True with *answer NULL: no watcher runs. */
CX_MUST_CHECK bool cx_watcher_ask(const char *run_dir, const json_t *request, int64_t timeout_ms,
                                  json_t **answer, cx_err *err);
/* cx_action_check_files in the watcher; in this process when the watcher can't be asked. */
void cx_watcher_check_files(const char *run_dir, const json_t *policy, json_t *problems);
