/* Sends the jobs of a link as requests, and reads the answers. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/time.h"
#include "cause.h"
#include "link_private.h"
#include "loop/timer.h"

enum {
    /* A large request gets 1 ms more for this many bytes. Else it would time out at each try. */
    BYTES_A_MS = 4096,
    /* The connection is given up after this time without an answer. Reads get longer: they may count many rows. */
    WRITE_SILENT_MS = 4000,
    READ_SILENT_MS = 60000,
    /* A request takes no more jobs once it reaches one of these limits, because other nodes wait for its locks. */
    REQUEST_STEPS_MAX = 500,
    REQUEST_BYTES_MAX = 2 * 1024 * 1024,
    NEWS_MAX = 1024 * 1024, /* one row of cx.lane or cx.node */
};

static const char read_sql[] = "SELECT * FROM cx.read($1, $2) WHERE EXISTS (SELECT FROM cx.store)";

/* ---- requests */

void link_flush_request(shared_link *link)
{
    int unsent = libpq->flush(link->connection.pg);

    if (unsent < 0)
        link_break_connection(link);
    else if (unsent > 0)
        event_add(link->writable, NULL);
}

/* steps: each with a comma before it. sql: what a link that reads gives them to. */
static bool send_steps(shared_link *link, cx_buffer *steps, const char *sql)
{
    CX_AUTO(cx_free) char *schema = cx_format("%d", SHARED_SCHEMA);
    CX_AUTO(cx_free) char *session = cx_format("%lld", (long long)link->connection.session);
    /* A greeting follows the checks at once, which may have let an accepted store pass. */
    const shared_mark *seen = link->is_greeted ? &link->options.checks->seen : &(shared_mark){0};
    CX_AUTO(cx_free) char *changes = cx_format("%lld", (long long)seen->changes);
    CX_AUTO(cx_free) char *version = cx_format("%lld", (long long)seen->lane_version);
    bool writes = link->options.leader == NULL;

    steps->data[0] = '[';
    cx_buffer_add_text(steps, "]");

    const char *const values[] = {
        link->options.node_id, (const char *)steps->data, schema, session, changes, version};

    if (writes)
        return libpq->sendQueryPrepared(link->connection.pg, SHARED_WRITE, 6, values, NULL, NULL,
                                        0);
    return libpq->sendQueryParams(link->connection.pg, sql, 2, NULL, values, NULL, NULL, 0);
}

static void collect_steps(shared_link *link, cx_buffer *steps)
{
    size_t count = 0;

    while (link->waiting.first != NULL && link->waiting.first->command == NULL &&
           count < REQUEST_STEPS_MAX && steps->size < REQUEST_BYTES_MAX) {
        shared_job *job = link_take_job(&link->waiting);

        cx_buffer_add(steps, job->steps.data, job->steps.size);
        count += job->count;
        job->sent++;
        link_append_job(&link->sent, job);
    }
}

void link_send_request(shared_link *link)
{
    CX_AUTO(cx_buffer_free) cx_buffer steps = {0};
    int64_t more_ms;
    bool is_sent;

    if (link->connection.pg == NULL || link->is_asking ||
        (link->is_greeted && link->waiting.first == NULL))
        return;
    link->is_asking = true;
    link->is_command = link->is_greeted && link->waiting.first->command != NULL;
    link->warning = (cx_err){0};
    if (link->is_command) {
        shared_job *job = link_take_job(&link->waiting);

        link_append_job(&link->sent, job);
        if (job->count > 0)
            cx_buffer_add(&steps, job->steps.data, job->steps.size);
        is_sent = job->count > 0 ? send_steps(link, &steps, job->command)
                                 : libpq->sendQuery(link->connection.pg, job->command);
    } else if (link->is_greeted) {
        collect_steps(link, &steps);
        is_sent = send_steps(link, &steps, read_sql);
    } else {
        shared_job greeting = {0};

        link_add_steps(link, &greeting, link->options.greeting(link->options.arg));
        steps = greeting.steps;
        is_sent = send_steps(link, &steps, read_sql);
    }
    more_ms = (int64_t)(steps.size / BYTES_A_MS);
    link_expect_answer(link, more_ms);
    cx_timer_set(link->silent_timer,
                 link->options.leader == NULL ? WRITE_SILENT_MS + more_ms : READ_SILENT_MS);
    if (is_sent)
        link_flush_request(link);
    else
        link_break_connection(link);
}

/* ---- answers */

/* Answers mostly come in the order of the jobs, so the search goes on from the last one. NULL: the job has failed. */
static shared_job *find_job(const shared_link *link, shared_job *from, int64_t number)
{
    shared_job *job = from != NULL && from->first <= number ? from : link->sent.first;

    while (job != NULL && job->first + (int64_t)job->count <= number)
        job = job->next;
    return job != NULL && job->first <= number ? job : NULL;
}

static bool read_answers(shared_link *link, json_t *news, cx_err *err)
{
    const PGresult *rows = link->result;
    shared_job *job = NULL;

    if (libpq->resultStatus(rows) == PGRES_FATAL_ERROR)
        return shared_fail(err, libpq->resultErrorMessage(rows));
    if (link->warning.code != CX_OK) {
        *err = link->warning;
        return false;
    }
    for (int i = 0; i < libpq->ntuples(rows) && libpq->nfields(rows) == 2; i++) {
        int64_t number = strtoll(libpq->getvalue(rows, i, 0), NULL, 10);
        const char *text = libpq->getvalue(rows, i, 1); /* of NULL: empty */
        json_t *body = NULL;

        if (number == 0) {
            if (!cx_json_parse(cx_bytes_of(text), NEWS_MAX, "answer", &body, err))
                return false;
            json_array_append_new(news, body);
        } else if ((job = find_job(link, job, number)) != NULL) {
            if (job->answers == NULL)
                job->answers = json_array();
            json_array_append_new(
                job->answers,
                json_pack("[I, o]", (json_int_t)(number - job->first), json_string_nocheck(text)));
        }
    }
    return true;
}

static void end_request(shared_link *link)
{
    CX_AUTO(cx_json_free) json_t *news = json_array();
    job_list answered = link->sent;
    bool was_greeting = !link->is_greeted;
    cx_err err;

    if (!read_answers(link, news, &err)) {
        link_lose_connection(link, &err, false);
        return;
    }
    libpq->clear(CX_TAKE(link->result));
    evtimer_del(link->silent_timer);
    link->sent = (job_list){0};
    link->is_asking = false;
    link->is_greeted = true;
    link_set_back(link);
    link->options.news(news, was_greeting, link->options.arg);
    link_end_jobs(&answered, NULL);
    event_active(link->turn, 0, 0);
}

static void read_notifications(shared_link *link)
{
    CX_AUTO(cx_json_free) json_t *news = json_array();
    PGnotify *notification;

    while ((notification = libpq->notifies(link->connection.pg)) != NULL) {
        json_array_append_new(news, json_loads(notification->extra, 0, NULL));
        libpq->freemem(notification);
    }
    if (json_array_size(news) > 0)
        link->options.news(news, false, link->options.arg);
}

void link_read_input(shared_link *link)
{
    if (!libpq->consumeInput(link->connection.pg)) {
        link_break_connection(link);
        return;
    }
    /* The rows come before the commit, which may still fail. After the last result comes NULL. */
    while (link->is_asking && !libpq->isBusy(link->connection.pg)) {
        PGresult *next = libpq->getResult(link->connection.pg);

        if (next == NULL) {
            end_request(link);
        } else {
            libpq->clear(link->result);
            link->result = next;
        }
    }
    /* Notifications wait for the jobs under way, so that a message is reported as accepted before it is reported as done. */
    if (link->connection.pg != NULL && link->is_greeted && link->result == NULL)
        read_notifications(link);
}
