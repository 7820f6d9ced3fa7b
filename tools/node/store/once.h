/* Once: how a message for an agent with placement any is done once, though it may lie in the queues of
 * several nodes: its sender tried again through another node, or its host died and came back.
 *
 * Before a host gives a message to the agent, it tells a majority of the nodes, itself included, that
 * the message starts. Each of them remembers the start, and answers which attempt this is and whether
 * the message is done already, by what it knew before. Two majorities share a node, so the next host
 * hears of every earlier start: it leaves out what is done, and delivers what was only started as a later
 * attempt. When the answers differ, it tells the highest number, until a majority has the same: so the numbers
 * grow from attempt to attempt. Of what is done every node is told within a second.
 *
 * Hosts never work at the same time: each delivers only while it holds the agent's lease (held_leases.h),
 * and looks at the lease again after the majority has answered.
 *
 * What this can't do: a node forgets a message message_retention after its end. When a majority of the
 * nodes has lost its starts.db, or joined since, the cluster does not know its earlier messages.
 *
 * Pure: no clock, no I/O. */
#pragma once

#include "base/json.h"

enum {
    NODE_STARTS_MAX = 2000,      /* and as many finished ones, in one request */
    NODE_MESSAGE_NAME_MAX = 300, /* bytes */
    NODE_STARTS_BYTES_MAX = 2 * 1024 * 1024,
};

#define NODE_DELIVERY_MAX (INT64_C(1) << 52)

typedef struct node_start {
    char *message;    /* node_message_name */
    int64_t delivery; /* random, and new each time that the message is about to be delivered */
    int64_t attempt;  /* by what the host knows; at least 1 */
} node_start;

/* What one node remembers of a message; {0}: it never heard of it. */
typedef struct node_started {
    int64_t delivery; /* the last one */
    int64_t attempt;
    bool finished;
} node_started;

/* What a node answers to a start, and what all who were asked answered together. */
typedef struct node_start_answer {
    int64_t attempt; /* 0: nobody has answered */
    bool finished;
    bool differs; /* not all said the same attempt */
} node_start_answer;

/* A host that tells the same again, as after a lost answer, gets the same answer. */
node_start_answer node_started_begin(node_started *known, const node_start *start);
/* Adds what one more node said. */
void node_start_answer_add(node_start_answer *sum, const node_start_answer *answer);

/* What one node tells another, POST /api/v1/starts: {"starts":[{"message","delivery","attempt"}],
 * "finished":[MESSAGE]}. Answered by {"node_id","starts":[{"attempt","finished"}]}, one for each start
 * in the same order. */
typedef struct node_start_news {
    node_start *starts;
    size_t start_count;
    cx_list finished;
} node_start_news;

json_t *node_start_news_to_json(const node_start_news *news); /* new reference */
CX_MUST_CHECK bool node_start_news_parse(const json_t *json, node_start_news *news, cx_err *err);
void node_start_news_free(node_start_news *news); /* leaves {0} */
json_t *node_start_answers_to_json(const node_start_answer *answers, size_t count);
/* answers has room for count. */
CX_MUST_CHECK bool node_start_answers_parse(const json_t *json, node_start_answer *answers,
                                            size_t count, cx_err *err);
