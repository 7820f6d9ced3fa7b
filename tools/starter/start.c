/* start: prepare the environment of an agent; started by cx-node. */
#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <string.h>
#include <sys/pidfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/io.h"
#include "base/namespaces.h"
#include "base/proc.h"
#include "group.h"
#include "landlock.h"
#include "owner.h"
#include "starter.h"

enum {
    SIGNALS_VERSION = 6, /* of Landlock */
    SANDBOX_MS = 60000,
    SIGNAL_STATUS = 128,
};

/* The kernel ends an agent before the node when the host runs out of memory. */
static void raise_oom_score(void)
{
    CX_AUTO(cx_fd_close) int fd = open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC);

    if (fd >= 0)
        (void)!write(fd, "500", 3);
}

/* Lists what the agent can do on this host because isolation is missing. */
static json_t *list_missing(const agent_order *order, bool has_own_user)
{
    json_t *list = json_array();
    int version = landlock_version();

    if (order->has_namespaces)
        return list;
    json_array_append_new(list, json_string("it sees which processes run on the host"));
    if (has_own_user)
        return list;
    json_array_append_new(list, json_string("it can connect to the sockets of the node's user"));
    if (version < SIGNALS_VERSION)
        json_array_append_new(list, json_string("it can signal the node and other agents"));
    if (version == 0)
        json_array_append_new(
            list, json_string("it can read and write the files of the node's user, keys too"));
    return list;
}

static json_t *describe_limits(const agent_order *order, int64_t user, const cx_list *groups)
{
    return json_pack("{s:b, s:o, s:b, s:s, s:o, s:o}", "namespaces", order->has_namespaces, "user",
                     user >= 0 ? json_integer(user) : json_null(), "landlock",
                     landlock_version() > 0, "limits", groups->count > 0 ? "cgroup" : "rlimits",
                     "missing", list_missing(order, user >= 0), "groups", cx_json_texts(groups));
}

static bool enter_sandbox(const agent_order *order, const agent_view *view, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list words = {0};
    CX_AUTO(cx_free) char *self = cx_format("/proc/self/fd/%d", SELF_FD);
    CX_AUTO(cx_free) char **argv = NULL;
    int fd = open("/proc/self/exe", O_RDONLY);

    if (fd < 0 || (fd != SELF_FD && dup2(fd, SELF_FD) < 0))
        return cx_fail_errno(err, "open this program");
    if (fd != SELF_FD)
        close(fd);
    sandbox_words(view, order, &words);
    cx_list_add(&words, "--");
    cx_list_add(&words, self);
    cx_list_add(&words, starter_enter.name);
    argv = cx_alloc(words.count + 1, sizeof *argv);
    memcpy(argv, words.items, words.count * sizeof *argv);
    signal(SIGPIPE, SIG_DFL);
    execvp(argv[0], argv);
    return cx_fail_errno(err, "start %s", argv[0]);
}

/* Enters the sandbox from outside, where root can still change its user. A child becomes the agent. This process waits for it, and
 * exits as bwrap would. Returns only after a failure, in either process. */
static bool join_sandbox(agent_order *order, const agent_view *view, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list words = {0};
    CX_AUTO(cx_namespaces_close) cx_namespaces namespaces = {0};
    CX_AUTO(cx_fd_close) int placeholder_fd = -1;
    pid_t agent;
    int status = 0;

    if (!cx_proc_end_with_parent(getppid(), SIGKILL))
        return cx_fail(err, CX_UNAVAILABLE, "the process that started this agent has ended");
    sandbox_words(view, order, &words);
    if (!cx_namespaces_open(&words, SANDBOX_MS, &namespaces, err))
        return false;
    placeholder_fd = pidfd_open(namespaces.placeholder, 0);
    if (placeholder_fd < 0 || setns(placeholder_fd, CLONE_NEWNS | CLONE_NEWPID | CLONE_NEWIPC) < 0)
        return cx_fail_errno(err, "enter the sandbox");
    agent = fork();
    if (agent < 0)
        return cx_fail_errno(err, "start a process in the sandbox");
    if (agent == 0) {
        namespaces = (cx_namespaces){0}; /* they are the parent's */
        return enter_agent(order, NULL, err);
    }
    close(STATUS_FD);
    while (waitpid(agent, &status, 0) < 0 && errno == EINTR)
        continue;
    cx_namespaces_close(&namespaces);
    _exit(WIFEXITED(status) ? WEXITSTATUS(status) : SIGNAL_STATUS + WTERMSIG(status));
}

static bool start_agent(agent_order *order, agent_view *view, cx_err *err)
{
    CX_AUTO(cx_list_free) cx_list groups = {0};
    int64_t user;

    if (!order_read(order, err))
        return false;
    raise_oom_score();
    group_join(order, &groups);
    user = owner_number(order->folder);
    if (!view_make(order, view, err))
        return false;
    if (user >= 0 && !order->has_namespaces && !owner_reaches(order, view))
        user = -1;
    if (!order_keep(order, user, describe_limits(order, user, &groups), err))
        return false;
    if (order->has_namespaces && user >= 0)
        return owner_map(order, view, (uid_t)user, err) && join_sandbox(order, view, err);
    if (order->has_namespaces)
        return enter_sandbox(order, view, err);
    return (user < 0 || owner_give(order->folder, (uid_t)user, err)) &&
           enter_agent(order, view, err);
}

static bool run_start(cx_run *run, const void *options, cx_err *err)
{
    CX_AUTO(order_free) agent_order order = {0};
    CX_AUTO(view_free) agent_view view = {0};

    (void)options;
    if (!start_agent(&order, &view, err) && order.json != NULL)
        order_tell_problem(err->message);
    run->exit_status = START_FAILED;
    return order.json != NULL; /* the node knows why */
}

const cx_command starter_start = {
    .name = "start",
    .summary = "prepare the environment of an agent; started by cx-node",
    .run = run_start,
};
