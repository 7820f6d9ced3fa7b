/* Inside the lease client; the contract is lease/client.h. client.c asks the granters, and calls client_errors.c, which
 * only reads the client's state. */
#pragma once

#include "http/client.h"
#include "lease/client.h"

struct granter {
    json_t *answer; /* of this round */
    cx_err error;
};

struct cx_lease_client {
    cx_api *api;
    cx_api_nodes nodes;
    char *name, *owner, *reason, *path;
    cx_mark mark;
    struct event_base *loop;
    cx_http_loop *http;
    struct event *wake, *tick;
    int wake_fd;

    cx_claim claim;
    cx_claim_verdict verdict;
    cx_lease_vote *votes;
    struct granter *granters;
    unsigned round;
    bool round_open; /* votes are awaited; else the next round begins when wake comes */
    bool settled;    /* for acquire: the verdict is one to look at */
    bool lost;
    bool closing;
    int64_t tried_fence; /* of the last round */
    size_t giving_back;  /* releases under way */
    size_t given_back;   /* answered well */
    cx_err lost_why;
    cx_lease_lost *on_lost;
    void *lost_arg;
};

/* ---- client_errors.c */

/* Whether the code is a refusal that another try will not change. */
bool cx_lease_is_permanent(cx_code code);
/* Sets err to why the last round did not win the lease. Returns false. */
bool cx_lease_fail_verdict(const cx_lease_client *client, cx_err *err);
/* Sets err to why the lease that was held is lost. Returns false. */
bool cx_lease_fail_lost(const cx_lease_client *client, cx_err *err);
