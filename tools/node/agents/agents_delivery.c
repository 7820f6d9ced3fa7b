/* Messages: from an agent's lane to a worker that has room, and the end of each attempt back to the queue. */
#include <signal.h>
#include <string.h>

#include "agents_private.h"
#include "base/text.h"
#include "base/time.h"
#include "loop/timer.h"

enum { TAKE_AGAIN_MS = 1000 };

/* ---- the end of an attempt */

/* An answer, a failed attempt or an end of the process: told to the queue. */
typedef struct finishing {
    node_agent *agent;
    node_message message;
    node_message_state state;
    char *reply, *error;
    bool done_before, is_returning;
} finishing;

static void count_finished(const finishing *done)
{
    node_agent *agent = done->agent;
    const node_agents_options *options = &agent->agents->options;
    int64_t wall_ms = cx_wall_ms();
    /* An agent is as slow as its own work: what waited in its queue is no fault of the agent. */
    int64_t own_ms = done->message.started_at_ms > 0 ? wall_ms - done->message.started_at_ms : 0;

    if (done->state == NODE_FAILED)
        agent->failed++;
    else if (!done->done_before)
        agent->processed++;
    node_rate_add(&agent->rate, done->state == NODE_FAILED, cx_now_ms());
    node_latency_add(&agent->latency, own_ms, cx_now_ms());
    options->finished(
        &(node_finished){.id = done->message.id,
                         .agent = agent->spec->id,
                         .state = done->state,
                         .reply = done->reply,
                         .error = done->error,
                         .latency_ms = wall_ms - node_message_ready_ms(&done->message),
                         .done_before = done->done_before,
                         .placed = agent->spec->placement == NODE_ANY ? &done->message : NULL},
        options->arg);
}

static void go_on(node_agent *agent)
{
    if (agent->wish == REMOVE)
        agent_leave_if_idle(agent);
    else
        agent_pump(agent);
}

static void on_finished(bool changed, const cx_err *err, void *arg)
{
    finishing *done = arg;
    node_agent *agent = done->agent;
    node_agents *agents = agent->agents;

    if (err != NULL) /* the node ends: the message comes again, with its next attempt */
        cx_log_error(agents->options.log, CX_ERROR, "finish_failed", err);
    if (changed && node_message_is_over(done->state))
        count_finished(done);
    agent->pending--;
    agent->finishing--;
    agent->returning -= done->is_returning;
    node_message_free(&done->message);
    cx_free(&done->reply);
    cx_free(&done->error);
    cx_free(&done);
    agents->in_flight--;
    agents_tell_if_idle(agents);
    go_on(agent);
}

/* Takes the flight's message. Of the outcome the caller sets state, reply, error and due_at_ms. */
static void finish_flight(node_agent *agent, const flight *ended, node_outcome outcome)
{
    const node_agents_options *options = &agent->agents->options;
    finishing *done = cx_alloc(1, sizeof *done);

    *done = (finishing){.agent = agent,
                        .message = ended->message,
                        .state = outcome.state,
                        .reply = cx_strdup(outcome.reply),
                        .error = cx_strdup(outcome.error),
                        .done_before = ended->done_before,
                        .is_returning = outcome.state == NODE_QUEUED && agent->spec->in_order};
    agent->pending++;
    agent->finishing++;
    agent->returning += done->is_returning;
    outcome.id = done->message.id;
    outcome.lane = agent->spec->id;
    outcome.fence = ended->fence;
    outcome.done_before = ended->done_before;
    outcome.undelivered = ended->is_free;
    outcome.durable = options->is_awaited(done->message.id, options->arg);
    node_queue_finish(options->queue, &outcome, on_finished, done);
}

/* Back to its place in the queue, or aside for pause_ms. is_stop: the agent had it, but the attempt does not count. */
static void requeue_flight(node_agent *agent, flight *ended, const char *why, bool is_stop,
                           int64_t pause_ms)
{
    int64_t stops = node_message_stops(&ended->message) + is_stop;
    CX_AUTO(cx_free) char *error = node_message_note_stops(why, stops, agent->spec->waits_max > 0);
    node_outcome outcome = {.state = NODE_QUEUED, .error = error};
    uint16_t random = 0;

    cx_random(&random, sizeof random);
    pause_ms = node_spread_pause_ms(pause_ms, random);
    ended->is_free |= is_stop;
    if (pause_ms > 0) {
        outcome.due_at_ms = cx_wall_ms() + pause_ms;
        if (agent->spec->in_order)
            agent->held_until_ms = outcome.due_at_ms;
        else
            outcome.state = NODE_DELAYED;
    }
    finish_flight(agent, ended, outcome);
}

static void set_deadline(agent_worker *worker)
{
    int64_t next_ms = INT64_MAX, now_ms = cx_now_ms();

    for (size_t i = 0; i < worker->flight_count; i++)
        if (worker->flights[i].deadline_ms < next_ms)
            next_ms = worker->flights[i].deadline_ms;
    if (next_ms == INT64_MAX)
        evtimer_del(worker->deadline_timer);
    else
        cx_timer_set(worker->deadline_timer, next_ms > now_ms ? next_ms - now_ms : 0);
}

/* The caller owns its message. */
static flight remove_flight(agent_worker *worker, size_t at)
{
    flight ended = worker->flights[at];

    worker->agent->flight_count--;
    worker->flight_count--;
    memmove(&worker->flights[at], &worker->flights[at + 1],
            (worker->flight_count - at) * sizeof *worker->flights);
    set_deadline(worker);
    return ended;
}

/* Another attempt follows, unless this was the last or the agent is being removed. */
static void end_attempt(agent_worker *worker, size_t at, const char *why, bool is_stop,
                        int64_t pause_ms)
{
    node_agent *agent = worker->agent;
    flight ended = remove_flight(worker, at);
    int64_t attempts = ended.message.attempts;
    CX_AUTO(cx_free) char *text = cx_format("attempt %lld: %s", (long long)attempts, why);
    bool last = !agent->retiring &&
                (agent->wish == REMOVE || (!is_stop && attempts >= agent->spec->attempts_max));

    cx_log_write(agent->agents->options.log, CX_WARN, last ? "message_failed" : "message_retried",
                 "{s:s, s:s, s:I, s:o}", "agent", agent->spec->id, "message_id", ended.message.id,
                 "attempt", (json_int_t)attempts, "reason", cx_json_text(why));
    if (last && ended.is_late && !agent->spec->in_order)
        agent->timeouts = 0; /* from now on the failed message tells of it */
    if (last)
        finish_flight(agent, &ended, (node_outcome){.state = NODE_FAILED, .error = text});
    else
        requeue_flight(agent, &ended, text, is_stop, pause_ms);
}

/* Caller owns the text. */
static char *timeout_reason(const agent_worker *worker)
{
    if (worker->protocol == NODE_PROTOCOL_LINES)
        return cx_strdup(
            "no line within message_timeout (does the program keep its output in a buffer?)");
    if (worker->refused_line[0] == '\0')
        return cx_strdup("no answer within message_timeout");
    return cx_format("no answer within message_timeout; a line was refused: %s",
                     worker->refused_line);
}

void worker_end_attempts(agent_worker *worker, bool is_stopped)
{
    const node_agent *agent = worker->agent;
    const node_spec *spec = agent->spec;
    CX_AUTO(cx_free) char *late = timeout_reason(worker);
    /* These errors are stored with the messages: runbooks/high-error-rate looks for "ended" and "timeout" in them. */
    CX_AUTO(cx_free) char *ended = cx_format("the agent ended (%s)", agent->last_exit);

    for (size_t i = worker->flight_count; i-- > 0;) {
        /* In order and without `retry`, the wait for the next start of the program is the only pause. */
        int64_t pause_ms = spec->in_order && !spec->has_retry
                               ? 0
                               : node_spec_pause_ms(spec, worker->flights[i].message.attempts);

        if (worker->flights[i].is_late)
            end_attempt(worker, i, late, false, pause_ms);
        else if (worker->at_fault)
            end_attempt(worker, i, agent->last_error, false, pause_ms);
        else
            end_attempt(worker, i, ended, is_stopped, is_stopped ? 0 : pause_ms);
    }
    worker->at_fault = false;
    worker->refused_line[0] = '\0';
}

void worker_on_deadline(evutil_socket_t fd, short what, void *arg)
{
    agent_worker *worker = arg;
    node_agent *agent = worker->agent;
    CX_AUTO(cx_free) char *why = timeout_reason(worker);
    int64_t now_ms = cx_now_ms();
    bool late = false;

    (void)fd;
    (void)what;
    for (size_t i = worker->flight_count; i-- > 0;) {
        worker->flights[i].is_late = worker->flights[i].deadline_ms <= now_ms;
        late |= worker->flights[i].is_late;
    }
    if (!late) {
        set_deadline(worker);
        return;
    }
    if (agent->failing_since_ms == 0 || (agent->timeouts == 0 && node_agent_is_steady(agent)))
        agent->failing_since_ms = now_ms - agent->spec->message_timeout_ms;
    agent->timeouts++;
    agent_set_error(agent, why);
    cx_log_write(agent->agents->options.log, CX_WARN, "agent_timeout", "{s:s}", "agent",
                 agent->spec->id);
    /* Its end fails the late attempts, so none overlaps with the next one. */
    worker_end_process(worker, worker->restarting);
}

static void note_answer(agent_worker *worker)
{
    node_agent *agent = worker->agent;

    agent->timeouts = 0;
    agent->failing_since_ms = 0;
    agent->active_wall_ms = cx_wall_ms();
    worker->refused_line[0] = '\0';
    if (!agent->spec->in_order) /* its ends were the fault of single messages */
        cx_backoff_reset(&worker->backoff);
}

void worker_finish_answered(agent_worker *worker, size_t at, const char *content, const char *error)
{
    flight ended = remove_flight(worker, at);

    note_answer(worker);
    finish_flight(worker->agent, &ended,
                  (node_outcome){.state = error == NULL ? NODE_DONE : NODE_FAILED,
                                 .reply = content,
                                 .error = error});
    go_on(worker->agent);
}

void worker_put_off(agent_worker *worker, size_t at, const char *why, int64_t pause_ms)
{
    bool is_free = pause_ms > 0 && node_message_stops(&worker->flights[at].message) <
                                       worker->agent->spec->waits_max;

    if (pause_ms == 0)
        pause_ms = node_spec_pause_ms(worker->agent->spec, worker->flights[at].message.attempts);
    note_answer(worker);
    end_attempt(worker, at, why, is_free, pause_ms);
    go_on(worker->agent);
}

/* ---- from the queue to a worker */

static void deliver_message(agent_worker *worker, flight *begun, int64_t attempt)
{
    node_agent *agent = worker->agent;
    const node_message *message = &begun->message;
    CX_AUTO(cx_buffer_free) cx_buffer line = {0};
    int64_t timeout_ms = agent->spec->message_timeout_ms;
    cx_err err;

    if (message->attempts == 1) /* the time before a later attempt was no wait for its turn */
        agent->waited_ms = message->started_at_ms - node_message_ready_ms(message);
    if (worker->protocol != NODE_PROTOCOL_LINES) {
        node_message_deliver(message, attempt, cx_wall_ms() + timeout_ms, &line);
    } else if (!node_message_deliver_text(message, &line, &err)) {
        finish_flight(agent, begun, (node_outcome){.state = NODE_FAILED, .error = err.message});
        return;
    }
    begun->deadline_ms = cx_now_ms() + timeout_ms;
    worker->flights[worker->flight_count++] = *begun;
    agent->flight_count++;
    if (worker->flight_count == 1)
        set_deadline(worker);
    node_process_write(worker->process, cx_buffer_bytes(&line));
}

/* The message is over without the agent: it is put back, or another node has done it. */
static void finish_undelivered(node_agent *agent, flight *ended)
{
    static const char why[] = "the agent ended before it was asked";

    ended->is_free = !ended->done_before;
    if (ended->done_before)
        finish_flight(agent, ended, (node_outcome){.state = NODE_DONE});
    else if (agent->wish == REMOVE && !agent->retiring)
        finish_flight(agent, ended, (node_outcome){.state = NODE_FAILED, .error = why});
    else
        requeue_flight(agent, ended, why, false, 0);
}

/* How many more messages it may be given. */
static size_t room_of(const agent_worker *worker)
{
    size_t limit = (size_t)worker->agent->spec->in_flight_max;

    if (worker->state != NODE_AGENT_RUNNING || worker->ending || worker->flight_count >= limit)
        return 0;
    return limit - worker->flight_count;
}

/* NULL: none has room. */
static agent_worker *freest_worker(const node_agent *agent)
{
    agent_worker *freest = NULL;

    for (size_t i = 0; i < agent->worker_count; i++)
        if (room_of(agent->workers[i]) > (freest == NULL ? 0 : room_of(freest)))
            freest = agent->workers[i];
    return freest;
}

/* Messages on their way from the queue to the agent. */
typedef struct taken {
    node_agent *agent;
    node_message *messages;
    size_t count;
} taken;

/* answers NULL: nobody was asked, or the messages may not be delivered here any more. */
static void give_to_agent(const taken *given, bool allowed, const node_start_answer *answers)
{
    node_agent *agent = given->agent;
    const node_agents_options *options = &agent->agents->options;

    allowed = allowed && options->may_take(agent->spec, options->arg);
    for (size_t i = 0; i < given->count; i++) {
        flight begun = {.message = given->messages[i],
                        .fence = agent->fence,
                        .done_before = answers != NULL && answers[i].finished};
        agent_worker *worker = allowed && !begun.done_before ? freest_worker(agent) : NULL;

        given->messages[i] = (node_message){0};
        if (worker != NULL)
            deliver_message(worker, &begun,
                            answers != NULL ? answers[i].attempt
                                            : node_message_attempt(&begun.message));
        else
            finish_undelivered(agent, &begun);
    }
    for (size_t i = 0; i < agent->worker_count; i++)
        if (agent->workers[i]->process != NULL)
            node_process_flush(agent->workers[i]->process);
    agent->taking = false;
    agent->pending--;
    agent->agents->taking--;
    agents_tell_if_idle(agent->agents);
    go_on(agent);
}

static void on_started(const node_start_answer *answers, void *arg)
{
    taken *given = arg;

    give_to_agent(given, answers != NULL, answers);
    node_messages_free(given->messages, given->count);
    cx_free(&given);
}

void agent_on_take_timer(evutil_socket_t fd, short what, void *arg)
{
    (void)fd;
    (void)what;
    agent_pump(arg);
}

/* The disk has refused the take, or the first message is not due. It may be cancelled meanwhile, also on another node. */
static void take_later(node_agent *agent)
{
    int64_t wait_ms = agent->held_until_ms - cx_wall_ms();

    if (wait_ms <= 0) { /* it may have become due during the take: one more try */
        wait_ms = agent->held_until_ms != 0 ? 0 : TAKE_AGAIN_MS;
        agent->held_until_ms = 0;
    }
    if (!evtimer_pending(agent->take_timer, NULL))
        cx_timer_set(agent->take_timer, wait_ms < TAKE_AGAIN_MS ? wait_ms : TAKE_AGAIN_MS);
}

static void on_taken(node_message *messages, size_t count, const cx_err *err, void *arg)
{
    node_agent *agent = arg;
    const node_agents_options *options = &agent->agents->options;
    taken *given;

    agent->agents->in_flight += count;
    if (err != NULL)
        cx_log_error(options->log, CX_ERROR, "take_failed", err);
    if (err != NULL ||
        (count == 0 && node_queue_counts(options->queue, agent->spec->id).queued > 0))
        take_later(agent);
    if (count == 0 || agent->spec->placement == NODE_PINNED) {
        give_to_agent(&(taken){agent, messages, count}, true, NULL);
        return;
    }
    given = cx_alloc(1, sizeof *given);
    *given = (taken){agent, cx_alloc(count, sizeof *messages), count};
    memcpy(given->messages, messages, count * sizeof *messages);
    memset(messages, 0, count * sizeof *messages);
    options->start(agent->spec, given->messages, count, on_started, given, options->arg);
}

void agent_suspend_if_idle(node_agent *agent)
{
    if (agent->wish != SUSPEND || agent->state != NODE_AGENT_RUNNING || !agent_is_idle(agent))
        return;
    for (size_t i = 0; i < agent->worker_count; i++) {
        agent_worker *worker = agent->workers[i];

        if (worker->state != NODE_AGENT_RUNNING || worker->ending)
            continue;
        node_process_signal(worker->process, SIGSTOP);
        worker_set_state(worker, NODE_AGENT_SUSPENDED);
    }
    agent_tell_watchers(agent, false);
}

static bool can_take(const node_agent *agent)
{
    const node_agents_options *options = &agent->agents->options;

    return agent->wish == RUN && !agent->taking && agent->returning == 0 &&
           !agent->agents->draining && !evtimer_pending(agent->take_timer, NULL) &&
           options->may_take(agent->spec, options->arg);
}

bool agent_is_late(const node_agent *agent)
{
    node_counts counts = node_queue_counts(agent->agents->options.queue, agent->spec->id);

    return agent->timeouts > 0 &&
           (agent->spec->in_order || counts.queued + counts.in_flight + counts.delayed > 0);
}

void agent_pump(node_agent *agent)
{
    const node_agents_options *options = &agent->agents->options;
    size_t room = 0;

    for (size_t i = 0; i < agent->worker_count; i++) {
        agent_worker *worker = agent->workers[i];

        if (worker_is_finishing(worker) && worker->flight_count == 0)
            worker_end_process(worker, true);
        room += room_of(worker);
    }
    agent_suspend_if_idle(agent);
    if (agent->timeouts > 0 && !agent_is_late(agent))
        agent->timeouts = 0;
    if (room == 0 || !can_take(agent))
        return;
    if (node_queue_counts(options->queue, agent->spec->id).queued <= 0) {
        agent->waited_ms = 0;
        return;
    }
    agent->taking = true;
    agent->agents->taking++;
    agent->pending++;
    agent->fence = options->fence_of(agent->spec, options->arg);
    node_queue_take(options->queue, agent->spec->id, agent->fence,
                    room < NODE_IN_FLIGHT_MAX ? room : NODE_IN_FLIGHT_MAX, agent->spec->in_order,
                    on_taken, agent);
}
