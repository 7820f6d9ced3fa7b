/* Dialling: opens a TCP connection to a host name or address, without blocking the event loop.
 *
 * A name is looked up by the system's resolver, in a thread. Its addresses are tried in the
 * resolver's order. The caller keeps the deadline, and closes the dial when it has passed. */
#pragma once

#include <event2/event.h>

#include "base/err.h"

typedef struct cx_dial cx_dial;

typedef struct cx_dial_options {
    const char *host;
    uint16_t port;
    /* The caller's limit. An address that stays silent gets half of what is left, unless it is the
     * last one. */
    int64_t timeout_ms;
    /* The kernel ends the connection when sent bytes stay unconfirmed so long (TCP_USER_TIMEOUT); 0: its default. */
    int unconfirmed_ms;
    /* Called once, from the loop, and may close the dial. fd is a non-blocking socket that now
     * belongs to `done`; or fd is -1, and err says why (TIMEOUT, UNAVAILABLE). */
    void (*done)(int fd, const cx_err *err, void *arg);
    void *arg;
} cx_dial_options;

cx_dial *cx_dial_open(struct event_base *loop, const cx_dial_options *options);
/* Never waits, not even for the resolver. */
void cx_dial_close(cx_dial **owner);
