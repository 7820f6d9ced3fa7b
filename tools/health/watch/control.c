#include "control.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api/local.h"
#include "base/io.h"
#include "health/action_files.h"
#include "health/commands/dashboard.h"
#include "health/commands/try_action.h"
#include "health/watcher.h"
#include "loop/listener.h"
#include "loop/pool.h"

enum { THREADS = 2, JOBS_MAX = 16, REQUEST_MAX = 1024 * 1024, CLIENT_SECONDS = 5 };

struct watch_control {
    watch_control_options options;
    char *path;
    cx_listener *listener;
    cx_pool *pool;
};

/* ---- in a worker: one request */

struct request_job {
    const watch_control_options *options;
    int fd;
    json_t *policy; /* NULL: policy_error says why */
    cx_err policy_error;
};

static bool read_request(int fd, json_t **request, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer line = {0};
    struct timeval limit = {.tv_sec = CLIENT_SECONDS};
    char piece[4096];

    if (fcntl(fd, F_SETFL, 0) < 0 ||
        setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit) < 0 ||
        setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit) < 0)
        return cx_fail_errno(err, "set up the connection");
    while (line.size <= REQUEST_MAX && (line.size == 0 || line.data[line.size - 1] != '\n')) {
        ssize_t size = read(fd, piece, sizeof piece);

        if (size <= 0)
            return cx_fail(err, CX_MALFORMED, "the request is not a whole line");
        cx_buffer_add(&line, piece, (size_t)size);
    }
    return cx_json_parse(cx_buffer_bytes(&line), REQUEST_MAX, "request", request, err);
}

/* Alerts and receivers are the whole cluster's. who->name stays empty for root and the watcher's user. */
static bool check_operator(const struct request_job *job, const json_t *request, const char *action,
                           cx_identity *who, cx_err *err)
{
    return cx_local_is_own(job->fd) ||
           cx_local_check_role(job->options->config, request, CX_ROLE_OPERATOR, action, who, err);
}

static bool make_link(const struct request_job *job, const json_t *request, json_t **answer,
                      cx_err *err)
{
    const char *person = cx_json_text_or_empty(request, "person");
    int64_t for_ms = 0;
    cx_identity who = {0};

    return cx_json_need_int(request, "request", "for_ms", 0, HEALTH_PASS_MAX_MS, &for_ms, err) &&
           (for_ms == 0 || check_operator(job, request, "silence alerts", &who, err)) &&
           health_dashboard_link(job->options->config, who.name[0] != '\0' ? who.name : person,
                                 for_ms, answer, err);
}

static bool test_action(const struct request_job *job, const json_t *request, const json_t *policy,
                        json_t **answer, cx_err *err)
{
    bool dry_run = json_is_true(json_object_get(request, "dry_run"));
    cx_identity who;

    return (dry_run || check_operator(job, request, "notify a receiver", &who, err)) &&
           health_try_action(job->options->config, policy, cx_json_text_or_empty(request, "action"),
                             dry_run, job->options->log, answer, err);
}

static bool serve_request(const struct request_job *job, json_t **answer, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *request = NULL;
    const json_t *policy;
    const char *command;

    if (!read_request(job->fd, &request, err))
        return false;
    command = cx_json_text_or_empty(request, "command");
    if (strcmp(command, "dashboard") == 0)
        return make_link(job, request, answer, err);
    /* A policy names programs and secrets, which the watcher would run and send with its own rights. */
    policy = json_object_get(request, "policy");
    if (policy != NULL && !cx_local_is_own(job->fd))
        return cx_fail(err, CX_PERMISSION, "only root may try another policy in the watcher");
    if (policy == NULL && (policy = job->policy) == NULL) {
        *err = job->policy_error;
        return false;
    }
    if (strcmp(command, "test_action") == 0)
        return test_action(job, request, policy, answer, err);
    if (strcmp(command, "check_files") != 0)
        return cx_fail(err, CX_USAGE, "unknown command \"%.64s\"", command);
    *answer = json_pack("{s:[]}", "problems");
    cx_action_check_files(policy, json_object_get(*answer, "problems"));
    return true;
}

static void request_work(void *data)
{
    struct request_job *job = data;
    CX_AUTO(cx_json_free) json_t *answer = NULL;
    CX_AUTO(cx_free) char *text = NULL;
    CX_AUTO(cx_free) char *line = NULL;
    cx_err err = {0};

    if (!serve_request(job, &answer, &err))
        answer = cx_err_to_json(&err);
    text = cx_json_line(answer);
    line = cx_format("%s\n", text);
    if (!cx_write_all(job->fd, cx_bytes_of(line), cx_watcher_socket, &err))
        cx_log_error(job->options->log, CX_INFO, "client_gone", &err);
}

/* ---- in the loop */

static void request_done(void *data)
{
    struct request_job *job = data;

    cx_fd_close(&job->fd);
    cx_json_free(&job->policy);
    cx_free(&job);
}

static void on_accepted(int fd, const struct sockaddr *from, socklen_t from_size, void *arg)
{
    watch_control *control = arg;
    struct request_job *job = cx_alloc(1, sizeof *job);

    (void)from;
    (void)from_size;
    *job = (struct request_job){.options = &control->options, .fd = fd};
    job->policy = control->options.policy(control->options.arg, &job->policy_error);
    if (!cx_pool_add(control->pool, request_work, request_done, job))
        request_done(job);
}

/* The socket is closed to others before it listens. A file in its place is left from a crash: this
 * watcher holds the lock. */
static bool listen_at(watch_control *control, cx_err *err)
{
    CX_AUTO(cx_fd_close) int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    struct sockaddr_un address;

    if (!cx_unix_address(control->path, &address))
        return cx_fail(err, CX_CONFIG, "%s is too long for a socket", control->path);
    if (fd < 0 || (unlink(control->path) < 0 && errno != ENOENT) ||
        bind(fd, (struct sockaddr *)&address, sizeof address) < 0 ||
        chmod(control->path, 0660) < 0 || listen(fd, JOBS_MAX) < 0)
        return cx_fail_errno(err, "listen at %s", control->path);
    control->listener = cx_listener_open(control->options.loop, fd, on_accepted, control);
    fd = -1;
    return true;
}

bool watch_control_open(const watch_control_options *options, watch_control **owner, cx_err *err)
{
    watch_control *control = cx_alloc(1, sizeof *control);
    cx_err trouble = {0};

    *owner = control;
    control->options = *options;
    control->path = cx_config_run(options->config, cx_watcher_socket);
    if (!cx_pool_open(options->loop, THREADS, JOBS_MAX, &control->pool, err))
        return false;
    if (!listen_at(control, &trouble))
        cx_log_error(options->log, CX_WARN, "no_control_socket", &trouble);
    return true;
}

void watch_control_close(watch_control **owner)
{
    watch_control *control = *owner;

    if (control == NULL)
        return;
    if (control->listener != NULL)
        unlink(control->path);
    cx_listener_close(&control->listener);
    cx_pool_close(&control->pool);
    cx_free(&control->path);
    cx_free(owner);
}
