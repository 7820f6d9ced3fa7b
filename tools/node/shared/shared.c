#include <string.h>

#include "base/time.h"
#include "cause.h"
#include "loop/timer.h"
#include "shared_private.h"

enum {
    TICK_MS = 1000,      /* between purges; their commits also show that the store is there */
    PURGE_AGAIN_MS = 50, /* after a purge that did not finish */
    LANES_TICKS = 60,    /* every 60th purge also looks for empty lanes */
    UNUSABLE_MS = 15000,
    /* Autovacuum comes once a minute at best. Until then each take would scan all deleted rows. */
    VACUUM_MESSAGES = 10000,
    VACUUM_MS = 30000,
};

static const char vacuum_sql[] =
    "VACUUM (SKIP_LOCKED, INDEX_CLEANUP ON, TRUNCATE OFF) cx.waiting, cx.lane, cx.node";

/* ---- the counts */

static void set_counts(node_shared *shared, const char *agent, lane_view *view, node_counts counts)
{
    queue_add(&shared->queue, agent, NODE_QUEUED, counts.queued - view->counts.queued);
    queue_add(&shared->queue, agent, NODE_IN_FLIGHT, counts.in_flight - view->counts.in_flight);
    queue_add(&shared->queue, agent, NODE_DONE, counts.done - view->counts.done);
    queue_add(&shared->queue, agent, NODE_FAILED, counts.failed - view->counts.failed);
    queue_add(&shared->queue, agent, NODE_DELAYED, counts.delayed - view->counts.delayed);
    queue_add(&shared->queue, agent, NODE_CANCELLED, counts.cancelled - view->counts.cancelled);
    view->counts = counts;
    queue_forget_empty(&shared->queue, agent);
}

static void forget_views(node_shared *shared)
{
    size_t cursor = 0;
    const char *agent = NULL;
    void *value = NULL;

    while (cx_map_next(shared->views, &cursor, &agent, &value)) {
        agent_view *views = value;

        set_counts(shared, agent, &views->pinned, (node_counts){0});
        set_counts(shared, agent, &views->placed, (node_counts){0});
        cx_free(&views);
    }
    cx_map_close(&shared->views);
}

/* News comes in greetings, answers and notifications, so it may be out of order. The version decides. */
static void learn_lane(node_shared *shared, const json_t *row)
{
    const char *agent = cx_json_text_or_empty(row, "agent");
    bool is_held = cx_json_has_text(row, "holder", shared->options.node_id);
    agent_view *views = cx_map_get(shared->views, agent);
    node_counts counts = {.queued = cx_json_int_or_zero(row, "queued"),
                          .in_flight = cx_json_int_or_zero(row, "in_flight"),
                          .done = cx_json_int_or_zero(row, "done"),
                          .failed = cx_json_int_or_zero(row, "failed"),
                          .delayed = cx_json_int_or_zero(row, "delayed"),
                          .cancelled = cx_json_int_or_zero(row, "cancelled")};
    lane_view *view;

    if (views == NULL) {
        views = cx_alloc(1, sizeof *views);
        cx_map_put(shared->views, agent, views);
    }
    view = cx_json_text_or_empty(row, "home")[0] == '\0' ? &views->placed : &views->pinned;
    if (cx_json_int_or_zero(row, "version") <= view->version)
        return;
    if (view->is_held && !is_held)
        shared->queue.totals.handed_over += counts.queued;
    view->version = cx_json_int_or_zero(row, "version");
    view->is_held = is_held;
    set_counts(shared, agent, view, is_held ? counts : (node_counts){0});
    view->due_at_ms = cx_json_int_or_zero(row, "due_at");
    shared_due_expect(shared, agent);
    /* Agents choose the names of the lanes `to:`, so an empty one must not stay for ever. */
    if (strchr(agent, ':') != NULL && cx_map_get(shared->queue.lanes, agent) == NULL) {
        cx_map_remove(shared->views, agent);
        cx_free(&views);
    }
}

static void learn_node(node_shared *shared, const json_t *news)
{
    const json_t *row = json_object_get(news, "totals");
    bool is_synchronous = json_is_true(json_object_get(news, "synchronous"));
    node_totals *totals = &shared->queue.totals;

    totals->accepted = cx_json_int_or_zero(row, "accepted");
    totals->processed = cx_json_int_or_zero(row, "processed");
    totals->failed = cx_json_int_or_zero(row, "failed");
    totals->duplicates = cx_json_int_or_zero(row, "duplicates");
    totals->retried = cx_json_int_or_zero(row, "retried");
    totals->purged = cx_json_int_or_zero(row, "purged");
    if (!shared->is_greeted || is_synchronous != shared->is_synchronous)
        cx_log_write(shared->options.log, is_synchronous ? CX_INFO : CX_WARN,
                     is_synchronous ? "store_on_two_hosts" : "store_on_one_disk", "{s:o}", "server",
                     shared_link_server(shared->writer));
    shared->is_synchronous = is_synchronous;
    shared->is_greeted = true;
}

/* The outbox also passes delayed messages on. */
static bool has_work(const char *name, node_counts counts)
{
    return counts.queued > 0 || (counts.delayed > 0 && strchr(name, ':') != NULL);
}

static void on_news(const json_t *list, bool is_complete, void *arg)
{
    node_shared *shared = arg;
    const json_t *news;
    size_t i;

    if (is_complete) {
        forget_views(shared);
        shared->views = cx_map_open();
        shared_link_follow(shared->reader);
        shared_watch_greeted(shared);
    }
    shared_watch_news(shared, list);
    json_array_foreach (list, i, news)
        if (json_object_get(news, "totals") != NULL)
            learn_node(shared, news);
        else if (json_object_get(news, "holder") != NULL)
            learn_lane(shared, news);
    /* A second pass: the callbacks may take messages from a lane, so all counts must be up to date first. */
    json_array_foreach (list, i, news) {
        const char *agent = cx_json_text_or_empty(news, "agent");
        const char *finished = cx_json_text_or_empty(news, "finished");

        if (finished[0] != '\0')
            shared->options.finished(finished, shared->options.arg);
        else if (has_work(agent, node_queue_counts(&shared->queue, agent)))
            queue_tell(&shared->queue, agent);
    }
    if (is_complete)
        shared->options.finished(NULL, shared->options.arg);
}

void shared_tell_lanes(node_shared *shared)
{
    CX_AUTO(cx_list_free) cx_list lanes = {0};
    size_t cursor = 0;
    const char *name = NULL;
    node_counts counts;

    while (node_queue_next(&shared->queue, &cursor, &name, &counts))
        if (has_work(name, counts))
            cx_list_add(&lanes, name);
    for (size_t i = 0; i < lanes.count; i++)
        queue_tell(&shared->queue, lanes.items[i]);
}

/* ---- the links */

static json_t *make_greeting(void *arg)
{
    const node_shared *shared = arg;
    json_t *held = json_array();
    size_t cursor = 0;
    const char *id = NULL;
    void *value = NULL;

    while (cx_map_next(shared->held, &cursor, &id, &value))
        json_array_append_new(held, json_string(id));
    return json_pack("[{s:s, s:o}, o]", "verb", "greet", "held", held,
                     json_copy(shared->admission));
}

static void check_usable(node_shared *shared)
{
    bool is_usable = shared->away_ms == 0 || cx_now_ms() - shared->away_ms < UNUSABLE_MS;

    if (is_usable == shared->is_usable)
        return;
    shared->is_usable = is_usable;
    shared->options.changed(shared->options.arg);
}

static void on_changed(void *arg)
{
    node_shared *shared = arg;
    const cx_err *problem = shared_link_problem(shared->writer);

    if (problem != NULL) {
        cx_log_error(shared->options.log, CX_ERROR, "store_away", problem);
        shared->away_ms = cx_now_ms();
        shared_link_follow(shared->reader);
        return;
    }
    cx_log_write(shared->options.log, CX_WARN, "store_back", "{s:o, s:o}", "server",
                 shared_link_server(shared->writer), "seconds",
                 cx_json_figure((double)(cx_now_ms() - shared->away_ms) / 1000));
    shared->away_ms = 0;
    check_usable(shared);
    shared->options.finished(NULL, shared->options.arg);
}

/* ---- upkeep */

static void vacuum_done(shared_job *job, const json_t *answers, const cx_err *err)
{
    (void)answers;
    (void)err; /* the next vacuum catches up */
    cx_free(&job);
}

static void vacuum_if_due(node_shared *shared)
{
    shared_job *job;

    if (shared->ended == 0 ||
        (shared->ended < VACUUM_MESSAGES && cx_now_ms() - shared->vacuumed_ms < VACUUM_MS))
        return;
    shared->ended = 0;
    shared->vacuumed_ms = cx_now_ms();
    job = cx_alloc(1, sizeof *job);
    *job = (shared_job){.command = vacuum_sql, .done = vacuum_done};
    shared_link_add(shared->reader, job, NULL);
}

static void on_purged(bool has_more, const cx_err *err, void *arg)
{
    node_shared *shared = arg;

    (void)err;
    shared->is_purging = false;
    if (has_more)
        cx_timer_set(shared->tick, PURGE_AGAIN_MS);
}

static json_t *make_purge(node_shared *shared)
{
    int64_t done_ms = shared->queue.options.retention_ms;
    int64_t failed_ms = shared->queue.options.failed_retention_ms;

    return json_pack("[{s:s, s:I, s:I, s:s*}]", "verb", "purge", "amount", (json_int_t)done_ms,
                     "failed_amount", (json_int_t)failed_ms, "total",
                     ++shared->ticks % LANES_TICKS == 0 ? "lanes" : NULL);
}

static void on_tick(evutil_socket_t fd, short what, void *arg)
{
    node_shared *shared = arg;

    (void)fd;
    (void)what;
    cx_timer_set(shared->tick, TICK_MS);
    check_usable(shared);
    shared_watch_tick(shared);
    vacuum_if_due(shared);
    if (shared->is_purging)
        return;
    shared->is_purging = true;
    shared_change(shared, make_purge(shared), SHARED_HURRIED, on_purged, shared);
}

static json_t *make_admission(const node_shared *shared, const cx_err *refusal)
{
    return json_pack("{s:s, s:I, s:o*}", "verb", "admit", "amount",
                     (json_int_t)shared->queue.options.queue_max, "refusal",
                     refusal == NULL ? NULL : cx_err_to_json(refusal));
}

static void on_admitted(bool changed, const cx_err *err, void *arg)
{
    (void)changed;
    (void)err;
    ((node_shared *)arg)->admitting--;
}

/* ---- opening and closing */

static void close_shared(node_queue *queue)
{
    node_shared *shared = (node_shared *)queue;
    size_t cursor = 0;
    void *value = NULL;

    shared_link_close(&shared->reader);
    shared_link_close(&shared->writer);
    shared_import_close(shared);
    shared_watch_close(shared);
    event_free(shared->tick);
    event_free(shared->due_timer);
    cx_json_free(&shared->homes);
    forget_views(shared);
    while (cx_map_next(shared->held, &cursor, NULL, &value))
        cx_free(&value);
    cx_map_close(&shared->held);
    cx_json_free(&shared->admission);
    shared_address_free(&shared->address);
}

static const queue_engine engine = {
    .accept = shared_accept,
    .take = shared_take,
    .finish = shared_finish,
    .retry = shared_retry,
    .cancel = shared_cancel,
    .free_id = shared_free_id,
    .drop = shared_drop,
    .find = shared_find,
    .list = shared_list,
    .measure = shared_measure,
    .close = close_shared,
};

static bool open_links(node_shared *shared, cx_err *err)
{
    shared_link_options options = {.loop = shared->options.loop,
                                   .address = shared->address,
                                   .node_id = shared->options.node_id,
                                   .checks = &shared->checks,
                                   .greeting = make_greeting,
                                   .news = on_news,
                                   .changed = on_changed,
                                   .arg = shared};

    if (!shared_link_open(&options, &shared->writer, err))
        return false;
    options.leader = shared->writer;
    return shared_link_open(&options, &shared->reader, err) &&
           (shared_link_start(shared->writer, err) || cx_wrap(err, "store"));
}

/* ---- public */

bool node_shared_open(const node_shared_options *options, node_shared **result, cx_err *err)
{
    node_shared *shared = cx_alloc(1, sizeof *shared);
    CX_AUTO(node_queue_close) node_queue *queue = &shared->queue;

    *queue = (node_queue){.engine = &engine, .options = options->queue, .lanes = cx_map_open()};
    shared->options = *options;
    shared->views = cx_map_open();
    shared->held = cx_map_open();
    shared->admission = make_admission(shared, NULL);
    shared->homes = json_object();
    shared->next_due_ms = INT64_MAX;
    shared->due_timer = evtimer_new(options->loop, shared_due_on_timer, shared);
    shared->is_usable = true;
    shared->vacuumed_ms = cx_now_ms();
    shared->tick = evtimer_new(options->loop, on_tick, shared);
    if (!shared_address_parse(options->url, options->ca_file, options->cluster, options->node_id,
                              &shared->address, err) ||
        !shared_watch_open(shared, err) || !open_links(shared, err) ||
        !shared_import_open(shared, err))
        return false;
    cx_timer_set(shared->tick, TICK_MS);
    *result = (node_shared *)CX_TAKE(queue);
    return true;
}

node_queue *node_shared_queue(node_shared *shared)
{
    return &shared->queue;
}

void node_shared_stop(node_shared *shared)
{
    shared->is_stopped = true;
    shared_link_stop(shared->writer);
    shared_link_stop(shared->reader);
}

void node_shared_admit(node_shared *shared, const cx_err *refusal)
{
    CX_AUTO(cx_json_free) json_t *admission = make_admission(shared, refusal);

    if (json_equal(admission, shared->admission))
        return;
    cx_json_free(&shared->admission);
    shared->admission = json_copy(admission);
    shared->admitting++;
    shared_change(shared, json_pack("[O]", admission), SHARED_LASTING, on_admitted, shared);
}

bool node_shared_is_loaded(const node_shared *shared)
{
    return shared->is_greeted && !shared->is_importing;
}

bool node_shared_is_settled(const node_shared *shared)
{
    return node_shared_is_loaded(shared) && shared->admitting == 0;
}

bool node_shared_is_usable(const node_shared *shared)
{
    return shared->is_usable;
}

json_t *node_shared_to_json(const node_shared *shared)
{
    const cx_err *problem = shared_link_problem(shared->writer);
    const char *state = problem != NULL || !shared->is_greeted ? "away"
                        : shared->is_synchronous               ? "on two hosts"
                                                               : "on one disk";
    int64_t away_ms = shared->away_ms == 0 ? 0 : cx_now_ms() - shared->away_ms;

    return json_pack("{s:s, s:o, s:o, s:o, s:o, s:o, s:b, s:o, s:o, s:s?}", "state", state,
                     "store_id", cx_json_text_or_null(shared->checks.seen.id), "hint",
                     cx_json_text_or_null(problem != NULL ? problem->hint : NULL), "server",
                     shared_link_server(shared->writer), "problem",
                     cx_json_text(problem != NULL ? problem->message : NULL), "away_seconds",
                     cx_json_figure((double)away_ms / 1000), "handing_over", shared->is_importing,
                     "schema", shared->is_greeted ? json_integer(SHARED_SCHEMA) : json_null(),
                     "waits_for", json_array(), "cause", shared_cause_of(problem));
}
