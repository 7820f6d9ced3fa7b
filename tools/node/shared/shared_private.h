/* What the files of the shared store share. shared.c: the links, the counts and the state; shared_calls.c: the calls
 * of the queue; shared_import.c: what the embedded store still holds; shared_due.c: delayed messages become queued;
 * shared_watch.c: what connections are checked against. */
#pragma once

#include "link.h"
#include "loop/pool.h"
#include "node/store/queue_engine.h"
#include "shared.h"

/* What this node was last told of one lane. The counts are 0 when another node holds it. */
typedef struct lane_view {
    int64_t version;
    bool is_held;
    node_counts counts;
    int64_t due_at_ms; /* no delayed message is due earlier */
} lane_view;

typedef struct agent_view {
    lane_view pinned, placed;
} agent_view;

struct node_shared {
    node_queue queue;
    node_shared_options options;
    shared_address *address;
    shared_link *writer; /* also gets the notifications */
    shared_link *reader; /* so that no write waits behind a long count or a vacuum */
    cx_map *views;       /* what is known of each agent's lanes */
    cx_map *held;        /* by id: how often a message was taken and not finished */
    json_t *homes;       /* by agent: the home of the lane that this node has last claimed */
    json_t *admission;   /* the last step `admit` */
    size_t admitting;    /* steps `admit` under way */
    int64_t ended;       /* messages that ended since the last vacuum */
    int64_t vacuumed_ms;
    int64_t ticks;
    int64_t away_ms; /* since when; 0: the store is there */
    bool is_greeted; /* a greeting was answered at least once */
    bool is_synchronous, is_usable, is_purging, is_stopped;
    struct event *tick;

    struct event *due_timer;
    int64_t next_due_ms; /* wall; INT64_MAX: nothing is delayed */
    size_t due_served;   /* agents with due messages take turns: this many have had theirs */
    bool is_promoting;

    shared_checks checks;
    cx_pool *saver; /* writes `saving`, a copy of checks.seen */
    shared_mark saving;
    cx_err save_error;
    bool is_unsaved, is_saving, save_has_failed;

    bool is_importing;
    struct event *import_timer;
    int64_t imported;                       /* messages */
    int64_t exported_up_to, imported_up_to; /* see node_embedded_export */
};

/* ---- shared.c */

/* Calls queue_tell for each lane that has something to take. */
void shared_tell_lanes(node_shared *shared);

/* ---- shared_calls.c */

/* Runs a list of steps on the writer. changed: a step was answered, and not with a refusal. */
void shared_change(node_shared *shared, json_t *steps, shared_outage_rule outage_rule,
                   node_queue_changed *done, void *arg);
void shared_import(node_shared *shared, const node_message *messages, size_t count,
                   node_queue_changed *done, void *arg);
void shared_accept(node_queue *queue, node_message *messages, size_t count,
                   node_queue_accepted *done, void *arg);
void shared_take(node_queue *queue, const char *lane_name, int64_t fence, size_t limit,
                 bool in_order, node_queue_taken *done, void *arg);
void shared_finish(node_queue *queue, const node_outcome *outcome, node_queue_changed *done,
                   void *arg);
void shared_retry(node_queue *queue, const char *id, node_queue_changed *done, void *arg);
void shared_free_id(node_queue *queue, const char *id, node_queue_changed *done, void *arg);
void shared_cancel(node_queue *queue, const char *id, node_queue_changed *done, void *arg);
void shared_drop(node_queue *queue, const char *lane_name, const char *error,
                 node_queue_changed *done, void *arg);
void shared_find(node_queue *queue, const char *id, node_queue_found *done, void *arg);
void shared_list(node_queue *queue, const node_query *query, node_queue_found *done, void *arg);
void shared_measure(node_queue *queue, bool counts_lost, node_queue_measured *done, void *arg);

/* ---- shared_due.c */

void shared_due_on_timer(evutil_socket_t fd, short what, void *arg);
/* After news of one of the agent's lanes, or a claim. */
void shared_due_expect(node_shared *shared, const char *agent);

/* ---- shared_import.c */

CX_MUST_CHECK bool shared_import_open(node_shared *shared, cx_err *err);
void shared_import_close(node_shared *shared);

/* ---- shared_watch.c */

CX_MUST_CHECK bool shared_watch_open(node_shared *shared, cx_err *err);
void shared_watch_close(node_shared *shared);
/* Saves what was seen, and follows the node's ca.crt and crl.pem. */
void shared_watch_tick(node_shared *shared);
/* A greeting was answered; before its news. */
void shared_watch_greeted(node_shared *shared);
/* News of the link that writes, which follow a commit. */
void shared_watch_news(node_shared *shared, const json_t *list);
