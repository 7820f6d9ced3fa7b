#include "link.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/time.h"
#include "cause.h"
#include "link_private.h"
#include "loop/pool.h"
#include "loop/timer.h"

enum { CONNECT_AGAIN_MS = 250 };

/* An attempt to connect, for the worker thread. */
typedef struct attempt {
    shared_link *link;
    const shared_address *address;
    shared_checks checks;
    shared_connection connection;
    cx_err err;
} attempt;

/* ---- jobs */

void link_append_job(job_list *list, shared_job *job)
{
    job->next = NULL;
    *(list->last == NULL ? &list->first : &list->last->next) = job;
    list->last = job;
}

shared_job *link_take_job(job_list *list)
{
    shared_job *job = list->first;

    if (job != NULL && (list->first = job->next) == NULL)
        list->last = NULL;
    return job;
}

void link_end_jobs(job_list *list, const cx_err *err)
{
    shared_job *job;

    while ((job = link_take_job(list)) != NULL) {
        CX_AUTO(cx_json_free) json_t *answers = job->answers != NULL ? job->answers : json_array();

        cx_buffer_free(&job->steps);
        job->done(job, err == NULL ? answers : NULL, err);
    }
}

/* Moves the jobs whose outage rule is weaker than `needed` from `list` to `failing`. */
static void sort_out(job_list *list, shared_outage_rule needed, job_list *failing)
{
    job_list all = *list;
    shared_job *job;

    *list = (job_list){0};
    while ((job = link_take_job(&all)) != NULL)
        link_append_job(job->outage_rule < needed ? failing : list, job);
}

/* If the store is away, fails the jobs that may not wait for it. */
static void refuse_jobs(shared_link *link)
{
    const cx_err *problem = shared_link_problem(link);
    job_list refused = {0};
    cx_err why;

    if (problem == NULL)
        return;
    why = *problem;
    sort_out(&link->sent, SHARED_EXACT, &refused);
    sort_out(&link->waiting, SHARED_LASTING, &refused);
    link_end_jobs(&refused, &why);
}

void link_add_steps(shared_link *link, shared_job *job, json_t *steps)
{
    json_t *step;
    size_t i;

    json_array_foreach (steps, i, step) {
        CX_AUTO(cx_free) char *text = cx_json_line(step);

        text[0] = ',';
        cx_buffer_add_text(shared_link_begin_step(link, job), strcmp(text, ",}") == 0 ? "}" : text);
    }
    json_decref(steps);
}

/* ---- away and back */

static void set_away(shared_link *link, const cx_err *why)
{
    bool was_away = link->problem.code != CX_OK;

    cx_fail(&link->problem, CX_UNAVAILABLE, "the shared store is unavailable: %s", why->message);
    cx_hint(&link->problem, "%s",
            why->hint[0] != '\0'
                ? why->hint
                : "try again in a second; `caxton runbook store-down` finds the cause");
    refuse_jobs(link);
    if (!was_away && link->options.leader == NULL)
        link->options.changed(link->options.arg);
}

void link_set_back(shared_link *link)
{
    evtimer_del(link->late_timer);
    if (link->problem.code == CX_OK)
        return;
    link->problem = (cx_err){0};
    if (link->options.leader == NULL)
        link->options.changed(link->options.arg);
}

void link_expect_answer(shared_link *link, int64_t more_ms)
{
    if (link->options.leader == NULL && !evtimer_pending(link->late_timer, NULL))
        cx_timer_set(link->late_timer, SHARED_LATE_MS + more_ms);
}

/* ---- the connection */

static void disconnect(shared_link *link)
{
    shared_job *job;

    if (link->connection.pg == NULL)
        return;
    event_free(CX_TAKE(link->readable));
    event_free(CX_TAKE(link->writable));
    evtimer_del(link->silent_timer);
    libpq->clear(CX_TAKE(link->result));
    libpq->finish(CX_TAKE(link->connection.pg));
    link->is_asking = link->is_greeted = false;
    while ((job = link_take_job(&link->waiting)) != NULL)
        link_append_job(&link->sent, job);
    link->waiting = link->sent;
    link->sent = (job_list){0};
    for (job = link->waiting.first; job != NULL; job = job->next)
        cx_json_free(&job->answers);
}

/* If a working connection breaks (is_passing), the link connects again at once, and its jobs just wait.
 * After any other failure the store counts as away, and the next host is tried first: a server may take connections
 * and no writes, such as an old primary whose commits wait for a standby that has taken its place. */
void link_lose_connection(shared_link *link, const cx_err *why, bool is_passing)
{
    CX_AUTO(cx_json_free) json_t *server = shared_link_server(link);
    cx_err err = *why;

    is_passing &= link->is_greeted && link->problem.code == CX_OK;
    link->connection.host += !is_passing;
    disconnect(link);
    cx_timer_set(link->connect_timer, is_passing ? 0 : CONNECT_AGAIN_MS);
    link_expect_answer(link, 0);
    cx_wrap(&err, "%s", json_string_value(server));
    if (!is_passing)
        set_away(link, &err);
}

void link_break_connection(shared_link *link)
{
    cx_err err;

    shared_fail(&err, libpq->errorMessage(link->connection.pg));
    link_lose_connection(link, &err, true);
}

/* A commit whose wait for the standby was cancelled succeeds with a warning, and is on one disk. */
static void on_notice(void *arg, const PGresult *notice)
{
    shared_link *link = arg;

    if (link->is_asking && !link->is_command)
        shared_fail(&link->warning, libpq->resultErrorMessage(notice));
}

/* ---- events */

static void on_readable(evutil_socket_t fd, short what, void *arg)
{
    (void)fd;
    (void)what;
    link_read_input(arg);
}

static void on_writable(evutil_socket_t fd, short what, void *arg)
{
    shared_link *link = arg;

    (void)fd;
    (void)what;
    link_flush_request(link);
    if (link->connection.pg != NULL) /* libpq also reads while it writes */
        link_read_input(link);
}

static void on_turn(evutil_socket_t fd, short what, void *arg)
{
    shared_link *link = arg;

    (void)fd;
    (void)what;
    refuse_jobs(link);
    if (link->is_outdated && link->connection.pg != NULL && !link->is_asking) {
        disconnect(link);
        cx_timer_set(link->connect_timer, 0);
        link_expect_answer(link, 0);
    }
    link_send_request(link);
}

static void on_late(evutil_socket_t fd, short what, void *arg)
{
    shared_link *link = arg;
    cx_err err;

    (void)fd;
    (void)what;
    if (link->problem.code != CX_OK)
        return;
    cx_fail(&err, CX_UNAVAILABLE, SHARED_SAYS_LATE " %d ms", SHARED_LATE_MS);
    set_away(link, &err);
}

static void on_silent(evutil_socket_t fd, short what, void *arg)
{
    shared_link *link = arg;
    cx_err err;

    (void)fd;
    (void)what;
    cx_fail(&err, CX_UNAVAILABLE, SHARED_SAYS_HANGS);
    link_lose_connection(link, &err, false);
}

/* ---- connecting */

static void take_attempt(shared_link *link, attempt *tried)
{
    struct event_base *loop = link->options.loop;
    int fd = libpq->socket(tried->connection.pg);

    if (tried->connection.pg == NULL) {
        cx_timer_set(link->connect_timer, CONNECT_AGAIN_MS);
        set_away(link, &tried->err);
        return;
    }
    link->connection = tried->connection;
    cx_list_free(&link->authorities);
    shared_list_authorities(tried->checks.trust, &link->authorities);
    libpq->setNoticeReceiver(link->connection.pg, on_notice, link);
    link->readable = event_new(loop, fd, EV_READ | EV_PERSIST, on_readable, link);
    link->writable = event_new(loop, fd, EV_WRITE, on_writable, link);
    event_add(link->readable, NULL);
    link->is_greeted = link->options.leader != NULL;
    if (link->is_greeted)
        link_set_back(link);
    shared_link_check(link); /* the files may have changed meanwhile */
}

static void connect_work(void *arg)
{
    attempt *tried = arg;

    (void)!shared_connect(tried->address, &tried->checks, &tried->connection, &tried->err);
}

/* The leader has gone to another server meanwhile: reads must not stay with the old one. */
static void retry_attempt(shared_link *link, attempt *tried)
{
    libpq->finish(tried->connection.pg);
    cx_timer_set(link->connect_timer, 0);
}

static void connect_done(void *arg)
{
    CX_AUTO(cx_free) attempt *tried = arg;
    shared_link *link = tried->link;
    const shared_link *leader = link->options.leader;

    link->is_connecting = false;
    if (link->is_stopped)
        libpq->finish(tried->connection.pg);
    else if (leader != NULL && leader->connection.pg != NULL &&
             leader->connection.host != tried->connection.host && tried->connection.pg != NULL)
        retry_attempt(link, tried);
    else
        take_attempt(link, tried);
    cx_trust_close(&tried->checks.trust);
}

static void on_connect(evutil_socket_t fd, short what, void *arg)
{
    shared_link *link = arg;
    attempt *next;

    (void)fd;
    (void)what;
    if (link->is_connecting)
        return;
    if (link->options.leader != NULL) {
        if (link->options.leader->connection.pg == NULL) /* see shared_link_follow */
            return;
        link->connection.host = link->options.leader->connection.host;
    }
    next = cx_alloc(1, sizeof *next);
    *next = (attempt){
        link, link->options.address, *link->options.checks, {.host = link->connection.host}, {0}};
    next->checks.purpose = link->options.leader == NULL ? SHARED_TO_WRITE : SHARED_TO_READ;
    cx_trust_keep(next->checks.trust);
    link->is_connecting = cx_pool_add(link->pool, connect_work, connect_done, next);
    if (link->is_connecting)
        return;
    cx_trust_close(&next->checks.trust);
    cx_free(&next);
}

/* ---- public */

bool shared_link_open(const shared_link_options *options, shared_link **result, cx_err *err)
{
    CX_AUTO(shared_link_close) shared_link *link = cx_alloc(1, sizeof *link);

    link->options = *options;
    link->turn = event_new(options->loop, -1, 0, on_turn, link);
    link->late_timer = evtimer_new(options->loop, on_late, link);
    link->silent_timer = evtimer_new(options->loop, on_silent, link);
    link->connect_timer = evtimer_new(options->loop, on_connect, link);
    if (!cx_pool_open(options->loop, 1, 1, &link->pool, err))
        return false;
    *result = CX_TAKE(link);
    return true;
}

bool shared_link_start(shared_link *link, cx_err *err)
{
    attempt first = {.address = link->options.address, .checks = *link->options.checks};

    connect_work(&first);
    if (first.connection.pg == NULL && first.err.code == CX_CONFIG) {
        *err = first.err;
        return false;
    }
    take_attempt(link, &first);
    return true;
}

void shared_link_follow(shared_link *link)
{
    const shared_link *leader = link->options.leader;

    if (leader->problem.code != CX_OK) {
        refuse_jobs(link);
        return;
    }
    disconnect(link);
    link->problem = (cx_err){0};
    cx_timer_set(link->connect_timer, 0);
}

void shared_link_check(shared_link *link)
{
    CX_AUTO(cx_list_free) cx_list authorities = {0};
    cx_err err;

    if (link->connection.pg == NULL)
        return;
    if (!shared_check_server(link->options.checks->trust, link->connection.pg, &err)) {
        link_lose_connection(link, &err, false);
        return;
    }
    shared_list_authorities(link->options.checks->trust, &authorities);
    link->is_outdated =
        link->options.leader == NULL && authorities.count != link->authorities.count;
    for (size_t i = 0; i < authorities.count && link->options.leader == NULL; i++)
        link->is_outdated |= !cx_list_has(&link->authorities, authorities.items[i]);
    event_active(link->turn, 0, 0);
}

void shared_link_stop(shared_link *link)
{
    link->is_stopped = true;
    disconnect(link);
    event_del(link->turn);
    evtimer_del(link->late_timer);
    evtimer_del(link->connect_timer);
    cx_fail(&link->problem, CX_UNAVAILABLE, "the node is stopping");
    link_end_jobs(&link->waiting, &link->problem);
}

void shared_link_close(shared_link **owner)
{
    shared_link *link = *owner;

    if (link == NULL)
        return;
    shared_link_stop(link);
    cx_pool_close(&link->pool);
    cx_list_free(&link->authorities);
    event_free(link->turn);
    event_free(link->late_timer);
    event_free(link->silent_timer);
    event_free(link->connect_timer);
    cx_free(owner);
}

cx_buffer *shared_link_begin_step(shared_link *link, shared_job *job)
{
    if (job->count++ == 0)
        job->first = link->last_number + 1;
    cx_buffer_addf(&job->steps, ",{\"number\":%lld", (long long)++link->last_number);
    return &job->steps;
}

json_t *shared_answer_parse(const json_t *answers, size_t at)
{
    const char *text = shared_answer_text(answers, at);

    return text != NULL ? json_loads(text, 0, NULL) : NULL;
}

const char *shared_answer_text(const json_t *answers, size_t at)
{
    return json_string_value(json_array_get(json_array_get(answers, at), 1));
}

void shared_link_add(shared_link *link, shared_job *job, json_t *steps)
{
    link_add_steps(link, job, steps);
    if (link->is_stopped) {
        link_end_jobs(&(job_list){job, job}, &link->problem);
        return;
    }
    link_append_job(&link->waiting, job);
    event_active(link->turn, 0, 0);
}

const cx_err *shared_link_problem(const shared_link *link)
{
    const shared_link *leader = link->options.leader;

    if (leader != NULL && leader->problem.code != CX_OK)
        return &leader->problem;
    return link->problem.code == CX_OK ? NULL : &link->problem;
}

json_t *shared_link_server(const shared_link *link)
{
    const PGconn *pg = link->connection.pg;
    CX_AUTO(cx_free)
    char *text = pg == NULL ? NULL : cx_format("%s:%s", libpq->host(pg), libpq->port(pg));

    return cx_json_text(text);
}

const shared_mark *shared_link_found(const shared_link *link)
{
    return &link->connection.found;
}
