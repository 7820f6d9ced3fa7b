/* Control: the watcher's Unix socket, through which commands try things with its user and its sandbox.
 * health/watcher.h is the client, and has the protocol. */
#pragma once

#include <event2/event.h>

#include "base/log.h"
#include "config/config.h"

typedef struct watch_control watch_control;

typedef struct watch_control_options {
    struct event_base *loop;
    const cx_log *log;
    const cx_config *config;
    /* The document of the alerts policy; new reference. NULL: it can't be loaded, and err says why. */
    json_t *(*policy)(void *arg, cx_err *err);
    void *arg;
} watch_control_options;

/* A socket that can't be made is logged: the watcher works without it, too. */
CX_MUST_CHECK bool watch_control_open(const watch_control_options *options, watch_control **control,
                                      cx_err *err);
void watch_control_close(watch_control **owner); /* waits for the requests that are under way */
