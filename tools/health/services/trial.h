/* Trial: `run-checks --once` lets the daemon start the checks, so that they have its sandbox and its environment.
 *
 * The daemon has a Unix socket beside its results, which only its own user may use. A request is {"config","service"}, and
 * holds no command. The daemon answers with a newline at once, and later with the document of run-checks or an error; with
 * {"other_config":true} when it runs with another configuration. */
#pragma once

#include <event2/event.h>

#include "config/config.h"

typedef struct service_trials service_trials;

/* The daemon's side. program: the path of cx-health. */
CX_MUST_CHECK bool service_trials_open(struct event_base *loop, const cx_config *config,
                                       const char *program, service_trials **trials, cx_err *err);
void service_trials_close(service_trials **owner);

/* Has the daemon run the checks of one service (NULL: of all). *document stays NULL when no daemon runs with this
 * configuration. PERMISSION: one runs, but as another user. */
CX_MUST_CHECK bool service_trial_ask(const cx_config *config, const char *service,
                                     int64_t timeout_ms, json_t **document, cx_err *err);
