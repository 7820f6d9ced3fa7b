/* What the files of the agents share. agents.c: their lives; agents_turns.c: when they may start;
 * agents_delivery.c: messages to and from them; agents_lines.c: answers of those with protocol lines;
 * agents_figures.c: what is measured and told of them; agents_environment.c: their environment variables;
 * agents_watchers.c: callers that wait for a state. */
#pragma once

#include <sys/queue.h>

#include "agents.h"
#include "base/map.h"
#include "loop/backoff.h"
#include "node/host/window.h"
#include "process.h"

/* Messages of one agent on their way to the queue: with so many it is held, and it goes on when half of them are there. */
enum { SENDING_MAX = 64 };

enum { STARTS_MAX = 8 }; /* agents that start at the same time */

/* What the operator wants of it. */
typedef enum wish { RUN, SUSPEND, REMOVE } wish;

typedef struct flight {
    node_message message;
    int64_t fence; /* with which it was taken */
    int64_t deadline_ms;
    bool done_before; /* by another node: the agent does not get it */
    bool is_late;     /* its deadline has passed */
    bool is_free;     /* it goes back, and this attempt does not count */
} flight;

typedef struct agent_watcher {
    struct agent_watcher *next;
    node_agent *agent;
    enum { UNTIL_RUNNING, UNTIL_SUSPENDED, UNTIL_SETTLED, UNTIL_GONE } until;
    struct event *timer;
    node_agent_reached *reached;
    void *arg;
} agent_watcher;

struct node_agent {
    node_agents *agents;
    node_spec *spec;
    char *folder;
    node_agent_state state;
    wish wish;
    bool ending;   /* its process was told to end */
    bool at_fault; /* because of what it printed */
    bool
        restarting; /* it is to start again without waiting, once its messages in flight are over */
    bool retiring;  /* REMOVE, but its messages stay queued: another node goes on with them */
    bool unstartable; /* the last start failed, for a reason that lies with this node */
    bool near_limit;  /* of its state folder, */
    char full[256];   /* and why it may not run until there is room; "": there is */
    node_process *process;
    node_protocol protocol; /* of the process: the spec may be newer */
    struct event *start_timer, *deadline_timer;
    bool waits_for_turn;
    TAILQ_ENTRY(node_agent) waiting_link;
    cx_backoff backoff;
    flight *flights;
    size_t flight_count, flight_capacity;
    bool taking;
    int64_t fence;    /* of the last take */
    bool takes_later; /* a take failed: the next one is due soon */
    size_t pending;   /* callbacks under way that hold this agent */
    size_t finishing; /* of these: messages whose end is on its way to the queue */
    size_t
        returning; /* of these: for another attempt. Until they are back, what came after them waits */
    size_t sending;
    size_t garbage;
    char *
        answer; /* protocol lines: of flights[0], until it is sure that no second line follows; NULL: none yet */
    struct event *answer_timer;
    int64_t error_second, error_lines;
    agent_watcher *watchers;
    /* figures */
    int64_t processed, failed, restarts, timeouts;
    int64_t failing_since_ms; /* it has ended, or was late, since it last answered; 0: neither */
    /* How long the last delivered message had waited in the queue; 0 once the queue is empty. */
    int64_t waited_ms;
    int64_t started_wall_ms, started_ms, active_wall_ms, deployed_wall_ms;
    char last_error[256];
    char last_exit[256];
    char refused_line[256]; /* why the last line since the last answer was refused; "": none was */
    bool lacks_access;      /* its stderr has told of something that the sandbox may hide */
    node_latency latency;
    int64_t cpu_ms, measured_ms, rss_bytes;
    double cpu_percent;
};

struct node_agents {
    node_agents_options options;
    cx_map *by_id;
    cx_map *removed; /* by address: no longer found, not yet gone */
    bool draining, stopping;
    node_processes *children;
    size_t in_flight;
    size_t taking; /* takes under way */
    size_t processes;
    void (*idle)(void *arg);
    void *idle_arg;
    void (*ended)(void *arg);
    void *ended_arg;
    struct start_turn {
        const node_agent *agent; /* NULL: the turn is free */
        int64_t since_ms;
    } turns[STARTS_MAX];
    TAILQ_HEAD(, node_agent) waiting; /* for a turn to start */
    struct event *turn_timer;
    struct event *measure_timer;
    size_t measure_cursor;
    int64_t oom_kills[2]; /* of our control group, at the last two measurements, older first */
};

/* Nothing is in flight, nor on its way from or to the queue. */
static inline bool agent_is_idle(const node_agent *agent)
{
    return agent->flight_count == 0 && agent->finishing == 0 && !agent->taking;
}

/* A new process waits until this one has finished its messages. */
static inline bool agent_is_finishing(const node_agent *agent)
{
    return agent->restarting && agent->process != NULL && !agent->ending;
}

/* ---- agents.c */

/* Does nothing if the agent runs already, or is not meant to run. */
void agent_start(node_agent *agent);
void agent_set_error(node_agent *agent, const char *text);
void agent_set_state(node_agent *agent, node_agent_state state);
/* Removed ones go when their process and their last callback are gone. */
void agent_free_if_gone(node_agent *agent);
/* The same, and one that retires ends once it is idle. */
void agent_leave_if_idle(node_agent *agent);
void agents_tell_if_idle(node_agents *agents);
/* restart: and it is to start again without waiting. */
void agent_end_process(node_agent *agent, bool restart);

/* ---- agents_environment.c */

/* Adds the agent's variables to env, and returns them as an array that ends with NULL. The caller owns the array; the
 * texts belong to env. mark: for the guard; NULL: none. */
char **agent_make_environment(const node_agent *agent, const char *mark, cx_list *env);

/* ---- agents_watchers.c */

/* Adds a watcher for `until`, one of UNTIL_*. `reached` (may be NULL) is called once: by agent_tell_watchers, or with
 * false after timeout_ms. */
void agent_watch(node_agent *agent, int until, int64_t timeout_ms, node_agent_reached *reached,
                 void *arg);
/* Calls those whose wish came true; with `all`, the others too, with false. */
void agent_tell_watchers(node_agent *agent, bool all);
/* Frees the watchers without calling them. */
void agent_drop_watchers(node_agent *agent);

/* ---- agents_turns.c */

/* False: too many agents are starting; agent_start is called again when it is this agent's turn. Critical agents never
 * wait, nor do those with placement any, whose lease runs already. */
bool agent_take_turn(node_agent *agent);
/* Frees the agent's turn. Called when its process has started or ended, and when the agent is freed. */
void agent_end_turn(node_agent *agent);
void agents_on_turn(evutil_socket_t fd, short what, void *arg);

/* ---- agents_delivery.c */

/* Takes from the lane what the agent may have in flight. */
void agent_pump(node_agent *agent);
void agent_suspend_if_idle(node_agent *agent);
/* The process has ended, so all attempts in flight are over. is_stopped: the node has ended it, or its lease has. */
void agent_end_attempts(node_agent *agent, bool is_stopped);
void agent_set_deadline(node_agent *agent);
void agent_on_deadline(evutil_socket_t fd, short what, void *arg);
/* The agent has answered flights[at]; content is JSON text. */
void agent_finish_answered(node_agent *agent, size_t at, node_message_state state,
                           const char *content, const char *error);
/* A line that the process printed, on stdout and on stderr. */
void agent_on_line(cx_bytes line, bool is_cut, void *arg);
void agent_on_error_line(cx_bytes line, void *arg);

/* What to try for an agent that lacks_access. */
extern const char agent_access_hint[];

/* ---- agents_lines.c */

/* A line that the process printed; data NULL: it was too long. */
void agent_take_answer(node_agent *agent, cx_bytes line);
/* No second line has followed the answer, or can follow any more: the message is done. */
void agent_settle_answer(node_agent *agent);
void agent_on_answer_timer(evutil_socket_t fd, short what, void *arg);

/* ---- agents_figures.c */

void agents_on_measure(evutil_socket_t fd, short what, void *arg);
