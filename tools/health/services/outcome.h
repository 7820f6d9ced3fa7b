/* The outcome of one check of a service, as monitoring plugins tell it (monitoring-plugins.org, "Plugin Output for Nagios"
 * and "Performance data"): an exit status, one line of text, and figures behind a `|`.
 *
 * Pure. The output comes from programs that nobody controls: it is cut, and control characters are removed. */
#pragma once

#include "base/proc.h"
#include "health/check.h"

enum { SERVICE_MESSAGE_MAX = 300, SERVICE_FIGURES_MAX = 20 };

/* {"status","message","figures":[{"name","value","unit"}]}: of a check that ran until timeout_ms at most. One that ran
 * out of time is critical: to its users, a service that hangs is down. New reference. */
json_t *service_outcome(const cx_proc_result *result, int64_t timeout_ms);
/* The same of a check that says why it has none. */
json_t *service_outcome_of(cx_health health, const char *message);
/* The outcome of a systemd unit, from the lines NAME=VALUE of `systemctl show`. Its "running_ms" says how long ago the unit
 * was started; -1 when it does not run, or keeps ending: when systemd had to restart it again and again, and it runs for less
 * than ready_ms. now_ms is the monotonic clock. */
json_t *service_unit_outcome(const char *properties, int64_t now_ms, int64_t ready_ms);
