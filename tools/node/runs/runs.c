#include "runs.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/io.h"
#include "base/text.h"
#include "base/time.h"
#include "loop/pool.h"
#include "loop/timer.h"
#include "runs/merge.h"
#include "runs_db.h"

enum {
    JOBS_MAX = 256,
    STORE_ID_MAX = 64,
    PULL_MS = 30 * 1000,
    PULL_SOON_MS = 1000, /* when a member has come, or has not answered */
    NO_LEASE_ALIVE_MS =
        15 * 60000, /* a run without a lease is alive for so long after its last news */
};

struct node_runs {
    node_runs_options options;
    char *path;
    cx_db *db; /* of the thread; NULL until it can be opened */
    cx_pool *pool;
    json_t *watched; /* by name */
    struct event *pull_timer;
    cx_list peers; /* living, beginning with the next after this node */
    size_t next_peer;
    char *pulled_from; /* NULL: no pull is under way */
};

struct runs_job {
    node_runs *runs;
    node_runs_verb verb;
    json_t *request, *answer, *watched;
    cx_trust *trust;
    bool ok, was_damaged;
    cx_err err;
    node_runs_done *done;
    void *arg;
};

/* ---- the thread */

/* Here, as checking signatures takes time. */
static bool find_authors(const struct runs_job *job, json_t *runs, cx_err *err)
{
    const cx_runs_reader reader = {job->runs->options.node_id, job->trust, cx_wall_ms(), true};
    const json_t *sender = json_object_get(job->request, "sender"), *given;
    size_t at;

    json_array_foreach (json_object_get(job->request, "runs"), at, given) {
        json_t *run = NULL;

        if (sender == NULL)
            run = cx_run_from_answer(given, json_object_get(job->request, "teller"), &reader);
        else if (!cx_run_from_sender(given, sender, &reader, &run, err))
            return false;
        if (run != NULL)
            json_array_append_new(runs, run);
    }
    return true;
}

static bool store_runs(cx_db *db, struct runs_job *job, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *runs = json_array(), *touched = json_array();
    const json_t *run;
    size_t at;

    if (!find_authors(job, runs, err) ||
        !node_runs_db_put(db, runs, json_object_get(job->request, "cursor"), touched, err))
        return false;
    json_object_set_new(job->answer, "changed", json_boolean(json_array_size(touched) > 0));
    json_array_foreach (touched, at, run) {
        const char *name = cx_json_text_or_empty(run, "name");

        if (cx_run_is_rolling(run) && json_object_get(job->watched, "") == NULL &&
            !node_runs_db_rolling(db, job->watched, err))
            return false;
        if (cx_run_is_watched(run) && json_object_get(job->watched, name) == NULL &&
            !node_runs_db_watched(db, name, job->watched, err))
            return false;
    }
    return true;
}

static bool answer_request(cx_db *db, struct runs_job *job, cx_err *err)
{
    json_t *request = job->request, *found = json_array();

    json_object_set_new(job->answer, "runs", found);
    switch (job->verb) {
    case NODE_RUNS_PUT: json_object_del(job->answer, "runs"); return store_runs(db, job, err);
    case NODE_RUNS_GET:
        return node_runs_db_get(db, cx_json_text_or_empty(request, "id"), found, err);
    case NODE_RUNS_LIST:
        return node_runs_db_list(db, json_string_value(json_object_get(request, "name")),
                                 json_string_value(json_object_get(request, "kind")),
                                 cx_json_int_or_zero(request, "limit"), found, err);
    case NODE_RUNS_NEWEST:
        return node_runs_db_newest(db, cx_json_int_or_zero(request, "limit"), found, err);
    case NODE_RUNS_CHANGES:
        json_object_update(job->answer, request);
        return node_runs_db_changes(db, job->answer, found, err);
    case NODE_RUNS_CURSOR:
        json_object_update(job->answer, request);
        return node_runs_db_cursor(db, job->answer, err);
    }
    return false;
}

static bool open_and_answer(struct runs_job *job, cx_err *err)
{
    node_runs *runs = job->runs;

    if (runs->db == NULL && (!node_runs_db_open(runs->path, &runs->db, err) ||
                             !node_runs_db_rolling(runs->db, job->watched, err) ||
                             !node_runs_db_watched(runs->db, NULL, job->watched, err))) {
        cx_db_close(&runs->db);
        return false;
    }
    return answer_request(runs->db, job, err);
}

static void set_aside(node_runs *runs)
{
    static const char *const endings[] = {"-wal", "-shm", ""};

    cx_db_close(&runs->db);
    for (size_t i = 0; i < CX_COUNT(endings); i++) {
        CX_AUTO(cx_free) char *from = cx_format("%s%s", runs->path, endings[i]);
        CX_AUTO(cx_free) char *to = cx_format("%s.damaged%s", runs->path, endings[i]);

        rename(from, to); /* if that fails, the next open says so */
    }
}

static void work(void *arg)
{
    struct runs_job *job = arg;

    job->ok = open_and_answer(job, &job->err);
    job->was_damaged = !job->ok && (job->err.code == CX_CORRUPT || job->err.code == CX_MALFORMED);
    if (job->was_damaged)
        set_aside(job->runs);
}

/* ---- the loop */

static void note_fence(const cx_lease *lease, int64_t expires_in_ms, void *fences)
{
    (void)expires_in_ms;
    if (!node_leases_is_agent(lease->name))
        json_object_set_new(fences, lease->name, json_integer(lease->fence));
}

static void mark_alive(const node_runs *runs, json_t *list)
{
    CX_AUTO(cx_json_free) json_t *fences = NULL;
    size_t at;
    json_t *run;

    json_array_foreach (list, at, run) {
        const json_t *lease = json_object_get(run, "lease");
        bool is_alive = cx_wall_ms() - cx_json_time_or_zero(run, "updated_at") < NO_LEASE_ALIVE_MS;

        if (!cx_run_has_status(run, "running"))
            continue;
        if (fences == NULL) {
            fences = json_object();
            node_leases_each(runs->options.leases, note_fence, fences);
        }
        if (lease != NULL)
            is_alive = json_equal(json_object_get(lease, "fence"),
                                  json_object_get(fences, cx_json_text_or_empty(lease, "name")));
        json_object_set_new(run, "alive", json_boolean(is_alive));
    }
}

static void finish_job(void *arg)
{
    CX_AUTO(cx_free) struct runs_job *job = arg;
    node_runs *runs = job->runs;

    if (job->was_damaged)
        cx_log_error(runs->options.log, CX_WARN, "runs_set_aside", &job->err);
    if (json_object_size(runs->watched) < NODE_RUNS_WATCHED_MAX)
        json_object_update(runs->watched, job->watched);
    else
        json_object_update_existing(runs->watched, job->watched);
    if (job->ok)
        mark_alive(runs, json_object_get(job->answer, "runs"));
    else
        cx_json_free(&job->answer);
    job->done(job->answer, job->ok ? NULL : &job->err, job->arg);
    cx_json_free(&job->request);
    cx_json_free(&job->watched);
    cx_trust_close(&job->trust);
}

/* ---- catching up */

/* A peer that has failed is passed over until the members change. */
static void end_pull(node_runs *runs, bool ok, bool has_more)
{
    cx_free(&runs->pulled_from);
    runs->next_peer += !ok;
    if (runs->pull_timer != NULL)
        cx_timer_set(runs->pull_timer, has_more                                     ? 0
                                       : !ok && runs->next_peer < runs->peers.count ? PULL_SOON_MS
                                                                                    : PULL_MS);
}

static void on_page_stored(json_t *answer, const cx_err *err, void *runs)
{
    end_pull(runs, err == NULL, err == NULL);
    cx_json_free(&answer);
}

static void on_last_stored(json_t *answer, const cx_err *err, void *runs)
{
    end_pull(runs, err == NULL, false);
    cx_json_free(&answer);
}

static void on_page(const json_t *answer, const cx_err *err, void *arg)
{
    node_runs *runs = arg;
    const json_t *offered = json_object_get(answer, "runs"), *run;
    const char *store = cx_json_text_or_empty(answer, "store");
    json_t *checked;
    size_t at;
    cx_err ignored;

    (void)err;
    if (json_array_size(offered) == 0) {
        end_pull(runs, answer != NULL, false);
        return;
    }
    checked = json_array();
    json_array_foreach (offered, at, run)
        if (cx_run_check(run, cx_wall_ms(), &ignored))
            json_array_append_new(checked, json_deep_copy(run));
    node_runs_ask(runs, NODE_RUNS_PUT,
                  json_pack("{s:o, s:{s:s}, s:{s:s, s:o, s:I}}", "runs", checked, "teller",
                            "node_id", runs->pulled_from, "cursor", "node_id", runs->pulled_from,
                            "store", cx_json_text_n(store, strnlen(store, STORE_ID_MAX)), "seq",
                            (json_int_t)cx_json_int_or_zero(answer, "seq")),
                  json_is_true(json_object_get(answer, "more")) ? on_page_stored : on_last_stored,
                  runs);
}

static void on_cursor(json_t *answer, const cx_err *err, void *arg)
{
    CX_AUTO(cx_json_free) json_t *cursor = answer;
    CX_AUTO(cx_free) char *store = cx_percent_encoded(cx_json_text_or_empty(cursor, "store"));
    CX_AUTO(cx_free)
    char *path = cx_format("/api/v1/runs?store=%s&after=%lld", store,
                           (long long)cx_json_int_or_zero(cursor, "seq"));
    node_runs *runs = arg;

    if (err != NULL)
        end_pull(runs, true, false);
    else
        node_router_ask(runs->options.router, runs->pulled_from, "GET", path, on_page, runs);
}

static void on_pull(evutil_socket_t fd, short what, void *arg)
{
    node_runs *runs = arg;

    (void)fd;
    (void)what;
    if (runs->peers.count == 0 || runs->pulled_from != NULL)
        return;
    runs->pulled_from = cx_strdup(runs->peers.items[runs->next_peer % runs->peers.count]);
    node_runs_ask(runs, NODE_RUNS_CURSOR, json_pack("{s:s}", "node_id", runs->pulled_from),
                  on_cursor, runs);
}

static int compare_in_ring(const void *left, const void *right, void *own_id)
{
    const char *a = *(char *const *)left, *b = *(char *const *)right;
    bool a_wraps = strcmp(a, own_id) < 0, b_wraps = strcmp(b, own_id) < 0;

    return a_wraps != b_wraps ? a_wraps - b_wraps : strcmp(a, b);
}

static void on_opened(json_t *answer, const cx_err *err, void *arg)
{
    const node_runs *runs = arg;

    if (err != NULL)
        cx_log_error(runs->options.log, CX_WARN, "runs_unavailable", err);
    cx_json_free(&answer);
}

/* ---- public */

bool node_runs_open(const node_runs_options *options, node_runs **result, cx_err *err)
{
    CX_AUTO(node_runs_close) node_runs *runs = cx_alloc(1, sizeof *runs);

    runs->options = *options;
    runs->options.node_id = cx_strdup(options->node_id); /* a reload replaces the configuration */
    runs->path = cx_path_join(options->data_dir, "runs.db");
    runs->watched = json_object();
    runs->pull_timer = evtimer_new(options->loop, on_pull, runs);
    if (!cx_pool_open(options->loop, 1, JOBS_MAX, &runs->pool, err))
        return false;
    node_runs_ask(runs, NODE_RUNS_GET, json_object(), on_opened, runs); /* reads `watched` */
    *result = CX_TAKE(runs);
    return true;
}

void node_runs_close(node_runs **owner)
{
    node_runs *runs = *owner;

    if (runs == NULL)
        return;
    if (runs->pull_timer != NULL)
        event_free(CX_TAKE(runs->pull_timer));
    cx_pool_close(&runs->pool);
    cx_db_close(&runs->db);
    cx_json_free(&runs->watched);
    cx_list_free(&runs->peers);
    cx_free(&runs->pulled_from);
    cx_free(&runs->path);
    cx_free(&runs->options.node_id);
    cx_free(owner);
}

void node_runs_members(node_runs *runs, const json_t *members)
{
    CX_AUTO(cx_list_free) cx_list before = runs->peers;
    const json_t *member;
    bool is_same;
    size_t at;

    runs->peers = (cx_list){0};
    json_array_foreach (members, at, member) {
        const char *node_id = cx_json_text_or_empty(member, "node_id");

        if (cx_json_has_text(member, "status", "alive") &&
            strcmp(node_id, runs->options.node_id) != 0)
            cx_list_add(&runs->peers, node_id);
    }
    if (runs->peers.count > 0)
        qsort_r(runs->peers.items, runs->peers.count, sizeof *runs->peers.items, compare_in_ring,
                (void *)runs->options.node_id);
    is_same = before.count == runs->peers.count;
    for (size_t i = 0; is_same && i < before.count; i++)
        is_same = strcmp(before.items[i], runs->peers.items[i]) == 0;
    if (is_same)
        return;
    runs->next_peer = 0;
    cx_timer_set(runs->pull_timer, PULL_SOON_MS);
}

void node_runs_ask(node_runs *runs, node_runs_verb verb, json_t *request, node_runs_done *done,
                   void *arg)
{
    struct runs_job *job = cx_alloc(1, sizeof *job);

    *job = (struct runs_job){.runs = runs,
                             .verb = verb,
                             .request = request,
                             .answer = json_object(),
                             .watched = json_object(),
                             .done = done,
                             .arg = arg};
    if (verb == NODE_RUNS_PUT)
        job->trust = cx_trust_keep((cx_trust *)cx_tls_trust(runs->options.tls));
    if (runs->pool != NULL && cx_pool_add(runs->pool, work, finish_job, job))
        return;
    cx_fail(&job->err, CX_BUSY, "too many requests for runs are waiting");
    finish_job(job);
}

json_t *node_runs_watched(const node_runs *runs)
{
    json_t *all = json_array(), *list, *run;
    const char *name;
    size_t at;

    json_object_foreach (runs->watched, name, list)
        json_array_foreach (list, at, run)
            json_array_append_new(all, json_copy(run));
    mark_alive(runs, all);
    return all;
}
