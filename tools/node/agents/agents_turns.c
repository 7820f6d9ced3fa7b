/* Agents take turns to start. A start keeps a processor busy for some milliseconds: a thousand at once would leave
 * the node no time for its API and its leases. */
#include "agents_private.h"
#include "base/time.h"
#include "loop/timer.h"

enum { TURN_MS = 2000 }; /* a start that takes longer no longer holds up the others */

static struct start_turn *find_free_turn(node_agents *agents)
{
    for (size_t i = 0; i < STARTS_MAX; i++)
        if (agents->turns[i].agent == NULL || cx_now_ms() - agents->turns[i].since_ms >= TURN_MS)
            return &agents->turns[i];
    return NULL;
}

static void leave_line(node_agent *agent)
{
    if (agent->waits_for_turn)
        TAILQ_REMOVE(&agent->agents->waiting, agent, waiting_link);
    agent->waits_for_turn = false;
}

bool agent_take_turn(node_agent *agent)
{
    node_agents *agents = agent->agents;
    struct start_turn *turn = find_free_turn(agents);

    if (turn != NULL)
        *turn = (struct start_turn){agent, cx_now_ms()};
    if (turn != NULL || agent->spec->priority == NODE_CRITICAL ||
        agent->spec->placement == NODE_ANY) {
        leave_line(agent);
        return true;
    }
    if (!agent->waits_for_turn)
        TAILQ_INSERT_TAIL(&agents->waiting, agent, waiting_link);
    agent->waits_for_turn = true;
    if (!evtimer_pending(agents->turn_timer, NULL))
        cx_timer_set(agents->turn_timer, TURN_MS);
    return false;
}

void agent_end_turn(node_agent *agent)
{
    node_agents *agents = agent->agents;

    leave_line(agent);
    for (size_t i = 0; i < STARTS_MAX; i++)
        if (agents->turns[i].agent == agent)
            agents->turns[i].agent = NULL;
    if (!TAILQ_EMPTY(&agents->waiting))
        cx_timer_set(agents->turn_timer, 0);
}

void agents_on_turn(evutil_socket_t fd, short what, void *arg)
{
    node_agents *agents = arg;

    (void)fd;
    (void)what;
    while (!TAILQ_EMPTY(&agents->waiting) && find_free_turn(agents) != NULL) {
        node_agent *agent = TAILQ_FIRST(&agents->waiting);

        leave_line(agent);
        agent_start(agent);
    }
    if (!TAILQ_EMPTY(&agents->waiting))
        cx_timer_set(agents->turn_timer, TURN_MS);
}
