/* Watchers: callers that wait, with a time-out, until an agent runs, is suspended, has settled or is gone. */
#include "agents_private.h"
#include "loop/timer.h"

/* No worker is on its way to another state. must_run: and all of them run. */
static bool are_settled(const node_agent *agent, bool must_run)
{
    for (size_t i = 0; i < agent->worker_count; i++) {
        const agent_worker *worker = agent->workers[i];

        if (worker->state == NODE_AGENT_STARTING || worker->ending || worker->restarting ||
            (must_run && worker_is_wanted(worker) && worker->state != NODE_AGENT_RUNNING))
            return false;
    }
    return true;
}

static bool is_reached(const node_agent *agent, const agent_watcher *watcher)
{
    switch (watcher->until) {
    case UNTIL_RUNNING: return are_settled(agent, true);
    case UNTIL_SUSPENDED: return agent->state == NODE_AGENT_SUSPENDED;
    case UNTIL_SETTLED: return are_settled(agent, false);
    case UNTIL_GONE:
        return agent->wish == REMOVE && agent->process_count == 0 &&
               (!agent->retiring || agent_is_idle(agent));
    }
    return false;
}

static void end_watch(agent_watcher *watcher, bool reached)
{
    node_agent_reached *callback = watcher->reached;
    node_agent *agent = watcher->agent;
    void *arg = watcher->arg;

    event_free(watcher->timer);
    cx_free(&watcher);
    if (callback != NULL)
        callback(agent, reached, arg);
}

static void on_watch_timeout(evutil_socket_t fd, short what, void *arg)
{
    agent_watcher *late = arg;
    agent_watcher **at = &late->agent->watchers;

    (void)fd;
    (void)what;
    while (*at != late)
        at = &(*at)->next;
    *at = late->next;
    end_watch(late, false);
}

void agent_watch(node_agent *agent, int until, int64_t timeout_ms, node_agent_reached *reached,
                 void *arg)
{
    agent_watcher *added = cx_alloc(1, sizeof *added);

    added->agent = agent;
    added->until = (__typeof__(added->until))until;
    added->reached = reached;
    added->arg = arg;
    added->timer = evtimer_new(agent->agents->options.loop, on_watch_timeout, added);
    cx_timer_set(added->timer, timeout_ms);
    added->next = agent->watchers;
    agent->watchers = added;
}

void agent_tell_watchers(node_agent *agent, bool all)
{
    agent_watcher **at = &agent->watchers;

    agent->pending++;
    while (*at != NULL) {
        agent_watcher *each = *at;
        bool reached = is_reached(agent, each);

        if (!reached && !all) {
            at = &each->next;
            continue;
        }
        *at = each->next;
        end_watch(each, reached);
        at = &agent->watchers; /* a callback may have changed the list */
    }
    agent->pending--;
}

void agent_drop_watchers(node_agent *agent)
{
    while (agent->watchers != NULL) {
        agent_watcher *each = agent->watchers;

        agent->watchers = each->next;
        event_free(each->timer);
        cx_free(&each);
    }
}
