/* One agent's process: started with pipes, spoken to by lines, and ended for good, with all that it started.
 *
 * cx-starter makes its surroundings: it sees the system, its program and its state folder, and nothing of the node. It
 * is killed by the kernel when the node dies. One that may run only until a time is ended then by the guard, whatever
 * the node does. All calls are from the loop. */
#pragma once

#include <sys/types.h>

#include <event2/event.h>

#include "base/log.h"
#include "lease/guard.h"
#include "node/store/spec.h"

typedef struct node_process node_process;
typedef struct node_processes node_processes; /* all of them: who takes SIGCHLD */

typedef struct node_processes_options {
    struct event_base *loop;
    const cx_log *log;
    cx_guard *guard;       /* outlives them */
    const cx_list *hidden; /* files and folders of the node, which no agent sees; copied */
} node_processes_options;

/* Finds out what cx-starter can do on this host, and logs what it can't. */
node_processes *node_processes_open(const node_processes_options *options);
void node_processes_close(node_processes **owner); /* after the last process */

typedef struct node_process_exit {
    int status;         /* exit status, or -1 */
    int signal;         /* the signal that ended it, or 0 */
    bool out_of_memory; /* the kernel ended processes of the agent's group */
    char problem[256];  /* why the command could not be started, or "" */
} node_process_exit;

typedef struct node_process_options {
    const node_spec *spec;
    int worker;                 /* from 1; each has a control group of its own */
    const char *program;        /* path */
    const char *folder;         /* exists */
    const char *const *env;     /* the whole environment, NULL-terminated */
    const char *mark;           /* for the guard, and in env; NULL: it may run for ever */
    int64_t until_ms;           /* with a mark: until when it may run */
    void (*started)(void *arg); /* the program runs */
    /* A line of stdout; is_cut: it was longer than NODE_REPLY_MAX, and its middle is left out. */
    void (*line)(cx_bytes line, bool is_cut, void *arg);
    void (*error_line)(cx_bytes line, void *arg); /* of stderr, cut after 4 KiB */
    /* It is gone, all that it printed was told. Closing the process is the caller's. */
    void (*ended)(const node_process_exit *how, void *arg);
    void *arg;
} node_process_options;

CX_MUST_CHECK bool node_process_start(node_processes *all, const node_process_options *options,
                                      node_process **process, cx_err *err);
/* Kills what is left of it. */
void node_process_close(node_process **owner);

void node_process_write(node_process *process, cx_bytes bytes);
/* Begins to send what was written: one system call, and one wake-up of the program, for many messages. */
void node_process_flush(node_process *process);
/* Stops and starts reading stdout: what the agent prints waits in its pipe. */
void node_process_hold(node_process *process, bool hold);
/* To the whole group. SIGTERM and SIGKILL also wake a stopped one. */
void node_process_signal(node_process *process, int number);
/* Asks it to end: no more input, SIGTERM, and SIGKILL when grace_ms are over. */
void node_process_end(node_process *process, int64_t grace_ms);
/* Until when one with a mark may run from now on, as cx_boot_ms(). */
void node_process_set_until(node_process *process, int64_t until_ms);
/* Of the agent's program, as this host counts; 0: it is not there yet. */
pid_t node_process_id(const node_process *process);
uint64_t node_process_started_ticks(const node_process *process); /* see cx_process_started() */
/* How well it is kept apart: {"namespaces","user","landlock","limits","missing"}. New reference; null: it is not there
 * yet. */
json_t *node_process_isolation(const node_process *process);

/* CPU time in milliseconds and resident bytes. False: it is gone. */
bool node_process_measure(const node_process *process, int64_t *cpu_ms, int64_t *rss_bytes);
/* "CX_AGENT_OF=…" for the environment of agents: which node starts them. A node in a container may have a folder of the
 * same name, so the root folder and the process namespace are in it, too. Caller owns. */
char *node_process_owner_mark(const char *data_dir);
/* Kills processes of agents that an earlier node with this data folder left behind: those with its mark. Only while
 * holding the folder's lock. Returns how many. */
size_t node_process_kill_orphans(const char *data_dir);
