#include "base/proc.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/pidfd.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/interrupt.h"
#include "base/io.h"
#include "base/local.h"
#include "base/time.h"

enum {
    KILL_AFTER_MS = 2000, /* what a process group has between SIGTERM and SIGKILL */
    PIPE_AFTER_MS = 1000, /* how long what a command left running may hold its pipes */
    LOOK_MS = 200,        /* a signal between the look and the wait is noticed this much later */
    LOOK_OFTEN_MS = 20,
    READ_SIZE = 64 * 1024,
    LARGE_PIPE_SIZE = 1024 * 1024,
    FILL_MS = 1,
    STATUS_OF_SIGNAL = 128,
};

extern char **environ;

struct pair {
    int ours, theirs;
};

struct child {
    const cx_proc_spec *spec;
    cx_proc_result *result;
    pid_t pid;
    int pid_fd;
    int in, out, errors; /* our ends; -1: closed */
    size_t written;
    cx_err *err;
    bool has_large_pipe;
    bool has_ended;
    bool is_refused; /* its output */
    bool is_interrupted;
    int last_signal;     /* that was sent to the group; 0: none */
    int64_t deadline_ms; /* for the next signal, or to stop reading; INT64_MAX: none */
};

static void pair_close(struct pair *pair)
{
    cx_fd_close(&pair->ours);
    cx_fd_close(&pair->theirs);
}

/* Our end does not block. */
static bool pair_open(bool we_read, struct pair *pair, cx_err *err)
{
    int fds[2];

    if (pipe2(fds, O_CLOEXEC) < 0)
        return cx_fail_errno(err, "pipe");
    *pair = we_read ? (struct pair){fds[0], fds[1]} : (struct pair){fds[1], fds[0]};
    if (fcntl(pair->ours, F_SETFL, O_NONBLOCK) < 0)
        return cx_fail_errno(err, "pipe");
    return true;
}

static int take_fd(int *fd)
{
    int taken = *fd;

    *fd = -1;
    return taken;
}

static bool is_replaced(const char *variable, const char *const *additions)
{
    size_t name_size = strcspn(variable, "=");

    for (; additions && *additions; additions++)
        if (strncmp(*additions, variable, name_size) == 0 &&
            ((*additions)[name_size] == '=' || (*additions)[name_size] == '\0'))
            return true;
    return false;
}

/* The caller frees the list, not the texts in it. */
static char **build_environment(const char *const *additions)
{
    size_t count = 0, at = 0;
    char **list;

    for (char **each = environ; each && *each; each++)
        count++;
    for (const char *const *each = additions; each && *each; each++)
        count++;
    list = cx_alloc(count + 1, sizeof(*list));
    for (char **each = environ; each && *each; each++)
        if (!is_replaced(*each, additions))
            list[at++] = *each;
    for (const char *const *each = additions; each && *each; each++)
        if (strchr(*each, '=') != NULL)
            list[at++] = (char *)*each;
    return list;
}

static bool is_root_at_terminal(void)
{
    if (getuid() != 0)
        return false;

    CX_AUTO(cx_fd_close) int terminal = open("/dev/tty", O_RDONLY | O_NONBLOCK | O_CLOEXEC);

    return terminal >= 0 || errno != ENXIO;
}

/* A group of its own, so that its children end with it; signals as a shell would give them, since
 * ours may be ignored (SIGPIPE) or blocked (in a worker thread). Any command of root may become another user, who
 * could type into root's terminal: a new session is a new group, too, and has no terminal. */
static void describe_process(posix_spawnattr_t *attributes)
{
    short apart = is_root_at_terminal() ? POSIX_SPAWN_SETSID : POSIX_SPAWN_SETPGROUP;
    sigset_t none, defaults;

    sigemptyset(&none);
    sigemptyset(&defaults);
    for (int number = 1; number < NSIG; number++)
        if (number != SIGKILL && number != SIGSTOP)
            sigaddset(&defaults, number);
    posix_spawnattr_setpgroup(attributes, 0);
    posix_spawnattr_setsigmask(attributes, &none);
    posix_spawnattr_setsigdefault(attributes, &defaults);
    posix_spawnattr_setflags(attributes, apart | POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);
}

static void describe_start(const cx_proc_spec *spec, const struct pair *in, const struct pair *out,
                           const struct pair *errors, posix_spawnattr_t *attributes,
                           posix_spawn_file_actions_t *actions)
{
    describe_process(attributes);
    if (spec->folder)
        posix_spawn_file_actions_addchdir_np(actions, spec->folder);
    if (in->theirs >= 0)
        posix_spawn_file_actions_adddup2(actions, in->theirs, STDIN_FILENO);
    else if (spec->input_fd > 0)
        posix_spawn_file_actions_adddup2(actions, spec->input_fd, STDIN_FILENO);
    else
        posix_spawn_file_actions_addopen(actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
    posix_spawn_file_actions_adddup2(actions, out->theirs, STDOUT_FILENO);
    posix_spawn_file_actions_adddup2(actions, errors->theirs, STDERR_FILENO);
    posix_spawn_file_actions_addclosefrom_np(actions, STDERR_FILENO + 1);
}

static bool spawn_process(const cx_proc_spec *spec, const struct pair *in, const struct pair *out,
                          const struct pair *errors, pid_t *pid, cx_err *err)
{
    CX_AUTO(cx_free) char **environment = build_environment(spec->env);
    posix_spawnattr_t attributes;
    posix_spawn_file_actions_t actions;
    int fault;

    if (spec->folder && access(spec->folder, X_OK) < 0)
        return cx_fail_errno(err, "run %s in %s", spec->argv[0], spec->folder);
    posix_spawnattr_init(&attributes);
    posix_spawn_file_actions_init(&actions);
    describe_start(spec, in, out, errors, &attributes, &actions);
    fault = posix_spawnp(pid, spec->argv[0], &actions, &attributes, (char *const *)spec->argv,
                         environment);
    posix_spawn_file_actions_destroy(&actions);
    posix_spawnattr_destroy(&attributes);
    if (fault != 0) {
        errno = fault;
        return cx_fail_errno(err, "run %s", spec->argv[0]);
    }
    return true;
}

/* The exit status as shells give it. False: it runs on. */
static bool reap_child(struct child *child)
{
    int status = 0;
    pid_t ended;

    do
        ended = waitpid(child->pid, &status, WNOHANG);
    while (ended < 0 && errno == EINTR);
    if (ended == 0)
        return false;
    child->has_ended = true;
    child->result->status =
        WIFSIGNALED(status) ? STATUS_OF_SIGNAL + WTERMSIG(status) : WEXITSTATUS(status);
    return true;
}

static bool start_child(const cx_proc_spec *spec, struct child *child, cx_err *err)
{
    CX_AUTO(pair_close) struct pair in = {-1, -1};
    CX_AUTO(pair_close) struct pair out = {-1, -1};
    CX_AUTO(pair_close) struct pair errors = {-1, -1};

    if (spec->input.size > 0 && !pair_open(false, &in, err))
        return false;
    if (!pair_open(true, &out, err) || !pair_open(true, &errors, err))
        return false;
    child->has_large_pipe =
        spec->take != NULL && fcntl(out.ours, F_SETPIPE_SZ, LARGE_PIPE_SIZE) > 0;
    if (!spawn_process(spec, &in, &out, &errors, &child->pid, err))
        return false;
    child->pid_fd = pidfd_open(child->pid, 0); /* -1: a kernel without it, then we look often */
    child->in = take_fd(&in.ours);
    child->out = take_fd(&out.ours);
    child->errors = take_fd(&errors.ours);
    return true;
}

static void close_pipes(struct child *child)
{
    cx_fd_close(&child->in);
    cx_fd_close(&child->out);
    cx_fd_close(&child->errors);
}

static void signal_group(struct child *child, int number)
{
    child->last_signal = number;
    child->deadline_ms = cx_now_ms() + KILL_AFTER_MS;
    kill(-child->pid, number);
}

/* SIGPIPE is blocked meanwhile. */
static void feed_child(struct child *child)
{
    cx_bytes input = child->spec->input;
    ssize_t size = write(child->in, input.data + child->written, input.size - child->written);

    if (size < 0 && (errno == EAGAIN || errno == EINTR))
        return;
    if (size > 0)
        child->written += (size_t)size;
    if (size < 0 || child->written == input.size) /* a child may close its stdin early */
        cx_fd_close(&child->in);
}

/* Closes the pipe at its end. */
static size_t read_block(int *fd, uint8_t block[READ_SIZE])
{
    const ssize_t size = read(*fd, block, READ_SIZE);

    if (size == 0 || (size < 0 && errno != EAGAIN && errno != EINTR))
        cx_fd_close(fd);
    return size > 0 ? (size_t)size : 0;
}

static void read_output(int *fd, size_t size_max, cx_buffer *buffer)
{
    uint8_t block[READ_SIZE];
    const size_t size = read_block(fd, block), room = size_max - buffer->size;

    if (size > 0)
        cx_buffer_add(buffer, block, size < room ? size : room);
}

/* Hands on what the command printed, which may be nothing. A dump program writes 4 KiB at a time, and would have to wake this process
 * for each. So a large pipe gets a moment to fill. */
static void pass_output(struct child *child, bool has_news)
{
    uint8_t block[READ_SIZE];
    const cx_bytes piece = {block, has_news ? read_block(&child->out, block) : 0};

    if (child->has_large_pipe && piece.size > 0 && piece.size < READ_SIZE)
        (void)poll(NULL, 0, FILL_MS);
    if (child->is_refused || child->spec->take(child->spec->arg, piece, child->err))
        return;
    child->is_refused = true;
    if (!child->has_ended)
        signal_group(child, SIGTERM);
}

static void wait_for_any(struct child *child)
{
    struct pollfd fds[] = {
        {.fd = child->in, .events = POLLOUT},
        {.fd = child->out, .events = POLLIN},
        {.fd = child->errors, .events = POLLIN},
        {.fd = child->has_ended ? -1 : child->pid_fd, .events = POLLIN},
    };
    int64_t left_ms = child->deadline_ms - cx_now_ms();
    int look_ms = child->pid_fd >= 0 ? LOOK_MS : LOOK_OFTEN_MS;

    if (left_ms < 0)
        left_ms = 0;
    if (poll(fds, CX_COUNT(fds), left_ms < look_ms ? (int)left_ms : look_ms) < 0)
        return;
    if (fds[0].revents)
        feed_child(child);
    if (child->spec->take != NULL)
        pass_output(child, fds[1].revents != 0);
    else if (fds[1].revents)
        read_output(&child->out, child->spec->output_max, &child->result->output);
    if (fds[2].revents)
        read_output(&child->errors, child->spec->output_max, &child->result->errors);
    if (!child->has_ended && (fds[3].revents || child->pid_fd < 0) && reap_child(child)) {
        cx_fd_close(&child->in);
        child->deadline_ms = cx_now_ms() + PIPE_AFTER_MS;
    }
}

static bool has_output(int fd)
{
    struct pollfd look = {.fd = fd, .events = POLLIN};

    return fd >= 0 && poll(&look, 1, 0) > 0 && (look.revents & POLLIN) != 0;
}

static void act_on_time(struct child *child)
{
    if (cx_interrupted() && !child->spec->is_repair && !child->is_interrupted &&
        !child->has_ended) {
        child->is_interrupted = true;
        signal_group(child, SIGTERM);
    }
    if (cx_now_ms() < child->deadline_ms)
        return;
    if (child->has_ended) { /* processes that it left running still hold its pipes */
        kill(-child->pid, SIGKILL);
        if (child->spec->take == NULL || !has_output(child->out)) /* who takes it may be slow */
            close_pipes(child);
        return;
    }
    child->result->timed_out = !child->is_interrupted;
    signal_group(child, child->last_signal == 0 ? SIGTERM : SIGKILL);
}

static void run_until_end(struct child *child)
{
    while (!child->has_ended || child->out >= 0 || child->errors >= 0) {
        wait_for_any(child);
        act_on_time(child);
    }
}

/* A child that closes its stdin early must not end us; the signal is for the writing thread. */
static void block_sigpipe(sigset_t *before)
{
    sigset_t pipe_only;

    sigemptyset(&pipe_only);
    sigaddset(&pipe_only, SIGPIPE);
    pthread_sigmask(SIG_BLOCK, &pipe_only, before);
}

static void restore_signals(const sigset_t *before)
{
    sigset_t pipe_only;
    struct timespec at_once = {0};

    sigemptyset(&pipe_only);
    sigaddset(&pipe_only, SIGPIPE);
    if (!sigismember(before, SIGPIPE))
        sigtimedwait(&pipe_only, NULL, &at_once);
    pthread_sigmask(SIG_SETMASK, before, NULL);
}

bool cx_proc_run(const cx_proc_spec *spec, cx_proc_result *result, cx_err *err)
{
    struct child child = {.spec = spec,
                          .result = result,
                          .err = err,
                          .pid_fd = -1,
                          .in = -1,
                          .out = -1,
                          .errors = -1,
                          .deadline_ms = INT64_MAX};
    sigset_t before;

    *result = (cx_proc_result){0};
    if (cx_interrupted() && !spec->is_repair)
        return cx_fail(err, CX_INTERRUPTED, "run %s: interrupted", spec->argv[0]);
    if (!start_child(spec, &child, err))
        return false;
    if (spec->started != NULL)
        spec->started(spec->arg, child.pid);
    if (spec->timeout_ms > 0)
        child.deadline_ms = cx_now_ms() + spec->timeout_ms;
    block_sigpipe(&before);
    run_until_end(&child);
    restore_signals(&before);
    close_pipes(&child);
    cx_fd_close(&child.pid_fd);
    if (child.is_interrupted)
        return cx_fail(err, CX_INTERRUPTED, "run %s: interrupted", spec->argv[0]);
    return !child.is_refused;
}

void cx_proc_result_free(cx_proc_result *result)
{
    cx_buffer_free(&result->output);
    cx_buffer_free(&result->errors);
    *result = (cx_proc_result){0};
}

bool cx_proc_start(const char *const *argv, const int *fds, int fd_count, pid_t *pid, cx_err *err)
{
    return cx_proc_start_with(argv, NULL, NULL, fds, fd_count, pid, err);
}

bool cx_proc_start_with(const char *const *argv, const char *const *env, const char *folder,
                        const int *fds, int fd_count, pid_t *pid, cx_err *err)
{
    CX_AUTO(cx_free) char **environment = build_environment(env);
    posix_spawnattr_t attributes;
    posix_spawn_file_actions_t actions;
    int spare = fd_count, fault;

    posix_spawnattr_init(&attributes);
    posix_spawn_file_actions_init(&actions);
    describe_process(&attributes);
    if (folder != NULL)
        posix_spawn_file_actions_addchdir_np(&actions, folder);
    /* By way of higher numbers, since one may have the number that another is to get. */
    for (int i = 0; i < fd_count; i++)
        spare = fds[i] >= spare ? fds[i] + 1 : spare;
    for (int i = 0; i < fd_count; i++)
        posix_spawn_file_actions_adddup2(&actions, fds[i], spare + i);
    for (int i = 0; i < fd_count; i++)
        posix_spawn_file_actions_adddup2(&actions, spare + i, i);
    posix_spawn_file_actions_addclosefrom_np(&actions, fd_count);
    fault = posix_spawnp(pid, argv[0], &actions, &attributes, (char *const *)argv, environment);
    posix_spawn_file_actions_destroy(&actions);
    posix_spawnattr_destroy(&attributes);
    errno = fault;
    return fault == 0 || cx_fail_errno(err, "run %s", argv[0]);
}

/* kill(-1) would reach every process of the host, and kill(0) our own group. */
bool cx_proc_signal_group(pid_t leader, int leader_fd, int number)
{
    return leader > 1 && leader_fd >= 0 && pidfd_send_signal(leader_fd, 0, NULL, 0) == 0 &&
           kill(-leader, number) == 0;
}

bool cx_proc_end_with_parent(pid_t parent, int number)
{
    return prctl(PR_SET_PDEATHSIG, number) == 0 && getppid() == parent;
}

char *cx_proc_cgroup(const char *groups, const char *controller)
{
    size_t size = strlen(controller);

    for (const char *line = groups; line != NULL && *line != '\0';
         line = strchr(line, '\n') != NULL ? strchr(line, '\n') + 1 : NULL) {
        const char *names = strchr(line, ':');
        const char *path = names != NULL ? strchr(names + 1, ':') : NULL;

        if (path == NULL)
            return NULL;
        for (const char *name = names + 1; name <= path; name += strcspn(name, ",:") + 1)
            if (strcspn(name, ",:") == size && strncmp(name, controller, size) == 0)
                return cx_strndup(path + 1, strcspn(path + 1, "\n"));
    }
    return NULL;
}

char *cx_proc_sibling(const char *name)
{
    char own[PATH_MAX];
    ssize_t size = readlink("/proc/self/exe", own, sizeof own - 1);

    if (size > 0) {
        own[size] = '\0';

        char *slash = strrchr(own, '/');

        *slash = '\0';

        CX_AUTO(cx_free) char *path = cx_path_join(own, name);

        if (access(path, X_OK) == 0)
            return CX_TAKE(path);
    }
    return cx_strdup(name);
}

void cx_proc_notify(const char *state)
{
    const char *path = getenv("NOTIFY_SOCKET");

    if (path != NULL && (path[0] == '/' || path[0] == '@'))
        cx_local_send_datagram(path, state);
}
