#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "agents_private.h"
#include "base/io.h"
#include "base/map.h"
#include "base/text.h"
#include "base/time.h"
#include "loop/timer.h"
#include "node/host/cgroup.h"
#include "program.h"

enum {
    FAILURES_MAX = 5,       /* quick ends in a row: the agent counts as failed */
    RESTART_FIRST_MS = 200, /* waits between starts */
    RESTART_MAX_MS = 30000,
    HEALTHY_MS = 10000,  /* who ran that long starts counting anew */
    END_GRACE_MS = 2000, /* between SIGTERM and SIGKILL */
    LATENCIES_MAX = 128, /* kept for the figures of one agent */
    MEASURE_MS = 2000,
};

/* ---- telling others */

void agent_set_error(node_agent *agent, const char *text)
{
    snprintf(agent->last_error, sizeof agent->last_error, "%.255s", text);
}

void agent_set_state(node_agent *agent, node_agent_state state)
{
    if (agent->state == state)
        return;
    agent->state = state;
    cx_log_write(agent->agents->options.log, state == NODE_AGENT_FAILED ? CX_WARN : CX_INFO,
                 "agent_state", "{s:s, s:s}", "agent", agent->spec->id, "state",
                 node_agent_state_word(state));
}

static void free_agent(node_agent *agent)
{
    agent_end_turn(agent);
    for (size_t i = 0; i < agent->flight_count; i++)
        node_message_free(&agent->flights[i].message);
    cx_free(&agent->flights);
    if (agent->start_timer != NULL)
        event_free(agent->start_timer);
    if (agent->deadline_timer != NULL)
        event_free(agent->deadline_timer);
    if (agent->answer_timer != NULL)
        event_free(agent->answer_timer);
    cx_free(&agent->answer);
    node_process_close(&agent->process);
    node_latency_free(&agent->latency);
    node_spec_free(&agent->spec);
    cx_free(&agent->folder);
    cx_free(&agent);
}

/* Removed ones go when their process and their last callback are gone. */
void agent_free_if_gone(node_agent *agent)
{
    char key[32];

    if (agent->wish != REMOVE || agent->process != NULL || agent->pending > 0 ||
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

static void tell_if_ended(node_agents *agents)
{
    void (*ended)(void *) = agents->ended;

    if (ended == NULL || agents->processes > 0)
        return;
    agents->ended = NULL;
    ended(agents->ended_arg);
}

void agent_end_process(node_agent *agent, bool restart)
{
    agent->restarting = restart;
    if (agent->process == NULL || agent->ending)
        return;
    agent->ending = true;
    node_process_end(agent->process, END_GRACE_MS);
}

/* A new process takes the place of this one, which first finishes what it has: message_timeout bounds that. */
static void replace_process(node_agent *agent)
{
    agent->restarting = true;
    if (agent->flight_count == 0)
        agent_end_process(agent, true);
    else
        agent_set_state(agent, NODE_AGENT_STARTING);
}

void agent_leave_if_idle(node_agent *agent)
{
    /* What it has answered the process need not wait for, whenever the disk takes it. */
    if (agent->retiring && agent->flight_count == 0 && !agent->taking) {
        agent_end_process(agent, false);
        agent_tell_watchers(agent, false);
    }
    agent_free_if_gone(agent);
}

/* ---- its life */

static void on_start_timer(evutil_socket_t fd, short what, void *arg)
{
    node_agent *agent = arg;

    (void)fd;
    (void)what;
    if (agent->retiring)
        agent_end_process(agent, false); /* its patience is over */
    else
        agent_start(agent);
}

/* It doesn't run: when to try again, and what it counts as until then. */
static void schedule_start(node_agent *agent, int64_t ran_ms)
{
    uint32_t random = 0;
    int64_t wait_ms;

    if (agent->agents->stopping || agent->wish == REMOVE) {
        agent_set_state(agent, NODE_AGENT_STOPPED);
        return;
    }
    if (agent->wish == SUSPEND) { /* it starts when it is resumed */
        agent->restarting = false;
        agent_set_state(agent, NODE_AGENT_SUSPENDED);
        return;
    }
    if (agent->full[0] != '\0') { /* it starts when there is room */
        agent->restarting = false;
        agent_set_error(agent, agent->full);
        agent_set_state(agent, NODE_AGENT_FAILED);
        return;
    }
    if (agent->restarting) {
        agent->restarting = false;
        agent_set_state(agent, NODE_AGENT_STARTING);
        cx_timer_set(agent->start_timer, 0);
        return;
    }
    if (agent->failing_since_ms == 0 ||
        (ran_ms >= agent->backoff.healthy_ms && agent->timeouts == 0))
        agent->failing_since_ms = cx_now_ms();
    cx_random(&random, sizeof random);
    wait_ms = cx_backoff_after(&agent->backoff, ran_ms, random);
    agent_set_state(agent, agent->backoff.failures >= FAILURES_MAX ? NODE_AGENT_FAILED
                                                                   : NODE_AGENT_STARTING);
    cx_timer_set(agent->start_timer, wait_ms);
}

static void on_started(void *arg)
{
    node_agent *agent = arg;

    agent_end_turn(agent);
    if (agent->ending)
        return;
    agent_set_state(agent, NODE_AGENT_RUNNING);
    agent_pump(agent);
    agent_tell_watchers(agent, false);
}

/* The kernel counts whom it killed and says nothing of it to us: that it was this agent is as good as
 * sure when the count has just grown and the agent was killed. */
static bool ended_without_memory(const node_agent *agent, const node_process_exit *how)
{
    return how->signal == SIGKILL && !agent->ending &&
           (how->out_of_memory || node_cgroup_read("").oom_kills > agent->agents->oom_kills[0]);
}

static void describe_exit(node_agent *agent, const node_process_exit *how)
{
    if (how->problem[0] != '\0')
        snprintf(agent->last_exit, sizeof agent->last_exit, "can't start: %.200s", how->problem);
    else if (ended_without_memory(agent, how))
        snprintf(agent->last_exit, sizeof agent->last_exit, "out of memory (signal 9, KILL)");
    else if (how->signal != 0)
        snprintf(agent->last_exit, sizeof agent->last_exit, "signal %d (%s)", how->signal,
                 sigabbrev_np(how->signal) == NULL ? "?" : sigabbrev_np(how->signal));
    else
        snprintf(agent->last_exit, sizeof agent->last_exit, "exit %d", how->status);
    if (agent->ending)
        return;
    if (how->status == 0 && how->problem[0] == '\0')
        agent_set_error(agent, "the program ended by itself: an agent reads until its stdin ends");
    cx_log_write(agent->agents->options.log, CX_WARN, "agent_ended", "{s:s, s:s}", "agent",
                 agent->spec->id, "how", agent->last_exit);
}

/* env and the shells end with 126 or 127 when they can't run the program that they were to start. */
static bool is_unstartable(const node_agent *agent, const node_process_exit *how)
{
    return how->problem[0] != '\0' || ((how->status == 126 || how->status == 127) &&
                                       cx_now_ms() - agent->started_ms < HEALTHY_MS);
}

static void on_ended(const node_process_exit *how, void *arg)
{
    node_agent *agent = arg;
    node_agents *agents = agent->agents;
    bool is_stopped =
        agent->ending || agents->options.until_ms(agent->spec, agents->options.arg) <= cx_boot_ms();

    agent_end_turn(agent);
    describe_exit(agent, how);
    agent->unstartable = is_unstartable(agent, how);
    if (agent->unstartable) {
        agent_set_error(agent, agent->last_exit);
        agent->backoff.failures = FAILURES_MAX; /* trying soon again won't help */
    }
    agent->ending = true; /* so it takes nothing more */
    agent_settle_answer(agent);
    node_process_close(&agent->process);
    agents->processes--;
    agent->ending = false;
    agent->pending++; /* keeps it here until the end of this function */
    agent_end_attempts(agent, is_stopped);
    agent_set_deadline(agent);
    schedule_start(agent, cx_now_ms() - agent->started_ms);
    agent_tell_watchers(agent, false);
    agent->pending--;
    agent_free_if_gone(agent);
    tell_if_ended(agents);
}

static bool start_process(node_agent *agent, int64_t until_ms, cx_err *err)
{
    CX_AUTO(cx_free) char *mark = NULL;
    CX_AUTO(cx_list_free) cx_list env = {0};
    CX_AUTO(cx_free) char **array = NULL;
    CX_AUTO(cx_free) char *program = NULL;

    if (until_ms != INT64_MAX)
        mark = cx_guard_mark(agent->spec->id);
    array = agent_make_environment(agent, mark, &env);
    return node_program_find(agent->spec->command.items[0], &program, err) &&
           cx_make_folders(agent->folder, 0700, NULL, err) &&
           node_process_start(agent->agents->children,
                              &(node_process_options){.spec = agent->spec,
                                                      .program = program,
                                                      .folder = agent->folder,
                                                      .env = (const char *const *)array,
                                                      .mark = mark,
                                                      .until_ms = until_ms,
                                                      .started = on_started,
                                                      .line = agent_on_line,
                                                      .error_line = agent_on_error_line,
                                                      .ended = on_ended,
                                                      .arg = agent},
                              &agent->process, err);
}

void agent_start(node_agent *agent)
{
    const node_agents_options *options = &agent->agents->options;
    int64_t until_ms;
    cx_err err;

    if (agent->process != NULL || agent->agents->stopping || agent->wish != RUN)
        return;
    if (agent->full[0] != '\0') {
        schedule_start(agent, 0);
        return;
    }
    agent_set_state(agent, NODE_AGENT_STARTING);
    until_ms = options->until_ms(agent->spec, options->arg);
    if (until_ms <= cx_boot_ms()) { /* its lease is over: it is about to be removed here */
        schedule_start(agent, 0);
        return;
    }
    if (!agent_take_turn(agent))
        return;
    agent->garbage = 0;
    agent->protocol = agent->spec->protocol;
    agent->cpu_ms = 0;
    agent->measured_ms = 0;
    agent->started_ms = cx_now_ms();
    if (!start_process(agent, until_ms, &err)) {
        cx_log_error(agent->agents->options.log, CX_WARN, "agent_start_failed", &err);
        agent_end_turn(agent);
        agent_set_error(agent, err.message);
        agent->backoff.failures = FAILURES_MAX;
        agent->unstartable = true;
        schedule_start(agent, 0);
        agent_tell_watchers(agent, false);
        return;
    }
    agent->agents->processes++;
    if (agent->started_wall_ms != 0)
        agent->restarts++;
    agent->started_wall_ms = cx_wall_ms();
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
    /* Never smaller: what the old limit allowed may be on its way. */
    if (agent->flight_capacity < (size_t)spec->in_flight_max) {
        agent->flight_capacity = (size_t)spec->in_flight_max;
        agent->flights = cx_realloc(agent->flights, agent->flight_capacity, sizeof *agent->flights);
    }
    node_spec_free(&agent->spec);
    agent->spec = spec;
    agent->unstartable = agent->lacks_access = false;
    agent->last_error[0] = agent->last_exit[0] = '\0';
    agent->full[0] = '\0'; /* it may have another limit now */
    cx_backoff_reset(&agent->backoff);
    if (agent->process != NULL)
        replace_process(agent);
    else if (agent->wish == RUN)
        agent_start(agent);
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
    agent->backoff = (cx_backoff){
        .first_ms = RESTART_FIRST_MS, .max_ms = RESTART_MAX_MS, .healthy_ms = HEALTHY_MS};
    agent->latency.capacity = LATENCIES_MAX;
    agent->flight_capacity = (size_t)spec->in_flight_max;
    agent->flights = cx_alloc(agent->flight_capacity, sizeof *agent->flights);
    agent->start_timer = evtimer_new(agents->options.loop, on_start_timer, agent);
    agent->deadline_timer = evtimer_new(agents->options.loop, agent_on_deadline, agent);
    agent->answer_timer = evtimer_new(agents->options.loop, agent_on_answer_timer, agent);
    cx_map_put(agents->by_id, spec->id, agent);
    agent_start(agent);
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

void node_agents_queued(node_agents *agents, const char *lane)
{
    node_agent *agent = cx_map_get(agents->by_id, lane);

    if (agent != NULL)
        agent_pump(agent);
}

void node_agent_restart(node_agent *agent, bool at_once, int64_t timeout_ms,
                        node_agent_reached *reached, void *arg)
{
    cx_backoff_reset(&agent->backoff);
    if (agent->process != NULL && at_once) {
        agent_end_process(agent, true);
    } else if (agent->process != NULL) {
        replace_process(agent);
    } else {
        agent_set_state(agent, NODE_AGENT_STARTING);
        cx_timer_set(agent->start_timer, 0);
    }
    agent_watch(agent, UNTIL_RUNNING, timeout_ms, reached, arg);
}

void node_agent_suspend(node_agent *agent, int64_t timeout_ms, node_agent_reached *reached,
                        void *arg)
{
    agent->wish = SUSPEND;
    agent_watch(agent, UNTIL_SUSPENDED, timeout_ms, reached, arg);
    if (agent->process == NULL) {
        evtimer_del(agent->start_timer);
        agent_set_state(agent, NODE_AGENT_SUSPENDED);
        agent_tell_watchers(agent, false);
        return;
    }
    agent_suspend_if_idle(agent);
}

void node_agent_resume(node_agent *agent, int64_t timeout_ms, node_agent_reached *reached,
                       void *arg)
{
    agent->wish = RUN;
    agent_watch(agent, UNTIL_RUNNING, timeout_ms, reached, arg);
    if (agent->process == NULL) {
        cx_backoff_reset(&agent->backoff);
        agent_start(agent);
        return;
    }
    if (agent->state == NODE_AGENT_SUSPENDED) {
        node_process_signal(agent->process, SIGCONT);
        agent_set_state(agent, NODE_AGENT_RUNNING);
    }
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
    evtimer_del(agent->start_timer);
    agent_tell_watchers(agent, true); /* what others waited for won't come */
}

static void stop_if_gone(node_agent *agent)
{
    if (agent->process != NULL)
        return;
    agent_set_state(agent, NODE_AGENT_STOPPED);
    agent_tell_watchers(agent, false);
    agent_free_if_gone(agent);
}

void node_agent_remove(node_agent *agent, node_agent_reached *reached, void *arg)
{
    take_away(agent);
    agent_watch(agent, UNTIL_GONE, END_GRACE_MS * 5, reached, arg);
    agent_end_process(agent, false);
    stop_if_gone(agent);
}

void node_agent_retire(node_agent *agent, int64_t patience_ms, node_agent_reached *reached,
                       void *arg)
{
    agent->retiring = true;
    take_away(agent);
    agent_watch(agent, UNTIL_GONE, patience_ms + END_GRACE_MS * 5, reached, arg);
    if (agent->process != NULL && (patience_ms == 0 || agent_is_idle(agent)))
        agent_end_process(agent, false);
    else if (agent->process != NULL)
        cx_timer_set(agent->start_timer, patience_ms);
    stop_if_gone(agent);
}

void node_agent_await_gone(node_agent *agent, node_agent_reached *reached, void *arg)
{
    agent_watch(agent, UNTIL_GONE, END_GRACE_MS * 5, reached, arg);
    agent_tell_watchers(agent, false);
}

void node_agent_hurry(node_agent *agent, int64_t grace_ms)
{
    agent->ending = true;
    if (agent->process != NULL)
        node_process_end(agent->process, grace_ms);
}

void node_agent_apply_state_limit(node_agent *agent, bool is_near, const char *full)
{
    bool was_full = agent->full[0] != '\0';

    if (is_near && !agent->near_limit)
        cx_log_write(agent->agents->options.log, CX_WARN, "agent_state_nearly_full", "{s:s, s:I}",
                     "agent", agent->spec->id, "state_bytes", (json_int_t)agent->spec->state_bytes);
    agent->near_limit = is_near;
    snprintf(agent->full, sizeof agent->full, "%s", full == NULL ? "" : full);
    if (full != NULL && agent->process != NULL) {
        agent_end_process(agent, false);
    } else if (full != NULL && !was_full) { /* it waits for its next start */
        evtimer_del(agent->start_timer);
        schedule_start(agent, 0);
    } else if (full == NULL && was_full) {
        cx_backoff_reset(&agent->backoff);
        agent_start(agent);
    }
}

void node_agent_set_until(node_agent *agent, int64_t until_ms)
{
    if (agent->process != NULL)
        node_process_set_until(agent->process, until_ms);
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
    if (agent->sending < SENDING_MAX / 2 && agent->process != NULL)
        node_process_hold(agent->process, false);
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

    while (cx_map_next(map, &cursor, NULL, &value)) {
        node_agent *agent = value;

        evtimer_del(agent->start_timer);
        if (agent->process == NULL)
            continue;
        agent->ending = true;
        node_process_end(agent->process, grace_ms);
    }
}

void node_agents_stop(node_agents *agents, int64_t grace_ms, void (*ended)(void *arg), void *arg)
{
    agents->draining = true;
    agents->stopping = true;
    agents->ended = ended;
    agents->ended_arg = arg;
    end_processes(agents->by_id, grace_ms);
    end_processes(agents->removed, grace_ms); /* who retires has no more patience either */
    tell_if_ended(agents);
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
    return agent->process != NULL;
}

size_t node_agent_in_flight(const node_agent *agent)
{
    return agent->flight_count;
}

bool node_agent_is_steady(const node_agent *agent)
{
    return agent->process != NULL && cx_now_ms() - agent->started_ms >= HEALTHY_MS;
}

const char *node_agent_start_problem(const node_agent *agent)
{
    return agent->unstartable && !node_agent_is_steady(agent) ? agent->last_error : NULL;
}

bool node_agent_is_suspended(const node_agent *agent)
{
    return agent->wish == SUSPEND;
}
