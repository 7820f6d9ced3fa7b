/* Asks systemd every few seconds about the timers of cx (health/timers.h), and writes {"written_at","items"} or
 * {"written_at","problem"} to timers.json, beside the results of the services. It is part of `cx-health run-checks`, because
 * root can ask systemd on a host without D-Bus, too. Without systemd it does nothing. */
#pragma once

#include <event2/event.h>

#include "base/log.h"
#include "config/config.h"

typedef struct health_timers health_timers;

/* `log` is borrowed. */
CX_MUST_CHECK bool health_timers_open(struct event_base *loop, const cx_config *config,
                                      const cx_log *log, health_timers **owner, cx_err *err);
void health_timers_close(health_timers **owner); /* before the loop */
