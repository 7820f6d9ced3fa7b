/* What the files of the control socket share. agent_control.c keeps the connections, and gives each line that it
 * reads to agent_control_requests.c. */
#pragma once

#include "agent.h"
#include "loop/listener.h"

enum { TAGS_MAX = 64 }; /* of one request, and lent by one client */

struct client {
    struct agent_control *control;
    struct bufferevent *io;
    uint64_t id;
    bool is_own; /* root, or the user of this agent */
    bool monitor, ending;
    bool dropped;   /* is freed by on_sweep: callbacks further up may still hold it */
    cx_list lent;   /* keys of tags that are there while it is connected */
    cx_list events; /* monitor: only these; empty: all */
    TAILQ_ENTRY(client) next;
};

struct pending; /* a request that waits for the core */

struct agent_control {
    struct agent *agent;
    char *path;
    cx_listener *listener;
    struct event *sweep;
    uint64_t next_client;
    size_t client_count, pending_count;
    bool closing;
    TAILQ_HEAD(, client) clients;
    TAILQ_HEAD(, pending) pending;
};

/* ---- agent_control_rights.c */

/* PERMISSION when the request reaches beyond this host, and the client has not shown the role for it (api/local.h). */
CX_MUST_CHECK bool agent_check_rights(const struct client *client, const json_t *request,
                                      cx_err *err);

/* ---- agent_control_requests.c */

/* Writes the document to the client as one line. Takes the document. */
void agent_reply(struct client *client, json_t *document);
/* Writes the error to the client as one line. */
void agent_reply_error(struct client *client, const cx_err *err);
/* Serves one request. The reply is written now, or when the core has answered. False: the caller replies with err. */
CX_MUST_CHECK bool agent_serve_request(struct client *client, cx_bytes line, cx_err *err);
/* Frees the requests that wait for the core, without a reply. */
void agent_drop_requests(struct agent_control *control);
