/* Sends saved notices to their receivers, and carries out what retry.h decides after each attempt. */
#include <stdio.h>
#include <string.h>

#include "action.h"
#include "base/text.h"
#include "base/time.h"
#include "loop/timer.h"
#include "outbox_private.h"

enum {
    TROUBLE_WAIT_MS = 5000,
    OVER_MS = 3600 * 1000, /* an alert that began before and is over is not sent any more */
    WAITING_MAX = 1000,    /* notices of a late action that others are told of */
};

/* ---- in a sender's thread: one group of notices of one action */

struct send_job {
    watch_action *action;
    const char *name;
    watch_place place;  /* where the outbox is */
    json_t *definition; /* a copy: the policy may change meanwhile */
    json_int_t receiver;
    bool is_due;        /* all that waits, whatever its time */
    int64_t reached_ms; /* the time of the action's timer, once that has fired */
    const cx_log *log;
    json_t *unsaved;      /* {"action","notice"} that are nowhere but here; NULL: none */
    json_t *sent_before;  /* as the action's `sent` */
    receiver_state state; /* of the action, before the attempt */
    enum { FROM_OUTBOX, FROM_MEMORY, FROM_NOWHERE } source; /* NOWHERE: the outbox can't be read */
    cx_notice_batch batch;
    retry_plan plan;      /* next_at_ms 0: nothing is left to send */
    json_t *waiting;      /* all notices of the action, when it is late; NULL else */
    bool forgotten, kept; /* sent_before is out of the outbox; the batch is still in it */
    cx_err err;
    cx_err trouble; /* with the outbox */
    cx_action_outcome outcome;
};

static int64_t age_ms(const json_t *notice, int64_t wall_ms)
{
    int64_t at_ms = wall_ms;
    cx_err ignored;

    return cx_time_parse(cx_json_text_or_empty(notice, "at"), &at_ms, &ignored) ? wall_ms - at_ms
                                                                                : 0;
}

static size_t batch_max(const struct send_job *job)
{
    return job->state.one_by_one ? 1 : cx_action_group_max(job->definition);
}

/* Whether the batch needs no further attempt. */
static bool is_finished(const retry_plan *plan)
{
    return plan->verdict == RETRY_DONE || plan->verdict == RETRY_EXPIRED;
}

/* Only the notices that have expired are given up: the others are tried again. */
static void keep_expired(cx_notice_batch *batch, int64_t wall_ms)
{
    size_t count = 0;

    while (retry_is_expired(age_ms(json_array_get(batch->notices, count), wall_ms)))
        count++;
    while (json_array_size(batch->notices) > count)
        json_array_remove(batch->notices, json_array_size(batch->notices) - 1);
    if (batch->count > count)
        batch->count = count;
}

/* When the batch can't be taken out of the outbox, that is remembered, so that it is not sent again. */
static void remove_batch(struct send_job *job, cx_health_store *store)
{
    if (job->source == FROM_OUTBOX)
        job->kept = job->plan.verdict == RETRY_DONE
                        ? !cx_health_store_done(store, &job->batch, &job->trouble)
                        : !cx_health_store_give_up(store, &job->batch, &job->trouble);
}

static void delay_batch(struct send_job *job, cx_health_store *store)
{
    CX_AUTO(cx_free)
    char *why =
        cx_format("%s: %s", job->outcome.retryable ? "failed" : "refused", job->err.message);

    snprintf(job->err.message, sizeof job->err.message, "%s", why);
    if (job->source == FROM_MEMORY ||
        !cx_health_store_delay(store, &job->batch, job->plan.next_at_ms, why, &job->trouble))
        return; /* the action's timer waits all the same */
    if (job->plan.verdict == RETRY_LATE &&
        !cx_health_store_lane(store, job->name, WAITING_MAX, &job->waiting, &job->trouble))
        job->waiting = NULL;
}

static void send_batch(struct send_job *job, cx_health_store *store)
{
    bool is_sent = cx_action_send(job->name, job->definition, job->batch.notices, job->log,
                                  &job->outcome, &job->err);
    int64_t wall_ms = cx_wall_ms();
    send_attempt attempt = {
        .result = is_sent                  ? SEND_DELIVERED
                  : job->outcome.retryable ? SEND_RETRYABLE
                                           : SEND_REFUSED,
        .retries = cx_json_int_or_zero(job->definition, "retries"),
        .count = json_array_size(job->batch.notices),
        .failures = job->batch.failures,
        .age_ms = age_ms(json_array_get(job->batch.notices, 0), wall_ms),
        .pause_ms = job->outcome.wait_ms,
    };

    cx_random(&attempt.random, sizeof attempt.random);
    job->plan = retry_decide(&job->state, &attempt, wall_ms);
    if (job->plan.verdict == RETRY_EXPIRED)
        keep_expired(&job->batch, wall_ms);
    if (is_finished(&job->plan))
        remove_batch(job, store);
    else
        delay_batch(job, store);
}

static bool take_from_outbox(struct send_job *job, cx_health_store **store, cx_err *err)
{
    const json_t *skip = NULL;
    int64_t wall_ms;

    /* The outbox of another folder is not ours: its notices may be of another time. */
    if (!watch_place_check(&job->place, err) ||
        !cx_health_store_open(job->place.data_dir, false, store, err) ||
        !watch_place_check(&job->place, err))
        return false;
    if (json_array_size(job->sent_before) > 0) {
        job->forgotten = cx_health_store_forget(*store, job->name, job->sent_before, &job->trouble);
        skip = job->forgotten ? NULL : job->sent_before;
    }
    if (job->is_due &&
        !cx_health_store_done(*store, &(cx_notice_batch){.action = job->name}, &job->trouble))
        job->is_due = false; /* they are sent at their time */
    if (job->state.failures > 0 &&
        !cx_health_store_drop_over(*store, job->name, cx_wall_ms() - OVER_MS, err))
        return false;
    /* The loop's clock is coarse, so the timer can fire just before its time. Newer notices would then overtake the delayed ones. */
    wall_ms = cx_wall_ms();
    return cx_health_store_take(
        *store,
        &(cx_notice_query){.action = job->name,
                           .max = batch_max(job),
                           .is_alone = job->state.one_by_one,
                           .retries = cx_json_int_or_zero(job->definition, "retries"),
                           .skip = skip},
        wall_ms > job->reached_ms ? wall_ms : job->reached_ms, &job->batch, err);
}

static void take_from_memory(struct send_job *job)
{
    const json_t *first = json_object_get(json_array_get(job->unsaved, 0), "notice");
    size_t max = batch_max(job), at;
    json_t *item;

    cx_notice_batch_free(&job->batch);
    job->source = FROM_MEMORY;
    job->batch.notices = json_array();
    json_array_foreach (job->unsaved, at, item) {
        json_t *notice = json_object_get(item, "notice");

        if (at == max ||
            !cx_json_has_text(notice, "status", cx_json_text_or_empty(first, "status")))
            break;
        json_array_append(job->batch.notices, notice);
    }
}

static void send_work(void *data)
{
    struct send_job *job = data;
    CX_AUTO(cx_health_store_close) cx_health_store *store = NULL;

    if (!take_from_outbox(job, &store, &job->err)) {
        job->source = FROM_NOWHERE;
        job->trouble = job->err;
    }
    /* Notices in the outbox are older than those in memory, and go first. */
    if (job->unsaved != NULL &&
        (job->source == FROM_NOWHERE || (job->batch.notices == NULL && job->batch.next_ms == 0)))
        take_from_memory(job);
    job->plan.next_at_ms = job->batch.next_ms;
    if (job->source != FROM_NOWHERE && job->batch.notices != NULL)
        send_batch(job, store);
}

/* ---- in the loop */

static void mark_delivered(watch_outbox *outbox, const json_t *notices, json_int_t receiver)
{
    size_t at;
    json_t *notice;

    if (receiver == 0) /* the log is no delivery */
        return;
    json_array_foreach (notices, at, notice) {
        cx_alerts_received(outbox->options.alerts, notice, receiver);
        cx_alerts_delivered(outbox->options.alerts, notice);
    }
    watch_outage_note_delivery(outbox, notices);
}

static void mark_given_up(watch_outbox *outbox, const json_t *notices)
{
    size_t at;
    json_t *notice;

    json_array_foreach (notices, at, notice)
        cx_alerts_given_up(outbox->options.alerts, notice);
}

static void log_end(watch_action *action, const struct send_job *job)
{
    const cx_log *log = action->outbox->options.log;
    json_int_t count = (json_int_t)json_array_size(job->batch.notices);

    if (job->trouble.code != CX_OK)
        cx_log_error(log, CX_ERROR, "outbox_failed", &job->trouble);
    if (job->plan.verdict == RETRY_DONE) {
        cx_log_write(log, CX_INFO, job->receiver != 0 ? "sent" : "logged", "{s:s, s:I, s:I}",
                     "action", action->name, "notices", count, "failures_before",
                     (json_int_t)action->state.failures);
        if (job->outcome.refused[0] != '\0')
            cx_log_write(log, CX_WARN, "not_to_all", "{s:s, s:o}", "action", action->name, "reason",
                         cx_json_text(job->outcome.refused));
        return;
    }
    /* The first time the log has all of them: they may have reached nobody. */
    if (job->plan.verdict == RETRY_EXPIRED ||
        (job->plan.verdict == RETRY_LATE && action->late == 0))
        cx_log_write(log, CX_ERROR, "gave_up", "{s:s, s:o, s:O}", "action", action->name, "reason",
                     cx_json_text(job->err.message), "notices", job->batch.notices);
    else if (job->batch.notices != NULL)
        cx_log_write(log, CX_WARN, "not_sent", "{s:s, s:I, s:o}", "action", action->name, "notices",
                     count, "reason", cx_json_text(job->err.message));
}

/* Takes the action's notices that could not be saved; give_back returns those that were not settled. */
static json_t *take_unsaved(watch_action *action)
{
    watch_outbox *outbox = action->outbox;
    CX_AUTO(cx_json_free) json_t *taken = json_array();

    if (outbox->save_failures == 0 || outbox->saving)
        return NULL;
    for (size_t i = 0; i < json_array_size(outbox->notices);) {
        json_t *item = json_array_get(outbox->notices, i);

        if (!cx_json_has_text(item, "action", action->name)) {
            i++;
            continue;
        }
        json_array_append(taken, item);
        json_array_remove(outbox->notices, i);
    }
    if (json_array_size(taken) == 0)
        return NULL;
    outbox->carried++;
    return CX_TAKE(taken);
}

static void give_back(watch_outbox *outbox, struct send_job *job)
{
    size_t settled = 0;

    if (job->unsaved == NULL)
        return;
    if (job->source == FROM_MEMORY && is_finished(&job->plan))
        settled = json_array_size(job->batch.notices);
    for (size_t i = settled; i < json_array_size(job->unsaved); i++)
        json_array_insert(outbox->notices, i - settled, json_array_get(job->unsaved, i));
    /* Refused notices go to the end, so that they do not hold up the others. */
    if (job->source == FROM_MEMORY && job->plan.verdict == RETRY_LATE &&
        job->plan.receiver.last == SEND_REFUSED)
        for (size_t i = 0; i < json_array_size(job->batch.notices); i++) {
            json_array_append(outbox->notices, json_array_get(outbox->notices, 0));
            json_array_remove(outbox->notices, 0);
        }
    if (json_array_size(job->unsaved) > settled && job->plan.next_at_ms == 0)
        job->plan.next_at_ms = cx_wall_ms();
    outbox->carried--;
    cx_json_free(&job->unsaved);
}

/* Notices that were sent and could not be taken out of the outbox must not be sent again. */
static void remember_sent(watch_action *action, const struct send_job *job)
{
    size_t at;
    json_t *notice;

    if (job->forgotten)
        json_array_clear(action->sent);
    if (!job->kept)
        return;
    json_array_foreach (job->batch.notices, at, notice)
        json_array_append_new(action->sent, cx_json_text(cx_json_text_or_empty(notice, "id")));
}

/* Notes what the job says about the receiver. */
static void judge_action(watch_action *action, const struct send_job *job)
{
    bool tried = job->plan.verdict != RETRY_NO_ATTEMPT, is_late = job->plan.verdict == RETRY_LATE;
    const char *why = is_late ? job->err.message : job->batch.late_error;

    action->settled = !is_finished(&job->plan);
    if (job->source == FROM_NOWHERE)
        return;
    /* Without an attempt there is news only of an action that was not known, or has nothing waiting. */
    if (tried || !action->is_known || job->batch.next_ms == 0) {
        action->late = job->batch.late + (is_late ? json_array_size(job->batch.notices) : 0);
        snprintf(action->why, sizeof action->why, "%s", why != NULL && action->late > 0 ? why : "");
    }
    action->is_known = true;
    if (!tried)
        return;
    action->state = job->plan.receiver;
    if (job->plan.verdict == RETRY_DONE)
        return;
    watch_outage_note_failure(action->outbox, is_late);
    json_object_set_new(action->outbox->failures, action->name,
                        json_integer(watch_action_failures(action) + 1));
}

static void set_timer(watch_action *action, const struct send_job *job)
{
    int64_t wait_ms = job->plan.next_at_ms - cx_wall_ms();

    action->next_at_ms = job->plan.next_at_ms;
    if (job->source != FROM_NOWHERE && job->plan.next_at_ms != 0)
        cx_timer_set(action->timer, wait_ms > 0 ? wait_ms : 0);
    else if (job->source == FROM_NOWHERE || json_array_size(action->sent) > 0)
        cx_timer_set(action->timer, TROUBLE_WAIT_MS); /* to read the outbox, or delete from it */
}

static void send_next(watch_action *action);

static void send_done(void *data)
{
    struct send_job *job = data;
    watch_action *action = job->action;
    watch_outbox *outbox = action->outbox;

    give_back(outbox, job);
    remember_sent(action, job);
    action->busy = false;
    log_end(action, job);
    judge_action(action, job);
    if (job->plan.verdict == RETRY_DONE) {
        mark_delivered(outbox, job->batch.notices, job->receiver);
        outbox->options.told(job->batch.notices, outbox->options.arg);
    } else if (job->plan.verdict == RETRY_EXPIRED) {
        mark_given_up(outbox, job->batch.notices);
    } else if (job->plan.verdict == RETRY_LATE) {
        watch_stand_in(outbox, job->waiting != NULL ? job->waiting : job->batch.notices);
    }
    set_timer(action, job);
    if (is_finished(&job->plan) || job->plan.verdict == RETRY_LATE)
        outbox->options.settled(outbox->options.arg);
    else if (outbox->save_again)
        watch_outbox_save_now(outbox);
    cx_notice_batch_free(&job->batch);
    cx_json_free(&job->sent_before);
    cx_json_free(&job->waiting);
    cx_json_free(&job->definition);
    cx_free(&job);
    if (action->again)
        send_next(action);
    outbox->busy--;
    outbox->options.ended(outbox->options.arg);
}

static void send_next(watch_action *action)
{
    watch_outbox *outbox = action->outbox;
    struct send_job *job;

    action->again = action->busy;
    if (action->busy || outbox->finishing || watch_folder_is_gone(outbox->options.folder) ||
        !outbox->options.may_send(outbox->options.arg))
        return;
    job = cx_alloc(1, sizeof *job);
    job->action = action;
    job->name = action->name;
    job->place = watch_folder_place(outbox->options.folder);
    job->definition = json_deep_copy(action->definition);
    job->receiver = action->receiver;
    job->is_due = action->has_changed;
    job->reached_ms = evtimer_pending(action->timer, NULL) ? 0 : action->next_at_ms;
    job->log = outbox->options.log;
    job->state = action->state;
    job->sent_before = json_deep_copy(action->sent);
    job->unsaved = take_unsaved(action);
    if (!cx_pool_add(outbox->senders, send_work, send_done, job)) {
        give_back(outbox, job);
        cx_json_free(&job->sent_before);
        cx_json_free(&job->definition);
        cx_free(&job);
        cx_timer_set(action->timer, TROUBLE_WAIT_MS);
        return;
    }
    action->busy = true;
    action->settled = action->has_changed = false;
    outbox->busy++;
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
    (void)fd;
    (void)what;
    send_next(arg);
}

static watch_action *open_action(watch_outbox *outbox, const char *name)
{
    watch_action *action = cx_alloc(1, sizeof *action);
    json_t *sent = json_incref(json_object_get(outbox->sent, name));

    json_object_del(outbox->sent, name);
    *action = (watch_action){.outbox = outbox,
                             .name = cx_strdup(name),
                             .sent = sent != NULL ? sent : json_array(),
                             .timer = evtimer_new(outbox->options.loop, on_timer, action)};
    return action;
}

static void close_action(watch_action *action)
{
    event_free(action->timer);
    /* For the next policies: these notices were sent, and only could not be deleted. */
    if (json_array_size(action->sent) > 0)
        json_object_set(action->outbox->sent, action->name, action->sent);
    cx_free(&action->name);
    cx_json_free(&action->definition);
    cx_json_free(&action->sent);
    cx_free(&action);
}

/* Takes the action of that name out of the outbox's list, or makes it. */
static watch_action *define_action(watch_outbox *outbox, const char *name, json_t *definition)
{
    const json_t *receiver = json_object_get(outbox->policies->rules.receivers, name);
    watch_action *action = NULL;

    for (size_t i = 0; action == NULL && i < outbox->action_count; i++)
        if (strcmp(outbox->actions[i]->name, name) == 0) {
            action = outbox->actions[i];
            outbox->actions[i] = outbox->actions[--outbox->action_count];
        }
    if (action == NULL) {
        action = open_action(outbox, name);
    } else if (action->stamp != cx_json_int_or_zero(receiver, "stamp")) {
        action->has_changed = true;
        event_del(action->timer);
    }
    cx_json_free(&action->definition);
    action->definition = json_incref(definition);
    action->receiver = cx_json_int_or_zero(receiver, "receiver");
    action->stamp = cx_json_int_or_zero(receiver, "stamp");
    return action;
}

/* Notices of an action that is no longer in the policy are not lost: they go to the log. */
static void add_orphans(const watch_outbox *outbox, json_t *definitions)
{
    watch_place place = watch_folder_place(outbox->options.folder);
    CX_AUTO(cx_health_store_close) cx_health_store *store = NULL;
    CX_AUTO(cx_json_free) json_t *waiting = NULL;
    const char *name;
    json_t *count;
    cx_err err = {0};

    /* The folder's thread may be at work with its own connection. */
    if (!cx_health_store_open(place.data_dir, true, &store, &err) ||
        !cx_health_store_waiting(store, &waiting, NULL, &err))
        cx_log_error(outbox->options.log, CX_ERROR, "outbox_failed", &err);
    if (waiting == NULL)
        waiting = json_object();
    for (size_t i = 0; i < outbox->action_count; i++)
        if (outbox->actions[i]->busy)
            json_object_set_new(waiting, outbox->actions[i]->name, json_true());
    json_object_foreach (waiting, name, count)
        if (json_object_get(definitions, name) == NULL)
            json_object_set_new(definitions, name, json_pack("{s:s}", "type", "log"));
}

void watch_actions_update(watch_outbox *outbox)
{
    CX_AUTO(cx_json_free)
    json_t *definitions = json_deep_copy(watch_policies_actions(outbox->policies));
    watch_action **actions;
    size_t count = 0;
    const char *name;
    json_t *definition;

    add_orphans(outbox, definitions);
    actions = cx_alloc(json_object_size(definitions) + 1, sizeof(watch_action *));
    json_object_foreach (definitions, name, definition)
        actions[count++] = define_action(outbox, name, definition);
    watch_actions_close(outbox);
    outbox->actions = actions;
    outbox->action_count = count;
    watch_outbox_wake(outbox);
}

void watch_actions_close(watch_outbox *outbox)
{
    for (size_t i = 0; i < outbox->action_count; i++)
        close_action(outbox->actions[i]);
    cx_free(&outbox->actions);
    outbox->action_count = 0;
}

int64_t watch_action_failures(const watch_action *action)
{
    return cx_json_int_or_zero(action->outbox->failures, action->name);
}

bool watch_action_is_failing(const watch_action *action)
{
    return action->late > 0 && action->state.last != SEND_DELIVERED;
}

void watch_outbox_wake(watch_outbox *outbox)
{
    for (size_t i = 0; i < outbox->action_count; i++) {
        watch_action *action = outbox->actions[i];

        /* While a receiver is away, new notices wait with the others. A receiver that has refused one may
         * take the next. */
        if (action->busy)
            action->again = true;
        else if (!evtimer_pending(action->timer, NULL) ||
                 (action->state.last == SEND_REFUSED && outbox->save_failures == 0))
            send_next(action);
    }
}
