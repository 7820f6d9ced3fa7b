/* The clock: whether something keeps it right.
 *
 * The kernel knows, but the daemon's sandbox forbids adjtimex(2). Then the file of systemd-timesyncd answers, and for other
 * time daemons timedatectl, which needs D-Bus. */
#pragma once

#include <event2/event.h>

#include "base/json.h"

typedef struct host_clock host_clock;

/* root_fd (borrowed) is the host's root directory. */
CX_MUST_CHECK bool host_clock_open(struct event_base *loop, int root_fd, host_clock **owner,
                                   cx_err *err);
void host_clock_close(host_clock **owner); /* before the loop */
/* true: synchronised; false: not; null: not known (yet). It never waits. New reference. */
json_t *host_clock_state(host_clock *clock);
