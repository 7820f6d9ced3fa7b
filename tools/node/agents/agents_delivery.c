/* Messages: from an agent's lane to its process, and what the process answers back to the queue. */
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "agents_private.h"
#include "base/text.h"
#include "base/time.h"
#include "loop/timer.h"

enum {
    GARBAGE_MAX = 100,    /* unusable lines in a row before the agent is started anew */
    ERROR_LINES_MAX = 20, /* of stderr that go to the log in one second */
    TAKE_AGAIN_SECONDS = 1,
};

/* ---- messages */

/* An answer, a failed attempt or an end of the process: told to the queue. */
typedef struct finishing {
    node_agent *agent;
    node_message message;
    node_message_state state;
    char *reply, *error;
    bool done_before;
} finishing;

static void on_finished(bool changed, const cx_err *err, void *arg)
{
    finishing *done = arg;
    node_agent *agent = done->agent;
    node_agents *agents = agent->agents;
    int64_t wall_ms = cx_wall_ms();
    int64_t latency_ms = wall_ms - done->message.accepted_at_ms;
    /* An agent is as slow as its own work: what waited in its queue is no fault of the agent. */
    int64_t own_ms = done->message.started_at_ms > 0 ? wall_ms - done->message.started_at_ms : 0;

    if (err != NULL) /* the node ends: the message comes again, with its next attempt */
        cx_log_error(agents->options.log, CX_ERROR, "finish_failed", err);
    if (changed && done->state != NODE_QUEUED) {
        if (done->state == NODE_FAILED)
            agent->failed++;
        else if (!done->done_before)
            agent->processed++;
        node_latency_add(&agent->latency, own_ms, cx_now_ms());
        agents->options.finished(
            &(node_finished){.id = done->message.id,
                             .agent = agent->spec->id,
                             .state = done->state,
                             .reply = done->reply,
                             .error = done->error,
                             .latency_ms = latency_ms,
                             .done_before = done->done_before,
                             .placed = agent->spec->placement == NODE_ANY ? &done->message : NULL},
            agents->options.arg);
    }
    agent->pending--;
    agent->finishing--;
    agent->returning -= done->state == NODE_QUEUED;
    node_message_free(&done->message);
    cx_free(&done->reply);
    cx_free(&done->error);
    cx_free(&done);
    agents->in_flight--;
    agents_tell_if_idle(agents);
    if (agent->wish == REMOVE)
        agent_leave_if_idle(agent);
    else
        agent_pump(agent);
}

static void finish_flight(node_agent *agent, size_t at, node_message_state state, const char *reply,
                          const char *error)
{
    const node_agents_options *options = &agent->agents->options;
    finishing *done = cx_alloc(1, sizeof *done);
    int64_t fence = agent->flights[at].fence;
    bool is_free;

    done->agent = agent;
    done->message = agent->flights[at].message;
    done->state = state;
    done->reply = cx_strdup(reply);
    done->error = cx_strdup(error);
    done->done_before = agent->flights[at].done_before;
    is_free = agent->flights[at].is_free;
    agent->flight_count--;
    memmove(&agent->flights[at], &agent->flights[at + 1],
            (agent->flight_count - at) * sizeof *agent->flights);
    agent->pending++;
    agent->finishing++;
    agent->returning += state == NODE_QUEUED;
    node_queue_finish(
        options->queue,
        &(node_outcome){.id = done->message.id,
                        .lane = agent->spec->id,
                        .fence = fence,
                        .state = state,
                        .reply = reply,
                        .error = error,
                        .done_before = done->done_before,
                        .undelivered = is_free,
                        .durable = options->is_awaited(done->message.id, options->arg)},
        on_finished, done);
}

/* Back to its place in the queue. is_stop: the agent had it, and was stopped by cx. */
static void requeue_flight(node_agent *agent, size_t at, const char *why, bool is_stop)
{
    int64_t stops = node_message_stops(&agent->flights[at].message) + is_stop;
    CX_AUTO(cx_free) char *error = node_message_note_stops(why, stops);

    agent->flights[at].is_free |= is_stop;
    finish_flight(agent, at, NODE_QUEUED, NULL, error);
}

/* Another attempt follows, unless this was the last or the agent is being removed. */
static void end_attempt(node_agent *agent, size_t at, const char *why, bool is_stop)
{
    const node_message *message = &agent->flights[at].message;
    CX_AUTO(cx_free)
    char *text = cx_format("attempt %lld: %s", (long long)message->attempts, why);
    bool last = !agent->retiring && (agent->wish == REMOVE ||
                                     (!is_stop && message->attempts >= agent->spec->attempts_max));

    cx_log_write(agent->agents->options.log, CX_WARN, last ? "message_failed" : "message_retried",
                 "{s:s, s:s, s:I, s:o}", "agent", agent->spec->id, "message_id", message->id,
                 "attempt", (json_int_t)message->attempts, "reason", cx_json_text(why));
    if (last)
        finish_flight(agent, at, NODE_FAILED, NULL, text);
    else
        requeue_flight(agent, at, text, is_stop);
}

/* Caller owns the text. */
static char *timeout_reason(const node_agent *agent)
{
    if (agent->protocol == NODE_PROTOCOL_LINES)
        return cx_strdup(
            "no line within message_timeout (does the program keep its output in a buffer?)");
    if (agent->refused_line[0] == '\0')
        return cx_strdup("no answer within message_timeout");
    return cx_format("no answer within message_timeout; a line was refused: %s",
                     agent->refused_line);
}

void agent_end_attempts(node_agent *agent, bool is_stopped)
{
    CX_AUTO(cx_free) char *late = timeout_reason(agent);
    CX_AUTO(cx_free) char *ended = cx_format("the agent ended (%s)", agent->last_exit);

    for (size_t i = agent->flight_count; i-- > 0;) {
        if (agent->flights[i].is_late)
            end_attempt(agent, i, late, false);
        else if (agent->at_fault)
            end_attempt(agent, i, agent->last_error, false);
        else
            end_attempt(agent, i, ended, is_stopped);
    }
    agent->at_fault = false;
    agent->refused_line[0] = '\0';
}

void agent_set_deadline(node_agent *agent)
{
    int64_t next_ms = INT64_MAX, wait_ms;

    for (size_t i = 0; i < agent->flight_count; i++)
        if (agent->flights[i].deadline_ms < next_ms)
            next_ms = agent->flights[i].deadline_ms;
    if (next_ms == INT64_MAX) {
        evtimer_del(agent->deadline_timer);
        return;
    }
    wait_ms = next_ms - cx_now_ms();
    if (wait_ms < 0)
        wait_ms = 0;
    cx_timer_set(agent->deadline_timer, wait_ms);
}

void agent_on_deadline(evutil_socket_t fd, short what, void *arg)
{
    node_agent *agent = arg;
    CX_AUTO(cx_free) char *why = timeout_reason(agent);
    int64_t now_ms = cx_now_ms();
    bool late = false;

    (void)fd;
    (void)what;
    for (size_t i = agent->flight_count; i-- > 0;) {
        agent->flights[i].is_late = agent->flights[i].deadline_ms <= now_ms;
        late |= agent->flights[i].is_late;
    }
    if (!late) {
        agent_set_deadline(agent);
        return;
    }
    agent->timeouts++;
    if (agent->failing_since_ms == 0)
        agent->failing_since_ms = now_ms - agent->spec->message_timeout_ms;
    agent_set_error(agent, why);
    cx_log_write(agent->agents->options.log, CX_WARN, "agent_timeout", "{s:s}", "agent",
                 agent->spec->id);
    /* Its end fails the late attempts, so none overlaps with the next one. */
    agent_end_process(agent, agent->restarting);
}

static void deliver_message(node_agent *agent, node_message *message, int64_t attempt)
{
    CX_AUTO(cx_buffer_free) cx_buffer line = {0};
    int64_t timeout_ms = agent->spec->message_timeout_ms;
    bool can_deliver = true;
    cx_err err;

    if (agent->protocol == NODE_PROTOCOL_LINES)
        can_deliver = node_message_deliver_text(message, &line, &err);
    else
        node_message_deliver(message, attempt, cx_wall_ms() + timeout_ms, &line);
    if (message->attempts == 1) /* the time before a later attempt was no wait for its turn */
        agent->waited_ms = message->started_at_ms - message->accepted_at_ms;
    agent->flights[agent->flight_count++] = (flight){
        .message = *message, .fence = agent->fence, .deadline_ms = cx_now_ms() + timeout_ms};
    *message = (node_message){0};
    if (can_deliver)
        node_process_write(agent->process, cx_buffer_bytes(&line));
    else
        finish_flight(agent, agent->flight_count - 1, NODE_FAILED, NULL, err.message);
}

static bool can_take(const node_agent *agent)
{
    const node_agents_options *options = &agent->agents->options;

    return agent->state == NODE_AGENT_RUNNING && agent->wish == RUN && !agent->ending &&
           agent->returning == 0 && !agent->agents->draining &&
           options->may_take(agent->spec, options->arg);
}

static void on_take_again(evutil_socket_t fd, short what, void *arg)
{
    node_agent *agent = arg;

    (void)fd;
    (void)what;
    agent->takes_later = false;
    agent->pending--;
    if (agent->wish == REMOVE)
        agent_free_if_gone(agent);
    else
        agent_pump(agent);
}

/* The disk refused it: what waits must not wait until another message comes. */
static void take_later(node_agent *agent)
{
    const struct timeval later = {TAKE_AGAIN_SECONDS, 0};

    if (agent->takes_later || event_base_once(agent->agents->options.loop, -1, EV_TIMEOUT,
                                              on_take_again, agent, &later) != 0)
        return;
    agent->takes_later = true;
    agent->pending++;
}

/* The message is over without the agent: it is put back, or another node has done it. */
static void finish_undelivered(node_agent *agent, node_message *message, bool done_before)
{
    static const char why[] = "the agent ended before it was asked";
    size_t at = agent->flight_count;

    agent->flights[agent->flight_count++] = (flight){.message = *message,
                                                     .fence = agent->fence,
                                                     .done_before = done_before,
                                                     .is_free = !done_before};
    *message = (node_message){0};
    if (done_before)
        finish_flight(agent, at, NODE_DONE, NULL, NULL);
    else if (agent->wish == REMOVE && !agent->retiring)
        finish_flight(agent, at, NODE_FAILED, NULL, why);
    else
        requeue_flight(agent, at, why, false);
}

/* Messages on their way from the queue to the agent. */
typedef struct taken {
    node_agent *agent;
    node_message *messages;
    size_t count;
} taken;

/* answers NULL: nobody was asked, or the messages may not be delivered here any more. */
static void give_to_agent(const taken *given, bool allowed, const node_start_answer *answers,
                          bool pump)
{
    node_agent *agent = given->agent;
    const node_agents_options *options = &agent->agents->options;
    bool takes = allowed && agent->process != NULL && agent->state == NODE_AGENT_RUNNING &&
                 !agent->ending && options->may_take(agent->spec, options->arg);

    agent->taking = false;
    agent->pending--;
    agent->agents->taking--;
    for (size_t i = 0; i < given->count; i++) {
        node_message *message = &given->messages[i];
        bool done_before = answers != NULL && answers[i].finished;

        if (takes && !done_before)
            deliver_message(agent, message,
                            answers != NULL ? answers[i].attempt : node_message_attempt(message));
        else
            finish_undelivered(agent, message, done_before);
    }
    agent_set_deadline(agent);
    agents_tell_if_idle(agent->agents);
    if (agent->wish == REMOVE)
        agent_leave_if_idle(agent);
    else if (pump)
        agent_pump(agent);
}

static void on_started(const node_start_answer *answers, void *arg)
{
    taken *given = arg;

    give_to_agent(given, answers != NULL, answers, true);
    node_messages_free(given->messages, given->count);
    cx_free(&given);
}

static void on_taken(node_message *messages, size_t count, const cx_err *err, void *arg)
{
    node_agent *agent = arg;
    const node_agents_options *options = &agent->agents->options;
    taken *given;

    agent->agents->in_flight += count;
    if (err != NULL) {
        cx_log_error(options->log, CX_ERROR, "take_failed", err);
        take_later(agent);
    }
    if (count == 0 || agent->spec->placement == NODE_PINNED) {
        give_to_agent(&(taken){agent, messages, count}, true, NULL, err == NULL);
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
    if (agent->wish != SUSPEND || agent->state != NODE_AGENT_RUNNING || !agent_is_idle(agent) ||
        agent->ending)
        return;
    if (agent->process != NULL)
        node_process_signal(agent->process, SIGSTOP);
    agent_set_state(agent, NODE_AGENT_SUSPENDED);
    agent_tell_watchers(agent, false);
}

/* Takes from the lane what the agent may have in flight. */
void agent_pump(node_agent *agent)
{
    size_t limit = (size_t)agent->spec->in_flight_max;
    node_counts counts;

    if (agent_is_finishing(agent) && agent->flight_count == 0)
        agent_end_process(agent, true);
    agent_suspend_if_idle(agent);
    if (!can_take(agent) || agent->taking || agent->flight_count >= limit)
        return;
    counts = node_queue_counts(agent->agents->options.queue, agent->spec->id);
    if (counts.queued <= 0) {
        agent->waited_ms = 0;
        return;
    }
    agent->taking = true;
    agent->agents->taking++;
    agent->pending++;
    agent->fence = agent->agents->options.fence_of(agent->spec, agent->agents->options.arg);
    node_queue_take(agent->agents->options.queue, agent->spec->id, agent->fence,
                    limit - agent->flight_count, on_taken, agent);
}

/* ---- what the process says */

static void count_garbage(node_agent *agent, const char *why)
{
    agent_set_error(agent, why);
    snprintf(agent->refused_line, sizeof agent->refused_line, "%.255s",
             agent->flight_count > 0 ? why : "");
    agent->garbage++;
    if (agent->garbage == 1 || agent->garbage == GARBAGE_MAX)
        cx_log_write(agent->agents->options.log, CX_WARN, "agent_garbage", "{s:s, s:I, s:o}",
                     "agent", agent->spec->id, "lines", (json_int_t)agent->garbage, "reason",
                     cx_json_text(why));
    if (agent->garbage < GARBAGE_MAX || agent->ending)
        return;
    agent->at_fault = true;
    agent_end_process(agent, false);
}

void agent_finish_answered(node_agent *agent, size_t at, node_message_state state,
                           const char *content, const char *error)
{
    agent->timeouts = 0;
    agent->refused_line[0] = '\0';
    agent->failing_since_ms = 0;
    agent->active_wall_ms = cx_wall_ms();
    finish_flight(agent, at, state, content, error);
    agent_set_deadline(agent);
    if (agent->wish == REMOVE)
        agent_leave_if_idle(agent);
    else
        agent_pump(agent);
}

static void take_reply(node_agent *agent, const node_output *output)
{
    size_t at = 0;

    while (at < agent->flight_count &&
           strcmp(agent->flights[at].message.id, output->in_reply_to) != 0)
        at++;
    if (at == agent->flight_count) {
        cx_log_write(agent->agents->options.log, CX_WARN, "reply_unknown", "{s:s, s:s}", "agent",
                     agent->spec->id, "message_id", output->in_reply_to);
        if (agent->flight_count > 0)
            snprintf(agent->refused_line, sizeof agent->refused_line,
                     "in_reply_to %.128s names no message in flight", output->in_reply_to);
        return;
    }
    agent_finish_answered(agent, at, output->failure ? NODE_FAILED : NODE_DONE, output->content,
                          output->failure ? "the agent answered with a failure" : NULL);
}

/* If the line was meant as an answer, the work is done: doing it again would only bring the same line. */
static void refuse_line(node_agent *agent, cx_bytes line, const char *why)
{
    for (size_t at = 0; at < agent->flight_count; at++) {
        const char *id = agent->flights[at].message.id;

        if (!node_output_seems_to_answer(line, id))
            continue;

        CX_AUTO(cx_free) char *error = cx_format("the agent's answer was refused: %s", why);

        agent_set_error(agent, error);
        cx_log_write(agent->agents->options.log, CX_WARN, "answer_refused", "{s:s, s:s, s:o}",
                     "agent", agent->spec->id, "message_id", id, "reason", cx_json_text(why));
        agent_finish_answered(agent, at, NODE_FAILED, NULL, error);
        return;
    }
    count_garbage(agent, why);
}

void agent_on_line(cx_bytes line, bool is_cut, void *arg)
{
    node_agent *agent = arg;
    node_output output = {0};
    cx_err err;

    if (agent->protocol == NODE_PROTOCOL_LINES) {
        if (is_cut)
            line = (cx_bytes){0};
        agent_take_answer(agent, line);
        return;
    }
    if (is_cut) {
        refuse_line(agent, line, "a line is longer than 1 MiB");
        return;
    }
    if (line.size == 0)
        return;
    if (!node_output_parse(line, agent->spec->id, &output, &err)) {
        refuse_line(agent, line, err.message);
        return;
    }
    agent->garbage = 0;
    agent->active_wall_ms = cx_wall_ms();
    if (output.kind == NODE_OUTPUT_REPLY) {
        take_reply(agent, &output);
    } else {
        agent->pending++;
        if (++agent->sending >= SENDING_MAX)
            node_process_hold(agent->process, true);
        agent->agents->options.send(agent, &output.message, agent->agents->options.arg);
    }
    node_output_free(&output);
}

const char agent_access_hint[] =
    "an agent sees only the system, its program and its own directory, and nothing of the node: "
    "name other paths in `read` or `write` of its spec (man cx-agent)";

static void notice_lack_of_access(node_agent *agent, cx_bytes line)
{
    static const char *const signs[] = {"No such file", "Directory nonexistent",
                                        "Permission denied", "Read-only file system",
                                        "not a node yet"};

    for (size_t i = 0; i < CX_COUNT(signs) && !agent->lacks_access; i++) {
        agent->lacks_access = memmem(line.data, line.size, signs[i], strlen(signs[i])) != NULL;
        if (agent->lacks_access)
            cx_log_write(agent->agents->options.log, CX_WARN, "agent_lacks_access",
                         "{s:s, s:o, s:s}", "agent", agent->spec->id, "text",
                         cx_json_text_n((const char *)line.data, line.size), "hint",
                         agent_access_hint);
    }
}

void agent_on_error_line(cx_bytes line, void *arg)
{
    node_agent *agent = arg;
    int64_t second = cx_now_ms() / 1000;

    if (second != agent->error_second) {
        agent->error_second = second;
        agent->error_lines = 0;
    }
    if (line.size > 0) {
        snprintf(agent->last_error, sizeof agent->last_error, "%.*s", (int)line.size,
                 (const char *)line.data);
        notice_lack_of_access(agent, line);
    }
    if (agent->error_lines++ < ERROR_LINES_MAX)
        cx_log_write(agent->agents->options.log, CX_INFO, "agent_stderr", "{s:s, s:o}", "agent",
                     agent->spec->id, "text", cx_json_text_n((const char *)line.data, line.size));
}
