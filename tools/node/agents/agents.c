#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "agents_private.h"
#include "base/io.h"
#include "base/map.h"
#include "base/time.h"
#include "loop/timer.h"
#include "node/host/cgroup.h"

enum {
    LATENCIES_MAX = 128, /* kept for the figures of one agent */
    MEASURE_MS = 2000,
};

/* ---- telling others */

void agent_set_error(node_agent *agent, const char *text)
{
    snprintf(agent->last_error, sizeof agent->last_error, "%.255s", text);
}

static void free_agent(node_agent *agent)
{
    agent_free_workers(agent);
    event_free(agent->retire_timer);
    event_free(agent->take_timer);
    node_latency_free(&agent->latency);
    node_spec_free(&agent->spec);
    cx_free(&agent->folder);
    cx_free(&agent);
}

void agent_free_if_gone(node_agent *agent)
{
    char key[32];

    if (agent->wish != REMOVE || agent->process_count > 0 || agent->pending > 0 ||
        agent->watchers != NULL)
        return;
    snprintf(key, sizeof key, "%p", (void *)agent);
    cx_map_remove(agent->agents->removed, key);
    free_agent(agent);
}

void agents_tell_if_idle(node_agents *agents)
{
    void (*idle)(void *) = agents->idle;

    if (idle == NULL || agents->in_flight > 0 || agents->taking > 0)
        return;
    agents->idle = NULL;
    idle(agents->idle_arg);
}

void agents_tell_if_ended(node_agents *agents)
{
    void (*ended)(void *) = agents->ended;

    if (ended == NULL || agents->processes > 0)
        return;
    agents->ended = NULL;
    ended(agents->ended_arg);
}

/* ---- all workers at once */

static void end_workers(node_agent *agent)
{
    for (size_t i = 0; i < agent->worker_count; i++)
        worker_end_process(agent->workers[i], false);
}

/* Those without a process start now, whatever they waited for. */
static void start_workers(node_agent *agent)
{
    for (size_t i = 0; i < agent->worker_count; i++) {
        if (agent->workers[i]->process != NULL)
            continue;
        cx_backoff_reset(&agent->workers[i]->backoff);
        worker_start(agent->workers[i]);
    }
}

/* The agent is not to run now: those without a process stay so. */
static void rest_workers(node_agent *agent)
{
    for (size_t i = 0; i < agent->worker_count; i++)
        if (agent->workers[i]->process == NULL)
            worker_schedule_start(agent->workers[i]);
}

static void hurry_workers(node_agent *agent, int64_t grace_ms)
{
    for (size_t i = 0; i < agent->worker_count; i++) {
        agent_worker *worker = agent->workers[i];

        evtimer_del(worker->start_timer);
        if (worker->process == NULL)
            continue;
        worker->ending = true;
        node_process_end(worker->process, grace_ms);
    }
}

void agent_leave_if_idle(node_agent *agent)
{
    /* What they have answered the processes need not wait for, whenever the disk takes it. */
    if (agent->retiring && agent->flight_count == 0 && !agent->taking) {
        end_workers(agent);
        agent_tell_watchers(agent, false);
    }
    agent_free_if_gone(agent);
}

static void on_retire_timeout(evutil_socket_t fd, short what, void *arg)
{
    (void)fd;
    (void)what;
    end_workers(arg);
}

/* ---- public */

node_agents *node_agents_open(const node_agents_options *options)
{
    node_agents *agents = cx_alloc(1, sizeof *agents);

    agents->options = *options;
    agents->by_id = cx_map_open();
    agents->removed = cx_map_open();
    agents->children = node_processes_open(&(node_processes_options){.loop = options->loop,
                                                                     .log = options->log,
                                                                     .guard = options->guard,
                                                                     .hidden = options->hidden});
    agents->oom_kills[0] = agents->oom_kills[1] = node_cgroup_read("").oom_kills;
    TAILQ_INIT(&agents->waiting);
    agents->turn_timer = evtimer_new(options->loop, agents_on_turn, agents);
    agents->measure_timer = event_new(options->loop, -1, EV_PERSIST, agents_on_measure, agents);
    cx_timer_set(agents->measure_timer, MEASURE_MS);
    return agents;
}

static void close_all(cx_map *map)
{
    size_t cursor = 0;
    void *value = NULL;

    while (cx_map_next(map, &cursor, NULL, &value)) {
        node_agent *agent = value;

        agent_drop_watchers(agent);
        free_agent(agent);
    }
}

void node_agents_close(node_agents **owner)
{
    node_agents *agents = *owner;

    if (agents == NULL)
        return;
    event_free(agents->measure_timer);
    close_all(agents->by_id);
    close_all(agents->removed);
    event_free(agents->turn_timer);
    cx_map_close(&agents->by_id);
    cx_map_close(&agents->removed);
    node_processes_close(&agents->children);
    cx_free(owner);
}

/* Replaces the spec of a known agent. */
static node_agent *change_spec(node_agent *agent, node_spec *spec)
{
    node_spec_free(&agent->spec);
    agent->spec = spec;
    agent->unstartable = agent->lacks_access = false;
    agent->last_error[0] = agent->last_exit[0] = '\0';
    agent->full[0] = '\0'; /* it may have another limit now */
    agent_add_workers(agent);
    for (size_t i = 0; i < agent->worker_count; i++) {
        cx_backoff_reset(&agent->workers[i]->backoff);
        if (agent->workers[i]->process != NULL)
            worker_replace_process(agent->workers[i]);
    }
    if (agent->wish == RUN)
        start_workers(agent);
    else
        rest_workers(agent);
    return agent;
}

node_agent *node_agents_put(node_agents *agents, node_spec *spec, bool suspended)
{
    node_agent *agent = cx_map_get(agents->by_id, spec->id);
    CX_AUTO(cx_free) char *parent = NULL;

    agents->options.hosted(spec, agents->options.arg);
    if (agent != NULL)
        return change_spec(agent, spec);
    agent = cx_alloc(1, sizeof *agent);
    parent = cx_path_join(agents->options.data_dir, "agents");
    agent->agents = agents;
    agent->spec = spec;
    agent->folder = cx_path_join(parent, spec->id);
    agent->wish = suspended ? SUSPEND : RUN;
    agent->state = suspended ? NODE_AGENT_SUSPENDED : NODE_AGENT_STARTING;
    agent->deployed_wall_ms = cx_wall_ms();
    agent->latency.capacity = LATENCIES_MAX;
    agent->retire_timer = evtimer_new(agents->options.loop, on_retire_timeout, agent);
    agent->take_timer = evtimer_new(agents->options.loop, agent_on_take_timer, agent);
    agent_add_workers(agent);
    cx_map_put(agents->by_id, spec->id, agent);
    start_workers(agent);
    return agent;
}

node_agent *node_agents_find(const node_agents *agents, const char *id)
{
    return cx_map_get(agents->by_id, id);
}

bool node_agents_is_leaving(const node_agents *agents, const char *id)
{
    size_t cursor = 0;
    void *value = NULL;

    while (cx_map_next(agents->removed, &cursor, NULL, &value))
        if (strcmp(((const node_agent *)value)->spec->id, id) == 0)
            return true;
    return false;
}

size_t node_agents_count(const node_agents *agents)
{
    return cx_map_count(agents->by_id);
}

size_t node_agents_count_state(const node_agents *agents, node_agent_state state)
{
    size_t cursor = 0, count = 0;
    const node_agent *agent;

    while ((agent = node_agents_next(agents, &cursor)) != NULL)
        count += agent->state == state;
    return count;
}

size_t node_agents_in_flight(const node_agents *agents)
{
    return agents->in_flight;
}

node_agent *node_agents_next(const node_agents *agents, size_t *cursor)
{
    void *value = NULL;

    return cx_map_next(agents->by_id, cursor, NULL, &value) ? value : NULL;
}

void node_agents_release(node_agents *agents)
{
    size_t cursor = 0;
    node_agent *agent;

    agents->options.is_held = false;
    while ((agent = node_agents_next(agents, &cursor)) != NULL)
        start_workers(agent);
}

void node_agents_queued(node_agents *agents, const char *lane)
{
    node_agent *agent = cx_map_get(agents->by_id, lane);

    if (agent != NULL)
        agent_pump(agent);
}

void node_agent_restart(node_agent *agent, bool at_once, int64_t timeout_ms,
                        node_agent_reached *reached, void *arg)
{
    for (size_t i = 0; i < agent->worker_count; i++) {
        agent_worker *worker = agent->workers[i];

        cx_backoff_reset(&worker->backoff);
        if (worker->process != NULL && at_once) {
            worker_end_process(worker, true);
        } else if (worker->process != NULL) {
            worker_replace_process(worker);
        } else if (worker_is_wanted(worker)) {
            worker_set_state(worker, NODE_AGENT_STARTING);
            cx_timer_set(worker->start_timer, 0);
        }
    }
    agent_watch(agent, UNTIL_RUNNING, timeout_ms, reached, arg);
}

void node_agent_suspend(node_agent *agent, int64_t timeout_ms, node_agent_reached *reached,
                        void *arg)
{
    agent->wish = SUSPEND;
    agent_watch(agent, UNTIL_SUSPENDED, timeout_ms, reached, arg);
    rest_workers(agent);
    agent_suspend_if_idle(agent);
    agent_tell_watchers(agent, false);
}

void node_agent_resume(node_agent *agent, int64_t timeout_ms, node_agent_reached *reached,
                       void *arg)
{
    agent->wish = RUN;
    agent_watch(agent, UNTIL_RUNNING, timeout_ms, reached, arg);
    for (size_t i = 0; i < agent->worker_count; i++) {
        agent_worker *worker = agent->workers[i];

        if (worker->process != NULL && worker->state == NODE_AGENT_SUSPENDED) {
            node_process_signal(worker->process, SIGCONT);
            worker_set_state(worker, NODE_AGENT_RUNNING);
        }
    }
    start_workers(agent);
    agent_pump(agent);
    agent_tell_watchers(agent, false);
}

/* Not found any more. */
static void take_away(node_agent *agent)
{
    char key[32];

    snprintf(key, sizeof key, "%p", (void *)agent);
    cx_map_remove(agent->agents->by_id, agent->spec->id);
    cx_map_put(agent->agents->removed, key, agent);
    agent->wish = REMOVE;
    rest_workers(agent);
    agent_tell_watchers(agent, true); /* what others waited for won't come */
}

static void stop_if_gone(node_agent *agent)
{
    if (agent->process_count > 0)
        return;
    agent_tell_watchers(agent, false);
    agent_free_if_gone(agent);
}

void node_agent_remove(node_agent *agent, node_agent_reached *reached, void *arg)
{
    take_away(agent);
    agent_watch(agent, UNTIL_GONE, END_GRACE_MS * 5, reached, arg);
    end_workers(agent);
    stop_if_gone(agent);
}

void node_agent_retire(node_agent *agent, int64_t timeout_ms, node_agent_reached *reached,
                       void *arg)
{
    agent->retiring = true;
    take_away(agent);
    agent_watch(agent, UNTIL_GONE, timeout_ms + END_GRACE_MS * 5, reached, arg);
    if (timeout_ms == 0 || agent_is_idle(agent))
        end_workers(agent);
    else
        cx_timer_set(agent->retire_timer, timeout_ms);
    stop_if_gone(agent);
}

void node_agent_await_gone(node_agent *agent, node_agent_reached *reached, void *arg)
{
    agent_watch(agent, UNTIL_GONE, END_GRACE_MS * 5, reached, arg);
    agent_tell_watchers(agent, false);
}

void node_agent_hurry(node_agent *agent, int64_t grace_ms)
{
    hurry_workers(agent, grace_ms);
}

void node_agent_apply_state_limit(node_agent *agent, bool is_near, const char *full)
{
    bool was_full = agent->full[0] != '\0';

    if (is_near && !agent->near_limit)
        cx_log_write(agent->agents->options.log, CX_WARN, "agent_state_nearly_full", "{s:s, s:I}",
                     "agent", agent->spec->id, "state_bytes", (json_int_t)agent->spec->state_bytes);
    agent->near_limit = is_near;
    snprintf(agent->full, sizeof agent->full, "%s", full == NULL ? "" : full);
    if (full != NULL) {
        end_workers(agent);
        rest_workers(agent);
    } else if (was_full) {
        start_workers(agent);
    }
}

void node_agent_set_until(node_agent *agent, int64_t until_ms)
{
    for (size_t i = 0; i < agent->worker_count; i++)
        if (agent->workers[i]->process != NULL)
            node_process_set_until(agent->workers[i]->process, until_ms);
}

void node_agent_settle(node_agent *agent, int64_t timeout_ms, node_agent_reached *reached,
                       void *arg)
{
    agent_watch(agent, UNTIL_SETTLED, timeout_ms, reached, arg);
    agent_tell_watchers(agent, false);
}

void node_agent_sent(node_agent *agent)
{
    agent->pending--;
    agent->sending--;
    for (size_t i = 0; i < agent->worker_count && agent->sending < SENDING_MAX / 2; i++)
        if (agent->workers[i]->process != NULL)
            node_process_hold(agent->workers[i]->process, false);
    agent_free_if_gone(agent);
}

void node_agents_drain(node_agents *agents, void (*idle)(void *arg), void *arg)
{
    agents->draining = true;
    agents->idle = idle;
    agents->idle_arg = arg;
    agents_tell_if_idle(agents);
}

static void end_processes(cx_map *map, int64_t grace_ms)
{
    size_t cursor = 0;
    void *value = NULL;

    while (cx_map_next(map, &cursor, NULL, &value))
        hurry_workers(value, grace_ms);
}

void node_agents_stop(node_agents *agents, int64_t grace_ms, void (*ended)(void *arg), void *arg)
{
    agents->draining = true;
    agents->stopping = true;
    agents->ended = ended;
    agents->ended_arg = arg;
    end_processes(agents->by_id, grace_ms);
    end_processes(agents->removed, grace_ms); /* retiring agents get no more time either */
    agents_tell_if_ended(agents);
}

const node_spec *node_agent_spec(const node_agent *agent)
{
    return agent->spec;
}

node_agent_state node_agent_state_of(const node_agent *agent)
{
    return agent->state;
}

bool node_agent_has_process(const node_agent *agent)
{
    return agent->process_count > 0;
}

size_t node_agent_in_flight(const node_agent *agent)
{
    return agent->flight_count;
}

bool node_agent_is_steady(const node_agent *agent)
{
    for (size_t i = 0; i < agent->worker_count; i++)
        if (agent->workers[i]->process != NULL &&
            cx_now_ms() - agent->workers[i]->started_ms >= HEALTHY_MS)
            return true;
    return false;
}

const char *node_agent_start_problem(const node_agent *agent)
{
    return agent->unstartable && !node_agent_is_steady(agent) ? agent->last_error : NULL;
}

bool node_agent_is_suspended(const node_agent *agent)
{
    return agent->wish == SUSPEND;
}
