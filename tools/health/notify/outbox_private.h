/* Shared by outbox*.c only. */
#pragma once

#include "loop/pool.h"
#include "outbox.h"
#include "retry.h"

/* One action of the policy. */
typedef struct watch_action {
    watch_outbox *outbox;
    char *name;
    json_t *definition;
    json_int_t receiver, stamp; /* as cx_action_receivers; 0: the log */
    bool has_changed;           /* since the last attempt began: what waits is due at once */
    struct event *timer;
    int64_t next_at_ms; /* wall time for which the timer was last set; 0: none */
    bool busy, again;   /* again: something new came meanwhile */
    bool settled;       /* nothing is due now */
    bool is_known;      /* its notices in the outbox were looked at */
    receiver_state state;
    size_t late;   /* notices that wait though the retries are used up */
    char why[512]; /* "refused: …" or "failed: …", of the last of them */
    json_t *sent;  /* ids of notices that were sent, and could not be deleted; a list */
} watch_action;

struct watch_outbox {
    watch_outbox_options options;
    const watch_policies *policies; /* NULL: before the first */
    watch_action **actions;
    size_t action_count;
    cx_pool *senders;
    size_t busy;  /* senders under way */
    json_t *sent; /* {"ACTION":[ids]}: as `sent` of each action, kept while the policies change */
    json_t *failures;  /* {"ACTION":n}: attempts to send that failed, ever */
    json_t *stand_ins; /* outbox_stand_in.c */

    int64_t outage_since_ms; /* wall time; 0: there is no outage */
    int64_t failed_ms;       /* monotonic: the last attempt that failed; 0: none has */

    json_t *changes, *notices; /* not saved yet */
    /* outbox.c: these were saved to be sent; NULL: nothing could be saved, and they are sent from memory. */
    void (*saved)(watch_outbox *outbox, const json_t *notices);
    bool saving, save_again, finishing;
    size_t save_failures; /* in a row */
    cx_err save_error;    /* of the last of them */
    size_t carried; /* actions that are sending notices from memory: nothing is saved meanwhile */
    struct event *save_timer;
};

/* ---- outbox_save.c */

/* Now, or as soon as it can be. */
void watch_outbox_save_now(watch_outbox *outbox);

/* Puts notices back before newer ones; at the limit the newest are dropped. */
void watch_put_back(json_t **list, json_t **earlier);

/* ---- outbox_send.c */

/* Makes the actions those of the policies. Attempts that are under way go on. */
void watch_actions_update(watch_outbox *outbox);
void watch_actions_close(watch_outbox *outbox);
int64_t watch_action_failures(const watch_action *action); /* ever */
/* Its notices are late, and its last attempt has not delivered any. */
bool watch_action_is_failing(const watch_action *action);

/* ---- outbox_outage.c */

void watch_outage_note_failure(watch_outbox *outbox, bool is_late);
void watch_outage_note_delivery(watch_outbox *outbox, const json_t *notices);

/* ---- outbox_stand_in.c: who is told when a receiver does not take its notices */

/* Queues a copy of the notice, with its link, for one action. */
void watch_queue_notice(watch_outbox *outbox, const char *action, const json_t *notice);
/* New notices: each goes to its actions and, when none of them works, to another one. */
void watch_distribute(watch_outbox *outbox, const json_t *notices);
/* These notices wait for an action that does not work. If one reaches nobody else, another
 * action sends it. */
void watch_stand_in(watch_outbox *outbox, const json_t *notices);
