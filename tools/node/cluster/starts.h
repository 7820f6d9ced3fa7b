/* Starts: tells the nodes which messages of placed agents start and are finished here, and keeps what they
 * tell us in starts.db. The rules, and why a message is done once by them: once.h.
 *
 * While one request to a node is under way, what is new waits for the next one. Only as many nodes are
 * asked as a majority needs, those that answer quickly first; others when these are silent. What is
 * finished goes along with the next starts, or soon after.
 *
 * starts.db is no part of a backup, and an old copy of it must not come back: the others know more. */
#pragma once

#include "node/leases/held_leases.h"
#include "node/leases/leases.h"
#include "node/store/message.h"
#include "node/store/once.h"
#include "pki/tls.h"
#include "starts_db.h"

typedef struct node_starts node_starts;

typedef struct node_starts_options {
    struct event_base *loop;
    const cx_log *log;
    cx_tls *tls;
    node_storage *storage;
    const node_leases *leases;           /* how many nodes there are */
    const node_held_leases *held_leases; /* under which the agents work */
    const char *node_id;
    int64_t retention_ms; /* what is finished is known for so long */
} node_starts_options;

node_starts *node_starts_open(const node_starts_options *options);
/* What is finished is told now: for when no start will follow that it could go along with. */
void node_starts_flush(node_starts *starts);
/* Sends no more requests. Messages that wait for an answer are not delivered. */
void node_starts_stop(node_starts *starts);
void node_starts_close(node_starts **owner); /* after the storage */
void node_starts_set_retention(node_starts *starts, int64_t retention_ms);
/* The members (members.h). */
void node_starts_members(node_starts *starts, const json_t *members);

/* Tells a majority that these messages are about to be given to the agent. `done` is called once, from
 * the loop: answers[i] belongs to messages[i]; NULL: the agent's lease ended before a majority answered. */
typedef void node_starts_begun(const node_start_answer *answers, void *arg);
void node_starts_begin(node_starts *starts, const char *agent, const node_message *messages,
                       size_t count, node_starts_begun *done, void *arg);
/* The end of the message is stored. */
void node_starts_finish(node_starts *starts, const node_message *message);

/* What another node tells (this one, too): news lives until `done` was called, once, from the
 * loop. answers: one for each start; NULL: err says why nothing of it was kept. */
void node_starts_learn(node_starts *starts, const node_start_news *news, node_starts_learned *done,
                       void *arg);
