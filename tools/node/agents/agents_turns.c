/* Workers take turns to start. A start keeps a processor busy for some milliseconds: a thousand at once would leave
 * the node no time for its API and its leases. */
#include "agents_private.h"
#include "base/time.h"
#include "loop/timer.h"

enum { TURN_MS = 2000 }; /* a start that takes longer no longer holds up the others */

static struct start_turn *find_free_turn(node_agents *agents)
{
    for (size_t i = 0; i < STARTS_MAX; i++)
        if (agents->turns[i].worker == NULL || cx_now_ms() - agents->turns[i].since_ms >= TURN_MS)
            return &agents->turns[i];
    return NULL;
}

static void leave_line(agent_worker *worker)
{
    if (worker->waits_for_turn)
        TAILQ_REMOVE(&worker->agent->agents->waiting, worker, waiting_link);
    worker->waits_for_turn = false;
}

bool worker_take_turn(agent_worker *worker)
{
    node_agents *agents = worker->agent->agents;
    struct start_turn *turn = find_free_turn(agents);

    if (turn != NULL)
        *turn = (struct start_turn){worker, cx_now_ms()};
    if (turn != NULL || worker->agent->spec->priority == NODE_CRITICAL ||
        worker->agent->spec->placement == NODE_ANY) {
        leave_line(worker);
        return true;
    }
    if (!worker->waits_for_turn)
        TAILQ_INSERT_TAIL(&agents->waiting, worker, waiting_link);
    worker->waits_for_turn = true;
    if (!evtimer_pending(agents->turn_timer, NULL))
        cx_timer_set(agents->turn_timer, TURN_MS);
    return false;
}

void worker_end_turn(agent_worker *worker)
{
    node_agents *agents = worker->agent->agents;

    leave_line(worker);
    for (size_t i = 0; i < STARTS_MAX; i++)
        if (agents->turns[i].worker == worker)
            agents->turns[i].worker = NULL;
    if (!TAILQ_EMPTY(&agents->waiting))
        cx_timer_set(agents->turn_timer, 0);
}

void agents_on_turn(evutil_socket_t fd, short what, void *arg)
{
    node_agents *agents = arg;

    (void)fd;
    (void)what;
    while (!TAILQ_EMPTY(&agents->waiting) && find_free_turn(agents) != NULL) {
        agent_worker *worker = TAILQ_FIRST(&agents->waiting);

        leave_line(worker);
        worker_start(worker);
    }
    if (!TAILQ_EMPTY(&agents->waiting))
        cx_timer_set(agents->turn_timer, TURN_MS);
}
