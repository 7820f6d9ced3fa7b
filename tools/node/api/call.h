/* Call: one request of the management API, from the check of who asks to the audited answer.
 *
 * A handler ends its call exactly once, now or later, with one of the node_answer functions; the call
 * is then gone. A client that leaves first changes nothing about that: the answer goes nowhere. */
#pragma once

#include "access.h"
#include "parts.h"

typedef struct node_call {
    node_self *node;
    cx_exchange *exchange; /* NULL: the client went away */
    const node_route *route;
    cx_identity who;
    char who_text[NODE_WHO_SIZE];
    char from[64]; /* address */
    char id[NODE_ROUTE_ID_SIZE];
    bool is_peer; /* another node of the cluster */
    bool dry_run;
    void (*gone)(struct node_call *call); /* told when the client goes away; may be NULL */
    void *gone_arg;
    /* the answer, while its audit line is written */
    int status;
    json_t *document;
} node_call;

/* The answer's document is taken. A change is audited before it is answered: `result` is "ok",
 * "unchanged" or "failed". */
void node_answer(node_call *call, int status, json_t *document);
void node_answer_changed(node_call *call, bool changed, int status, json_t *document);
void node_answer_error(node_call *call, const cx_err *err);
void node_answer_bytes(node_call *call, int status, const char *content_type, cx_bytes body);
/* Hands the request, which is taken, to this host's follower (host/relay.h), and ends the call with its answer or its error.
 * An answer with "changed": false is audited as unchanged. */
void node_answer_by_follower(node_call *call, json_t *request, int64_t timeout_ms);

/* The role viewer sees how things are, not what they say: from such callers these hide (node_hide) the content and the
 * reply of a message, the arguments of an agent's command and what it printed last. Other nodes do not read what messages
 * say either, but for those that are sent to them. Both return the object. */
json_t *node_hide_message(const node_call *call, json_t *message);
json_t *node_hide_agent(const node_call *call, json_t *agent);
/* The same for the output and the journal of a run. */
void node_hide_run(const node_call *call, json_t *run);
/* The same for the findings of a maintenance task, and for why it has failed: they may quote logs and other programs. */
void node_hide_task(const node_call *call, json_t *task);

/* The caller as an author (runs/author.h). Only before the handler returns. New reference. */
json_t *node_call_author(const node_call *call);
/* A line of the audit log about the call, whose id is the target. It borrows its texts. */
node_audit_entry node_call_audit_entry(const node_call *call, const char *action,
                                       const char *result, const char *detail);
