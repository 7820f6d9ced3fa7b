/* What a worker prints: answers and messages on stdout, remarks on stderr. */
#include <stdio.h>
#include <string.h>

#include "agents_private.h"
#include "base/json_scan.h"
#include "base/text.h"
#include "base/time.h"

enum {
    GARBAGE_MAX = 100,    /* unusable lines in a row before the worker is started anew */
    ERROR_LINES_MAX = 20, /* of stderr that go to the log in one second */
    REASON_MAX = 200,     /* bytes of an agent's own words in an error */
};

static void count_garbage(agent_worker *worker, const char *why)
{
    node_agent *agent = worker->agent;

    agent_set_error(agent, why);
    snprintf(worker->refused_line, sizeof worker->refused_line, "%.255s",
             worker->flight_count > 0 ? why : "");
    worker->garbage++;
    if (worker->garbage == 1 || worker->garbage == GARBAGE_MAX)
        cx_log_write(agent->agents->options.log, CX_WARN, "agent_garbage", "{s:s, s:I, s:o}",
                     "agent", agent->spec->id, "lines", (json_int_t)worker->garbage, "reason",
                     cx_json_text(why));
    if (worker->garbage < GARBAGE_MAX || worker->ending)
        return;
    worker->at_fault = true;
    worker_end_process(worker, false);
}

char *agent_describe_answer(const char *word, cx_bytes reason)
{
    /* By way of JSON, which mends what is no UTF-8. */
    CX_AUTO(cx_json_free)
    json_t *text = cx_json_text_n(reason.size > 0 ? (const char *)reason.data : "",
                                  reason.size < REASON_MAX ? reason.size : REASON_MAX);

    return cx_format(NODE_ANSWERED "%s%s%s", word, reason.size > 0 ? ": " : "",
                     json_string_value(text));
}

static void put_off(agent_worker *worker, size_t at, const node_output *output)
{
    CX_AUTO(cx_json_free) json_t *content = node_payload_to_json(output->content);
    const char *reason = json_is_string(content) ? json_string_value(content) : output->content;
    CX_AUTO(cx_free)
    char *why = agent_describe_answer("later", cx_bytes_of(json_is_null(content) ? "" : reason));

    worker_put_off(worker, at, why, output->pause_ms);
}

static void take_reply(agent_worker *worker, const node_output *output)
{
    const node_agent *agent = worker->agent;
    size_t at = 0;

    while (at < worker->flight_count &&
           strcmp(worker->flights[at].message.id, output->in_reply_to) != 0)
        at++;
    if (at == worker->flight_count) {
        cx_log_write(agent->agents->options.log, CX_WARN, "reply_unknown", "{s:s, s:s}", "agent",
                     agent->spec->id, "message_id", output->in_reply_to);
        if (worker->flight_count > 0)
            snprintf(worker->refused_line, sizeof worker->refused_line,
                     "in_reply_to %.128s names no message in flight", output->in_reply_to);
    } else if (output->later) {
        put_off(worker, at, output);
    } else {
        worker_finish_answered(worker, at, output->content,
                               output->failure ? "the agent answered with a failure" : NULL);
    }
}

/* If the line was meant as an answer, the work is done: doing it again would only bring the same line. */
static void refuse_line(agent_worker *worker, cx_bytes line, const char *why)
{
    node_agent *agent = worker->agent;

    for (size_t at = 0; at < worker->flight_count; at++) {
        const char *id = worker->flights[at].message.id;

        if (!node_output_seems_to_answer(line, id))
            continue;

        CX_AUTO(cx_free) char *error = cx_format("the agent's answer was refused: %s", why);

        agent_set_error(agent, error);
        cx_log_write(agent->agents->options.log, CX_WARN, "answer_refused", "{s:s, s:s, s:o}",
                     "agent", agent->spec->id, "message_id", id, "reason", cx_json_text(why));
        worker_finish_answered(worker, at, NULL, error);
        return;
    }
    count_garbage(worker, why);
}

/* What the agent has sent can't be kept, so the work that it was a part of must not count as done. */
static void refuse_send(agent_worker *worker, const cx_err *err)
{
    node_agent *agent = worker->agent;
    CX_AUTO(cx_free)
    char *error = cx_format("a message of the agent was refused: %s", err->message);

    agent_set_error(agent, error);
    cx_log_write(agent->agents->options.log, CX_WARN, "agent_send_refused", "{s:s, s:o}", "agent",
                 agent->spec->id, "reason", cx_json_text(err->message));
    for (size_t at = worker->flight_count; at-- > 0;)
        worker_finish_answered(worker, at, NULL, error);
}

static bool has_field(const cx_json_fields *fields, const char *key)
{
    cx_bytes value = cx_json_scanned_value(fields, key);

    return value.size > 0 && !cx_bytes_equal(value, cx_bytes_of("null"));
}

static bool is_send_for_later(cx_bytes line)
{
    cx_json_fields fields;

    return cx_json_scan(line, &fields) && has_field(&fields, "receiver") &&
           !has_field(&fields, "in_reply_to") &&
           (has_field(&fields, "delay") || has_field(&fields, "due_at"));
}

void worker_on_line(cx_bytes line, bool is_cut, void *arg)
{
    agent_worker *worker = arg;
    node_agent *agent = worker->agent;
    node_output output = {0};
    cx_err err;

    if (worker->protocol == NODE_PROTOCOL_LINES) {
        if (is_cut)
            line = (cx_bytes){0};
        worker_take_answer(worker, line);
        return;
    }
    if (is_cut) {
        refuse_line(worker, line, "a line is longer than 1 MiB");
        return;
    }
    if (line.size == 0)
        return;
    if (!node_output_parse(line, agent->spec->id, &output, &err)) {
        if (worker->flight_count > 0 && is_send_for_later(line))
            refuse_send(worker, &err);
        else
            refuse_line(worker, line, err.message);
        return;
    }
    worker->garbage = 0;
    agent->active_wall_ms = cx_wall_ms();
    if (output.kind == NODE_OUTPUT_REPLY) {
        take_reply(worker, &output);
    } else {
        agent->pending++;
        if (++agent->sending >= SENDING_MAX)
            node_process_hold(worker->process, true);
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

void worker_on_error_line(cx_bytes line, void *arg)
{
    node_agent *agent = ((agent_worker *)arg)->agent;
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
