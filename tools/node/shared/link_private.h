/* What the files of a link share. */
#pragma once

#include "link.h"
#include "loop/pool.h"

typedef struct job_list {
    shared_job *first, *last;
} job_list;

struct shared_link {
    shared_link_options options;
    cx_pool *pool;
    shared_connection connection; /* pg NULL: there is none */
    struct event *readable, *writable;
    struct event *turn, *late_timer, *silent_timer, *connect_timer;
    job_list waiting, sent;
    int64_t last_number; /* of a step */
    bool is_connecting, is_greeted, is_stopped;
    cx_list authorities; /* that the node had when it connected */
    bool is_outdated;    /* it has others now */
    bool is_asking;      /* a request is under way */
    bool is_command;     /* that request is plain SQL, not steps */
    PGresult *result;    /* of this request; it counts only once the commit is confirmed */
    cx_err warning;      /* of the server, during this request */
    cx_err problem;      /* why the store is away; CX_OK: it is not */
};

/* link.c */
void link_append_job(job_list *list, shared_job *job);
shared_job *link_take_job(job_list *list);
void link_end_jobs(job_list *list, const cx_err *err);
void link_add_steps(shared_link *link, shared_job *job, json_t *steps);
void link_set_back(shared_link *link);
void link_expect_answer(shared_link *link, int64_t more_ms);
void link_lose_connection(shared_link *link, const cx_err *why, bool is_passing);
void link_break_connection(shared_link *link);

/* link_request.c */
void link_flush_request(shared_link *link);
void link_send_request(shared_link *link);
void link_read_input(shared_link *link);
