/* For commands that change agents: sends the changes, waits for them, prints the result. */
#include <string.h>

#include "agents.h"
#include "base/text.h"
#include "base/time.h"

enum { LOOK_MS = 50, LOOK_MS_MAX = 500, START_MS = 10000 };

static void open_lists(agents_change *change)
{
    if (change->agents != NULL)
        return;
    change->agents = json_array();
    change->errors = json_array();
}

void agents_change_free(agents_change *change)
{
    cx_json_free(&change->agents);
    cx_json_free(&change->errors);
}

void agents_change_add(agents_change *change, const cx_api_node *node, const char *id,
                       json_t *agent, bool changed)
{
    json_t *item =
        json_pack("{s:o, s:o}", "id", cx_json_text(id), "node_id", cx_json_text(node->node_id));

    open_lists(change);
    if (agent != NULL)
        json_object_update(item, agent);
    json_object_set_new(item, "changed", json_boolean(changed));
    json_array_append_new(change->agents, item);
    change->changed |= changed;
}

void agents_change_fail(agents_change *change, const cx_api_node *node, const char *id,
                        const cx_err *error)
{
    json_t *failure = cx_api_failure(node, error);

    open_lists(change);
    if (change->first.code == CX_OK)
        change->first = *error;
    json_object_set_new(failure, "id", cx_json_text(id));
    json_array_append_new(change->errors, failure);
}

static const cx_api_node *node_of(const cx_api_scope *scope, const json_t *agent)
{
    const char *node_id = cx_json_text_or_empty(agent, "node_id");

    for (size_t i = 0; i < scope->nodes.count; i++)
        if (strcmp(scope->nodes.items[i].node_id, node_id) == 0)
            return &scope->nodes.items[i];
    /* A node that was named only by its address is the only node. */
    return &scope->nodes.items[0];
}

static bool is_finishing(const json_t *agent)
{
    return json_is_true(json_object_get(agent, "finishing"));
}

/* The agent is in the state, or has failed: waiting longer changes nothing. */
static bool is_settled(const json_t *agent, const char *state)
{
    const char *current_state = cx_json_text_or_empty(agent, "state");

    /* One of several workers may still run the old program. */
    if (strcmp(current_state, "running") == 0 && is_finishing(agent))
        return false;
    return strcmp(current_state, state) == 0 || strcmp(current_state, "failed") == 0;
}

static bool is_well(const json_t *agent, const char *state)
{
    return is_settled(agent, state) && (!cx_json_has_text(agent, "state", "failed"));
}

static bool is_restart(const char *verb)
{
    return cx_starts_with(verb, "restart");
}

/* Looks at one agent again. */
static bool refresh_agent(cx_api_scope *scope, json_t *agent, cx_err *err)
{
    CX_AUTO(cx_free)
    char *path = cx_format("/api/v1/agents/%s", cx_json_text_or_empty(agent, "id"));
    CX_AUTO(cx_json_free) json_t *current = NULL;

    if (!cx_api_call(scope->api, node_of(scope, agent), "GET", path, NULL, scope->timeout_ms,
                     &current, err))
        return false;
    json_object_update(agent, current);
    return true;
}

bool agents_read_wait(const char *text, int64_t *wait_ms, cx_err *err)
{
    *wait_ms = AGENTS_WAIT_DEFAULT;
    if (text == NULL || cx_duration_parse(text, wait_ms, err))
        return true;
    err->code = CX_USAGE;
    return cx_wrap(err, "--wait");
}

bool agents_wait(cx_run *run, cx_api_scope *scope, agents_change *change, const char *state,
                 int64_t wait_ms, cx_err *err)
{
    int64_t deadline_ms = cx_now_ms() + (wait_ms == AGENTS_WAIT_DEFAULT ? START_MS : wait_ms);
    int64_t pause_ms = LOOK_MS;
    size_t at, waiting;
    json_t *agent;

    json_array_foreach (change->agents, at, agent)
        if (is_finishing(agent))
            cx_remark(run,
                      "%s first finishes its messages in flight; `caxton agents restart --now %s` "
                      "ends it at once",
                      cx_json_text_or_empty(agent, "id"), cx_json_text_or_empty(agent, "id"));
    do {
        waiting = 0;
        json_array_foreach (change->agents, at, agent) {
            if (is_settled(agent, state))
                continue;
            if (!refresh_agent(scope, agent, err))
                return cx_wrap(err, "wait until %s is %s", cx_json_text_or_empty(agent, "id"),
                               state);
            waiting += !is_settled(agent, state);
            if (wait_ms == AGENTS_WAIT_DEFAULT && is_finishing(agent))
                deadline_ms = cx_now_ms() + START_MS;
        }
        if (waiting == 0 || cx_now_ms() >= deadline_ms)
            break;
        if (!cx_api_pause(pause_ms, err))
            return false;
        pause_ms = pause_ms * 2 < LOOK_MS_MAX ? pause_ms * 2 : LOOK_MS_MAX;
    } while (true);

    json_array_foreach (change->agents, at, agent) {
        if (is_well(agent, state))
            continue;
        run->answer_no = true;
        cx_remark(run, "%s is %s, not %s%s%s", cx_json_text_or_empty(agent, "id"),
                  is_finishing(agent) ? "finishing" : cx_json_text_or_empty(agent, "state"), state,
                  cx_json_text_or_empty(agent, "last_error")[0] != '\0' ? ": " : "",
                  cx_json_text_or_empty(agent, "last_error"));
    }
    return true;
}

bool agents_change_emit(cx_run *run, agents_change *change, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *document = NULL;

    open_lists(change);
    if (change->first.code != CX_OK && json_array_size(change->agents) == 0) {
        *err = change->first;
        return false;
    }
    document = json_pack("{s:b}", "changed", change->changed);
    json_object_set_new(document, "agents", agents_rows(run, json_incref(change->agents)));
    json_object_set_new(document, "count",
                        json_integer((json_int_t)json_array_size(change->agents)));
    if (json_array_size(change->errors) > 0) {
        json_object_set(document, "errors", change->errors);
        run->answer_no = true;
    }
    return cx_emit(run, document, err);
}

static bool check_ids(const cx_agent_selection *selection, const json_t *agents,
                      const cx_target *target, cx_err *err)
{
    for (size_t i = 0; i < selection->id_count; i++) {
        bool found = false;
        size_t at;
        json_t *agent;

        json_array_foreach (agents, at, agent)
            found |= cx_json_has_text(agent, "id", selection->ids[i]);
        if (found)
            continue;
        cx_fail(err, CX_NOT_FOUND, "there is no agent %s", selection->ids[i]);
        return target->all
                   ? false
                   : cx_hint(err,
                             "--all looks on every member; caxton agents list shows what is here");
    }
    return true;
}

/* What the node would answer: a restart always changes, the others when the state differs. */
static bool would_change(const json_t *agent, const char *verb, const char *state)
{
    const char *current_state = cx_json_text_or_empty(agent, "state");

    if (is_restart(verb))
        return true;
    if (strcmp(verb, "resume") == 0)
        return strcmp(current_state, "suspended") == 0;
    return strcmp(current_state, state) != 0;
}

static void post_one(cx_api_scope *scope, const json_t *agent, const char *verb,
                     agents_change *change)
{
    const char *id = cx_json_text_or_empty(agent, "id");
    const cx_api_node *node = node_of(scope, agent);
    CX_AUTO(cx_free) char *path = cx_format("/api/v1/agents/%s/%s", id, verb);
    CX_AUTO(cx_json_free) json_t *answer = NULL;
    const cx_api_change api_change = {.agent = is_restart(verb) ? NULL : id,
                                      .kind = strcmp(verb, "suspend") == 0 ? CX_API_SUSPEND
                                                                           : CX_API_RESUME};
    bool changed = false;
    cx_err error = {0};

    if (!cx_check_id("agent", id, &error) ||
        !cx_api_change_agent(scope->api, node, &api_change, "POST", path, scope->timeout_ms,
                             &answer, &error) ||
        !cx_json_get_bool(answer, "answer", "changed", &changed, &error))
        agents_change_fail(change, node, id, &error);
    else
        agents_change_add(change, node, id, json_object_get(answer, "agent"), changed);
}

bool agents_post(cx_run *run, const cx_target *target, cx_agent_selection selection,
                 const char *verb, const char *state, int64_t wait_ms, cx_err *err)
{
    CX_AUTO(cx_api_scope_close) cx_api_scope scope = {0};
    CX_AUTO(cx_gathered_free) cx_gathered gathered = {0};
    CX_AUTO(cx_json_free) json_t *agents = NULL;
    CX_AUTO(agents_change_free) agents_change change = {0};
    size_t at;
    json_t *agent;

    if (!cx_api_scope_open(run, target, &scope, err))
        return false;
    selection.ids = run->args;
    selection.id_count = run->arg_count;
    if (selection.id_count == 0 && selection.priority == NULL && selection.state == NULL &&
        selection.inactive_for_ms == 0 && selection.slow_threshold_ms == 0)
        return cx_fail(err, CX_USAGE, "name the agents, or select them with an option");
    if (!cx_api_gather(scope.api, &scope.nodes, "/api/v1/agents", scope.timeout_ms, &gathered, err))
        return false;
    agents = agents_selected(&gathered, &scope.nodes, &selection);
    for (size_t i = 0; i < gathered.count; i++)
        if (gathered.answers[i] == NULL)
            agents_change_fail(&change, &scope.nodes.items[i], "", &gathered.errors[i]);
    if (gathered.failed == 0 && !check_ids(&selection, agents, target, err))
        return false;
    open_lists(&change);
    json_array_foreach (agents, at, agent) {
        if (run->dry_run)
            agents_change_add(&change, node_of(&scope, agent), cx_json_text_or_empty(agent, "id"),
                              agent, would_change(agent, verb, state));
        else
            post_one(&scope, agent, verb, &change);
    }
    if (!run->dry_run && !agents_wait(run, &scope, &change, state, wait_ms, err))
        return false;
    return agents_change_emit(run, &change, err);
}
