/* Messages and the lines that agents print: read from outside JSON, checked, and written.
 *
 * Pure: no clock, no I/O. A message owns its texts. content, reply and hops are JSON text, so that
 * what a sender gave travels on without being read again. */
#pragma once

#include "base/json.h"

enum {
    NODE_CONTENT_MAX = 256 * 1024,                   /* bytes of a message's content as JSON text */
    NODE_MESSAGE_MAX = NODE_CONTENT_MAX + 16 * 1024, /* of a whole message */
    NODE_REPLY_MAX = 1024 * 1024,                    /* of a line that an agent prints */
    NODE_MESSAGE_ID_MAX = 128,
    NODE_HOPS_MAX = 8,
    NODE_LIST_BYTES_MAX = 4 * 1024 * 1024, /* of the contents and replies in a list, */
    NODE_LIST_SMALL_BYTES = 4096, /* beside those of messages that have at most this much */
};

#define NODE_DELAY_MAX_MS (INT64_C(3650) * 24 * 60 * 60 * 1000)

/* Beside the sender, which callers write as they like, stands `by`: "operator/alice", "node/node-2" or "agent/worker",
 * as the certificate of the caller says it, or the pipe that the message came from. No caller can set it. Agents get
 * both. The first hop, "sent", keeps it, and nodes pass that on. They vouch for each other in this: a node that was
 * broken into can send in the name of anybody. But the last hop always names the node that the message came from, as its
 * certificate says. */

typedef enum node_message_state {
    NODE_QUEUED,
    NODE_IN_FLIGHT,
    NODE_DONE,
    NODE_FAILED,
    NODE_DELAYED, /* not due yet: it becomes queued then */
    NODE_CANCELLED,
} node_message_state;

/* It has ended, and is only kept. */
static inline bool node_message_is_over(node_message_state state)
{
    return state == NODE_DONE || state == NODE_FAILED || state == NODE_CANCELLED;
}

typedef struct node_message {
    char *id;
    char *receiver; /* as the sender wrote it: an agent's id or capability:NAME */
    char *lane;     /* whose turn decides the order: see queue.h */
    char *sender;
    char *conversation_id; /* NULL: none */
    char *performative;
    char *content; /* JSON text */
    char *reply;   /* JSON text, or NULL */
    char *error;   /* why it failed, or NULL */
    char *hops;    /* JSON array of earlier nodes' events, or NULL */
    char *node;    /* kept: where it went, or may have gone; to be accepted: the node that it comes
                      from; NULL: none */
    int64_t left_ms; /* to be accepted: node_message_left_ms */
    bool placed;     /* to be accepted: for an agent with placement any */
    /* Only the shared store knows these four. */
    char *host; /* to be accepted: the node of its pinned receiver; kept: the node that holds it */
    bool awaited;    /* to be accepted: a sender waits here for the reply */
    bool from_agent; /* to be accepted: an agent here has sent it */
    bool
        imported; /* kept: it was in an embedded store, so the nodes may know of its starts (once.h) */
    bool is_omitted; /* listed: without its content and reply, see node_queue_list */
    node_message_state state;
    int64_t attempts;
    int64_t accepted_at_ms, started_at_ms, done_at_ms; /* wall; 0: not yet */
    int64_t due_at_ms; /* wall: no agent gets it earlier; 0: it was due at once */
    int64_t delay_ms;  /* as read; node_message_prove makes due_at_ms of it */
} node_message;

/* Reads a MESSAGE of the API. id stays NULL when the sender gave none; sender defaults to
 * default_sender. hops are read when with_hops (from peers), else refused. */
CX_MUST_CHECK bool node_message_parse(const json_t *json, const char *default_sender,
                                      bool with_hops, node_message *message, cx_err *err);
/* The same from text; `where` names the text in errors. The content keeps the bytes that its sender wrote, without
 * blanks, unless it is of a rare form (base/json_scan.h). After a failure the message holds the id that the sender
 * gave, if any, and nothing else. */
CX_MUST_CHECK bool node_message_read(cx_bytes text, const char *where, const char *default_sender,
                                     bool with_hops, node_message *message, cx_err *err);
/* To be called for each message that comes from outside. who: whom the certificate or the pipe proves to have sent it;
 * peer: the other node that passes it on, or NULL; node_id: this node. Afterwards due_at_ms is after now_ms, or 0. */
void node_message_prove(node_message *message, const char *who, const char *peer,
                        const char *node_id, int64_t now_ms);
void node_message_free(node_message *message);                 /* leaves {0} */
void node_messages_free(node_message *messages, size_t count); /* frees the array too */
/* The NAME of capability:NAME, or NULL when the receiver is an agent. */
const char *node_capability_of(const char *receiver);

/* A duration up to NODE_DELAY_MAX_MS. */
CX_MUST_CHECK bool node_delay_parse(const char *text, int64_t *delay_ms, cx_err *err);
/* Since when it waits for an agent: since it was accepted, or became due. */
int64_t node_message_ready_ms(const node_message *message);
/* Whether its `by` is this one. */
bool node_message_is_by(const node_message *message, const char *who);

/* Of two messages with one id: whether they have the same receiver, as their senders wrote it; the same content, in
 * whatever order of keys; and whether they are copies of one send, not a send and its repetition. */
bool node_message_has_same_receiver(const node_message *message, const node_message *other);
bool node_message_has_same_content(const node_message *message, const node_message *other);
bool node_message_is_same_send(const node_message *message, const node_message *other);

/* What names the message in the whole cluster, "RECEIVER/ID": the receiver as its sender wrote it,
 * whichever agent has got it. Caller owns the text. */
char *node_message_name(const node_message *message);

/* An attempt that cx itself has cut short is not among a message's `attempts`, but the agent must hear that the work
 * may have begun. The number of such stops is kept at the end of the queued message's `error`: every store
 * keeps that from one attempt to the next. with_waits: the number includes the waits of `max_waits`. */
int64_t node_message_stops(const node_message *message);
char *node_message_note_stops(const char *error, int64_t stops,
                              bool with_waits); /* caller owns the text */
/* The `attempt` that the agent is told: it grows with each delivery. */
int64_t node_message_attempt(const node_message *message);

/* The line for an agent's stdin, with its newline. reply_by is wall time. */
void node_message_deliver(const node_message *message, int64_t attempt, int64_t reply_by_ms,
                          cx_buffer *line);
/* Protocol lines (spec.h): the content alone, a JSON string as its text, anything else as JSON. INVALID: the text has a
 * line break. */
CX_MUST_CHECK bool node_message_deliver_text(const node_message *message, cx_buffer *line,
                                             cx_err *err);
/* What a line says that answers the message, as JSON text; caller owns it. Text answers text; to anything else the
 * answer is JSON, and text only if it is no JSON. */
char *node_message_answer_text(const node_message *message, cx_bytes line);
/* The line for a peer: the message as it came, for this agent, with its way here as more hops; of more
 * than NODE_HOPS_MAX its origin and its last ways. It has "due_at" only if that is after now_ms. */
void node_message_forward(const node_message *message, const char *agent, const char *node_id,
                          int64_t now_ms, cx_buffer *line);
/* When, by its hops, this node sent it on for the last time; 0: never. Wall time of this node. */
int64_t node_message_left_ms(const node_message *message, const char *node_id);
/* Content or a reply, with its numbers as they were written; null for NULL. One that is nested almost as deeply as
 * the parser allows is shown as a string of its JSON text. New reference. */
json_t *node_payload_to_json(const char *text);
/* As GET /api/v1/messages/ID answers it; node_id is the node that holds it, unless the message names its host.
 * New reference. */
json_t *node_message_to_json(const node_message *message, const char *node_id);
/* For who may see how things are, not what they say: the value becomes "(hidden)", unless it is null, and the object's
 * list "hidden" names the key. */
void node_hide(json_t *object, const char *key);

/* In an error, "later: " or "failed: " follows this, and then the agent's own words. */
#define NODE_ANSWERED "the agent answered "

/* A line that an agent printed. */
typedef struct node_output {
    enum { NODE_OUTPUT_REPLY, NODE_OUTPUT_SEND } kind;
    char *in_reply_to;    /* REPLY */
    bool failure;         /* REPLY: it fails the message */
    bool later;           /* REPLY: the message is to be tried again, */
    int64_t pause_ms;     /* after this time; 0: as the spec says */
    char *content;        /* REPLY: JSON text */
    node_message message; /* SEND; its id may be NULL */
} node_output;

CX_MUST_CHECK bool node_output_parse(cx_bytes line, const char *agent, node_output *output,
                                     cx_err *err);
/* A line of an agent whose spec has `status_word`: "done [REPLY]", "failed [REASON]" or "later [DURATION] [REASON]".
 * Fills in failure, later and pause_ms; *rest is what follows in the line. */
CX_MUST_CHECK bool node_output_read_status(cx_bytes line, node_output *output, cx_bytes *rest,
                                           cx_err *err);
/* For a line that was refused: whether it looks like an object, or a field of one, whose in_reply_to is this id. */
bool node_output_seems_to_answer(cx_bytes line, const char *id);
void node_output_free(node_output *output);

const char *node_message_state_word(node_message_state state);
CX_MUST_CHECK bool node_message_state_parse(const char *text, node_message_state *state,
                                            cx_err *err);
CX_MUST_CHECK bool node_check_message_id(const char *text, cx_err *err);
