/* What the files of the agents share. agents.c: what is asked of an agent; agents_workers.c: the lives of its processes;
 * agents_turns.c: when they may start; agents_delivery.c: messages from the queue and back; agents_output.c: what the
 * processes print; agents_lines.c: the same for protocol lines; agents_figures.c: what is measured and told;
 * agents_environment.c: environment variables; agents_watchers.c: callers that wait for a state. */
#pragma once

#include <sys/queue.h>

#include "agents.h"
#include "base/map.h"
#include "loop/backoff.h"
#include "node/host/window.h"
#include "process.h"

/* Messages of one agent on their way to the queue: with so many its workers are held, until half of them are there. */
enum { SENDING_MAX = 64 };

enum {
    STARTS_MAX = 8,      /* workers that start at the same time */
    HEALTHY_MS = 10000,  /* who ran that long starts counting anew */
    END_GRACE_MS = 2000, /* between SIGTERM and SIGKILL */
};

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

typedef struct agent_worker {
    node_agent *agent;
    int number; /* from 1. One above the spec's `workers` finishes what it has, and stays STOPPED */
    node_agent_state state;
    bool ending;   /* its process was told to end */
    bool at_fault; /* because of what it printed */
    bool
        restarting; /* it is to start again without waiting, once its messages in flight are over */
    node_process *process;
    node_protocol protocol; /* of the process: the spec may be newer */
    bool has_status_word;   /* the same */
    struct event *start_timer, *deadline_timer;
    bool waits_for_turn;
    TAILQ_ENTRY(agent_worker) waiting_link;
    cx_backoff backoff;
    flight *flights;
    size_t flight_count, flight_capacity;
    size_t garbage;
    char refused_line[256]; /* why the last line since the last answer was refused; "": none was */
    /* Protocol lines: the line for flights[0], until it is sure that no second one follows. */
    bool has_answer;
    cx_buffer answer;
    struct event *answer_timer;
    bool has_run;
    int64_t started_ms, cpu_ms, measured_ms;
} agent_worker;

struct node_agent {
    node_agents *agents;
    node_spec *spec;
    char *folder;
    node_agent_state state;
    wish wish;
    bool retiring;    /* REMOVE, but its messages stay queued: another node goes on with them */
    bool unstartable; /* the last start failed, for a reason that lies with this node */
    bool near_limit;  /* of its state folder, */
    char full[256];   /* and why it may not run until there is room; "": there is */
    agent_worker **workers; /* as many as any of its specs has asked for */
    size_t worker_count;
    size_t process_count, flight_count; /* of all workers */
    struct event *retire_timer;         /* while it retires */
    bool taking;
    int64_t fence;            /* of the last take */
    struct event *take_timer; /* while it is pending, nothing is taken */
    size_t pending;           /* callbacks under way that hold this agent */
    size_t finishing;         /* of these: messages whose end is on its way to the queue */
    size_t
        returning; /* of these: to their places. Until they are back, what came after them waits */
    int64_t
        held_until_ms; /* wall: when the message is due that holds up the lane, if that is known */
    size_t sending;
    int64_t error_second, error_lines;
    agent_watcher *watchers;
    /* figures */
    int64_t processed, failed, restarts, timeouts;
    node_rate rate;
    int64_t failing_since_ms; /* it has ended, or was late, since it last answered; 0: neither */
    /* How long the last delivered message had waited in the queue; 0 once the queue is empty. */
    int64_t waited_ms;
    int64_t started_wall_ms, active_wall_ms, deployed_wall_ms;
    char last_error[256];
    char last_exit[256];
    bool lacks_access; /* its stderr has told of something that the sandbox may hide */
    node_latency latency;
    int64_t rss_bytes;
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
        const agent_worker *worker; /* NULL: the turn is free */
        int64_t since_ms;
    } turns[STARTS_MAX];
    TAILQ_HEAD(, agent_worker) waiting; /* for a turn to start */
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
static inline bool worker_is_finishing(const agent_worker *worker)
{
    return worker->restarting && worker->process != NULL && !worker->ending;
}

static inline bool worker_is_wanted(const agent_worker *worker)
{
    return worker->number <= worker->agent->spec->workers;
}

/* ---- agents.c */

void agent_set_error(node_agent *agent, const char *text);
/* Removed ones go when their processes and their last callback are gone. */
void agent_free_if_gone(node_agent *agent);
/* The same, and one that retires ends once it is idle. */
void agent_leave_if_idle(node_agent *agent);
void agents_tell_if_idle(node_agents *agents);
void agents_tell_if_ended(node_agents *agents);

/* ---- agents_workers.c */

/* Gives the agent as many workers as its spec asks for, each with room for its messages. None is started. */
void agent_add_workers(node_agent *agent);
void agent_free_workers(node_agent *agent);
/* Does nothing if it runs already, or is not meant to run. */
void worker_start(agent_worker *worker);
/* It has no process: sets when it tries again, and what it counts as until then. */
void worker_schedule_start(agent_worker *worker);
/* The agent's state follows. */
void worker_set_state(agent_worker *worker, node_agent_state state);
/* restart: and it is to start again without waiting. */
void worker_end_process(agent_worker *worker, bool restart);
/* A new process takes the place of this one, which first finishes what it has: message_timeout bounds that. */
void worker_replace_process(agent_worker *worker);

/* ---- agents_environment.c */

/* Adds the worker's variables to env, and returns them as an array that ends with NULL. The caller owns the array; the
 * texts belong to env. mark: for the guard; NULL: none. */
char **worker_make_environment(const agent_worker *worker, const char *mark, cx_list *env);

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

/* False: too many workers are starting; worker_start is called again when it is this one's turn. Critical agents never
 * wait, nor do those with placement any, whose lease runs already. */
bool worker_take_turn(agent_worker *worker);
/* Frees the worker's turn. Called when its process has started or ended, and when it is freed. */
void worker_end_turn(agent_worker *worker);
void agents_on_turn(evutil_socket_t fd, short what, void *arg);

/* ---- agents_delivery.c */

/* Takes from the lane what the workers have room for. */
void agent_pump(node_agent *agent);
/* It has not answered since a time-out. Without an order that is the fault of a message, and ends when none is left. */
bool agent_is_late(const node_agent *agent);
void agent_on_take_timer(evutil_socket_t fd, short what, void *arg);
void agent_suspend_if_idle(node_agent *agent);
/* The process has ended, so all attempts in flight are over. is_stopped: the node has ended it, or its lease has. */
void worker_end_attempts(agent_worker *worker, bool is_stopped);
void worker_on_deadline(evutil_socket_t fd, short what, void *arg);
/* The worker has answered flights[at]: done without an error, else failed for good. content is JSON text, or NULL. */
void worker_finish_answered(agent_worker *worker, size_t at, const char *content,
                            const char *error);
/* It has answered that flights[at] is to be tried again. pause_ms 0: as the spec says. */
void worker_put_off(agent_worker *worker, size_t at, const char *why, int64_t pause_ms);

/* ---- agents_output.c */

/* A line that the process printed, on stdout and on stderr. */
void worker_on_line(cx_bytes line, bool is_cut, void *arg);
void worker_on_error_line(cx_bytes line, void *arg);
/* "the agent answered WORD", with the beginning of the reason if there is one. Caller owns the text. */
char *agent_describe_answer(const char *word, cx_bytes reason);

/* What to try for an agent that lacks_access. */
extern const char agent_access_hint[];

/* ---- agents_lines.c */

/* A line that the process printed; data NULL: it was too long. */
void worker_take_answer(agent_worker *worker, cx_bytes line);
/* No second line has followed the answer, or can follow any more: it counts. */
void worker_settle_answer(agent_worker *worker);
void worker_on_answer_timer(evutil_socket_t fd, short what, void *arg);

/* ---- agents_figures.c */

void agents_on_measure(evutil_socket_t fd, short what, void *arg);
