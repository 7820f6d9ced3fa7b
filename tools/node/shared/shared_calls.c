/* The calls of the queue as steps for the store, and what its answers mean. */
#include <assert.h>
#include <string.h>

#include "base/time.h"
#include "shared_private.h"
#include "steps.h"

/* This statement reads only as much content as fits: the size of a text is known without reading it. `place` gives the
 * columns of cx2.place() for its_seq. */
static const char list_sql[] =
    "SELECT number, row_to_json(entry) FROM cx.store, ("
    " SELECT step.number, its_seq, size <= ($2::json -> 0 ->> 'small_bytes')::bigint OR"
    "  sum(size) OVER (ORDER BY its_seq DESC) <= ($2::json -> 0 ->> 'bytes_max')::bigint AS fits"
    " FROM json_populate_recordset(NULL::cx.step, $2::json) step, cx.list($1, step) its_seq,"
    "  LATERAL (SELECT (SELECT octet_length(content) FROM cx.message WHERE seq = its_seq) +"
    "   coalesce((SELECT octet_length(reply) FROM cx.outcome WHERE seq = its_seq), 0) AS size) s"
    ") listed, LATERAL ("
    " SELECT m.id, m.receiver, m.sender, m.conversation_id, m.performative, m.hops, "
    "m.accepted_at,"
    "  CASE WHEN fits THEN m.content END AS content, CASE WHEN fits THEN p.reply END AS reply,"
    "  l.agent, coalesce(p.node, l.holder) AS host, p.done_at, p.error, p.state, p.attempts,"
    "  p.started_at, p.due_at"
    " FROM cx.message m, LATERAL cx2.place(its_seq) p,"
    "  LATERAL (SELECT agent, holder FROM cx.lane WHERE id = p.lane OFFSET 0) l"
    " WHERE m.seq = its_seq OFFSET 0"
    ") entry ORDER BY its_seq DESC";

/* One call. Which callback it has follows from job.done. */
typedef struct call {
    shared_job job;
    node_shared *shared;
    node_message *messages; /* accept */
    size_t count;
    char *lane;    /* take, claim */
    int64_t fence; /* take, claim */
    char *id;      /* of a message that is no longer in flight afterwards */
    char *sql;     /* free id */
    json_t *step;  /* drop: what it asks for next */
    union {
        node_queue_accepted *accepted;
        node_queue_found *found;
        node_queue_changed *changed;
        node_queue_measured *measured;
    };
    void *arg;
} call;

typedef void call_done(shared_job *job, const json_t *answers, const cx_err *err);

static call *new_call(node_queue *queue, shared_outage_rule outage_rule, call_done *done, void *arg)
{
    call *started = cx_alloc(1, sizeof *started);

    started->job = (shared_job){.outage_rule = outage_rule, .done = done};
    started->shared = (node_shared *)queue;
    started->arg = arg;
    return started;
}

static void free_call(call *ended)
{
    cx_free(&ended->lane);
    cx_free(&ended->id);
    cx_free(&ended->sql);
    cx_json_free(&ended->step);
    cx_free(&ended);
}

/* ---- steps and answers */

static json_t *list_of(json_t *step)
{
    return json_pack("[o]", step);
}

/* A lane is known by its agent and its home: the node of a pinned agent, or "". */
static const char *home_of(const node_shared *shared, int64_t fence)
{
    return fence == 0 ? shared->options.node_id : "";
}

static node_message *read_messages(const json_t *answers)
{
    node_message *messages = cx_alloc(json_array_size(answers) + 1, sizeof *messages);

    for (size_t i = 0; i < json_array_size(answers); i++)
        messages[i] = step_read_message(shared_answer_text(answers, i));
    return messages;
}

/* Whether this answer is a refusal; err then says why. */
static bool is_refusal(const call *ended, const json_t *answers, size_t at, cx_err *err)
{
    const char *text = shared_answer_text(answers, at);
    CX_AUTO(cx_json_free) json_t *body = NULL;
    const json_t *refusal;

    if (text == NULL || (strstr(text, "\"refusal\"") == NULL && strstr(text, "\"newest\"") == NULL))
        return false; /* most answers are not worth parsing */
    body = shared_answer_parse(answers, at);
    if ((refusal = json_object_get(body, "refusal")) != NULL)
        return !cx_err_from_json(refusal, err);
    return json_object_get(body, "newest") != NULL &&
           !queue_refuse_fence(&ended->shared->queue, ended->lane, ended->fence,
                               cx_json_int_or_zero(body, "newest"), err);
}

static cx_buffer *begin_step(call *started)
{
    return shared_link_begin_step(started->shared->writer, &started->job);
}

/* ---- what is in flight here, for the next greeting */

static void hold_message(node_shared *shared, const char *id)
{
    size_t *times = cx_map_get(shared->held, id);

    if (times == NULL) {
        times = cx_alloc(1, sizeof *times);
        cx_map_put(shared->held, id, times);
    }
    (*times)++;
}

static void release_message(node_shared *shared, const char *id)
{
    size_t *times = cx_map_get(shared->held, id);

    shared->ended++;
    if (times == NULL || --*times > 0)
        return;
    cx_map_remove(shared->held, id);
    cx_free(&times);
}

/* ---- accept */

/* Whether this same call has stored the message already, in a commit whose answer was lost. */
static bool is_own_commit(const call *ended, const node_message *sent, const node_message *kept)
{
    return ended->job.sent > 1 && kept->accepted_at_ms == sent->accepted_at_ms &&
           kept->done_at_ms == 0 && kept->hops != NULL && sent->hops != NULL &&
           strcmp(kept->hops, sent->hops) == 0;
}

static void read_acceptance(const call *ended, const node_message *sent, const json_t *answers,
                            size_t at, node_acceptance *result)
{
    if (is_refusal(ended, answers, at, &result->err))
        return;
    result->message = step_read_message(shared_answer_text(answers, at));
    result->duplicate = !is_own_commit(ended, sent, &result->message);
    if (!result->duplicate)
        node_message_free(&result->message);
}

static void accept_done(shared_job *job, const json_t *answers, const cx_err *err)
{
    call *ended = (call *)job;
    CX_AUTO(cx_free) node_acceptance *results = cx_alloc(ended->count, sizeof *results);

    for (size_t i = 0; i < json_array_size(answers); i++) {
        size_t at = (size_t)json_integer_value(json_array_get(json_array_get(answers, i), 0));

        read_acceptance(ended, &ended->messages[at], answers, i, &results[at]);
    }
    for (size_t i = 0; i < ended->count; i++) {
        node_message *sent = &ended->messages[i];

        queue_lane(&ended->shared->queue, sent->lane)->accepting--;
        queue_forget_empty(&ended->shared->queue, sent->lane);
        if (err != NULL)
            results[i].err = *err;
        if (err != NULL && job->sent > 0)
            cx_hint(&results[i].err, "it may be stored: try again in a second, with message_id %s",
                    sent->id);
        /* The caller may route it again. */
        *(results[i].duplicate ? &results[i].repeated : &results[i].message) = *sent;
        *sent = (node_message){0};
    }
    ended->accepted(results, ended->count, ended->arg);
    for (size_t i = 0; i < ended->count; i++) {
        node_message_free(&results[i].message);
        node_message_free(&results[i].repeated);
    }
    node_messages_free(ended->messages, ended->count);
    free_call(ended);
}

void shared_accept(node_queue *queue, node_message *messages, size_t count,
                   node_queue_accepted *done, void *arg)
{
    /* An agent's messages wait while the store is away. So they keep their order, and are stored before its answer. */
    call *started =
        new_call(queue, messages[0].from_agent ? SHARED_LASTING : SHARED_HURRIED, accept_done, arg);

    started->messages = messages;
    started->count = count;
    started->accepted = done;
    for (size_t i = 0; i < count; i++) {
        const node_message *message = &messages[i];
        cx_buffer *step = begin_step(started);
        const char *host = message->host != NULL ? message->host : started->shared->options.node_id;

        step_add_message(step, "accept", message);
        step_add_text(step, "home", message->placed ? "" : host);
        if (message->awaited)
            step_add_flag(step, "awaited", true);
        if (message->from_agent)
            step_add_flag(step, "from_agent", true);
        cx_buffer_add_text(step, "}");
        queue_lane(queue, message->lane)->accepting++;
    }
    shared_link_add(started->shared->writer, &started->job, NULL);
}

/* ---- take */

static void take_done(shared_job *job, const json_t *answers, const cx_err *err)
{
    call *ended = (call *)job;
    size_t count = json_array_size(answers);
    node_message *messages;
    cx_err refusal;

    if (is_refusal(ended, answers, 0, &refusal)) {
        err = &refusal;
        answers = NULL;
        count = 0;
    }
    messages = read_messages(answers);
    for (size_t i = 0; i < count; i++)
        hold_message(ended->shared, messages[i].id);
    ended->found(messages, count, err, ended->arg);
    node_messages_free(messages, count);
    free_call(ended);
}

void shared_take(node_queue *queue, const char *lane_name, int64_t fence, size_t limit,
                 bool in_order, node_queue_taken *done, void *arg)
{
    call *started = new_call(queue, SHARED_EXACT, take_done, arg);

    started->lane = cx_strdup(lane_name);
    started->fence = fence;
    started->found = done;
    shared_link_add(started->shared->writer, &started->job,
                    json_pack("[{s:s, s:s, s:s, s:I, s:I, s:I, s:b}]", "verb", "take", "agent",
                              lane_name, "home", home_of(started->shared, fence), "fence",
                              (json_int_t)fence, "amount", (json_int_t)limit, "at",
                              (json_int_t)cx_wall_ms(), "in_order", in_order));
}

/* ---- other changes */

static void change_done(shared_job *job, const json_t *answers, const cx_err *err)
{
    call *ended = (call *)job;
    cx_err refusal;

    if (ended->id != NULL)
        release_message(ended->shared, ended->id);
    if (is_refusal(ended, answers, 0, &refusal))
        err = &refusal;
    if (ended->changed != NULL)
        ended->changed(err == NULL && json_array_size(answers) > 0, err, ended->arg);
    free_call(ended);
}

void shared_change(node_shared *shared, json_t *steps, shared_outage_rule outage_rule,
                   node_queue_changed *done, void *arg)
{
    call *started = new_call(&shared->queue, outage_rule, change_done, arg);

    started->changed = done;
    shared_link_add(shared->writer, &started->job, steps);
}

void shared_import(node_shared *shared, const node_message *messages, size_t count,
                   node_queue_changed *done, void *arg)
{
    call *started = new_call(&shared->queue, SHARED_LASTING, change_done, arg);

    started->changed = done;
    for (const node_message *message = messages; message < messages + count; message++) {
        cx_buffer *step = begin_step(started);

        step_add_message(step, "import", message);
        step_add_number(step, "amount", cx_wall_ms());
        step_add_text(step, "state", node_message_state_word(message->state));
        step_add_text(step, "reply", message->reply);
        step_add_text(step, "error", message->error);
        step_add_number(step, "attempts", message->attempts);
        step_add_number(step, "started_at", message->started_at_ms);
        step_add_number(step, "done_at", message->done_at_ms);
        cx_buffer_add_text(step, "}");
    }
    shared_link_add(shared->writer, &started->job, NULL);
}

/* A call after which the message is no longer in flight. */
static call *end_flight(node_queue *queue, const char *id, node_queue_changed *done, void *arg)
{
    call *started = new_call(queue, SHARED_LASTING, change_done, arg);

    started->id = cx_strdup(id);
    started->changed = done;
    return started;
}

/* The name of the node's total that counts this outcome. */
static const char *total_of(const node_outcome *outcome)
{
    switch (outcome->state) {
    case NODE_DELAYED:
    case NODE_QUEUED: return "retried";
    case NODE_FAILED: return "failed";
    case NODE_DONE: return outcome->done_before ? "duplicates" : "processed";
    case NODE_CANCELLED:
    case NODE_IN_FLIGHT: break;
    }
    return NULL;
}

void shared_finish(node_queue *queue, const node_outcome *outcome, node_queue_changed *done,
                   void *arg)
{
    call *started = end_flight(queue, outcome->id, done, arg);
    cx_buffer *step = begin_step(started);

    assert(outcome->state != NODE_IN_FLIGHT && outcome->state != NODE_CANCELLED);
    step_add_text(step, "verb", "finish");
    step_add_text(step, "id", outcome->id);
    step_add_text(step, "agent", outcome->lane);
    step_add_number(step, "fence", outcome->fence);
    step_add_text(step, "state", node_message_state_word(outcome->state));
    step_add_text(step, "total", total_of(outcome));
    step_add_text(step, "reply", outcome->reply);
    step_add_text(step, "error", outcome->error);
    step_add_number(step, "at", cx_wall_ms());
    if (outcome->state != NODE_DONE)
        step_add_flag(step, "undelivered", outcome->undelivered);
    if (outcome->due_at_ms != 0)
        step_add_number(step, "due_at", outcome->due_at_ms);
    cx_buffer_add_text(step, "}");
    shared_link_add(started->shared->writer, &started->job, NULL);
}

void node_shared_pass(node_shared *shared, const node_message *message, const char *agent,
                      const char *host, node_queue_changed *done, void *arg)
{
    shared_link_add(shared->writer, &end_flight(&shared->queue, message->id, done, arg)->job,
                    json_pack("[{s:s, s:s, s:s, s:s, s:s, s:b}]", "verb", "pass", "id", message->id,
                              "agent", agent, "home", host != NULL ? host : "", "receiver",
                              message->lane + strlen(NODE_LANE_OUT), "from_agent", true));
}

void node_shared_pass_delayed(node_shared *shared, const char *receiver, const char *agent,
                              const char *host, node_queue_changed *done, void *arg)
{
    shared_change(shared,
                  json_pack("[{s:s, s:s, s:s, s:s, s:b}]", "verb", "pass_delayed", "agent", agent,
                            "home", host != NULL ? host : "", "receiver", receiver, "from_agent",
                            true),
                  SHARED_HURRIED, done, arg);
}

void node_shared_follow(node_shared *shared, const char *agent, const char *host,
                        node_queue_changed *done, void *arg)
{
    json_object_del(shared->homes, agent);
    shared_change(shared,
                  json_pack("[{s:s, s:s, s:s}]", "verb", "gather", "agent", agent, "home",
                            host != NULL ? host : ""),
                  SHARED_HURRIED, done, arg);
}

void node_shared_claim(node_shared *shared, const char *agent, int64_t fence)
{
    call *started = new_call(&shared->queue, SHARED_LASTING, change_done, NULL);

    started->lane = cx_strdup(agent);
    started->fence = fence;
    shared_link_add(shared->writer, &started->job,
                    json_pack("[{s:s, s:s, s:s, s:I}]", "verb", "claim", "agent", agent, "home",
                              home_of(shared, fence), "fence", (json_int_t)fence));
    json_object_set_new(shared->homes, agent, json_string(home_of(shared, fence)));
    shared_due_expect(shared, agent);
}

void shared_retry(node_queue *queue, const char *id, node_queue_changed *done, void *arg)
{
    shared_change(
        (node_shared *)queue,
        json_pack("[{s:s, s:s, s:I}]", "verb", "retry", "id", id, "at", (json_int_t)cx_wall_ms()),
        SHARED_HURRIED, done, arg);
}

void shared_cancel(node_queue *queue, const char *id, node_queue_changed *done, void *arg)
{
    shared_change(
        (node_shared *)queue,
        json_pack("[{s:s, s:s, s:I}]", "verb", "cancel", "id", id, "at", (json_int_t)cx_wall_ms()),
        SHARED_HURRIED, done, arg);
}

/* It changes no lane and no count, so it needs neither a lock nor a verb of cx.work(). */
void shared_free_id(node_queue *queue, const char *id, node_queue_changed *done, void *arg)
{
    call *started = new_call(queue, SHARED_HURRIED, change_done, arg);

    started->changed = done;
    assert(node_check_message_id(id, &(cx_err){0})); /* so it has no quote */
    started->sql = cx_format(
        "UPDATE cx.message m SET id = " QUEUE_FREED_ID_SQL " WHERE id = '%s'"
        " AND EXISTS (SELECT FROM cx.outcome o WHERE o.seq = m.seq AND state = 'cancelled')",
        id);
    started->job.command = started->sql;
    shared_link_add(started->shared->writer, &started->job, NULL);
}

static void drop_done(shared_job *job, const json_t *answers, const cx_err *err);

static void drop_some(node_queue *queue, json_t *step, node_queue_changed *done, void *arg)
{
    call *started = new_call(queue, SHARED_LASTING, drop_done, arg);

    started->step = step;
    started->changed = done;
    shared_link_add(started->shared->writer, &started->job, list_of(json_copy(step)));
}

/* A long queue is dropped in many steps: see cx.drop. */
static void drop_done(shared_job *job, const json_t *answers, const cx_err *err)
{
    call *ended = (call *)job;

    if (json_array_size(answers) > 0) {
        CX_AUTO(cx_json_free) json_t *body = shared_answer_parse(answers, 0);

        json_object_set_new(ended->step, "amount",
                            json_integer(cx_json_int_or_zero(body, "last_seq")));
        ended->shared->ended++;
        drop_some(&ended->shared->queue, CX_TAKE(ended->step), ended->changed, ended->arg);
    } else if (ended->changed != NULL) {
        ended->changed(err == NULL && json_object_get(ended->step, "amount") != NULL, err,
                       ended->arg);
    }
    free_call(ended);
}

void shared_drop(node_queue *queue, const char *lane_name, const char *error,
                 node_queue_changed *done, void *arg)
{
    json_object_del(((node_shared *)queue)->homes, lane_name);
    drop_some(queue,
              json_pack("{s:s, s:s, s:s, s:I}", "verb", "drop", "agent", lane_name, "error", error,
                        "at", (json_int_t)cx_wall_ms()),
              done, arg);
}

/* ---- reads */

static void start_read(call *started, json_t *steps)
{
    shared_link_add(started->shared->reader, &started->job, steps);
}

static void find_done(shared_job *job, const json_t *answers, const cx_err *err)
{
    call *ended = (call *)job;
    node_message *messages = read_messages(answers);

    ended->found(messages, json_array_size(answers), err, ended->arg);
    node_messages_free(messages, json_array_size(answers));
    free_call(ended);
}

void shared_find(node_queue *queue, const char *id, node_queue_found *done, void *arg)
{
    call *started = new_call(queue, SHARED_HURRIED, find_done, arg);

    started->found = done;
    start_read(started, json_pack("[{s:s, s:s}]", "verb", "find", "id", id));
}

void shared_list(node_queue *queue, const node_query *query, node_queue_found *done, void *arg)
{
    call *started = new_call(queue, SHARED_HURRIED, find_done, arg);

    started->found = done;
    started->job.command = list_sql;
    start_read(started,
               json_pack("[{s:i, s:i, s:s*, s:o, s:o, s:I}]", "small_bytes", NODE_LIST_SMALL_BYTES,
                         "bytes_max", NODE_LIST_BYTES_MAX, "state", query->state, "conversation_id",
                         cx_json_text(query->conversation), "agent", cx_json_text(query->lane),
                         "amount", (json_int_t)query->limit));
}

static void measure_done(shared_job *job, const json_t *answers, const cx_err *err)
{
    call *ended = (call *)job;
    CX_AUTO(cx_list_free) cx_list lanes = {0};
    CX_AUTO(cx_free) int64_t *oldest_ms = cx_alloc(json_array_size(answers) + 1, sizeof *oldest_ms);
    int64_t lost = 0, now_ms = cx_wall_ms();

    for (size_t i = 0; i < json_array_size(answers); i++) {
        CX_AUTO(cx_json_free) json_t *body = shared_answer_parse(answers, i);
        int64_t accepted_ms = cx_json_int_or_zero(body, "accepted_at");

        lost += cx_json_int_or_zero(body, "lost");
        if (accepted_ms <= 0 || accepted_ms > now_ms) /* by the clock of another node */
            continue;
        oldest_ms[lanes.count] = now_ms - accepted_ms;
        cx_list_add(&lanes, cx_json_text_or_empty(body, "agent"));
    }
    ended->measured(&lanes, oldest_ms, lost, err, ended->arg);
    free_call(ended);
}

void shared_measure(node_queue *queue, bool counts_lost, node_queue_measured *done, void *arg)
{
    call *started = new_call(queue, SHARED_HURRIED, measure_done, arg);
    json_t *steps = json_pack("[{s:s, s:I}]", "verb", "measure", "at", (json_int_t)cx_wall_ms());

    if (counts_lost)
        json_array_append_new(steps, json_pack("{s:s}", "verb", "count_lost"));
    started->measured = done;
    start_read(started, steps);
}
