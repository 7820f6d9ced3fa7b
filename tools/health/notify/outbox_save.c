/* Saves the state of the alerts, and the notices that are still to be sent. */
#include "base/time.h"
#include "loop/timer.h"
#include "outbox_private.h"

enum { SAVE_RETRY_MS = 5000 };

struct save_job {
    watch_outbox *outbox;
    watch_place place;
    cx_health_turn turn;
    json_t *state, *changes, *notices;
    size_t refused;
    bool failed;
    cx_err err;
};

static bool save(struct save_job *job, cx_err *err)
{
    cx_health_store *store;

    /* Nobody would look for the state in a folder that was moved away. */
    return watch_place_check(&job->place, err) &&
           watch_folder_store(job->outbox->options.folder, &store, err) &&
           cx_health_store_save(store, &job->turn, &job->refused, err);
}

static void save_work(void *data)
{
    struct save_job *job = data;

    job->failed = !save(job, &job->err);
}

void watch_put_back(json_t **list, json_t **earlier)
{
    for (size_t i = 0; i < json_array_size(*list); i++)
        if (json_array_size(*earlier) < CX_HEALTH_OUTBOX_MAX)
            json_array_append(*earlier, json_array_get(*list, i));
    json_decref(*list);
    *list = CX_TAKE(*earlier);
}

static void save_done(void *data)
{
    struct save_job *job = data;
    watch_outbox *outbox = job->outbox;

    outbox->saving = false;
    outbox->save_failures = job->failed ? outbox->save_failures + 1 : 0;
    outbox->save_error = job->err;
    if (job->failed) {
        cx_log_error(outbox->options.log, CX_ERROR, "save_failed", &job->err);
        watch_put_back(&outbox->changes, &job->changes);
        watch_put_back(&outbox->notices, &job->notices);
        cx_timer_set(outbox->save_timer, SAVE_RETRY_MS);
        outbox->saved(outbox, NULL);
    } else {
        if (job->refused > 0)
            cx_log_write(outbox->options.log, CX_ERROR, "outbox_full", "{s:I}", "refused",
                         (json_int_t)job->refused);
        outbox->saved(outbox, job->notices);
        if (outbox->save_again && !outbox->finishing) /* else: a restart looks again */
            watch_outbox_save_now(outbox);
    }
    cx_json_free(&job->state);
    cx_json_free(&job->changes);
    cx_json_free(&job->notices);
    cx_free(&job);
    outbox->options.saved_state(outbox->options.arg);
}

void watch_outbox_save_now(watch_outbox *outbox)
{
    struct save_job *job;

    outbox->save_again = outbox->saving || outbox->carried > 0;
    /* After a failure, the timer starts the next attempt. */
    if (outbox->save_again || evtimer_pending(outbox->save_timer, NULL))
        return;
    job = cx_alloc(1, sizeof *job);
    job->outbox = outbox;
    job->place = watch_folder_place(outbox->options.folder);
    job->state = outbox->options.state(outbox->options.arg);
    job->changes = CX_TAKE(outbox->changes);
    job->notices = CX_TAKE(outbox->notices);
    outbox->changes = json_array();
    outbox->notices = json_array();
    job->turn = (cx_health_turn){
        .state = job->state,
        .changes = job->changes,
        .notices = job->notices,
        .wall_ms = cx_wall_ms(),
    };
    outbox->saving = true;
    if (!watch_folder_add(outbox->options.folder, save_work, save_done, job)) {
        cx_fail(&job->err, CX_BUSY, "too many saves wait");
        job->failed = true;
        save_done(job);
    }
}
