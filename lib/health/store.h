/* What the watcher must not forget: data_dir/health.db. State, what is to be sent, and silences stand
 * in one SQLite file, so that a change of an alert and the notice of it are durable together, and the
 * commands beside the watcher read and write it whether or not it runs.
 *
 * A connection belongs to one thread at a time; there may be many. */
#pragma once

#include "base/db.h"

typedef struct cx_health_store cx_health_store;

enum {
    CX_HEALTH_OUTBOX_MAX = 20000, /* notices that wait; the newest are refused above it */
    CX_HEALTH_SILENCES_MAX = 1000,
};
extern const int64_t
    cx_health_outbox_keep_ms; /* what can't be sent for so long is given up: a day */

/* The folder must be there. read_only: NOT_FOUND when no watcher ever ran here. */
CX_MUST_CHECK bool cx_health_store_open(const char *data_dir, bool read_only,
                                        cx_health_store **store, cx_err *err);
void cx_health_store_close(cx_health_store **owner);
/* Its connection, for tables of other modules. */
cx_db *cx_health_store_db(cx_health_store *store);

/* The state as it was saved, NULL before the first time. */
CX_MUST_CHECK bool cx_health_store_load(cx_health_store *store, json_t **state, cx_err *err);

/* One turn of the watcher, in one transaction. The documents are the callee's alone while it runs. */
typedef struct cx_health_turn {
    const json_t *state;
    const json_t *changes; /* a list, for the history */
    const json_t *notices; /* a list of {"action","notice"}: to be sent */
    int64_t wall_ms;
} cx_health_turn;
/* *refused: how many notices found no room. */
CX_MUST_CHECK bool cx_health_store_save(cx_health_store *store, const cx_health_turn *turn,
                                        size_t *refused, cx_err *err);

/* Changes of alerts since then, events of hosts, and outages of sites and units: oldest first, and together at most `max` of the newest. */
CX_MUST_CHECK bool cx_health_store_history(cx_health_store *store, int64_t since_ms, size_t max,
                                           json_t **changes, json_t **events, json_t **parts,
                                           cx_err *err);

/* ---- outbox: each action has a lane of its own. About one alert everything is sent in order. A batch has
 * either failures or all-clears. */

typedef struct cx_notice_batch { /* one group of notices for one action */
    const char *action;          /* the caller's text */
    json_t *notices;             /* NULL: nothing is due */
    int64_t *ids;
    size_t count;
    int64_t failures; /* of the one that failed most often, so far */
    int64_t next_ms;  /* nothing is due before; 0: the lane is empty */
    size_t late;      /* notices behind it that failed more often than `retries` */
    char *late_error; /* why the last of them did; NULL: none did */
} cx_notice_batch;
void cx_notice_batch_free(cx_notice_batch *batch);

typedef struct cx_notice_query {
    const char *action;
    size_t max;         /* notices in one group */
    bool is_alone;      /* one notice, of those that failed least often: a receiver that refused a
                         * group may mind only one of it */
    int64_t retries;    /* more failures make a notice late */
    const json_t *skip; /* ids of notices (a list) that were sent, and stand there only because they
                         * could not be deleted; NULL: none */
} cx_notice_query;
CX_MUST_CHECK bool cx_health_store_take(cx_health_store *store, const cx_notice_query *query,
                                        int64_t wall_ms, cx_notice_batch *batch, cx_err *err);
/* The batch was sent: the receiver works, so everything else that waits for it is due now. */
CX_MUST_CHECK bool cx_health_store_done(cx_health_store *store, const cx_notice_batch *batch,
                                        cx_err *err);
/* The batch is given up: its notices are not sent any more. */
CX_MUST_CHECK bool cx_health_store_give_up(cx_health_store *store, const cx_notice_batch *batch,
                                           cx_err *err);
/* The batch is tried again at next_ms, and everything else that waits for the receiver too. */
CX_MUST_CHECK bool cx_health_store_delay(cx_health_store *store, const cx_notice_batch *batch,
                                         int64_t next_ms, const char *why, cx_err *err);
/* For each alert that began before that time and is over, drops both notices from the lane: the
 * receiver has got neither of them. */
CX_MUST_CHECK bool cx_health_store_drop_over(cx_health_store *store, const char *action,
                                             int64_t before_ms, cx_err *err);
/* All that waits for an action, oldest first, at most `max`: a list of notices. */
CX_MUST_CHECK bool cx_health_store_lane(cx_health_store *store, const char *action, size_t max,
                                        json_t **notices, cx_err *err);
/* These notices (a list of ids) were sent by this action. */
CX_MUST_CHECK bool cx_health_store_forget(cx_health_store *store, const char *action,
                                          const json_t *ids, cx_err *err);
/* What waits about these alerts (a list of keys) is dropped: another watcher told it. */
CX_MUST_CHECK bool cx_health_store_drop(cx_health_store *store, const json_t *keys, cx_err *err);
/* The actions that have something waiting, and how much: {"page_oncall": 3}; the keys of the alerts
 * that it is about, as a list. Either may be NULL. */
CX_MUST_CHECK bool cx_health_store_waiting(cx_health_store *store, json_t **by_action,
                                           json_t **keys, cx_err *err);

/* ---- from one file into another */

/* All that waits, but what was sent ({"ACTION":[ids]}), oldest first: a list of {"action","notice"}. */
CX_MUST_CHECK bool cx_health_store_outbox(cx_health_store *store, const json_t *sent,
                                          json_t **waiting, cx_err *err);
/* State, history and silences go into `to`, where of each silence the newer one counts; what waits
 * there is dropped. All or nothing. */
CX_MUST_CHECK bool cx_health_store_carry(cx_health_store *from, cx_health_store *to, cx_err *err);

/* ---- silences: {"id","name","subject","reason","owner","host","boot_id","pid","started_at",
 * "started_ticks","starts_at","ends_at","updated_ms"} */

/* Those in force at that time, or (all) also those that are over. */
CX_MUST_CHECK bool cx_health_store_silences(cx_health_store *store, bool all, int64_t wall_ms,
                                            json_t **silences, cx_err *err);
/* *found: NULL when there is none of that id. */
CX_MUST_CHECK bool cx_health_store_silence(cx_health_store *store, const char *id, json_t **found,
                                           cx_err *err);
/* The one that was updated last counts. *changed may be NULL. */
CX_MUST_CHECK bool cx_health_store_put_silence(cx_health_store *store, const json_t *silence,
                                               bool *changed, cx_err *err);
