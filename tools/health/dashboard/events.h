/* Events: sends the state of the watcher to all connected clients, as server-sent events.
 *
 * Each event is the whole state. So a client that missed some events, or connects again (with or
 * without Last-Event-ID), is up to date with the next one. Events are not queued: while a client
 * has not read the last event it gets no other, then the newest. A client that reads nothing for
 * a while is disconnected. */
#pragma once

#include <event2/event.h>

#include "base/json.h"
#include "http/server.h"

typedef struct watch_events watch_events;

/* state: makes the document; new reference. */
watch_events *watch_events_open(struct event_base *loop, json_t *(*state)(void *arg), void *arg);
void watch_events_close(watch_events **owner); /* after the server */
void watch_events_answer(watch_events *events, cx_exchange *exchange);
void watch_events_changed(watch_events *events); /* the state has changed */
