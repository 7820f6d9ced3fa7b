/* Answers of agents with protocol lines. Nothing in a line says which message it answers: so such an agent has one message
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
static void start_anew(node_agent *agent, const char *why)
{
    agent_set_error(agent, why);
    cx_log_write(agent->agents->options.log, CX_WARN, "agent_out_of_step", "{s:s, s:o}", "agent",
                 agent->spec->id, "reason", cx_json_text(why));
    agent_end_process(agent, false);
}

void agent_take_answer(node_agent *agent, cx_bytes line)
{
    CX_AUTO(cx_free) char *why = NULL;

    if (agent->flight_count == 0) {
        if (agent->ending)
            return;
        why = cx_format("a line that answers no message (other output belongs on stderr): %.*s",
                        (int)(line.size < QUOTED_MAX ? line.size : QUOTED_MAX),
                        (const char *)line.data);
        start_anew(agent, why);
    } else if (agent->answer != NULL) {
        cx_free(&agent->answer);
        evtimer_del(agent->answer_timer);
        start_anew(agent, "more than one line for a message");
        agent_finish_answered(agent, 0, NODE_FAILED, NULL,
                              "the agent printed more than one line for the message");
    } else if (line.data == NULL) {
        agent_set_error(agent, "a line is longer than 1 MiB");
        agent_finish_answered(agent, 0, NODE_FAILED, NULL,
                              "the agent's answer is longer than 1 MiB");
    } else {
        agent->answer = node_message_answer_text(&agent->flights[0].message, line);
        cx_timer_set(agent->answer_timer, SECOND_LINE_MS);
    }
}

void agent_settle_answer(node_agent *agent)
{
    CX_AUTO(cx_free) char *answer = CX_TAKE(agent->answer);

    evtimer_del(agent->answer_timer);
    if (answer != NULL)
        agent_finish_answered(agent, 0, NODE_DONE, answer, NULL);
}

void agent_on_answer_timer(evutil_socket_t fd, short what, void *arg)
{
    (void)fd;
    (void)what;
    agent_settle_answer(arg);
}
