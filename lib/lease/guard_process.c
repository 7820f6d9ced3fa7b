/* The guard itself: lib/lease/guard.h tells what it is for, guarded.h what it is told.
 *
 * Each message gets an answer, a list of the marks whose processes it had to end, so that the holder sees that the guard
 * lives. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/pidfd.h>
#include <sys/socket.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "base/io.h"
#include "base/time.h"
#include "lease/guard.h"
#include "lease/guard_private.h"
#include "lease/guarded.h"

enum {
    AGAIN_MS = 10,        /* between two looks at the processes while some are left, */
    AGAIN_LATER_MS = 100, /* and after LOOKS_SOON of them: a process may wait for its disk */
    LOOKS_SOON = 100,
    STAT_SIZE = 1024,
    ENVIRONMENT_MAX = 256 * 1024,
    PROCESSES_FIRST = 1024,
};

struct guard {
    cx_guarded_set *guarded_set;
    pid_t holder;
    bool is_alone; /* the holder has closed the socket, or is dead */
    int timer;
    json_t *ended; /* marks, for the next answer */
    char *environment;
    cx_process *processes;
    size_t count, capacity;
};

static void guard_close(struct guard *guard)
{
    cx_guarded_set_close(&guard->guarded_set);
    cx_fd_close(&guard->timer);
    cx_json_free(&guard->ended);
    cx_free(&guard->environment);
    cx_free(&guard->processes);
}

/* ---- the processes of the host */

static size_t read_all(const char *path, char *data, size_t size)
{
    CX_AUTO(cx_fd_close) int fd = open(path, O_RDONLY | O_CLOEXEC);
    size_t done = 0;
    ssize_t count = 1;

    while (fd >= 0 && done < size && count > 0) {
        count = read(fd, data + done, size - done);
        done += count > 0 ? (size_t)count : 0;
    }
    return done;
}

static bool read_process(pid_t pid, cx_process *process)
{
    char path[64], text[STAT_SIZE + 1];
    const char *rest;
    char state = 0;
    int parent = 0, group = 0;
    unsigned long long started_ticks = 0;

    snprintf(path, sizeof path, "/proc/%d/stat", (int)pid);
    text[read_all(path, text, STAT_SIZE)] = '\0';
    rest = strrchr(text, ')'); /* the name in parentheses may hold anything */
    if (rest == NULL || sscanf(rest + 1,
                               " %c %d %d %*d %*d %*d %*u %*u %*u %*u %*u %*u %*u %*d %*d %*d"
                               " %*d %*d %*d %llu",
                               &state, &parent, &group, &started_ticks) != 4)
        return false;
    *process = (cx_process){.pid = pid,
                            .parent = parent,
                            .group = group,
                            .started_ticks = started_ticks,
                            .is_over = state == 'Z' || state == 'X'};
    return true;
}

static cx_guarded *ask_environment(const struct guard *guard, pid_t pid)
{
    char path[64];
    size_t size;

    snprintf(path, sizeof path, "/proc/%d/environ", (int)pid);
    size = read_all(path, guard->environment, ENVIRONMENT_MAX);
    return cx_guarded_set_find(guard->guarded_set,
                               (cx_bytes){(const uint8_t *)guard->environment, size});
}

static void read_processes(struct guard *guard, bool with_environment)
{
    DIR *folder = opendir("/proc");
    const struct dirent *entry;

    guard->count = 0;
    while (folder != NULL && (entry = readdir(folder)) != NULL) {
        pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);

        if (pid <= 1 || pid == getpid())
            continue;
        if (guard->count == guard->capacity) {
            guard->capacity = guard->capacity == 0 ? PROCESSES_FIRST : guard->capacity * 2;
            guard->processes =
                cx_realloc(guard->processes, guard->capacity, sizeof *guard->processes);
        }
        if (!read_process(pid, &guard->processes[guard->count]))
            continue;
        if (with_environment)
            guard->processes[guard->count].guarded = ask_environment(guard, pid);
        guard->count++;
    }
    if (folder != NULL)
        closedir(folder);
    cx_guarded_set_assign(guard->guarded_set, guard->processes, guard->count,
                          getppid() == guard->holder ? guard->holder : 0);
}

/* ---- ending them */

/* The number may be another process's by now, but the descriptor is of one process only. */
static bool end_process(const cx_process *process)
{
    CX_AUTO(cx_fd_close) int fd = pidfd_open(process->pid, 0);

    return fd >= 0 && cx_process_started(process->pid) == process->started_ticks &&
           pidfd_send_signal(fd, SIGKILL, NULL, 0) == 0;
}

static size_t end_overdue(struct guard *guard, int64_t now_ms)
{
    size_t ended = 0;

    for (size_t i = 0; i < guard->count; i++) {
        cx_guarded *guarded = guard->processes[i].guarded;

        if (guarded == NULL || guarded->until_ms > now_ms || guard->processes[i].is_over ||
            !end_process(&guard->processes[i]))
            continue;
        ended++;
        if (!guarded->is_told && guarded->until_ms > 0)
            json_array_append_new(guard->ended, json_string(guarded->mark));
        guarded->is_told = true;
    }
    return ended;
}

/* Processes that are found by their parents are killed first. Reading another process's
 * environment can block as long as the disk that the process waits for. Returns whether any
 * process was left. */
static bool check_guarded_set(struct guard *guard, int64_t now_ms)
{
    size_t ended;

    read_processes(guard, false);
    ended = end_overdue(guard, now_ms);
    if (ended > 0)
        return true;
    read_processes(guard, true);
    if (end_overdue(guard, now_ms) > 0)
        return true;
    cx_guarded_set_forget_over(guard->guarded_set, now_ms);
    return false;
}

/* ---- the holder */

static void send_ended(struct guard *guard)
{
    CX_AUTO(cx_free) char *text = json_dumps(guard->ended, JSON_COMPACT);

    if (text != NULL && send(STDIN_FILENO, text, strlen(text), MSG_DONTWAIT | MSG_NOSIGNAL) ==
                            (ssize_t)strlen(text))
        json_array_clear(guard->ended);
}

static void take_messages(struct guard *guard)
{
    char data[GUARD_MESSAGE_MAX];
    ssize_t size;

    while (!guard->is_alone && (size = recv(STDIN_FILENO, data, sizeof data, MSG_DONTWAIT)) != -1) {
        CX_AUTO(cx_json_free) json_t *changes = NULL;
        cx_err ignored;

        guard->is_alone = size == 0;
        changes = json_loadb(data, (size_t)size, 0, NULL);
        /* A message that can't be read must not end any process. */
        if (!guard->is_alone && cx_guarded_set_change(guard->guarded_set, changes, &ignored))
            send_ended(guard);
    }
    if (!guard->is_alone && errno != EAGAIN && errno != EINTR)
        guard->is_alone = true;
}

static void set_timer(const struct guard *guard)
{
    int64_t next_ms = cx_guarded_set_next_ms(guard->guarded_set);
    struct itimerspec when = {0};

    if (next_ms != INT64_MAX) { /* 0 would turn it off */
        next_ms = next_ms > 0 ? next_ms : 1;
        when.it_value.tv_sec = next_ms / 1000;
        when.it_value.tv_nsec = next_ms % 1000 * 1000000;
    }
    timerfd_settime(guard->timer, TFD_TIMER_ABSTIME, &when, NULL);
}

static void watch_guarded_set(struct guard *guard)
{
    bool any_left = false;
    size_t looks = 0; /* in a row, at processes that have to end */

    while (!guard->is_alone || cx_guarded_set_count(guard->guarded_set) > 0) {
        struct pollfd fds[] = {{.fd = guard->is_alone ? -1 : STDIN_FILENO, .events = POLLIN},
                               {.fd = guard->timer, .events = POLLIN}};
        int64_t now_ms;

        if (!any_left)
            set_timer(guard);
        poll(fds, any_left ? 1 : 2,
             !any_left            ? -1
             : looks < LOOKS_SOON ? AGAIN_MS
                                  : AGAIN_LATER_MS);
        take_messages(guard); /* first: it may have been renewed */
        now_ms = cx_boot_ms();
        any_left = cx_guarded_set_next_ms(guard->guarded_set) <= now_ms &&
                   check_guarded_set(guard, now_ms);
        looks = any_left ? looks + 1 : 0;
        if (json_array_size(guard->ended) > 0)
            send_ended(guard);
    }
}

/* What it needs stays in memory, where that is allowed: the disk with this program may be the one that hangs. */
static void lock_memory(struct guard *guard)
{
    mlockall(MCL_CURRENT | MCL_FUTURE | MCL_ONFAULT);
    read_processes(guard, true);
}

/* The process that made the socket. getppid() would return 1 if the holder is already dead, and
 * then every process of the host would count as its child. */
static pid_t find_holder(void)
{
    struct ucred maker = {0};
    socklen_t size = sizeof maker;

    return getsockopt(STDIN_FILENO, SOL_SOCKET, SO_PEERCRED, &maker, &size) == 0 ? maker.pid : 0;
}

bool cx_guard_serve(cx_err *err)
{
    CX_AUTO(guard_close)
    struct guard guard = {.holder = find_holder(), .ended = json_array(), .timer = -1};
    static const int ignored[] = {SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2};
    int kind = 0;
    socklen_t size = sizeof kind;

    if (getsockopt(STDIN_FILENO, SOL_SOCKET, SO_TYPE, &kind, &size) < 0 || kind != SOCK_SEQPACKET)
        return cx_fail(err, CX_USAGE, "this command is internal: cx-lock and cx-node start it");
    for (size_t i = 0; i < CX_COUNT(ignored); i++)
        signal(ignored[i], SIG_IGN);
    (void)!chdir("/");
    guard.guarded_set = cx_guarded_set_open();
    guard.environment = cx_alloc(ENVIRONMENT_MAX, 1);
    guard.timer = timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC | TFD_NONBLOCK);
    if (guard.timer < 0)
        return cx_fail_errno(err, "make a timer");
    lock_memory(&guard);
    watch_guarded_set(&guard);
    return true;
}
