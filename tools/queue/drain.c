/* drain: wait until the queues are empty. */
#include <inttypes.h>

#include "base/text.h"
#include "base/time.h"
#include "queue.h"

enum { DRAIN_MS = 60000, LOOK_MS = 100, LOOK_MS_MAX = 1000, REMARK_MS = 5000 };

struct drain_options {
    cx_target target;
    const char *agent;
};

static const cx_option options[] = {
    CX_TARGET_OPTIONS(struct drain_options, target),
    {"agent", CX_TEXT(struct drain_options, agent), "AGENT", NULL,
     "wait for this agent's queue only"},
    {0},
};

typedef struct backlog {
    json_t *full;                  /* the queues that are not empty yet */
    json_int_t remaining, delayed; /* what is due in them, and what is not, in any */
    bool has_queue;
} backlog;

static void backlog_free(backlog *left)
{
    cx_json_free(&left->full);
}

static backlog count_backlog(const cx_gathered *gathered, const cx_api_nodes *nodes,
                             const char *agent)
{
    CX_AUTO(cx_json_free) json_t *all = cx_gathered_list(gathered, nodes, "queues");
    backlog left = {.full = json_array()};
    size_t at;
    json_t *queue;

    json_array_foreach (all, at, queue) {
        json_int_t waiting = cx_api_count(queue, "queued") + cx_api_count(queue, "in_flight");

        if (agent != NULL && !cx_json_has_text(queue, "agent", agent))
            continue;
        left.has_queue = true;
        left.remaining += waiting;
        left.delayed += cx_api_count(queue, "delayed");
        if (waiting > 0)
            json_array_append(left.full, queue);
    }
    return left;
}

static void report_waiting(const cx_run *run, const json_t *full, json_int_t remaining)
{
    const json_t *first = json_array_get(full, 0);

    cx_remark(run, "waiting for %" JSON_INTEGER_FORMAT " messages in %zu queues (%s on %s first)",
              remaining, json_array_size(full), cx_json_text_or_empty(first, "agent"),
              cx_json_text_or_empty(first, "node_id"));
}

/* A node that can't be asked may hold messages: then nothing is known to be empty. */
static bool find_full_queues(cx_api_scope *scope, const char *agent, int64_t timeout_ms,
                             backlog *left, cx_err *err)
{
    CX_AUTO(cx_gathered_free) cx_gathered gathered = {0};

    if (!cx_api_gather(scope->api, &scope->nodes, "/api/v1/queues", timeout_ms, &gathered, err))
        return false;
    for (size_t i = 0; i < gathered.count; i++) {
        if (gathered.answers[i] == NULL) {
            *err = gathered.errors[i];
            return false;
        }
    }
    backlog_free(left);
    *left = count_backlog(&gathered, &scope->nodes, agent);
    return true;
}

static bool drain_queues(cx_run *run, const void *parsed, cx_err *err)
{
    const struct drain_options *option = parsed;
    CX_AUTO(cx_api_scope_close) cx_api_scope scope = {0};
    CX_AUTO(backlog_free) backlog left = {0};
    CX_AUTO(cx_json_free) json_t *document = NULL;
    int64_t started_ms = cx_now_ms(), remarked_ms = started_ms, now_ms = started_ms;
    int64_t deadline_ms = started_ms + cx_timeout_or(run, DRAIN_MS);
    int64_t pause_ms = LOOK_MS;

    if ((option->agent != NULL && !cx_check_id("agent", option->agent, err)) ||
        !cx_api_scope_open(run, &option->target, &scope, err))
        return false;
    for (;;) {
        if (!find_full_queues(&scope, option->agent, CX_API_TIMEOUT_MS, &left, err))
            return false;
        now_ms = cx_now_ms();
        if (left.remaining == 0 || now_ms >= deadline_ms)
            break;
        if (now_ms - remarked_ms >= REMARK_MS) {
            report_waiting(run, left.full, left.remaining);
            remarked_ms = now_ms;
        }
        if (!cx_api_pause(pause_ms < deadline_ms - now_ms ? pause_ms : deadline_ms - now_ms, err))
            return false;
        pause_ms = pause_ms * 2 < LOOK_MS_MAX ? pause_ms * 2 : LOOK_MS_MAX;
    }
    if (!left.has_queue)
        queue_remark_none_here(run, &option->target, "queue", option->agent);
    document = json_pack("{s:b, s:I, s:I, s:o, s:O}", "drained", left.remaining == 0, "remaining",
                         left.remaining, "delayed", left.delayed, "waited_seconds",
                         cx_json_figure((double)(now_ms - started_ms) / 1000), "queues", left.full);
    run->answer_no = left.remaining > 0;
    return cx_emit(run, document, err);
}

const cx_command queue_drain = {
    .name = "drain",
    .arguments = "[NODE|-]",
    .arguments_max = 1,
    .ids = {.kind = "node", .mode = CX_IDS_NODES},
    .summary = "wait until the queues are empty",
    .description =
        "It does not wait for delayed messages, not even for their next attempts; \"delayed\" says "
        "how many there are. New messages are still delivered: caxton drain enter holds them back. "
        "Exit status 1 and \"remaining\": --timeout (60s) passed first.",
    .options = options,
    .options_size = sizeof(struct drain_options),
    .run = drain_queues,
};
