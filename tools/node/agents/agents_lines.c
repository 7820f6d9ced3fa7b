/* Answers of agents with protocol lines. Nothing in a line says which message it answers: so a worker has one message
 * at a time, and who prints another number of lines than one is out of step and starts anew. */
#include <stdio.h>

#include "agents_private.h"
#include "base/text.h"
#include "loop/timer.h"

enum {
    SECOND_LINE_MS = 1, /* a program that prints several lines for a message prints them at once */
    QUOTED_MAX = 80,    /* bytes of a line in an error */
};

/* The process is ended: what it prints next could be taken for the answer to the next message. */
static void start_anew(agent_worker *worker, const char *why)
{
    node_agent *agent = worker->agent;

    agent_set_error(agent, why);
    cx_log_write(agent->agents->options.log, CX_WARN, "agent_out_of_step", "{s:s, s:o}", "agent",
                 agent->spec->id, "reason", cx_json_text(why));
    worker_end_process(worker, false);
}

void worker_take_answer(agent_worker *worker, cx_bytes line)
{
    CX_AUTO(cx_free) char *why = NULL;

    if (worker->flight_count == 0) {
        if (worker->ending)
            return;
        why = cx_format("a line that answers no message (other output belongs on stderr): %.*s",
                        (int)(line.size < QUOTED_MAX ? line.size : QUOTED_MAX),
                        (const char *)line.data);
        start_anew(worker, why);
    } else if (worker->has_answer) {
        worker->has_answer = false;
        cx_buffer_free(&worker->answer);
        evtimer_del(worker->answer_timer);
        start_anew(worker, "more than one line for a message");
        worker_finish_answered(worker, 0, NULL,
                               "the agent printed more than one line for the message");
    } else if (line.data == NULL) {
        agent_set_error(worker->agent, "a line is longer than 1 MiB");
        worker_finish_answered(worker, 0, NULL, "the agent's answer is longer than 1 MiB");
    } else {
        worker->has_answer = true;
        cx_buffer_add(&worker->answer, line.data, line.size);
        cx_timer_set(worker->answer_timer, SECOND_LINE_MS);
    }
}

static void settle_line(agent_worker *worker, cx_bytes line)
{
    CX_AUTO(cx_free) char *reply = NULL;
    CX_AUTO(cx_free) char *error = NULL;
    node_output status = {0};
    cx_bytes rest = line;
    cx_err err;

    if (worker->has_status_word && line.size > 0 && line.data[line.size - 1] == '\r')
        line.size--;
    if (worker->has_status_word && !node_output_read_status(line, &status, &rest, &err)) {
        error = cx_format("the agent's answer was refused: %s", err.message);
        agent_set_error(worker->agent, error);
        rest = line;
    } else if (status.later || status.failure) {
        error = agent_describe_answer(status.later ? "later" : "failed", rest);
    }
    if (status.later) {
        worker_put_off(worker, 0, error, status.pause_ms);
        return;
    }
    reply = node_message_answer_text(&worker->flights[0].message, rest);
    worker_finish_answered(worker, 0, reply, error);
}

void worker_settle_answer(agent_worker *worker)
{
    CX_AUTO(cx_buffer_free) cx_buffer answer = worker->answer;

    evtimer_del(worker->answer_timer);
    worker->answer = (cx_buffer){0};
    if (!worker->has_answer)
        return;
    worker->has_answer = false;
    settle_line(worker, answer.size > 0 ? cx_buffer_bytes(&answer) : cx_bytes_of(""));
}

void worker_on_answer_timer(evutil_socket_t fd, short what, void *arg)
{
    (void)fd;
    (void)what;
    worker_settle_answer(arg);
}
