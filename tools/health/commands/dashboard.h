/* Links to this host's dashboard, for the command and for the watcher's socket. */
#pragma once

#include "base/json.h"
#include "config/config.h"

#define HEALTH_PASS_MAX_MS (INT64_C(90) * 86400 * 1000)

/* A file in run_dir, {"url","key"}: where the dashboard is, and the key of its passes. Without a key the dashboard is
 * read-only. Only root and the watcher's user can read it. */
extern const char health_dashboard_file[];
/* What `cx-health dashboard` prints. for_ms 0: a link without a pass. PERMISSION: this user can't read that file. */
CX_MUST_CHECK bool health_dashboard_link(const cx_config *config, const char *person,
                                         int64_t for_ms, json_t **link, cx_err *err);
