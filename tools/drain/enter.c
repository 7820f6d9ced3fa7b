/* enter: refuse new work, hand over what is queued, wait for the rest. */
#include <string.h>
#include <unistd.h>

#include "api/gather.h"
#include "base/text.h"
#include "base/time.h"
#include "drain.h"
#include "lease/client.h"
#include "safety.h"

enum {
    REMARK_MS = 5000,
    LOOK_MS = 3000,   /* a member that doesn't say its state in this time is judged by gossip */
    LEASE_MS = 60000, /* longer than the calls under it take */
};

struct enter_options {
    const char *mode, *suspend_below, *reason, *duration;
    int64_t deadline_ms;
    cx_list allow;
    bool force;
};

static const cx_option options[] = {
    {"mode", CX_CHOICE(struct enter_options, mode), "drain|maintenance", "drain", "the new state"},
    {"deadline", CX_DURATION(struct enter_options, deadline_ms), "DUR", "60s",
     "how long to wait; after that the node goes on draining"},
    /* As text: one that was left out and one of 0s are not the same. */
    {"duration", CX_TEXT(struct enter_options, duration), "DUR", NULL,
     "how long the maintenance lasts; default: until caxton drain exit, with alerts silenced for "
     "2h"},
    {"allow", CX_LIST(struct enter_options, allow), "OP,OP", NULL,
     "maintenance allows these only: send, deploy, remove, restart, suspend, resume, retry, "
     "checkpoint, lease"},
    {"suspend-below", CX_CHOICE(struct enter_options, suspend_below), "low|normal|critical",
     "normal", "suspend agents of a lower priority when the drain is complete"},
    {"reason", CX_TEXT(struct enter_options, reason), "TEXT", "",
     "the reason, which others can see"},
    {"force", CX_FLAG(struct enter_options, force), NULL, NULL,
     "drain even if another node is drained or begins to drain, or the majority is lost"},
    {0},
};

static json_t *allow_list(const cx_list *texts)
{
    json_t *list = json_array();

    for (size_t i = 0; i < texts->count; i++)
        for (const char *text = texts->items[i]; text;) {
            size_t size = strcspn(text, ",");

            if (size > 0)
                json_array_append_new(list, cx_json_text_n(text, size));
            text = text[size] ? text + size + 1 : NULL;
        }
    return list;
}

/* Reads how long the maintenance lasts; 0: no end. A duration of 0 is refused: it would mean "no
 * end", the opposite of what was typed. */
static bool read_duration(const struct enter_options *option, bool maintenance, int64_t *ms,
                          cx_err *err)
{
    *ms = 0;
    if (!maintenance && (option->duration != NULL || option->allow.count > 0)) {
        cx_fail(err, CX_USAGE, "--duration and --allow belong to --mode maintenance");
        return cx_hint(err, "a plain drain ends by caxton drain exit");
    }
    if (option->duration == NULL)
        return true;
    if (!cx_duration_parse(option->duration, ms, err)) {
        err->code = CX_USAGE;
        return cx_wrap(err, "--duration");
    }
    if (*ms > 0)
        return true;
    cx_fail(err, CX_USAGE, "--duration %s: must be longer than 0", option->duration);
    return cx_hint(err, "without --duration it lasts until caxton drain exit ends it");
}

static bool request_of(const struct enter_options *option, json_t **request, cx_err *err)
{
    bool maintenance = strcmp(option->mode, "maintenance") == 0;
    int64_t duration_ms = 0;

    if (!read_duration(option, maintenance, &duration_ms, err))
        return false;
    *request = json_pack("{s:s, s:s, s:s}", "mode", option->mode, "suspend_below",
                         option->suspend_below, "reason", option->reason);
    if (maintenance) {
        json_object_set_new(*request, "duration_ms", json_integer((json_int_t)duration_ms));
        json_object_set_new(*request, "allow", allow_list(&option->allow));
    }
    return true;
}

/* The members that have a say, and how many the cluster counts as. */
struct members {
    cx_api_nodes nodes;
    int64_t expected;
};

static void free_members(struct members *members)
{
    cx_api_nodes_free(&members->nodes);
}

/* The node itself checks the request and who asks, and what it would do. */
static bool ask_node(const cx_run *run, cx_api *api, const cx_api_node *node, const json_t *request,
                     bool dry_run, json_t **answer, cx_err *err)
{
    return cx_api_call(api, node, "POST",
                       dry_run ? "/api/v1/node/drain?dry_run=1" : "/api/v1/node/drain", request,
                       cx_timeout_within(run, DRAIN_CALL_MS), answer, err);
}

/* Asks the nodes themselves for their state, because gossip may not have spread the last drain
 * yet. */
static bool check_guard(const cx_run *run, cx_api *api, const cx_api_node *node,
                        const struct members *members, const char *node_id, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *cluster = NULL;
    CX_AUTO(cx_gathered_free) cx_gathered states = {0};

    if (!cx_api_call(api, node, "GET", "/api/v1/cluster", NULL,
                     cx_timeout_within(run, DRAIN_CALL_MS), &cluster, err) ||
        !cx_api_gather(api, &members->nodes, "/api/v1/node/drain", LOOK_MS, &states, err))
        return false;
    for (size_t i = 0; i < states.count; i++)
        if (states.answers[i])
            drain_guard_set_state(cluster, cx_json_text_or_empty(states.answers[i], "node_id"),
                                  cx_json_text_or_empty(states.answers[i], "state"));
    return drain_guard(cluster, node_id, err);
}

/* Runs the check and the drain under a lease of the cluster, so that only one drain at a time
 * does this. Else two drains that begin at the same moment could each find the other node still
 * working. */
static bool drain_under_lease(const cx_run *run, cx_api *api, const cx_api_node *node,
                              const struct members *members, const char *node_id,
                              const json_t *request, json_t **answer, cx_err *err)
{
    CX_AUTO(cx_lease_close) cx_lease_client *lease = NULL;
    CX_AUTO(cx_free) char *reason = cx_format("cx-drain enter %s", node_id);
    CX_AUTO(cx_free) char *owner = NULL;
    cx_lease_request lease_request = {.name = "drain", .reason = reason, .ttl_ms = LEASE_MS};
    cx_err ignored = {0};

    if (!cx_mark_of(getpid(), &lease_request.mark, err))
        return false;
    lease_request.owner = owner = cx_mark_owner(&lease_request.mark);
    if (!cx_lease_open(api, &members->nodes, members->expected, &lease_request, &lease, err) ||
        !cx_lease_acquire(lease, 0, NULL, NULL, err))
        return cx_hint(err, "try again, or --force");

    bool done = check_guard(run, api, node, members, node_id, err) && cx_lease_tend(lease, err) &&
                ask_node(run, api, node, request, false, answer, err);

    (void)!cx_lease_release(lease, &ignored); /* else it runs out by itself */
    return done;
}

/* Until nothing is left, or the deadline has passed. */
static bool wait_drained(cx_run *run, cx_api *api, const cx_api_node *node, int64_t deadline_ms,
                         json_t **document, cx_err *err)
{
    int64_t remark_ms = cx_now_ms() + REMARK_MS;

    for (;;) {
        cx_json_free(document);
        if (!drain_look(api, node, drain_look_ms(deadline_ms), document, err))
            return false;
        if (!cx_json_has_text(*document, "state", "draining") || cx_now_ms() >= deadline_ms)
            return true;
        if (cx_now_ms() >= remark_ms) {
            cx_remark(run, "%s: %lld messages left", cx_api_node_name(node),
                      (long long)cx_json_int_or_zero(*document, "remaining"));
            remark_ms = cx_now_ms() + REMARK_MS;
        }
        if (!drain_pause(err))
            return false;
    }
}

/* First tries without the lease: a drain that is refused anyway must not make others wait. */
static bool start_guarded(cx_run *run, cx_api *api, const cx_api_node *node, const char *node_id,
                          const json_t *request, json_t **answer, cx_err *err)
{
    CX_AUTO(free_members) struct members members = {0};

    if (!cx_lease_granters(api, CX_LEASE_CALL_MS, &members.nodes, &members.expected, err) ||
        !check_guard(run, api, node, &members, node_id, err) ||
        !ask_node(run, api, node, request, true, answer, err))
        return false;
    if (run->dry_run)
        return true;
    cx_json_free(answer);
    return drain_under_lease(run, api, node, &members, node_id, request, answer, err);
}

/* Names the host's services that have a `drain` command and are in service, since a drain of the
 * node leaves them in their load balancer. */
static void note_serving(const cx_run *run, cx_api *api, const cx_api_node *node, json_t *document)
{
    CX_AUTO(cx_json_free) json_t *status = NULL;
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    json_t *names, *service;
    cx_err ignored = {0};
    size_t at;

    if (!cx_api_call(api, node, "GET", "/api/v1/node", NULL, cx_timeout_within(run, LOOK_MS),
                     &status, &ignored))
        return;
    names = json_array();
    json_array_foreach (json_object_get(json_object_get(status, "services"), "services"), at,
                        service) {
        const char *name = cx_json_text_or_empty(service, "service");

        if (!json_is_true(json_object_get(json_object_get(service, "outline"), "has_drain")) ||
            !cx_json_has_text(service, "state", "active") ||
            !cx_check_id("service", name, &ignored))
            continue;
        cx_buffer_addf(&text, "%s%s", text.size > 0 ? ", " : "", name);
        json_array_append_new(names, json_string(name));
    }
    json_object_set_new(document, "still_serving", names);
    /* Procedures ask for --json, and may drain the services next. */
    if (text.size > 0 && (run->table || !run->is_format_given))
        cx_remark(run,
                  "%s: these services still get traffic: %s. To drain them, too: sudo caxton "
                  "maintenance mode enter %s",
                  cx_api_node_name(node), (const char *)text.data,
                  cx_json_text_or_empty(document, "node_id"));
}

static bool drain_one(cx_run *run, const struct enter_options *option, const json_t *request,
                      cx_api *api, const cx_api_node *node, json_t **document, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *before = NULL;
    CX_AUTO(cx_json_free) json_t *entered = NULL;
    int64_t deadline_ms = cx_now_ms() + option->deadline_ms;

    if (!drain_look(api, node, cx_timeout_within(run, DRAIN_CALL_MS), &before, err))
        return false;

    const char *node_id = cx_json_text_or_empty(before, "node_id");
    bool guarded = !option->force && cx_json_has_text(before, "state", "active");

    if (!(guarded ? start_guarded(run, api, node, node_id, request, &entered, err)
                  : ask_node(run, api, node, request, run->dry_run, &entered, err)))
        return false;
    if (run->dry_run) {
        *document = CX_TAKE(entered);
        return true;
    }

    bool changed = json_is_true(json_object_get(entered, "changed"));

    if (!wait_drained(run, api, node, deadline_ms, document, err))
        return false;
    if (cx_json_int_or_zero(*document, "delayed") > 0)
        cx_remark(run, "%s: %lld delayed messages stay on the node, and need it when they are due",
                  cx_api_node_name(node), (long long)cx_json_int_or_zero(*document, "delayed"));
    if (cx_json_int_or_zero(*document, "kept") > 0)
        cx_remark(run, "%s: %lld messages stay on the node until their receivers are back",
                  cx_api_node_name(node), (long long)cx_json_int_or_zero(*document, "kept"));
    json_object_set(*document, "silence", json_object_get(entered, "silence"));
    json_object_set_new(*document, "changed", json_boolean(changed));
    run->answer_no |= cx_json_has_text(*document, "state", "draining");
    return true;
}

static bool enter_drain(cx_run *run, const void *parsed, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *request = NULL;
    CX_AUTO(cx_api_scope_close) cx_api_scope scope = {0};
    CX_AUTO(cx_json_free) json_t *documents = json_array();

    if (!request_of(parsed, &request, err) || !drain_open(run, false, &scope, err))
        return false;
    for (size_t i = 0; i < scope.nodes.count; i++) {
        json_t *document = NULL;

        if (!drain_one(run, parsed, request, scope.api, &scope.nodes.items[i], &document, err)) {
            cx_json_free(&document);
            return drain_wrap(err, "drain", &scope.nodes.items[i]);
        }
        note_serving(run, scope.api, &scope.nodes.items[i], document);
        json_array_append_new(documents, document);
    }
    return drain_emit(run, documents, err);
}

const cx_command drain_enter = {
    .name = "enter",
    .arguments = "[NODE|-]",
    .arguments_max = 1,
    .ids = {.kind = "node", .mode = CX_IDS_NODES},
    .summary = "pass new work on, hand over what is queued, wait for the rest",
    .description =
        "Exit 1 when the deadline passes with work left: the node goes on draining; caxton drain "
        "wait waits for it, caxton drain exit takes it back. It does not wait for messages that "
        "are not due: `delayed` counts those that stay. Nor does it wait for those that it keeps "
        "for a receiver that is drained or away: `kept`. Refused (75) when another node is out of "
        "service or a majority would be lost. If two drains begin at the same moment, one is "
        "refused: each needs the cluster's lease `drain` for a moment, to check and change the "
        "state. Maintenance silences the alerts about the host; a plain drain silences nothing. "
        "It drains no service: `still_serving` names those that have `drain` and get traffic.",
    .options = options,
    .options_size = sizeof(struct enter_options),
    .changes = true,
    .run = enter_drain,
};
