/* Link: one connection to the shared store, kept up from the loop, and the jobs that go over it.
 *
 * A job is some steps (cx.step in schema_1.sql). All jobs that wait go together in one request, and so in one
 * commit. When the connection is lost, those without an answer are sent again over the next one: each step must
 * do no harm when it runs twice.
 *
 * The store is away when connecting fails, or when nothing was answered for SHARED_LATE_MS (a little longer for a large request). It is back with the
 * next answer. */
#pragma once

#include <event2/event.h>

#include "base/json.h"
#include "connection.h"

enum { SHARED_LATE_MS = 900 };

typedef struct shared_link shared_link;

/* What becomes of a job while the store is away. */
typedef enum shared_outage_rule {
    SHARED_HURRIED, /* fails, even if it was sent and may still be committed */
    SHARED_EXACT,   /* fails, unless it was sent and its answer may still come */
    SHARED_LASTING, /* waits, and fails only when the link is stopped */
} shared_outage_rule;

/* First member of a job's struct. */
typedef struct shared_job {
    shared_outage_rule outage_rule;
    const char *
        command; /* SQL that runs alone; NULL: none. If the job has steps, they are its $2, and $1 is the node */
    /* Called once, from the loop, and frees the job. answers: [[STEP, BODY]…], with steps counted from 0, and each
     * body as JSON text; NULL: err says why. */
    void (*done)(struct shared_job *job, const json_t *answers, const cx_err *err);
    int sent; /* how often the job was sent */
    /* Private to the link. */
    cx_buffer steps;
    int64_t first;
    size_t count;
    json_t *answers;
    struct shared_job *next;
} shared_job;

typedef struct shared_link_options {
    struct event_base *loop;
    const shared_address *address;
    const char *node_id;
    const shared_checks *checks; /* its owner keeps them up to date */
    /* Not NULL: the link only reads, and the store counts as away also while this other link says so. */
    const shared_link *leader;
    /* Of a link that writes: the steps that begin each connection, as a list; new reference. */
    json_t *(*greeting)(void *arg);
    /* Gets the answers with step number 0, before the jobs of their request are done. Gets notifications after
     * these jobs. is_complete: the list answers a greeting, and replaces all earlier news. */
    void (*news)(const json_t *list, bool is_complete, void *arg);
    void (*changed)(void *arg); /* of a link that writes: the store is away now, or back */
    void *arg;
} shared_link_options;

CX_MUST_CHECK bool shared_link_open(const shared_link_options *options, shared_link **link,
                                    cx_err *err);
/* The first attempt to connect; it blocks. Fails only with CONFIG. After other errors the link goes on trying. */
CX_MUST_CHECK bool shared_link_start(shared_link *link, cx_err *err);
/* For a link that reads, after its leader has changed. If the store is away, the link fails its jobs. Else it
 * connects to the leader's server. */
void shared_link_follow(shared_link *link);
/* After a change of checks->trust. A revoked server is left at once. If the authorities have changed, the link connects
 * again between two requests: that adds a new one to the store's label, and ends what a retired one has vouched for. */
void shared_link_check(shared_link *link);
/* Ends the connection for good. All jobs fail, also later ones. */
void shared_link_stop(shared_link *link);
void shared_link_close(shared_link **owner);

/* Takes the steps, a list of objects that is not empty, and the job. NULL: it has a command, or its steps are written. */
void shared_link_add(shared_link *link, shared_job *job, json_t *steps);
/* For steps that are too frequent to build a tree for each: the caller appends the fields (steps.h) and the closing
 * brace. No other job may be begun or added before this one is added. */
cx_buffer *shared_link_begin_step(shared_link *link, shared_job *job);
/* The body of one of a job's answers; NULL: there is none. Parsed, it is a new reference. */
const char *shared_answer_text(const json_t *answers, size_t at);
json_t *shared_answer_parse(const json_t *answers, size_t at);

const cx_err *shared_link_problem(
    const shared_link *link);                        /* why the store is away; NULL: it is not */
json_t *shared_link_server(const shared_link *link); /* "HOST:PORT" or null; new reference */
const shared_mark *shared_link_found(const shared_link *link); /* by its last connection */
